//! Handles the outputs of the replica: sends messages and responses, starts jobs, and publishes the status.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Instant;

use remex_consensus::{Core, Leadership, Marks, Message, Role};
use remex_model::{Error, ErrorCode, Index, LogTime, NodeId};
use remex_replica::{
    AppliedEntry, Difference, Ending, EntryEffect, Host, Job, NeededLog, Replica, Response, Space,
    StorageJob,
};
use remex_state::{AppliedMembership, Change};
use tracing::Level;

use super::LogRunner;
use crate::disk::applied_file::AppliedFile;
use crate::disk::replica_storage::{NodeStorage, SnapshotDir};
use crate::peers::cluster::Cluster;
use crate::peers::no_leader::{explain_timeout, no_leader, unconfirmed};
use crate::peers::protocol::frame;
use crate::replica::committed::is_only_voter;
use crate::replica::snapshots::{SnapshotFetcher, SnapshotServer};
use crate::shared::clock::LogClock;
use crate::shared::driver_inbox::{ChangeError, DriverInbox, ResponseSender};
use crate::shared::limits::NodeLimits;
use crate::shared::measurements::Measurements;
use crate::shared::rules::NodeRules;
use crate::shared::status::{PublishedStatus, StatusValues};
use crate::shared::watch_hub::Hub;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::driver::outputs";

/// Memory that the buffer for the messages to one peer keeps after sending. Larger buffers are freed.
const BUFFER_BYTES_KEPT: usize = 256 * 1024;

/// Log target for one line per written key (docs/how-to/operations.md). It is separate, so that other debug
/// logs do not contain these lines.
const WRITES: &str = "remex::writes";

pub(crate) struct OutputHandler {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) status: Arc<PublishedStatus>,
    pub(crate) hub: Arc<Hub>,
    pub(crate) limits: Arc<NodeLimits>,
    pub(crate) rules: Arc<NodeRules>,
    pub(crate) clock: Arc<LogClock>,
    pub(crate) inbox: Arc<DriverInbox>,
    pub(crate) log: LogRunner,
    pub(crate) applied_file: AppliedFile,
    /// The last entry that a recovery would apply without the help of other nodes.
    pub(crate) recoverable: Index,
    /// The last entry that the replica has applied before its start. The metrics do not count it again.
    pub(crate) replayed: Index,
    pub(crate) jobs: Sender<StorageJob<NodeStorage>>,
    pub(crate) snapshot_server: Arc<SnapshotServer>,
    pub(crate) fetcher: Arc<SnapshotFetcher>,
    pub(crate) snapshot_dir: SnapshotDir,
    pub(crate) measurements: Arc<Measurements>,
    pub(crate) leadership: Leadership,
    pub(crate) last_leader: Option<NodeId>,
    /// Whether the node keeps no old revisions, because its disk is nearly full.
    pub(crate) drops_history: bool,
    /// Encoded messages for each peer. All messages to one peer are sent with one system call.
    pub(crate) frames: BTreeMap<NodeId, Vec<u8>>,
}

impl Host<NodeStorage, ResponseSender> for OutputHandler {
    fn publish(&mut self, core: &Core) {
        // This comes before the entries are applied, so that no client sees more than a recovery restores.
        if core.applied() > self.recoverable {
            self.recoverable = core.applied();
            if !is_only_voter(core.membership(), self.cluster.local_member.id) {
                self.applied_file.write(core.applied_mark());
            }
        }
        let now = core.leadership();
        self.status.update(|snapshot| set_positions(snapshot, core));
        let before = std::mem::replace(&mut self.leadership, now);
        if before != now {
            self.log_leadership(before);
            self.cluster.vitals_due.notify_one();
        }
    }

    fn limit_time(&mut self, own: LogTime) -> LogTime {
        self.cluster.update_clock(own)
    }

    fn publish_time(&mut self, time: LogTime) {
        self.clock.set(self.cluster.log_time(time, self.last_leader));
    }

    fn send(&mut self, to: NodeId, message: &Message) {
        frame::append(self.frames.entry(to).or_default(), |out| message.encode(out));
    }

    fn deliver(&mut self) {
        let peers = self.cluster.peers();
        for (to, frames) in &mut self.frames {
            if frames.is_empty() {
                continue;
            }
            if let Some(peer) = peers.get(to) {
                peer.sender.send(frames);
            }
            frames.clear();
            frames.shrink_to(BUFFER_BYTES_KEPT);
        }
        self.hub.wake();
    }

