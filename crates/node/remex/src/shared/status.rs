//! The published status of a node: leader, membership, health and positions. The driver writes it, everything else
//! reads it.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use remex_consensus::{Leadership, Progress, Role};
use remex_model::{ClusterVersion, DiskUsage, Index, Membership, NodeId, Revision, Term};
use remex_replica::Space;
use tokio::sync::watch;

use crate::Fatal;
use crate::disk::incidents::Incidents;
use crate::shared::clock::WallTime;

/// Values that change with almost every log entry. The driver thread publishes them together.
#[derive(Clone, Debug, Default)]
pub(crate) struct StatusValues {
    pub(crate) leadership: Leadership,
    /// Time since which this node has known no leader.
    pub(crate) leaderless_since: Option<Instant>,
    pub(crate) commit: Index,
    pub(crate) applied: Index,
    pub(crate) last: Index,
    /// Replication progress of the members. Empty unless this node is the leader.
    pub(crate) progress: Vec<Progress>,
    /// Number of requests without a result.
    pub(crate) pending: u64,
    /// See [`remex_replica::Replica::write_pause`].
    pub(crate) write_pause: Duration,
    /// Since when the replica waits for a flush. See [`remex_replica::Replica::is_blocked`].
    pub(crate) blocked_since: Option<Instant>,
    /// See [`remex_replica::Replica::is_crowded`].
    pub(crate) is_crowded: bool,
    /// See [`remex_replica::Replica::waits_for_space`].
    pub(crate) waits_for_space: bool,
    /// Whether the shutdown of the node has begun.
    pub(crate) is_stopping: bool,
    /// When the driver began its last complete turn.
    pub(crate) turned_at: Option<Instant>,
    /// The last leader that has resigned, as far as this process knows.
    pub(crate) resignation: Option<Resignation>,
    pub(crate) log_first: Index,
    pub(crate) log_bytes: u64,
    /// Size of the changes that are not in the engine yet.
    pub(crate) buffer_bytes: u64,
    pub(crate) disk: DiskUsage,
    /// The last measurement of the disks.
    pub(crate) space: Space,
    /// Whether the disk is short of space, and the compaction thread is freeing some.
    pub(crate) frees_space: bool,
    /// When that thread last ended a step that may have freed space.
    pub(crate) freed_space_at: Option<Instant>,
    /// Whether a snapshot for another member did not fit on the disk. The compaction thread frees space, and resets this.
    pub(crate) snapshot_needs_space: bool,
    pub(crate) incidents: Incidents,
}

/// A leader has given up its leadership, because its heartbeats arrived while entries did not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Resignation {
    pub(crate) leader: NodeId,
    pub(crate) term: Term,
    pub(crate) at: Instant,
}

/// What the node does: it waits for a cluster, runs its replica, or repairs its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The node has not joined a cluster yet.
    #[default]
    Waiting,
    Running,
    /// The disk has lost or damaged data. The node fetches it from other members.
    Repairing,
}

/// The published status, and signals for tasks that wait for a change. This value exists as long as the node,
/// even while the replica restarts.
#[derive(Debug, Default)]
pub(crate) struct PublishedStatus {
    values: watch::Sender<StatusValues>,
    revision: watch::Sender<Revision>,
    membership: watch::Sender<Arc<Membership>>,
    stage: watch::Sender<Stage>,
    failed: watch::Sender<Option<Fatal>>,
    /// The current leader, or 0. It has its own field because every client response contains the leader.
    leader: AtomicU64,
    /// The newest term. Like `leader`, it is in many responses.
    term: AtomicU64,
    /// The highest version to which a client of this node has raised the cluster, or 0.
    raised_version: AtomicU32,
    /// Whether this node refuses puts because a disk is full.
    refuses_puts: AtomicBool,
    /// Disk space that is left for puts. Each put reduces the value, until the free space is measured again.
    free_space: FreeSpace,
    /// When the running write of the log began.
    pub(crate) log_busy_since: Mutex<Option<Instant>>,
    /// How long the last sync of the log took.
    pub(crate) last_sync: Mutex<Duration>,
}

/// Free disk space in bytes. The default is unlimited, until the space is measured for the first time.
#[derive(Debug)]
struct FreeSpace(AtomicU64);

impl Default for FreeSpace {
    fn default() -> Self {
        Self(AtomicU64::new(u64::MAX))
    }
}

impl PublishedStatus {
    pub(crate) fn values(&self) -> StatusValues {
        self.values.borrow().clone()
    }

