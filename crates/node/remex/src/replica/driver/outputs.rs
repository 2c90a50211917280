//! Handles the outputs of the replica: sends messages and responses, starts jobs, and publishes the status.
//!
//! [`OutputHandler`] is the [`Host`] of a real node, and the simulator has another one. The replica calls it on the driver
//! thread during a turn, so it never waits for another thread: it only fills queues and shared values. The trait describes
//! when each method is called.
//!
//! The *status* is for the other threads of this node. The *vitals* are the status message that it sends to the other members.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use remex_consensus::{Core, Lane, Leadership, Marks, Message, PeerFacts, Role};
use remex_model::{Error, ErrorCode, Index, LogTime, Membership, NodeId};
use remex_replica::{
    AppliedEntry, Difference, Ending, EntryEffect, Host, Job, NeededLog, Replica, Response,
    Shortage, Space, StorageJob,
};
use remex_state::{AppliedMembership, Change};
use tracing::Level;

use super::LogRunner;
use crate::disk::applied_file::AppliedFile;
use crate::disk::incidents::resource;
use crate::disk::replica_storage::{NodeStorage, SnapshotDir};
use crate::peers::cluster::Cluster;
use crate::peers::no_leader::{explain_timeout, no_leader, unconfirmed};
use crate::peers::protocol::frame;
use crate::replica::snapshots::{SnapshotFetcher, SnapshotServer};
use crate::shared::clock::LogClock;
use crate::shared::driver_inbox::{ChangeError, DriverInbox, Input, ResponseSender};
use crate::shared::limits::NodeLimits;
use crate::shared::measurements::Measurements;
use crate::shared::rules::NodeRules;
use crate::shared::status::{PublishedStatus, StatusValues};
use crate::shared::watch_hub::Hub;
use crate::unpoisoned::lock;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::driver::outputs";

/// Memory that the buffer for the messages to one peer keeps after sending. Larger buffers are freed.
const BUFFER_BYTES_KEPT: usize = 256 * 1024;

/// After this time, a turn leaves further committed entries to the next one.
const TURN_MAX: Duration = Duration::from_millis(5);

/// A write of the log counts as stalled after this time.
const LOG_STALL_MIN: Duration = Duration::from_millis(100);

/// Log target for one line per written key (docs/how-to/operations.md). It is separate, so that other debug
/// logs do not contain these lines.
const WRITES: &str = "remex::writes";

/// Connects the replica to the other parts of the node.
pub(crate) struct OutputHandler {
    /// The other members, and the connections to them.
    pub(crate) cluster: Arc<Cluster>,
    /// What other threads may know about the replica without asking the driver.
    pub(crate) status: Arc<PublishedStatus>,
    /// Passes changes to the watchers.
    pub(crate) hub: Arc<Hub>,
    // Requests are checked against these three copies of the replicated state: the limits, the permissions and the time of the log.
    pub(crate) limits: Arc<NodeLimits>,
    pub(crate) rules: Arc<NodeRules>,
    pub(crate) clock: Arc<LogClock>,
    pub(crate) inbox: Arc<DriverInbox>,
    pub(crate) log: LogRunner,
    /// Records the last applied entry for the recovery after a crash: see `record_recoverable`.
    pub(crate) applied_file: AppliedFile,
    /// The last entry that a recovery would apply without the help of other nodes.
    pub(crate) recoverable: Index,
    /// The last entry that the replica has applied before its start. The metrics do not count it again.
    pub(crate) replayed: Index,
    /// The queue of the storage thread.
    pub(crate) jobs: Sender<StorageJob<NodeStorage>>,
    pub(crate) snapshot_server: Arc<SnapshotServer>,
    pub(crate) fetcher: Arc<SnapshotFetcher>,
    pub(crate) snapshot_dir: SnapshotDir,
    pub(crate) measurements: Arc<Measurements>,
    pub(crate) election_timeout: Duration,
    /// Role, term and leader, as they were last published.
    pub(crate) leadership: Leadership,
    /// The last known leader. It stays during an election.
    pub(crate) last_leader: Option<NodeId>,
    /// Whether the last line of the log about the disk says that it is full.
    pub(crate) has_logged_full_disk: bool,
    /// Encoded messages for each peer and lane, which are sent with one system call.
    pub(crate) frames: BTreeMap<(NodeId, Lane), Vec<u8>>,
    /// When the current turn began.
    pub(crate) turn_started: Instant,
}

