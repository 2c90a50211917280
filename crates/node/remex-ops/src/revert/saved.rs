//! [`SavedKeys`]: the earlier state of a revert that comes from a backup instead of the history.
//!
//! A revert gives a range of keys its earlier state. If that is too much for one write, it can run in *steps*, each for the
//! next part of the range.

use std::collections::BTreeMap;
use std::ops::Bound;

use remex_model::{Consistency, Error, Item, Key, ListResponse, Record, Revision};
use sha2::{Digest, Sha256};

use crate::Call;
use crate::diff::{Comparison, ComparisonPage, pair};

/// All keys that a backup has in the range of a revert. The client reads them, so a node never opens a file for a client.
#[derive(Debug, Default)]
pub struct SavedKeys {
    /// The revision of the backup. It is only reported, because it may belong to another cluster.
    pub revision: Revision,
    /// The keys. Only their values and leases are restored.
    pub records: BTreeMap<Key, Record>,
    /// For one of several steps: the first key of the backup that `records` omits. The step ends before it.
    pub end: Option<Key>,
}

impl SavedKeys {
    /// Reads the next stored keys at the revision [`Comparison::from`], and returns how the saved ones differ.
    /// `rest` is the part of the comparison that earlier pages have not covered.
    pub(super) async fn compare(
        &self,
        call: &Call,
        rest: &Comparison,
    ) -> Result<ComparisonPage, Error> {
        let read = pair::page_at(rest.range.clone(), rest.after.clone(), rest.from);
        let saved = self.list(rest.after.as_ref(), read.limit);
        // A stale read is enough, because it names its revision, and the revert has made a linearizable read before.
        let stored = call.list(read, Consistency::Stale).await?;
        Ok(pair::join(rest, stored, saved))
    }

    /// Returns a page of the saved keys in the form of a read, so that it can be compared with a page of the store.
    fn list(&self, after: Option<&Key>, limit: usize) -> ListResponse {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = self.records.range::<Key, _>((start, Bound::Unbounded));
        let mut items = Vec::new();
        for (key, record) in rest.by_ref().take(limit) {
            items.push(Item { key: key.clone(), record: record.clone() });
        }
        ListResponse { revision: self.revision, items, more: rest.next().is_some(), count: None }
    }

    /// Returns a hash of the keys and values. If an idempotency key is used again, the hash distinguishes a retry from a revert
    /// to another backup.
    pub(super) fn digest(&self) -> Vec<u8> {
        let mut hash = Sha256::new();
        for (key, record) in &self.records {
            for part in [key.as_bytes(), &record.value.bytes] {
                hash.update((part.len() as u64).to_be_bytes());
                hash.update(part);
            }
        }
        hash.finalize().to_vec()
    }
}
