//! The keys of a lock, in the order in which they get the lock.

use std::collections::BTreeSet;
use std::sync::Arc;

use remex_model::{Consistency, Error, Get, Item, Key, List, ReadOptions, Record, Revision};
use tokio::sync::Semaphore;

use super::LockName;
use crate::Call;

/// Number of keys that are read at a time.
const PAGE_KEYS: usize = 1_000;

/// Number of keys that a request can read without a permit of the [`QueueReader`].
const SHORT_QUEUE_KEYS: usize = 8;

/// Maximum number of long queues that a [`QueueReader`] reads at the same time.
const LONG_READS_MAX: usize = 2;

/// Maximum number of keys in a [`Queue`].
const KEYS_MAX: usize = 100;

/// A key that holds a lock or waits for it. The order is that in which the keys get the lock.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct LockKey {
    /// The revision that created the key. It is the fencing revision of the holder.
    pub revision: Revision,
    /// The name of the lock, a slash and the lease.
    pub key: Key,
    /// The lease with which the key ends.
    pub lease: u64,
    /// The revision of the last write to the key.
    pub(super) mod_revision: Revision,
}

impl LockKey {
    /// Reads the key from the local state, at `revision` or later. `None` if it has left its place in the queue.
    /// Also returns the revision of the store.
    pub(super) async fn read(
        &self,
        call: &Call,
        revision: Revision,
    ) -> Result<(Option<Record>, Revision), Error> {
        let options = ReadOptions { min_revision: Some(revision), at: None };
        let get = Get { key: self.key.clone(), options };
        let found = call.restarted().with_follow_up(true).get(get, Consistency::Stale).await?;
        let is_same = |it: &Record| it.create_revision == self.revision && it.lease == self.lease;
        Ok((found.record.filter(is_same), found.revision))
    }
}

/// The place in a queue from which a client waits.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Place<'a> {
    /// The client waits for all keys that were created up to this revision.
    pub(super) after: Revision,
    /// The key of the client. `None` if it only observes the lock.
    pub(super) key: Option<&'a Key>,
}

/// The first 100 keys of a lock at one revision.
#[derive(Debug)]
pub struct Queue {
    pub(super) revision: Revision,
    pub(super) first: BTreeSet<LockKey>,
    /// The last key before the [`Place`] of the client.
    pub(super) previous: Option<LockKey>,
    /// Whether the client has a [`Place::key`] that is not in the queue.
    pub(super) lacks_key: bool,
}

impl Queue {
    /// Returns the revision of the store.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Returns the key that holds the lock.
    pub fn holder(&self) -> Option<&LockKey> {
        self.first.first()
    }

    /// Returns the keys after the holder.
    pub fn waiters(&self) -> impl Iterator<Item = &LockKey> {
        self.first.iter().skip(1)
    }

    fn add(&mut self, Item { key, record }: Item, place: Place<'_>) {
        self.lacks_key &= place.key != Some(&key);
        let Record { create_revision: revision, lease, mod_revision, .. } = record;
        let key = LockKey { revision, key, lease, mod_revision };
        if revision <= place.after && self.previous.as_ref().is_none_or(|previous| *previous < key)
        {
            self.previous = Some(key.clone());
        }
        self.first.insert(key);
        if self.first.len() > KEYS_MAX {
            self.first.pop_last();
        }
    }
}

/// Reads the queues of locks. Every waiting client reads the whole queue, so the clients of an API share one reader, which
/// limits how many long pages are in memory. Clones share the limit.
#[derive(Clone, Debug)]
pub struct QueueReader {
    long_reads: Arc<Semaphore>,
}

impl Default for QueueReader {
    fn default() -> Self {
        Self { long_reads: Arc::new(Semaphore::new(LONG_READS_MAX)) }
    }
}

impl QueueReader {
    /// Reads all keys of a lock, without their values.
    pub(super) async fn read(
        &self,
        call: &Call,
        name: &LockName,
        place: Place<'_>,
        consistency: Consistency,
    ) -> Result<Queue, Error> {
        // The client may have waited for longer than the time limit of a request.
        let call = call.restarted();
        let limit = PAGE_KEYS.min(call.service().limits().list_keys_max);
        let mut list = List { range: name.range(), limit, keys_only: true, ..List::default() };
        let short = List { limit: limit.min(SHORT_QUEUE_KEYS), ..list.clone() };
        let mut page = call.list(short, consistency).await?;
        let call = call.with_follow_up(true);
        let _permit;
        if page.more {
            list.options.min_revision = Some(page.revision);
            drop(page);
            // A request with a permit reads only local state, so it never waits for a quorum.
            _permit = self.long_reads.acquire().await;
            page = call.list(list.clone(), Consistency::Stale).await?;
        }
        let (revision, lacks_key) = (page.revision, place.key.is_some());
        let mut queue = Queue { revision, first: BTreeSet::new(), previous: None, lacks_key };
        // The state at an old revision never changes, so a stale read returns the same page.
        list.options = ReadOptions { min_revision: Some(revision), at: Some(revision) };
        loop {
            list.after = page.items.last().filter(|_| page.more).map(|item| item.key.clone());
            for item in page.items.into_iter().filter(|item| name.has(&item.key, &item.record)) {
                queue.add(item, place);
            }
            if list.after.is_none() {
                return Ok(queue);
            }
            page = call.list(list.clone(), Consistency::Stale).await?;
        }
    }
}
