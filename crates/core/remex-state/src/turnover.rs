//! Tells a quiet node when its engine may have space to free, and when time must pass for old data to expire.
//!
//! All of this is derived from the sizes that retention counts anyway, so a write pays nothing for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{ClusterSettings, Index};

use crate::state::State;
use crate::tables::Tables;
use crate::tables::history::age_step_ms;

/// Less history, or a smaller class of audit records, is not worth a log entry. It expires with later writes.
const EXPIRING_BYTES_MIN: u64 = 256 << 10;

/// The shortest pause between two batches that only let the history age. A short history then expires in half a minute.
const HISTORY_PAUSE_MS: u64 = 180;

/// The same for the audit log, of which each batch removes only a part.
const AUDIT_PAUSE_MS: u64 = 40;

/// How much data a state had replaced, deleted or expired at one moment. Only the difference of two has a meaning.
#[derive(Clone, Debug)]
pub struct Turnover {
    store_bytes: u64,
    prefix_bytes: BTreeMap<Bytes, u64>,
    kept_audit_bytes: u64,
    settings: Arc<ClusterSettings>,
    last_erasure: Index,
}

impl Turnover {
    /// Returns a generous estimate of the data that has become unneeded. `None` if it can be any amount.
    pub fn bytes_since(&self, earlier: &Self) -> Option<u64> {
        // An erasure counts no sizes, and a new limit can end the history far from its marks.
        if self.last_erasure != earlier.last_erasure
            || !Arc::ptr_eq(&self.settings, &earlier.settings)
        {
            return None;
        }
        // The number of each prefix includes the changes of the others, so a sum would count them many times.
        let mut prefix_bytes = 0;
        for (prefix, bytes) in &self.prefix_bytes {
            prefix_bytes =
                prefix_bytes.max(bytes.saturating_sub(*earlier.prefix_bytes.get(prefix)?));
        }
        let store_bytes = self.store_bytes.saturating_sub(earlier.store_bytes);
        let audit_bytes = earlier.kept_audit_bytes.saturating_sub(self.kept_audit_bytes);
        Some(store_bytes.saturating_add(prefix_bytes).saturating_add(audit_bytes))
    }
}

impl<E: Engine> State<E> {
    /// Returns the turnover after the last applied entry.
    pub fn turnover(&self) -> Turnover {
        let Tables { meta, settings, audit, .. } = &self.tables;
        let mut prefix_bytes = BTreeMap::new();
        for folder in settings.folders.configured() {
            prefix_bytes.insert(folder.prefix.clone(), folder.turnover_bytes(&meta.history));
        }
        Turnover {
            store_bytes: meta
                .history
                .turnover_bytes()
                .saturating_add(settings.folders.turnover_bytes()),
            prefix_bytes,
            kept_audit_bytes: audit.kept_bytes(),
            settings: Arc::clone(&settings.current),
            last_erasure: self.last_erasure(),
        }
    }

    /// Returns whether the leader must make a batch now, because history and audit records expire only in batches.
    /// `now` is the clock of [`State::set_applied_at`].
    pub fn needs_expiry_batch(&self, now: Duration) -> bool {
        let Tables { meta, settings, audit, leases, .. } = &self.tables;
        let idle = now.saturating_sub(leases.applied_at);
        let idle_ms = u64::try_from(idle.as_millis()).unwrap_or(u64::MAX);
        let now_ms = meta.time_ms.saturating_add(idle_ms);
        if idle_ms >= AUDIT_PAUSE_MS
            && audit.needs_trim(&settings.current, now_ms, EXPIRING_BYTES_MIN)
        {
            return true;
        }
        idle_ms >= HISTORY_PAUSE_MS && self.history_stops_aging(idle_ms)
    }

    /// Returns whether a longer pause would no longer count for the age of some history that is worth freeing.
    fn history_stops_aging(&self, idle_ms: u64) -> bool {
        // Sizes are known only at marks, so an empty history can still have one.
        if self.tables.meta.history.floor() == self.revision()
            || self.history_bytes() < EXPIRING_BYTES_MIN
        {
            return false;
        }
        let Tables { meta, settings, .. } = &self.tables;
        let retention = self.tables.timeline().retention();
        if idle_ms >= age_step_ms(&retention) && meta.history.oldest() < meta.revision {
            return true;
        }
        settings.folders.configured().any(|folder| {
            idle_ms >= age_step_ms(&folder.limits)
                && folder.history.oldest() < meta.revision
                && folder.bytes_max(&meta.history) >= EXPIRING_BYTES_MIN
        })
    }
}