    fn applied(&mut self, applied: &AppliedEntry) {
        let is_new = applied.entry.index > self.replayed;
        match &applied.effect {
            EntryEffect::Commands(applied) => {
                if is_new {
                    self.measurements.operations.add(applied.operations);
                }
                let before = self.status.revision();
                self.status.set_revision(applied.revision);
                if let Some(settings) = &applied.settings {
                    self.limits.apply(settings);
                }
                for change in &applied.changes {
                    let bytes = change.record.as_ref().map_or(0, |it| it.value.bytes.len());
                    self.limits.large_values.add(change.key.as_bytes(), bytes);
                }
                self.limits.contested_keys.record(&applied.updates);
                // Watchers must see new rules before the changes that follow them.
                if let Some(rules) = &applied.rules {
                    self.rules.advance(rules, self.clock.now());
                }
                self.hub.publish(&applied.changes);
                // An import has skipped revisions.
                if applied.changes.last().map_or(before, |it| it.revision) < applied.revision {
                    self.hub.restart(applied.revision);
                }
                if tracing::enabled!(target: WRITES, Level::DEBUG) {
                    applied.changes.iter().for_each(log_write);
                }
            }
            EntryEffect::Membership(AppliedMembership { membership, accepted: Ok(()), .. }) => {
                // A change of the voters takes two entries in the Raft log (joint consensus, Raft paper §6).
                // The node reports the change only once, after the second entry.
                if !membership.is_joint() {
                    let members = membership.members();
                    let members: Vec<String> = members
                        .map(|(member, role)| format!("{} ({role:?})", member.name))
                        .collect();
                    tracing::info!(
                        target: LOG_TARGET,
                        members = %members.join(", "), "membership changed"
                    );
                }
                if membership.was_removed(self.cluster.local_member.id) {
                    tracing::warn!(
                        target: LOG_TARGET,
                        "this node was removed from the cluster; it stops serving requests"
                    );
                }
                self.cluster.update(membership);
            }
            EntryEffect::Membership(_) => {}
        }
    }

    fn respond(&mut self, reply: ResponseSender, response: Response) {
        use ResponseSender::{Change, Read, Write};
        // If sending fails, the client no longer waits for the response. The write stays applied.
        match (reply, response) {
            (Write(reply), Response::Written(outcome)) => drop(reply.send(Ok(outcome))),
            (Write(reply), Response::Expired { may_be_applied }) => {
                drop(reply.send(Err(self.write_error(may_be_applied))));
            }
            (Read(reply), Response::Readable) => drop(reply.send(Ok(()))),
            (Read(reply), Response::Expired { .. }) => drop(reply.send(Err(self.read_error()))),
            (Change(reply), Response::Changed(membership)) => drop(reply.send(Ok(membership))),
            (Change(reply), Response::ChangeRefused(refusal)) => {
                drop(reply.send(Err(ChangeError::Refused(refusal))));
            }
            (Change(reply), Response::ChangeLost) => drop(reply.send(Err(ChangeError::Lost))),
            (reply, response) => unreachable!("{response:?} does not respond to {reply:?}"),
        }
    }

    fn start(&mut self, job: Job<NodeStorage>) {
        match job {
            Job::Log(request) => self.log.push(request),
            // If the storage thread has failed, it has already sent its error to the inbox of the driver.
            Job::Storage(job) => drop(self.jobs.send(job)),
            Job::FetchSnapshot { from, at_least } => self.fetcher.request(from, at_least),
            Job::DropSnapshot => {
                self.fetcher.stop();
                if let Err(error) = self.snapshot_dir.discard_pending() {
                    self.inbox
                        .end(Ending::Failed(format!("cannot delete a snapshot file: {error}")));
                }
            }
        }
    }

    fn measured(&mut self, space: &Space) {
        if std::mem::replace(&mut self.drops_history, space.drops_history) != space.drops_history {
            let free_bytes = space.disk.free_bytes;
            match space.drops_history {
                true => tracing::warn!(
                    target: LOG_TARGET,
                    free_bytes,
                    "disk is nearly full; this node keeps no history, and accepts puts only if \
                     the leader has disk space"
                ),
                false => {
                    tracing::info!(
                        target: LOG_TARGET,
                        free_bytes, "disk space is free again; this node accepts puts"
                    );
                }
            }
        }
        self.status.set_free_space(space.available_bytes);
        self.status.update(|snapshot| {
            (snapshot.disk, snapshot.missing_bytes) = (space.disk, space.missing_bytes);
        });
    }

    fn log_needed(&mut self) -> Option<NeededLog> {
        self.snapshot_server.needed_log()
    }

    fn marks(&mut self) -> Marks {
        self.cluster.marks()
    }

