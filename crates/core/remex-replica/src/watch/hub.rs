//! The watch hub passes each applied change to the clients that watch its key.
//!
//! Writes must not wait for watchers, so the work has two halves with a bounded queue between them:
//!
//! 1. The driver only [publishes](Hub::publish) the changes of each entry to the queue.
//! 2. Another task [distributes](Hub::distribute_next) them to the buffers of the subscriptions whose ranges match.
//!
//! A *live* watcher gets its changes from its buffer. The others read the stored history until they have caught up, and then
//! [go live](Hub::go_live). So the hub may drop changes at any time: each batch names the revision that it follows, and after
//! a gap all watchers return to the history.
//!
//! Each `has_bug` is a deliberate defect that the simulator activates, to test that it detects it. Read it as `false`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use remex_model::{Change, ExtendedChanges, Key, KeyRange, Record, Revision, RevisionChanges};
use remex_state::Change as Applied;

use super::index::RangeIndex;
use super::large_revisions::LargeRevisions;
use super::subscription::{Delivery, Subscription};
use super::{Options, Signal, lock};
use crate::Bug;

/// Estimated memory of a change without its value.
const CHANGE_BYTES: usize = 256;

/// The watchers of one node. The hub exists as long as the process, even while the replica restarts.
#[derive(Debug)]
pub struct Hub<S> {
    pub(super) options: Options,
    /// Lets watchers share one copy of a revision that is too large for their buffers.
    pub(super) large_revisions: Mutex<LargeRevisions>,
    queue: Mutex<Queue>,
    /// Whether changes were published since the last call of [`Hub::wake`].
    has_news: AtomicBool,
    /// Wakes the task that distributes.
    published: S,
    /// This lock is held during a distribution, so the driver never takes it. It uses the atomic values below.
    live: Mutex<Live<S>>,
    /// A copy of [`Live::distributed`].
    distributed: AtomicU64,
    /// The number of subscriptions.
    watchers: AtomicU64,
    /// Number of watchers that get the replaced records.
    watchers_with_previous: AtomicU64,
}

/// Changes that the driver has applied, and that were not passed to the watchers yet.
#[derive(Debug, Default)]
struct Queue {
    batches: VecDeque<Batch>,
    bytes: usize,
}

/// All changes after one revision, up to and including another.
#[derive(Debug)]
struct Batch {
    after: Revision,
    through: Revision,
    changes: Vec<Applied>,
    bytes: usize,
}

impl Batch {
    /// Returns a batch that leaves a gap up to this revision, so that all watchers read the history up to it.
    fn gap_until(revision: Revision) -> Self {
        Self { after: revision, through: revision, changes: Vec::new(), bytes: 0 }
    }
}

/// The subscriptions, and how far the distribution has come.
#[derive(Debug)]
struct Live<S> {
    subscriptions: BTreeMap<u64, Arc<Subscription<S>>>,
    /// Finds the subscriptions of a key. Those with the same range form a group.
    index: RangeIndex<Arc<Subscription<S>>>,
    next_id: u64,
    /// The subscriptions that wait until a revision is distributed.
    awaited: BTreeMap<u64, Revision>,
    /// The last revision whose changes were passed to the watchers.
    distributed: Revision,
}

impl<S: Signal> Hub<S> {
    /// Creates a hub without watchers.
    pub fn new(options: Options) -> Self {
        let live = Live {
            subscriptions: BTreeMap::new(),
            index: RangeIndex::new(options.seed),
            next_id: 0,
            awaited: BTreeMap::new(),
            distributed: Revision::default(),
        };
        Self {
            options,
            large_revisions: Mutex::default(),
            queue: Mutex::default(),
            has_news: AtomicBool::new(false),
            published: S::default(),
            live: Mutex::new(live),
            distributed: AtomicU64::new(0),
            watchers: AtomicU64::new(0),
            watchers_with_previous: AtomicU64::new(0),
        }
    }

    /// Returns the signal after which the host must call [`Hub::distribute_next`] until the queue is empty.
    pub fn signal(&self) -> &S {
        &self.published
    }

    /// Returns the number of open watches.
    pub fn watchers(&self) -> u64 {
        self.watchers.load(Ordering::Relaxed)
    }

    /// Returns whether a watcher gets the replaced records.
    pub fn needs_previous(&self) -> bool {
        self.watchers_with_previous.load(Ordering::Relaxed) > 0
    }

    /// Number of watchers that read the stored history, because they started in the past or are too slow.
    pub fn slow_watchers(&self) -> usize {
        let live = lock(&self.live);
        live.subscriptions.values().filter(|subscription| !subscription.is_live()).count()
    }

