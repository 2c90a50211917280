//! Several writes that are applied together or not at all.

use bytes::Bytes;
use remex_model::{
    Command, Error, Key, Predicate, RequestKey, Revision, Value, Write, WriteResult,
};

use super::{Entry, Store};

/// Writes that are applied together, in order, at one revision. If a condition of the batch does not
/// hold, none of them is applied. If two writes have the same key, the later one wins.
#[derive(Clone, Debug, Default)]
#[must_use = "nothing happens before `Store::batch`"]
pub struct Batch {
    pub(super) command: Command,
}

/// The result of a batch that was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchReceipt {
    /// The store's revision after the batch. All writes of the batch have this revision, unless none of
    /// them changed anything.
    pub revision: Revision,
    /// For each write, in order, the entry that it replaced. If `repeated` is true, the entries are not
    /// known, and each value is `None`.
    pub previous: Vec<Option<Entry>>,
    /// Whether an earlier batch of the same name ([`Batch::named`]) had been applied. Then this is the
    /// result of the earlier one, and nothing was written again.
    pub repeated: bool,
}

impl Batch {
    /// Returns a batch without writes and conditions.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a write that sets a key.
    pub fn put(mut self, key: impl Into<Key>, value: impl Into<Value>) -> Self {
        self.command.writes.push(Write::Put { key: key.into(), value: value.into(), lease: 0 });
        self
    }

    /// Adds a write that sets a key and attaches it to a lease. The key is deleted when the lease ends.
    pub fn put_leased(mut self, key: impl Into<Key>, value: impl Into<Value>, lease: u64) -> Self {
        self.command.writes.push(Write::Put { key: key.into(), value: value.into(), lease });
        self
    }

    /// Adds a write that attaches an existing key to a lease and keeps its value. The lease 0 detaches the key
    /// from its lease.
    pub fn set_lease(mut self, key: impl Into<Key>, lease: u64) -> Self {
        self.command.writes.push(Write::SetLease { key: key.into(), lease });
        self
    }

    /// Adds a write that deletes a key.
    pub fn delete(mut self, key: impl Into<Key>) -> Self {
        self.command.writes.push(Write::Delete { key: key.into() });
        self
    }

    /// Adds the condition that a key does not exist.
    pub fn if_absent(self, key: impl Into<Key>) -> Self {
        self.only_if(key.into(), Predicate::Absent)
    }

    /// Adds the condition that a key exists.
    pub fn if_exists(self, key: impl Into<Key>) -> Self {
        self.only_if(key.into(), Predicate::Exists)
    }

    /// Adds the condition that the last write to a key was at this revision.
    pub fn if_revision(self, key: impl Into<Key>, revision: Revision) -> Self {
        self.only_if(key.into(), Predicate::Revision(revision))
    }

    /// Adds the condition that a key exists and that its value has exactly these bytes. All members must
    /// run a version of Remex that supports this condition.
    pub fn if_value(self, key: impl Into<Key>, value: impl Into<Value>) -> Self {
        self.only_if(key.into(), Predicate::Value(value.into().bytes))
    }

    /// Sets a unique name for the batch, which makes retries safe: batches with the same name and content
    /// are applied only once. The cluster remembers the last 65,536 names, or as many as fit into 32 MiB.
    pub fn named(mut self, name: impl Into<String>) -> Self {
        self.command.request_key = Some(RequestKey::Text(Bytes::from(name.into())));
        self
    }

    fn only_if(mut self, key: Key, test: Predicate) -> Self {
        self.command = self.command.only_if(key, test);
        self
    }
}

impl Store {
    /// Applies a batch.
    ///
    /// # Errors
    /// - [`crate::ErrorCode::RevisionMismatch`] or [`crate::ErrorCode::AlreadyExists`] if a condition does
    ///   not hold. The error has the current revision of the key.
    /// - [`crate::ErrorCode::Conflict`] if an earlier batch with the same name ([`Batch::named`]) had other
    ///   content.
    /// - All errors of [`Store::put`]. The message has the position of the write that caused the error.
    pub async fn batch(&self, batch: Batch) -> Result<BatchReceipt, Error> {
        let keys: Vec<_> = batch.command.writes.iter().map(key_of).collect();
        let written = self.write(batch.command).await?;
        let previous = keys
            .into_iter()
            .zip(written.results)
            .map(|(key, result)| Some(Entry::new(key?, previous(result)?)))
            .collect();
        Ok(BatchReceipt { revision: written.revision, previous, repeated: written.repeated })
    }
}

/// Returns the key of a write. A write to a range of keys has none.
fn key_of(write: &Write) -> Option<Key> {
    match write {
        Write::Put { key, .. } | Write::Delete { key } | Write::SetLease { key, .. } => {
            Some(key.clone())
        }
        _ => None,
    }
}

/// Returns the record that a write replaced.
fn previous(result: WriteResult) -> Option<remex_model::Record> {
    match result {
        WriteResult::Put { previous, .. } | WriteResult::Deleted { previous, .. } => previous,
        WriteResult::Lease { .. } | WriteResult::Set | WriteResult::Transaction(_) => None,
    }
}
