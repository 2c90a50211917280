//! The keys of a lock, in the order in which they get the lock.

use std::collections::BTreeSet;
use std::time::Instant;

use remex_model::{
    Consistency, Error, ErrorCode, Get, Key, KeyRange, List, ReadOptions, Revision, Value, Watch,
};

use super::LockName;
use crate::layers::{self, CurrentRequest};
use crate::state::ServerState;

/// Number of keys that are read at a time.
const PAGE_KEYS: usize = 1_000;

/// Number of keys that a request can read without a permit of [`ServerState::lock_reads`].
const SHORT_QUEUE_KEYS: usize = 8;

/// Maximum number of keys in a [`Queue`].
const KEYS_MAX: usize = 100;

/// A key that holds a lock or waits for it. The order is that in which the keys get the lock.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LockKey {
    /// The revision that created the key. It is the fencing revision of the holder.
    pub(crate) revision: Revision,
    pub(crate) key: Key,
    pub(crate) lease: u64,
    /// The revision of the last write to the key.
    pub(super) mod_revision: Revision,
}

/// The keys of a lock at one revision.
#[derive(Debug)]
pub(crate) struct Queue {
    /// The revision of the store.
    pub(crate) revision: Revision,
    /// The first [`KEYS_MAX`] keys.
    pub(crate) first: BTreeSet<LockKey>,
    /// The last key with a revision up to `after`: see [`wait_for_holder`].
    previous: Option<LockKey>,
}

impl Queue {
    pub(crate) fn holder(&self) -> Option<&LockKey> {
        self.first.first()
    }
}

/// Waits until the fencing revision of the holder is greater than `after`, or until the time `end`.
///
/// A client whose key has the create revision R waits for the lock with `after` = R - 1. It watches only the key before its
/// own key, so that a released lock does not wake up all waiting clients.
pub(crate) async fn wait_for_holder(
    shared: &ServerState,
    name: &LockName,
    after: Revision,
    end: Instant,
) -> Result<Queue, Error> {
    loop {
        let queue = read(shared, name, after);
        // The client may have waited for longer than the time limit of a request.
        let mut queue = CurrentRequest::get().restarted().run(queue).await?;
        let is_held = queue.holder().is_some_and(|holder| holder.revision > after);
        if is_held || Instant::now() >= end {
            return Ok(queue);
        }
        // The memory of a waiting client must not depend on the length of the queue.
        queue.first.clear();
        tokio::select! {
            changed = wait_for_change(shared, name, &queue) => changed?,
            () = tokio::time::sleep_until(end.into()) => {}
            () = shared.drained() => {
                return Err(Error::new(ErrorCode::Draining, "the node is shutting down")
                    .hint("repeat the request on another node"));
            }
        }
    }
}

/// Reads all keys of a lock with a linearizable read.
async fn read(shared: &ServerState, name: &LockName, after: Revision) -> Result<Queue, Error> {
    let mut queue = Queue { revision: after, first: BTreeSet::new(), previous: None };
    let limit = PAGE_KEYS.min(shared.service.limits().list_keys_max);
    let mut list = List { range: name.range(), limit, keys_only: true, ..List::default() };
    let short = List { limit: limit.min(SHORT_QUEUE_KEYS), ..list.clone() };
    let mut page = layers::list(shared, short, Consistency::Linearizable).await?;
    // A request with a permit reads only local state, so it never waits for a quorum.
    let read_local = |list| {
        CurrentRequest::get().restarted().with_follow_up(true).run(layers::list(
            shared,
            list,
            Consistency::Stale,
        ))
    };
    let _permit;
    if page.more {
        list.options.min_revision = Some(page.revision);
        drop(page);
        _permit = shared.lock_reads.acquire().await;
        page = read_local(list.clone()).await?;
    }
    loop {
        queue.revision = page.revision;
        let last = page.items.last().filter(|_| page.more).map(|item| item.key.clone());
        for item in page.items.into_iter().filter(|item| name.has(&item.key, &item.record)) {
            let (revision, lease) = (item.record.create_revision, item.record.lease);
            let key =
                LockKey { revision, key: item.key, lease, mod_revision: item.record.mod_revision };
            if revision <= after && queue.previous.as_ref().is_none_or(|previous| *previous < key) {
                queue.previous = Some(key.clone());
            }
            queue.first.insert(key);
            if queue.first.len() > KEYS_MAX {
                queue.first.pop_last();
            }
        }
        let Some(last) = last else { return Ok(queue) };
        // The state at an old revision never changes, so a stale read returns the same page.
        list.after = Some(last);
        list.options = ReadOptions { min_revision: Some(page.revision), at: Some(page.revision) };
        page = read_local(list.clone()).await?;
    }
}

/// Waits until the previous key has changed. Without a previous key, waits until a client wants the lock.
async fn wait_for_change(
    shared: &ServerState,
    name: &LockName,
    queue: &Queue,
) -> Result<(), Error> {
    let range = match &queue.previous {
        Some(previous) => KeyRange::single(&previous.key),
        None => name.range(),
    };
    let changed = async {
        let watch = Watch { ranges: vec![range], from: Some(queue.revision.next()) };
        let mut watcher = CurrentRequest::get()
            .restarted()
            .with_follow_up(true)
            .run(layers::watch(shared, watch))
            .await?;
        loop {
            let changes = watcher.next().await?;
            let mut records = changes.changes.iter().map(|change| (&change.key, &change.record));
            let is_new = |(key, record): (&Key, &Option<_>)| {
                record.as_ref().is_some_and(|record| name.has(key, record))
            };
            if queue.previous.is_some() || records.any(is_new) {
                return Ok(());
            }
        }
    };
    match changed.await {
        // The caller reads all keys again, so it does not need the changes.
        Err(Error { code: ErrorCode::Compacted, .. }) => Ok(()),
        changed => changed,
    }
}

/// Returns the value of the holder.
pub(crate) async fn holder_value(
    shared: &ServerState,
    queue: &Queue,
) -> Result<Option<Value>, Error> {
    let Some(holder) = queue.holder() else { return Ok(None) };
    let options = ReadOptions { min_revision: Some(queue.revision), at: None };
    let read =
        layers::read_key(shared, Get { key: holder.key.clone(), options }, Consistency::Stale);
    let found = CurrentRequest::get().restarted().with_follow_up(true).run(read).await?;
    Ok(found.record.map(|record| record.value))
}