    /// Queues the changes of a log entry if there are watchers. The caller must call [`Hub::wake`] afterwards.
    ///
    /// The state must already contain the changes. A watcher subscribes before it reads the state, so no
    /// watcher misses a change.
    pub fn publish(&self, changes: &[Applied]) {
        if self.watchers() == 0 {
            return;
        }
        let Some(first) = changes.first() else { return };
        let last = changes.last().unwrap_or(first);
        debug_assert!(
            changes.is_sorted_by_key(|change| change.revision),
            "changes are published in the order of their revisions"
        );
        let after = Revision(first.revision.get() - 1);
        let through = last.revision;
        // The replaced records would fill the queue for nothing if no watcher wants them.
        let keeps_previous = self.needs_previous();
        let queued = |change: &Applied| Applied {
            key: change.key.clone(),
            record: change.record.clone(),
            previous: if keeps_previous { change.previous.clone() } else { None },
            ..*change
        };
        let changes: Vec<_> = changes.iter().map(queued).collect();
        self.push(Batch { after, through, bytes: memory_bytes(&changes), changes });
    }

    /// Makes all watchers read the stored history up to this revision, because another state has replaced the
    /// state of the node.
    pub fn restart(&self, revision: Revision) {
        self.push(Batch::gap_until(revision));
        self.wake();
    }

    /// Wakes the task that passes changes to the watchers, if there are new changes. The driver calls this
    /// once for many entries, after it has responded to its clients.
    pub fn wake(&self) {
        if self.has_news.swap(false, Ordering::Relaxed) {
            self.published.notify();
        }
    }

    fn push(&self, mut batch: Batch) {
        let mut queue = lock(&self.queue);
        if queue.bytes + batch.bytes > self.options.queue_bytes_max {
            // The driver must not wait for a full queue. It drops all queued changes, which the history still has.
            *queue = Queue::default();
            batch = Batch::gap_until(batch.through);
        }
        queue.bytes += batch.bytes;
        queue.batches.push_back(batch);
        drop(queue);
        self.has_news.store(true, Ordering::Relaxed);
    }

    fn take(&self) -> Option<Batch> {
        let mut queue = lock(&self.queue);
        let batch = queue.batches.pop_front()?;
        queue.bytes -= batch.bytes;
        assert!(!queue.batches.is_empty() || queue.bytes == 0, "an empty queue has no bytes");
        Some(batch)
    }

    /// Passes the changes of the oldest queued entry to their watchers. Returns the number of compared key
    /// ranges and notified watchers as a measure of the work, or `None` if the queue is empty.
    pub fn distribute_next(&self) -> Option<u64> {
        let batch = self.take()?;
        let mut live = lock(&self.live);
        let mut steps = 0;
        let has_gap = batch.after > live.distributed;
        if has_gap && !self.options.has_bug(Bug::WatchGapIgnored) {
            for subscription in live.subscriptions.values() {
                subscription.miss(live.distributed, batch.after);
            }
            live.distributed = batch.after;
        }
        // A watcher gets all changes of a revision together, so that it never sees half a transaction.
        let splits = self.options.has_bug(Bug::WatchSplitsRevision);
        for changes in batch.changes.chunk_by(|a, b| a.revision == b.revision && !splits) {
            let revision = changes[0].revision;
            // After a restart, the driver thread applies the last log entries again. Their changes were
            // already passed to the watchers.
            if revision > live.distributed {
                steps += live.distribute(revision, changes, self);
                live.distributed = revision;
            }
        }
        live.distributed = live.distributed.max(batch.through);
        // The copy changes only now, because `position` takes it as a proof that the buffers have all changes up to it.
        self.distributed.store(live.distributed.get(), Ordering::Release);
        if !self.options.has_bug(Bug::ProgressNotWoken) {
            live.notify_awaited();
        }
        Some(steps)
    }

    /// Prepares the changes of one revision for the buffers, and decides how much space they take there.
    fn delivery(&self, mut changes: ExtendedChanges) -> Delivery {
        let bytes = changes.bytes();
        let bytes_max = self.options.buffer_bytes_max;
        // Such a revision would overflow every buffer. If the watchers can share one copy, it counts as half a buffer.
        // The list of ranges is empty because this copy has the changes of several watchers, and not those of certain ranges.
        if bytes > bytes_max
            && lock(&self.large_revisions).share(
                &mut changes,
                bytes,
                &[],
                self.options.large_bytes_max,
            )
        {
            return Delivery { changes, bytes: bytes_max / 2, is_large: true };
        }
        Delivery { changes, bytes, is_large: false }
    }

