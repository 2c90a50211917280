//! [`RecordSink`]: writes the rows of the tables `current` and `history`.

use remex_engine::{EngineError, RowSink};
use remex_model::ClusterVersion;

use super::record::StoredRecord;
use super::rows;

/// Decides which records the engine stores apart from their keys. The tag of such a record is its mod revision.
pub(crate) struct RecordSink<'a> {
    pub(crate) rows: &'a mut dyn RowSink,
    /// Below [`ClusterVersion::VALUE_FILES`], the node may still return to a release that cannot read them.
    has_value_files: bool,
    encoded: Vec<u8>,
}

impl<'a> RecordSink<'a> {
    pub(crate) fn new(rows: &'a mut dyn RowSink, version: ClusterVersion) -> Self {
        Self { rows, has_value_files: version >= ClusterVersion::VALUE_FILES, encoded: Vec::new() }
    }

    pub(crate) fn is_large(&self, value: &[u8]) -> bool {
        self.has_value_files && self.rows.is_large(value.len())
    }

    pub(crate) fn put(&mut self, row_key: &[u8], record: &StoredRecord) -> Result<(), EngineError> {
        record.encode(&mut self.encoded);
        match self.is_large(&record.value.bytes) {
            true => self.rows.put_large(row_key, &self.encoded, record.mod_revision.get()),
            false => self.rows.put(row_key, &self.encoded),
        }
    }

    /// Like [`Self::put`], for a record that has just become history, and so expires together with its neighbors.
    pub(crate) fn put_replaced(
        &mut self,
        row_key: &[u8],
        record: &StoredRecord,
    ) -> Result<(), EngineError> {
        if !self.has_value_files || self.is_large(&record.value.bytes) {
            return self.put(row_key, record);
        }
        record.encode(&mut self.encoded);
        self.rows.put_cold(row_key, &self.encoded)
    }

    /// Like [`Self::put_replaced`], for the record that an earlier flush has written as the current one of `key`.
    pub(crate) fn put_again(
        &mut self,
        row_key: &[u8],
        key: &[u8],
        record: &StoredRecord,
    ) -> Result<(), EngineError> {
        if self.is_large(&record.value.bytes) && self.share(row_key, key, record)? {
            return Ok(());
        }
        self.put_replaced(row_key, record)
    }

    /// Like [`Self::put_again`], for a record that lacks its large value.
    pub(crate) fn put_unread(
        &mut self,
        row_key: &[u8],
        key: &[u8],
        record: &StoredRecord,
    ) -> Result<(), EngineError> {
        if self.share(row_key, key, record)? {
            return Ok(());
        }
        Err(EngineError::Corrupt(format!("a value of revision {} is missing", record.mod_revision)))
    }

    fn share(
        &mut self,
        row_key: &[u8],
        key: &[u8],
        record: &StoredRecord,
    ) -> Result<bool, EngineError> {
        rows::current_key(key, &mut self.encoded);
        self.rows.share(row_key, &self.encoded, record.mod_revision.get())
    }
}
