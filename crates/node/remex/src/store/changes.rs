//! The stream of changes to the store.
//!
//! A [`ChangeStream`] is a watch ([`crate::requests::watcher`]) with the types of the embedding API. It returns every
//! change exactly once, also if the node changes its leader or replaces its files. A slow reader uses little
//! memory. If the next changes are no longer stored, the stream ends with an error.

use std::fmt;
use std::sync::Arc;

use futures_util::stream::{Stream, unfold};
use remex_model::{
    Error, ErrorCode, Key, KeyRange, Revision, RevisionChanges, Value, Watcher as _,
};

use super::{Entry, Store};
use crate::requests::context::NodeContext;
use crate::requests::watcher::Watcher;

/// A change to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The key was set. The entry has the new value.
    Put(Entry),
    /// The key was deleted.
    Delete {
        /// The deleted key.
        key: Key,
        /// Whether the key was deleted because its lease expired.
        is_expired: bool,
    },
}

impl Change {
    /// Returns the key that was set or deleted.
    pub fn key(&self) -> &Key {
        match self {
            Self::Put(entry) => &entry.key,
            Self::Delete { key, .. } => key,
        }
    }

    /// Returns the new value of the key, or `None` if the key was deleted.
    pub fn value(&self) -> Option<&Value> {
        match self {
            Self::Put(entry) => Some(&entry.value),
            Self::Delete { .. } => None,
        }
    }
}

/// All changes of one revision to the keys that a [`ChangeStream`] follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeSet {
    /// The revision of the changes.
    pub revision: Revision,
    /// The changes in the order of the writes. Each key occurs once.
    pub changes: Vec<Change>,
}

/// A stream that returns the changes of each revision, in order. [`Store::changes`] creates it.
pub struct ChangeStream {
    node_context: Arc<NodeContext>,
    watcher: Watcher,
    ended: bool,
}

impl Store {
    /// Returns a stream of all changes to the store, starting with the revision `from`.
    ///
    /// - `store.changes(Revision(0))` starts with the oldest revision.
    /// - `store.changes(listing.revision.next())` continues after a [`Store::list`].
    /// - To continue after a restart, save the last revision that was processed. Any node of the cluster can
    ///   continue the stream.
    ///
    /// The stream works without a leader. It contains the changes that this node has applied.
    pub fn changes(&self, from: Revision) -> ChangeStream {
        let node_context = Arc::clone(&self.shared.node_context);
        let watcher = node_context.watch_ranges(vec![KeyRange::all()], from);
        ChangeStream { node_context, watcher, ended: false }
    }

    /// Returns a stream of the changes to one key. It contains every write that begins after this call has
    /// returned.
    ///
    /// # Errors
    /// Returns an error if the node finds no leader before the deadline. See [`Store::ready`].
    pub async fn watch(&self, key: impl Into<Key>) -> Result<ChangeStream, Error> {
        Ok(self.changes_from_now().await?.of_key(key))
    }

    /// Returns a stream of the changes to all keys with a prefix. It contains every write that begins after
    /// this call has returned.
    ///
    /// # Errors
    /// Returns an error if the node finds no leader before the deadline. See [`Store::ready`].
    pub async fn watch_prefix(&self, prefix: impl Into<Key>) -> Result<ChangeStream, Error> {
        Ok(self.changes_from_now().await?.of_prefix(prefix))
    }

    async fn changes_from_now(&self) -> Result<ChangeStream, Error> {
        self.ready().await?;
        Ok(self.changes(self.revision().next()))
    }
}

impl ChangeStream {
    /// Restricts the stream to one key.
    pub fn of_key(self, key: impl Into<Key>) -> Self {
        self.of_ranges([KeyRange::single(&key.into())])
    }

    /// Restricts the stream to all keys with a prefix.
    pub fn of_prefix(self, prefix: impl Into<Key>) -> Self {
        self.of_ranges([KeyRange::prefix(prefix.into().bytes().clone())])
    }

    /// Restricts the stream to the keys in any of these ranges. Replaces an earlier restriction.
    pub fn of_ranges(mut self, ranges: impl IntoIterator<Item = KeyRange>) -> Self {
        let ranges = ranges.into_iter().filter(|range| !range.is_empty()).collect();
        self.watcher = self.node_context.watch_ranges(ranges, self.position().next());
        self
    }

    /// Returns the results of [`ChangeStream::next`] as a [`Stream`].
    pub fn into_stream(self) -> impl Stream<Item = Result<ChangeSet, Error>> + Send + Unpin {
        Box::pin(unfold(self, |mut stream| async { Some((stream.next().await?, stream)) }))
    }

    /// Returns the last revision that the stream has processed. `store.changes(position.next())` continues
    /// after it.
    pub fn position(&self) -> Revision {
        self.watcher.position()
    }

    /// Waits for the next revision that changed a key of this stream, without a deadline. Returns `None`
    /// after an error and after the store was closed. The caller can drop the returned future, for example
    /// in a `select!`, and call `next` again without losing a change.
    ///
    /// # Errors
    /// - [`ErrorCode::Compacted`] if the next changes are no longer stored. [`Error::revision`] is the oldest
    ///   revision that a stream can start with. Read the keys again and continue after the revision of that
    ///   read.
    /// - [`ErrorCode::NotReady`] if the node has failed.
    pub async fn next(&mut self) -> Option<Result<ChangeSet, Error>> {
        if self.ended {
            return None;
        }
        match self.watcher.next().await {
            Ok(changes) => Some(Ok(change_set(&changes))),
            Err(error) => {
                self.ended = true;
                (error.code != ErrorCode::Draining).then_some(Err(error))
            }
        }
    }
}

impl fmt::Debug for ChangeStream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("ChangeStream").field(&self.watcher).finish()
    }
}

fn change_set(changes: &RevisionChanges) -> ChangeSet {
    let change = |change: &remex_model::Change| {
        let key = change.key.clone();
        match &change.record {
            Some(record) => Change::Put(Entry::new(key, record.clone())),
            None => Change::Delete { key, is_expired: change.is_expired },
        }
    };
    ChangeSet { revision: changes.revision, changes: changes.changes.iter().map(change).collect() }
}
