//! Decides which rows a compaction of the engine removes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use remex_model::Revision;

use super::audit::AuditIndex;
use super::folders::PrefixLimits;
use super::forgotten::Forgotten;
use super::meta::Meta;
use super::{change_log, stamps};
use crate::layers::rows;

/// The oldest revision and the oldest stored idempotency key that are still needed. Compaction removes
/// older rows. Both values increase only after a flush is durable: after a crash, the node continues
/// from the previous flush, which still needs the older rows.
#[derive(Debug, Default)]
pub(crate) struct Droppable {
    oldest: AtomicU64,
    floor: AtomicU64,
    first_request: AtomicU64,
    prefixes: RwLock<PrefixLimits>,
    audit: RwLock<AuditIndex>,
    forgotten: RwLock<Arc<Forgotten>>,
}

impl Droppable {
    pub(crate) fn raise(
        &self,
        meta: &Meta,
        prefixes: PrefixLimits,
        audit: AuditIndex,
        forgotten: &Arc<Forgotten>,
    ) {
        *self.audit.write().unwrap_or_else(PoisonError::into_inner) = audit;
        *self.prefixes.write().unwrap_or_else(PoisonError::into_inner) = prefixes;
        let oldest = self.oldest.swap(meta.history.oldest().get(), Ordering::Release);
        self.floor.store(meta.history.floor().get(), Ordering::Release);
        let first_request = self.first_request.swap(meta.requests.0, Ordering::Release);
        // The table loses a key only after the oldest revision has passed its values.
        *self.forgotten.write().unwrap_or_else(PoisonError::into_inner) = Arc::clone(forgotten);
        debug_assert!(oldest <= meta.history.oldest().get(), "removed history never returns");
        assert!(first_request <= meta.requests.0, "a removed idempotency key never returns");
    }

    pub(crate) fn oldest(&self) -> Revision {
        Revision(self.oldest.load(Ordering::Acquire))
    }

    pub(crate) fn floor(&self) -> Revision {
        Revision(self.floor.load(Ordering::Acquire))
    }

    pub(super) fn drops(&self, row: &[u8], value: &[u8]) -> bool {
        if row.first() == Some(&rows::AUDIT) {
            return self.audit.read().unwrap_or_else(PoisonError::into_inner).drops(row);
        }
        if self.forgotten.read().unwrap_or_else(PoisonError::into_inner).drops(row) {
            return true;
        }
        let oldest = self.floor();
        let prefixes = self.prefixes.read().unwrap_or_else(PoisonError::into_inner);
        is_expired(row, value, oldest, self.first_request.load(Ordering::Acquire), &prefixes)
    }
}

/// Returns whether a row is no longer needed: its revision is no longer readable, or its request is
/// older than the first stored one.
pub(crate) fn is_expired(
    row: &[u8],
    value: &[u8],
    oldest: Revision,
    first_request: u64,
    prefixes: &PrefixLimits,
) -> bool {
    match row.first() {
        // The oldest readable revision needs its time.
        Some(_) if row.starts_with(&rows::STAMPS) => rows::superseded(row).is_some_and(|last| {
            last < oldest || stamps::has_only_dropped_keys(last, value, prefixes)
        }),
        Some(&rows::HISTORY) => rows::superseded(row).is_some_and(|by| {
            by <= oldest
                || !prefixes.is_empty()
                    && rows::parse_history_key(row)
                        .is_ok_and(|(key, _)| by <= prefixes.oldest_of(&key))
        }),
        // A watch of etcd's API can start with the oldest readable revision.
        Some(&rows::CHANGES) => rows::number(row).is_some_and(|by| {
            by < oldest.get()
                || by > oldest.get() && has_only_dropped_changes(Revision(by), value, prefixes)
        }),
        Some(&rows::REQUESTS) => rows::number(row).is_some_and(|number| number < first_request),
        _ => false,
    }
}

/// Returns whether all keys in a row of `changes` are in folders that no longer have its revision. The size of
/// such a row counts for no history.
fn has_only_dropped_changes(revision: Revision, value: &[u8], prefixes: &PrefixLimits) -> bool {
    revision < prefixes.drops_changes_before
        && change_log::decode(Bytes::copy_from_slice(value))
            .is_ok_and(|keys| keys.iter().all(|(key, _)| revision < prefixes.oldest_of(key)))
}
