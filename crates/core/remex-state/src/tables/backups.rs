//! Stores the schedule and the jobs of backups in one row, which exists only from cluster version 6 on.

use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::Error;
use remex_model::backup::{BackupWrite, Backups};

use super::meta::Meta;
use crate::error::Fatal;
use crate::layers::rows;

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
    pub(crate) current: BackupsView,
    /// The row for the next flush, if it has changed since the last one.
    pub(super) unwritten: Option<Vec<u8>>,
}

impl StoredBackups {
    /// Reads the row when the store is opened.
    pub(crate) fn read(engine: &impl Engine) -> Result<Self, Fatal> {
        let stored = engine.get(&[rows::BACKUPS])?.map(decode).transpose()?;
        let current = BackupsView(Arc::new(RwLock::new(Arc::new(stored.unwrap_or_default()))));
        Ok(Self { current, unwritten: None })
    }

    /// Applies a write. Returns the action and the detail for the audit log, if it gets a record.
    pub(crate) fn apply(
        &mut self,
        write: &BackupWrite,
        meta: &mut Meta,
    ) -> Result<Option<(&'static str, String)>, Error> {
        let mut backups = Backups::clone(&self.current.get());
        let audited = backups.apply(write, meta.time_ms)?;
        let row = self.unwritten.get_or_insert_default();
        backups.encode(&mut rows::value_encoder(row));
        meta.digest.backups(row);
        *self.current.0.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(backups);
        Ok(audited)
    }
}

pub(crate) fn decode(row: Bytes) -> Result<Backups, Fatal> {
    rows::decode_value("backups", row, Backups::decode)
}
