//! [`Sums`]: checksums of the keys and of the history at each revision, with which members of etcd are compared.
//!
//! Each one adds up a hash for each put or delete. So it grows in the pass that reads the database anyway, and does not
//! depend on the rows that a compaction has removed. Members compare the sums, so the hash must not change between releases.

use prost::Message;
use remex::offline::adoption::{Summand, mix};
use remex_etcd::proto::KeyValue;
use remex_model::Revision;

/// The keys at the revision `from`, and all changes up to the revision `through`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Span {
    #[prost(int64, tag = 1)]
    pub(crate) from: i64,
    #[prost(int64, tag = 2)]
    pub(crate) through: i64,
}

/// The checksums of a [`Span`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct SpanSum {
    #[prost(message, required, tag = 1)]
    pub(crate) span: Span,
    /// Covers the keys at its last revision.
    #[prost(fixed64, tag = 2)]
    pub(crate) keys: u64,
    /// Covers the whole span.
    #[prost(fixed64, tag = 3)]
    pub(crate) history: u64,
}

/// The sums after one revision.
#[derive(Clone, Copy, Debug, Default)]
struct Totals {
    revision: i64,
    keys: u64,
    changes: u64,
}

/// Gets all changes of a database in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sums {
    revisions: Vec<Totals>,
}

impl Sums {
    /// Notes a change of a key. `old` and `new` are the hashes of its puts, or 0 where it does not exist.
    pub(crate) fn note(&mut self, revision: i64, old: u64, new: u64) {
        let before = self.revisions.last().copied().unwrap_or_default();
        if before.revision == revision {
            self.revisions.pop();
        }
        let keys = before.keys.wrapping_sub(old).wrapping_add(new);
        let changes = before.changes.wrapping_add(mix(&[revision.cast_unsigned(), old, new]));
        self.revisions.push(Totals { revision, keys, changes });
    }

    /// The result has a meaning only if the span begins at or after the last compaction.
    pub(crate) fn of(&self, span: Span) -> SpanSum {
        let first = self.at(span.from);
        let last = self.at(span.through);
        let changes = last.changes.wrapping_sub(first.changes);
        SpanSum { span, keys: last.keys, history: first.keys.wrapping_add(changes) }
    }

    fn at(&self, revision: i64) -> Totals {
        let count = self.revisions.partition_point(|totals| totals.revision <= revision);
        self.revisions[..count].last().copied().unwrap_or_default()
    }
}

pub(super) fn hash_put(put: &KeyValue, value_checksum: u32) -> u64 {
    let summand = Summand {
        key: &put.key,
        create_revision: Revision(put.create_revision.cast_unsigned()),
        mod_revision: Revision(put.mod_revision.cast_unsigned()),
        version: put.version.cast_unsigned(),
        lease: put.lease.cast_unsigned(),
        value_checksum,
    };
    summand.hash()
}
