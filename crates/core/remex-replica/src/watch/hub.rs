//! The watch hub passes each applied change to the clients that watch its key.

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
    pub(super) large_revisions: Mutex<LargeRevisions>,
    queue: Mutex<Queue>,
    /// Whether changes were published since the last call of [`Hub::wake`].
    has_news: AtomicBool,
    published: S,
    live: Mutex<Live<S>>,
    distributed: AtomicU64,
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

/// All changes between two revisions.
#[derive(Debug)]
struct Batch {
    after: Revision,
    through: Revision,
    changes: Vec<Applied>,
    bytes: usize,
}

impl Batch {
    fn empty(revision: Revision) -> Self {
        Self { after: revision, through: revision, changes: Vec::new(), bytes: 0 }
    }
}

#[derive(Debug)]
struct Live<S> {
    subscriptions: BTreeMap<u64, Arc<Subscription<S>>>,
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
        if self.watchers() > 0
            && let (Some(first), Some(last)) = (changes.first(), changes.last())
        {
            debug_assert!(
                changes.is_sorted_by_key(|change| change.revision),
                "changes are published in the order of their revisions"
            );
            let (after, through) = (Revision(first.revision.get() - 1), last.revision);
            let has_previous = self.watchers_with_previous.load(Ordering::Relaxed) > 0;
            let queued = |change: &Applied| Applied {
                key: change.key.clone(),
                record: change.record.clone(),
                previous: change.previous.as_ref().filter(|_| has_previous).cloned(),
                ..*change
            };
            let changes: Vec<_> = changes.iter().map(queued).collect();
            self.push(Batch { after, through, bytes: bytes(&changes), changes });
        }
    }

    /// Makes all watchers read the stored history up to this revision, because another state has replaced the
    /// state of the node.
    pub fn restart(&self, revision: Revision) {
        self.push(Batch::empty(revision));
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
            // The queue is full. An empty batch makes all watchers read the stored history up to this
            // revision.
            (*queue, batch) = (Queue::default(), Batch::empty(batch.through));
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
    /// ranges and notified watchers, or `None` if the queue is empty.
    pub fn distribute_next(&self) -> Option<u64> {
        let batch = self.take()?;
        let mut live = lock(&self.live);
        let mut steps = 0;
        if batch.after > live.distributed && !self.options.has_bug(Bug::WatchGapIgnored) {
            let (distributed, missed) = (live.distributed, batch.after);
            live.subscriptions.values().for_each(|it| it.miss(distributed, missed));
            live.distributed = missed;
        }
        let splits = self.options.has_bug(Bug::WatchSplitsRevision);
        for changes in batch.changes.chunk_by(|a, b| a.revision == b.revision && !splits) {
            // After a restart, the driver thread applies the last log entries again. Their changes were
            // already passed to the watchers.
            if changes[0].revision > live.distributed {
                steps += live.distribute(changes, self);
                live.distributed = changes[0].revision;
            }
        }
        live.distributed = live.distributed.max(batch.through);
        self.distributed.store(live.distributed.get(), Ordering::Release);
        if !self.options.has_bug(Bug::ProgressNotWoken) {
            live.notify_awaited();
        }
        Some(steps)
    }

    /// Prepares changes for the buffers.
    fn delivery(&self, mut changes: ExtendedChanges) -> Delivery {
        let (bytes, bytes_max) = (changes.bytes(), self.options.buffer_bytes_max);
        let is_large =
            bytes > bytes_max && lock(&self.large_revisions).share(&mut changes, bytes, &[]);
        Delivery { changes, bytes: if is_large { bytes_max / 2 } else { bytes }, is_large }
    }

    /// Adds the replaced records to the changes for a watcher that has not read the state yet.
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
        self.watchers_with_previous
            .fetch_sub(subscription.has_previous().into(), Ordering::Relaxed);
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
    fn distribute(&self, applied: &[Applied], hub: &Hub<S>) -> u64 {
        // A watched key range can contain several of the changes. Its watchers get all of them at once.
        let mut groups = BTreeMap::new();
        let (mut watched, mut steps) = (Vec::new(), 0);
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
        // One copy without the replaced records, and one with them.
        let mut deliveries = [None, None];
        for subscription in groups.into_values().flat_map(BTreeMap::values) {
            let has_previous = subscription.has_previous();
            let create =
                || hub.delivery(copy(applied[0].revision, watched.iter().copied(), has_previous));
            let delivery = deliveries[usize::from(has_previous)].get_or_insert_with(create);
            subscription.push(delivery, self.distributed, &hub.options);
            steps += 1;
        }
        steps
    }

    fn notify_awaited(&mut self) {
        let reached = self.awaited.extract_if(.., |_, revision| *revision <= self.distributed);
        for subscription in reached.filter_map(|(id, _)| self.subscriptions.get(&id)) {
            subscription.changed.notify();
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
    let record = |record: &Record| {
        let mut record = record.clone();
        record.value.bytes = Bytes::copy_from_slice(&record.value.bytes);
        record
    };
    let change = |change: &Applied| Change {
        key: Key::new(Bytes::copy_from_slice(change.key.as_bytes())),
        record: change.record.as_ref().map(record),
        is_expired: change.is_expired,
    };
    let changes = applied.clone().map(change).collect();
    let previous =
        has_previous.then(|| applied.map(|it| it.previous.as_ref().map(record)).collect());
    ExtendedChanges::new(Arc::new(RevisionChanges { revision, changes }), previous)
}

fn bytes(changes: &[Applied]) -> usize {
    let records = changes.iter().flat_map(|change| change.record.iter().chain(&change.previous));
    changes.len() * CHANGE_BYTES + records.map(|record| record.value.bytes.len()).sum::<usize>()
}
