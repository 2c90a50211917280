//! Stores the schedule and the jobs of backups in one row, which exists only from cluster version 6 on.

use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::backup::Backups;

use crate::error::Fatal;
use crate::rows;
use crate::state::State;

/// The backups of a state, for readers without a lock on the state. A clone shows later changes too.
#[derive(Clone, Debug, Default)]
pub struct BackupsView(Arc<RwLock<Arc<Backups>>>);

impl BackupsView {
    /// Returns the current values.
    pub fn get(&self) -> Arc<Backups> {
        Arc::clone(&self.0.read().unwrap_or_else(PoisonError::into_inner))
    }
}

#[derive(Debug)]
pub(crate) struct StoredBackups {
    current: BackupsView,
    /// The row for the next flush, if it has changed since the last one.
    pub(crate) unwritten: Option<Vec<u8>>,
}

impl StoredBackups {
    /// Reads the row when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let stored = engine.get(&[rows::BACKUPS])?.map(decode).transpose()?;
        let current = BackupsView(Arc::new(RwLock::new(Arc::new(stored.unwrap_or_default()))));
        Ok(Self { current, unwritten: None })
    }
}

pub(crate) fn decode(row: Bytes) -> Result<Backups, Fatal> {
    rows::decode_value("backups", row, Backups::decode)
}

impl<E: Engine> State<E> {
    /// Returns the schedule and the jobs of backups.
    pub fn backups(&self) -> &BackupsView {
        &self.backups.current
    }

    pub(crate) fn set_backups(&mut self, backups: Backups) {
        let row = self.backups.unwritten.get_or_insert_default();
        backups.encode(&mut rows::value_encoder(row));
        self.meta.digest.backups(row);
        *self.backups.current.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(backups);
    }
}
