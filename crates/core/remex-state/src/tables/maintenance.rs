//! Stores the compaction mark and the alarms in one row, which exists only after their first change.

use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::mirror::{Mirror, Mode};
use remex_model::{Error, Maintenance, MaintenanceWrite, Revision};

use super::meta::Meta;
use crate::error::Fatal;
use crate::layers::rows;

/// The compaction mark, the alarms and the size of a state, for readers without a lock on the state. It changes while an entry is
/// applied, so it is never older than the result of a read.
#[derive(Clone, Debug, Default)]
pub struct MaintenanceView(Arc<RwLock<Published>>);

#[derive(Debug, Default)]
struct Published {
    replicated: Maintenance,
    /// The mark of this node's auto-compaction. It is not stored.
    own_mark: Option<Revision>,
    sizes: Option<(u64, u64)>,
}

impl MaintenanceView {
    /// Returns the replicated values.
    pub fn get(&self) -> Maintenance {
        self.read().replicated.clone()
    }

    /// Like [`Self::get`], but with the mark of this node's auto-compaction if that is higher.
    pub fn with_own_mark(&self) -> Maintenance {
        let published = self.read();
        let mut maintenance = published.replicated.clone();
        maintenance.compaction_mark = maintenance.compaction_mark.max(published.own_mark);
        maintenance
    }

    /// Returns the bytes of the current keys and those of the history, if the node has a quota.
    pub fn sizes(&self) -> Option<(u64, u64)> {
        self.read().sizes
    }

    pub(crate) fn set_sizes(&self, live_bytes: u64, history_bytes: u64) {
        self.write().sizes = Some((live_bytes, history_bytes));
    }

    /// Shows the record of a running mirror, without the gaps that have left the history.
    pub(super) fn set_mirror(&self, mirror: &Mirror, meta: &Meta) {
        let mut shown = mirror.clone();
        shown.gaps.retain(|gap| gap.next > meta.history.oldest());
        self.write().replicated.mirror = (shown.mode != Mode::Ended).then(|| Arc::new(shown));
    }

    pub(crate) fn raise_own_mark(&self, mark: Revision) {
        let mut published = self.write();
        published.own_mark = published.own_mark.max(Some(mark));
    }

    fn read(&self) -> RwLockReadGuard<'_, Published> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Published> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
pub(crate) struct StoredMaintenance {
    pub(crate) current: MaintenanceView,
    /// The row for the next flush, if it has changed since the last one.
    pub(super) unwritten: Option<Vec<u8>>,
}

impl StoredMaintenance {
    /// Reads the row when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let stored = engine.get(&[rows::MAINTENANCE])?.map(decode).transpose()?;
        let current = MaintenanceView::default();
        current.write().replicated = stored.unwrap_or_default();
        Ok(Self { current, unwritten: None })
    }

    /// Applies a write, and returns whether it has changed something.
    pub(crate) fn apply(
        &mut self,
        write: MaintenanceWrite,
        meta: &mut Meta,
    ) -> Result<bool, Error> {
        let mut maintenance = self.current.get();
        let is_changed = maintenance.apply(write, meta.revision)?;
        if is_changed {
            let row = self.unwritten.get_or_insert_default();
            maintenance.encode(&mut rows::value_encoder(row));
            meta.digest.maintenance(row);
            self.current.write().replicated = maintenance;
        }
        Ok(is_changed)
    }
}

pub(crate) fn decode(row: Bytes) -> Result<Maintenance, Fatal> {
    rows::decode_value("maintenance", row, Maintenance::decode)
}