    /// Makes a watcher get the replaced records too. Call it before the watcher reads the state, because changes that are
    /// already queued lack them.
    pub(super) fn include_previous(&self, subscription: &Subscription<S>) {
        if !subscription.has_previous.swap(true, Ordering::Relaxed) {
            self.watchers_with_previous.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Signals a watcher as soon as a revision is distributed, whichever keys it has changed.
    pub(super) fn notify_at(&self, subscription: &Subscription<S>, revision: Revision) {
        let mut live = lock(&self.live);
        if live.distributed >= revision {
            subscription.changed.notify();
        } else {
            live.awaited.insert(subscription.id, revision);
        }
    }

    /// Adds a watcher. It first reads the stored history after this revision, and receives new changes
    /// directly later.
    pub(super) fn subscribe(&self, ranges: Vec<KeyRange>, after: Revision) -> Arc<Subscription<S>> {
        let mut live = lock(&self.live);
        live.next_id += 1;
        let subscription = Arc::new(Subscription::new(live.next_id, ranges, after));
        for range in &subscription.ranges {
            live.index.insert(range, subscription.id, Arc::clone(&subscription));
        }
        live.subscriptions.insert(subscription.id, Arc::clone(&subscription));
        self.watchers.fetch_add(1, Ordering::Relaxed);
        subscription
    }

    pub(super) fn unsubscribe(&self, subscription: &Subscription<S>) {
        let mut live = lock(&self.live);
        for range in &subscription.ranges {
            live.index.remove(range, subscription.id);
        }
        live.subscriptions.remove(&subscription.id);
        live.awaited.remove(&subscription.id);
        if subscription.has_previous() {
            self.watchers_with_previous.fetch_sub(1, Ordering::Relaxed);
        }
        self.watchers.fetch_sub(1, Ordering::Relaxed);
        assert_eq!(
            self.watchers(),
            live.subscriptions.len() as u64,
            "each subscription counts as one watcher"
        );
    }

    /// Passes new changes directly to this watcher, which has read the stored history until now. The watcher
    /// must have read all changes up to the revision `newest`. Returns false if later changes were already
    /// distributed, which the watcher must read first.
    pub(super) fn go_live(&self, subscription: &Subscription<S>, newest: Revision) -> bool {
        // The lock keeps the hub from distributing a revision between the check and the switch.
        let live = lock(&self.live);
        let is_reached = newest >= live.distributed || self.options.has_bug(Bug::WatchLiveTooEarly);
        if is_reached {
            subscription.go_live(newest);
        }
        is_reached
    }

    /// See [`remex_model::Watcher::position`].
    pub(super) fn position(&self, subscription: &Subscription<S>) -> Revision {
        // The last distributed revision must be read before the buffer of the watcher. Otherwise, the buffer
        // could miss changes up to this revision.
        subscription.position(self.distributed())
    }

    pub(super) fn distributed(&self) -> Revision {
        Revision(self.distributed.load(Ordering::Acquire))
    }
}

impl<S: Signal> Live<S> {
    /// Passes the changes of one revision to their watchers. Returns the number of compared key ranges and
    /// notified watchers.
    fn distribute(&self, revision: Revision, applied: &[Applied], hub: &Hub<S>) -> u64 {
        // A range can contain several of the changes, but its watchers must get the revision once. So the groups are
        // collected first, and their address serves as their identity.
        let mut groups = BTreeMap::new();
        // Only the changes that some range contains are copied. Each watcher later selects its own from them.
        let mut watched = Vec::new();
        let mut steps = 0;
        for change in applied {
            let mut is_watched = false;
            steps += self.index.find(change.key.as_bytes(), &mut |group| {
                is_watched = true;
                groups.insert(std::ptr::from_ref(group).addr(), group);
            });
            if is_watched {
                watched.push(change);
            }
        }
        // All watchers share at most two copies, each of which is made when the first one needs it.
        let mut with_previous = None;
        let mut without_previous = None;
        for subscription in groups.into_values().flat_map(BTreeMap::values) {
            let has_previous = subscription.has_previous();
            let shared = if has_previous { &mut with_previous } else { &mut without_previous };
            let create = || hub.delivery(copy(revision, watched.iter().copied(), has_previous));
            subscription.push(shared.get_or_insert_with(create), self.distributed, &hub.options);
            steps += 1;
        }
        steps
    }

    /// Signals the watchers whose revision from [`Hub::notify_at`] is distributed now.
    fn notify_awaited(&mut self) {
        let reached = self.awaited.extract_if(.., |_, revision| *revision <= self.distributed);
        for (id, _) in reached {
            if let Some(subscription) = self.subscriptions.get(&id) {
                subscription.changed.notify();
            }
        }
    }
}

/// Copies the changes of one revision for the watchers. The originals share memory with their log entry, which a
/// slow watcher would keep in memory.
pub(super) fn copy<'a>(
    revision: Revision,
    applied: impl Iterator<Item = &'a Applied> + Clone,
    has_previous: bool,
) -> ExtendedChanges {
    let copy_change = |change: &Applied| Change {
        key: Key::new(Bytes::copy_from_slice(change.key.as_bytes())),
        record: change.record.as_ref().map(copy_record),
        is_expired: change.is_expired,
    };
    let copy_previous = |change: &Applied| change.previous.as_ref().map(copy_record);
    let changes = applied.clone().map(copy_change).collect();
    let previous = if has_previous { Some(applied.map(copy_previous).collect()) } else { None };
    ExtendedChanges::new(Arc::new(RevisionChanges { revision, changes }), previous)
}

fn copy_record(record: &Record) -> Record {
    let mut record = record.clone();
    record.value.bytes = Bytes::copy_from_slice(&record.value.bytes);
    record
}

fn memory_bytes(changes: &[Applied]) -> usize {
    let records = changes.iter().flat_map(|change| change.record.iter().chain(&change.previous));
    let value_bytes: usize = records.map(|record| record.value.bytes.len()).sum();
    changes.len() * CHANGE_BYTES + value_bytes
}