    fn state_differs(&mut self, difference: &Difference) {
        self.measurements.state_mismatches.add();
        if let Difference::Theirs { index, member } = difference {
            let member = self.cluster.name(*member);
            tracing::error!(
                target: LOG_TARGET,
                %member, %index, "data of a member differs from the data of this node after the same log entry; please report this defect"
            );
        }
    }
}

impl OutputHandler {
    /// Publishes the commit index and the other log positions. At each tick of the Raft clock, also publishes
    /// values that are expensive to compute.
    pub(super) fn publish_progress(
        &self,
        replica: &Replica<NodeStorage, ResponseSender>,
        now: Instant,
        at_tick: bool,
    ) {
        let core = replica.core();
        let progress = at_tick.then(|| core.progress());
        // A blocked replica handles no acknowledgements.
        if let Some(progress) = progress.as_ref().filter(|_| !replica.is_blocked()) {
            self.cluster.record_progress(progress, core.last_index(), now);
        }
        let is_crowded = at_tick.then(|| replica.is_crowded());
        self.status.update(|snapshot| {
            set_positions(snapshot, core);
            if let Some(is_crowded) = is_crowded.filter(|now| *now != snapshot.is_crowded) {
                snapshot.is_crowded = is_crowded;
                self.cluster.vitals_due.notify_one();
            }
            (snapshot.waits_for_space, snapshot.turned_at) = (replica.waits_for_space(), Some(now));
            snapshot.pending = replica.pending() as u64;
            snapshot.buffer_bytes = replica.buffer_bytes() as u64;
            snapshot.write_pause = replica.write_pause();
            (snapshot.log_first, snapshot.log_bytes) = replica.log_extent();
            snapshot.blocked_since =
                replica.is_blocked().then(|| snapshot.blocked_since.unwrap_or_else(Instant::now));
            if let Some(progress) = progress {
                snapshot.progress = progress;
            }
        });
        if at_tick {
            let mut was_full = false;
            self.cluster.update_vitals(|vitals| {
                was_full = vitals.disk.full;
                replica.report(vitals);
            });
            // The other members must stop forwarding puts to a leader with a full disk at once.
            if was_full != replica.space().disk.full {
                self.cluster.vitals_due.notify_one();
            }
            self.status.set_refuses_puts(replica.refuses_puts());
        }
    }

    fn log_leadership(&mut self, before: Leadership) {
        let Leadership { role, term, leader } = self.leadership;
        if leader.is_some_and(|leader| self.last_leader.replace(leader) != Some(leader)) {
            self.measurements.leader_changes.add();
        }
        match (role, leader) {
            (Role::Leader, _) => tracing::info!(
                target: LOG_TARGET,
                %term, "this node is the leader"
            ),
            // A candidate starts a pre-vote without a new term, and then the real election. Only the first of
            // them causes a log line.
            (Role::Candidate, _) if before.role == Role::Candidate => {}
            (Role::Candidate, _) => tracing::info!(
                target: LOG_TARGET,
                %term, "starting an election"
            ),
            (Role::Follower, Some(leader)) => {
                tracing::info!(
                    target: LOG_TARGET,
                    %term, leader = %self.cluster.name(leader), "following the leader"
                );
            }
            (Role::Follower, None) if before.leader.is_some() => {
                tracing::info!(
                    target: LOG_TARGET,
                    %term, "lost the leader, waiting for an election"
                );
            }
            (Role::Follower, None) => {}
        }
    }

    /// Returns the error for a write without an outcome before its deadline.
    fn write_error(&self, may_be_applied: bool) -> Error {
        if may_be_applied {
            let detail = "the write was not confirmed before the deadline";
            let error = Error::new(ErrorCode::Timeout, detail).effect_unknown().retry_after(1000);
            return explain_timeout(&self.cluster, error);
        }
        self.read_error()
    }

    /// Returns the error for a read that the leader did not confirm before the deadline. A write that was
    /// never proposed gets the same error.
    fn read_error(&self) -> Error {
        match self.leadership.leader {
            Some(leader) => unconfirmed(&self.cluster, leader),
            None => no_leader(&self.cluster),
        }
    }
}

fn set_positions(snapshot: &mut StatusValues, core: &Core) {
    snapshot.leadership = core.leadership();
    snapshot.commit = core.commit();
    snapshot.applied = core.applied();
    snapshot.last = core.last_index();
}

/// Logs the key of a write, but not its value.
fn log_write(change: &Change) {
    let (key, revision) = (String::from_utf8_lossy(change.key.as_bytes()), change.revision);
    let done = if change.record.is_some() { "set" } else { "deleted" };
    tracing::debug!(target: WRITES, key = &*key, %revision, "{done}");
}
