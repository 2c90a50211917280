//! Stores the compaction mark and the alarms in one row, which exists only after their first change.

use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::Maintenance;

use crate::error::Fatal;
use crate::rows;
use crate::state::State;

/// The compaction mark and the alarms of a state, for readers without a lock on the state. It changes while an entry is
/// applied, so it is never older than the result of a read.
#[derive(Clone, Debug, Default)]
pub struct MaintenanceView(Arc<RwLock<Maintenance>>);

impl MaintenanceView {
    /// Returns the current values.
    pub fn get(&self) -> Maintenance {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

#[derive(Debug)]
pub(crate) struct StoredMaintenance {
    current: MaintenanceView,
    /// The row for the next flush, if it has changed since the last one.
    pub(crate) unwritten: Option<Vec<u8>>,
}

impl StoredMaintenance {
    /// Reads the row when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let stored = engine.get(&[rows::MAINTENANCE])?.map(decode).transpose()?;
        let current = MaintenanceView(Arc::new(RwLock::new(stored.unwrap_or_default())));
        Ok(Self { current, unwritten: None })
    }
}

pub(crate) fn decode(row: Bytes) -> Result<Maintenance, Fatal> {
    rows::decode_value("maintenance", row, Maintenance::decode)
}

impl<E: Engine> State<E> {
    /// Returns the compaction mark and the alarms. A clone of the view shows later changes too.
    pub fn maintenance(&self) -> &MaintenanceView {
        &self.maintenance.current
    }

    pub(crate) fn set_maintenance(&mut self, maintenance: Maintenance) {
        let row = self.maintenance.unwritten.get_or_insert_default();
        maintenance.encode(&mut rows::value_encoder(row));
        self.meta.digest.maintenance(row);
        *self.maintenance.current.0.write().unwrap_or_else(PoisonError::into_inner) = maintenance;
    }
}