    /// Reads some of the published values without copying the others.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&StatusValues) -> T) -> T {
        read(&self.values.borrow())
    }

    pub(crate) fn leader(&self) -> Option<NodeId> {
        let leader = self.leader.load(Ordering::Relaxed);
        (leader != 0).then_some(NodeId(leader))
    }

    pub(crate) fn term(&self) -> Term {
        Term(self.term.load(Ordering::Relaxed))
    }

    pub(crate) fn raised_version(&self) -> Option<ClusterVersion> {
        let version = self.raised_version.load(Ordering::Relaxed);
        (version != 0).then_some(ClusterVersion(version))
    }

    pub(crate) fn set_raised_version(&self, version: ClusterVersion) {
        self.raised_version.fetch_max(version.0, Ordering::Relaxed);
    }

    /// Changes the published values. Wakes the tasks that wait for another leader or for the end of all
    /// requests.
    pub(crate) fn update(&self, change: impl FnOnce(&mut StatusValues)) {
        self.values.send_if_modified(|values| {
            let (leadership, pending) = (values.leadership, values.pending);
            change(values);
            let leader = values.leadership.leader;
            values.leaderless_since = match leader {
                Some(_) => None,
                None => values.leaderless_since.or_else(|| Some(Instant::now())),
            };
            self.leader.store(leader.map_or(0, NodeId::get), Ordering::Relaxed);
            self.term.fetch_max(values.leadership.term.get(), Ordering::Relaxed);
            values.leadership != leadership || (values.pending == 0 && pending > 0)
        });
    }

    /// Removes the leader and the pending requests from the status, because the replica has stopped.
    pub(crate) fn clear(&self) {
        self.update(|snapshot| {
            snapshot.leadership =
                Leadership { term: snapshot.leadership.term, ..Leadership::default() };
            snapshot.progress.clear();
            (snapshot.pending, snapshot.blocked_since, snapshot.is_crowded) = (0, None, false);
            (snapshot.waits_for_space, snapshot.turned_at) = (false, None);
        });
    }

    /// Returns whether this node refuses puts because a disk is full.
    pub(crate) fn refuses_puts(&self) -> bool {
        self.refuses_puts.load(Ordering::Relaxed)
    }

    pub(crate) fn set_refuses_puts(&self, refuses_puts: bool) {
        self.refuses_puts.store(refuses_puts, Ordering::Relaxed);
    }

    /// Reserves disk space for a put of this size. Returns false if there is too little.
    pub(crate) fn reserve_disk_space(&self, bytes: usize) -> bool {
        let bytes = bytes as u64;
        let take = |free_space: u64| free_space.checked_sub(bytes);
        self.free_space.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok()
    }

    /// Returns the disk space that is left for puts.
    pub(crate) fn available_bytes(&self) -> u64 {
        self.free_space.0.load(Ordering::Relaxed)
    }

    /// See [`remex_replica::Capacity::store_bytes`].
    pub(crate) fn store_bytes(&self) -> u64 {
        self.read(|values| values.space.store_bytes)
    }

    /// Remembers for `remex doctor` that the history before a revision was dropped for lack of disk space.
    pub(crate) fn note_dropped_history(&self, oldest: Revision) {
        self.update(|values| values.incidents.dropped = Some((WallTime::now().minute(), oldest)));
    }

    /// Remembers for `remex doctor` that a put was refused because of the disk of this node.
    pub(crate) fn note_refused_put(&self) {
        self.update(|values| {
            values.incidents.refused = Some((WallTime::now().minute(), values.space.shortage))
        });
    }

    pub(crate) fn set_free_space(&self, bytes: u64) {
        self.free_space.0.store(bytes, Ordering::Relaxed);
    }

    /// Returns the membership after the last applied entry.
    pub(crate) fn membership(&self) -> Arc<Membership> {
        self.membership.borrow().clone()
    }

    /// Returns whether a node is a member that does not vote, and stays so without a request. A change that is in progress does not count.
    pub(crate) fn is_learner(&self, id: NodeId) -> bool {
        self.membership
            .borrow()
            .get(id)
            .is_some_and(|(member, part)| !part.is_voter() && !part.was_voter() && !member.promote)
    }

    pub(crate) fn set_membership(&self, membership: Arc<Membership>) {
        set(&self.membership, membership);
    }

    pub(crate) fn watch_membership(&self) -> watch::Receiver<Arc<Membership>> {
        self.membership.subscribe()
    }

    /// Returns a receiver for the published status. It wakes only after a change of the leadership, and when
    /// no client request is waiting any more.
    pub(crate) fn watch_values(&self) -> watch::Receiver<StatusValues> {
        self.values.subscribe()
    }

    pub(crate) fn stage(&self) -> Stage {
        *self.stage.borrow()
    }

    pub(crate) fn set_stage(&self, stage: Stage) {
        set(&self.stage, stage);
    }

    /// Returns the last revision that this node has applied.
    pub(crate) fn revision(&self) -> Revision {
        *self.revision.borrow()
    }

    pub(crate) fn set_revision(&self, revision: Revision) {
        set(&self.revision, revision);
    }

    /// Stores that the node has failed. If there are several reasons, the first one counts.
    pub(crate) fn fail(&self, fatal: Fatal) {
        self.failed.send_if_modified(|failed| {
            let is_first = failed.is_none();
            failed.get_or_insert(fatal);
            is_first
        });
    }

    pub(crate) fn failure(&self) -> Option<Fatal> {
        self.failed.borrow().clone()
    }

    /// Waits until the node fails, and returns the reason.
    pub(crate) async fn failed(&self) -> Fatal {
        let mut failed = self.failed.subscribe();
        let fatal = failed.wait_for(Option::is_some).await.ok().and_then(|fatal| fatal.clone());
        fatal.expect("the sender lives in the status, which is borrowed here")
    }

    /// Waits until this node has applied this revision.
    pub(crate) async fn revision_reached(&self, revision: Revision) {
        let mut revisions = self.revision.subscribe();
        drop(revisions.wait_for(|&now| now >= revision).await);
    }

    /// Waits until this node is not the leader.
    pub(crate) async fn leadership_lost(&self) {
        drop(self.watch_values().wait_for(|now| now.leadership.role != Role::Leader).await);
    }

    /// Waits until all pending requests have a result.
    pub(crate) async fn nothing_pending(&self) {
        drop(self.watch_values().wait_for(|now| now.pending == 0).await);
    }
}

/// Sets a value. Wakes waiting tasks only if it has changed.
fn set<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|now| {
        let changed = *now != value;
        *now = value;
        changed
    });
}