impl Host<NodeStorage, ResponseSender> for OutputHandler {
    fn publish(&mut self, core: &Core) {
        self.record_recoverable(core);
        self.status.update(|values| set_positions(values, core));
        let before = std::mem::replace(&mut self.leadership, core.leadership());
        if before != self.leadership {
            if let Some((leader, term)) = core.resignation() {
                self.cluster.record_resignation(leader, term);
            }
            self.note_leadership(before);
            // The other members should learn of the change at once, and not only with the next regular vitals.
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
        if message.needs_protocol_0_6() && !self.has_protocol_0_6(to) {
            return;
        }
        let frames = self.frames.entry((to, message.lane())).or_default();
        frame::append(frames, |out| message.encode(out));
    }

    fn deliver(&mut self) {
        let peers = self.cluster.peers();
        for ((to, lane), frames) in &mut self.frames {
            if frames.is_empty() {
                continue;
            }
            // Raft tolerates lost messages, so those to a node that is no longer a peer are dropped.
            if let Some(peer) = peers.get(to) {
                peer.sender_of(*lane).send(frames);
            }
            frames.clear();
            frames.shrink_to(BUFFER_BYTES_KEPT);
        }
        // Watchers are woken here too, so that many entries share one wake-up.
        self.hub.wake();
    }

    fn needs_previous(&self) -> bool {
        self.hub.needs_previous() || Arc::strong_count(&self.limits.needs_previous) > 1
    }

    fn peer_facts(&self, peer: NodeId) -> PeerFacts {
        self.cluster.peer_facts(peer)
    }

    fn has_time_left(&self) -> bool {
        self.turn_started.elapsed() < TURN_MAX
    }

    fn is_log_stalled(&self) -> bool {
        lock(&self.status.log_busy_since).is_some_and(|since| since.elapsed() >= LOG_STALL_MIN)
    }

    fn applied(&mut self, applied: &AppliedEntry) {
        match &applied.effect {
            EntryEffect::Commands(commands) => self.publish_commands(applied.entry.index, commands),
            EntryEffect::Membership(AppliedMembership { membership, accepted: Ok(()), .. }) => {
                self.publish_membership(membership);
            }
            // An invalid change leaves the membership as it is.
            EntryEffect::Membership(AppliedMembership { accepted: Err(_), .. }) => {}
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
        // A compaction can fill the disk for a moment. The margin is needed only after a refusal, or if that lasts.
        let is_full = space.disk.full && (space.needs_margin || space.shortage != Shortage::Bytes);
        if self.has_logged_full_disk != is_full {
            self.has_logged_full_disk = is_full;
            log_disk_state(space);
        }
        if let Some(oldest) = space.history_dropped_before {
            self.status.note_dropped_history(oldest);
            tracing::warn!(
                target: LOG_TARGET,
                free_bytes = space.disk.free_bytes, oldest_revision = %oldest,
                "new history uses up the reserve of the full disk; this node drops its whole history"
            );
        }
        self.status.set_free_space(space.available_bytes);
        self.status.update(|values| {
            values.disk = space.disk;
            values.space = *space;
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
        // If the state of this node is the wrong one, the replica ends and reports that itself.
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
    fn has_protocol_0_6(&self, peer: NodeId) -> bool {
        self.cluster.peers().get(&peer).is_some_and(|peer| peer.has_protocol_0_6())
    }

    /// Writes down which entries are about to be applied to the state; the consensus already counts them as applied.
    /// The log alone would not show after a crash that they were committed, and clients could then read older data than they
    /// have already seen.
    fn record_recoverable(&mut self, core: &Core) {
        if core.applied() <= self.recoverable {
            return;
        }
        self.recoverable = core.applied();
        // The only voter commits its whole log again, but needs the record to tell damage from an incomplete last write.
        self.applied_file.write(core.applied_mark());
    }

    /// Passes the effects of an entry with commands to the metrics, the checks of requests, and the watchers.
    fn publish_commands(&self, index: Index, applied: &remex_state::AppliedEntry) {
        if index > self.replayed {
            self.measurements.operations.add(applied.operations);
        }
        let revision_before = self.status.revision();
        self.status.set_revision(applied.revision);
        if let Some(settings) = &applied.settings {
            self.limits.apply(settings);
            // Unsetting the preferred leaders resets their waits, even if they are set again before the next tick.
            self.cluster.observe_voters(settings.preferred_leaders(), Instant::now());
        }
        // Replacing a large value is much work, so requests want to know such keys without reading them.
        for change in &applied.changes {
            let bytes = change.record.as_ref().map_or(0, |record| record.value.bytes.len());
            self.limits.large_values.add(change.key.as_bytes(), bytes);
        }
        // If a patch has failed because another write was faster, this node pauses its other writes of that key.
        self.limits.contested_keys.record(&applied.updates);
        // The rules come before the changes, or a watcher could get a change after it has lost its permission.
        if let Some(rules) = &applied.rules {
            self.rules.advance(rules, self.clock.now());
        }
        self.hub.publish(&applied.changes);
        // An import can skip revisions. No change tells the watchers of that, so they must consult the history.
        let last_published =
            applied.changes.last().map_or(revision_before, |change| change.revision);
        if last_published < applied.revision {
            self.hub.restart(applied.revision);
        }
        if tracing::enabled!(target: WRITES, Level::DEBUG) {
            applied.changes.iter().for_each(log_write);
        }
    }

    /// Logs a new membership, and adapts the peers to it.
    fn publish_membership(&self, membership: &Arc<Membership>) {
        // A change of the voters takes two entries in the Raft log (joint consensus, Raft paper §6).
        // The node reports the change only once, after the second entry.
        if !membership.is_joint() {
            let members = membership.members();
            let members: Vec<String> =
                members.map(|(member, role)| format!("{} ({role:?})", member.name)).collect();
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

    /// Publishes the log positions and the load of the replica after a turn. Values that are expensive to compute follow
    /// only at each tick of the Raft clock.
    pub(super) fn publish_progress(
        &self,
        replica: &Replica<NodeStorage, ResponseSender>,
        now: Instant,
        at_tick: bool,
    ) {
        let core = replica.core();
        let mut progress = None;
        let mut is_crowded = None;
        if at_tick {
            let of_members = core.progress();
            // A replica is blocked while its write buffer is full. It then handles no acknowledgements, so all members would
            // seem to lag.
            if !replica.is_blocked() {
                self.cluster.record_progress(&of_members, core.last_index(), now);
            }
            progress = Some(of_members);
            is_crowded = Some(replica.is_crowded());
        }
        self.status.update(|values| {
            set_positions(values, core);
            set_load(values, replica, now);
            if let Some(progress) = progress {
                values.progress = progress;
            }
            // The other members delay their large commands while the write buffer of this node is crowded, which means
            // that it exceeds its normal size by half.
            if let Some(is_crowded) = is_crowded
                && is_crowded != values.is_crowded
            {
                values.is_crowded = is_crowded;
                self.cluster.vitals_due.notify_one();
            }
        });
        if at_tick {
            self.publish_vitals(replica);
            self.return_to_preferred_leader(core, now);
        }
    }

    fn return_to_preferred_leader(&self, core: &Core, now: Instant) {
        self.cluster.observe_voters(&self.limits.preferred_leaders.load(), now);
        if let Some(successor) = self.cluster.begin_return(core, self.election_timeout, now) {
            self.inbox.push(Input::TransferLeadership { to: Some(successor) });
        }
    }

    /// Updates the status message to the other members.
    fn publish_vitals(&self, replica: &Replica<NodeStorage, ResponseSender>) {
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

    /// Counts and logs a change of the role, the term or the leader.
    fn note_leadership(&mut self, before: Leadership) {
        let Leadership { role, term, leader } = self.leadership;
        // If the same node wins again, the leader has not changed.
        if leader.is_some() && leader != self.last_leader {
            self.last_leader = leader;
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

fn set_positions(values: &mut StatusValues, core: &Core) {
    values.leadership = core.leadership();
    values.commit = core.commit();
    values.applied = core.applied();
    values.last = core.last_index();
}

fn set_load(
    values: &mut StatusValues,
    replica: &Replica<NodeStorage, ResponseSender>,
    now: Instant,
) {
    values.turned_at = Some(now);
    values.waits_for_space = replica.waits_for_space();
    values.pending = replica.pending() as u64;
    values.buffer_bytes = replica.buffer_bytes() as u64;
    values.write_pause = replica.write_pause();
    (values.log_first, values.log_bytes) = replica.log_extent();
    if replica.is_blocked() {
        values.blocked_since.get_or_insert_with(Instant::now);
    } else {
        values.blocked_since = None;
    }
}

/// Logs that the disk has become full, or is no longer full.
fn log_disk_state(space: &Space) {
    let free_bytes = space.disk.free_bytes;
    if space.disk.full {
        tracing::warn!(
            target: LOG_TARGET,
            free_bytes,
            "{}; this node accepts puts only if the leader has disk space",
            resource(space.shortage).cause()
        );
    } else {
        tracing::info!(
            target: LOG_TARGET,
            free_bytes, "disk space is free again; this node accepts puts"
        );
    }
}

/// Logs the key of a write, but not its value.
fn log_write(change: &Change) {
    let key = String::from_utf8_lossy(change.key.as_bytes());
    let revision = change.revision;
    let done = if change.record.is_some() { "set" } else { "deleted" };
    tracing::debug!(target: WRITES, key = &*key, %revision, "{done}");
}
