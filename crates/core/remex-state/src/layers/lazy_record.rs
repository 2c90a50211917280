//! [`LazyRecord`]: a record whose value is read only if the caller asks for it.

use remex_engine::{LazyValue, UnreadValue};
use remex_model::Revision;

use super::record::StoredRecord;
use crate::error::Fatal;

#[derive(Debug)]
pub(crate) enum LazyRecord {
    /// A record of a write buffer, or one that the engine has read together with its key.
    Loaded(StoredRecord),
    /// A record with a large value.
    Unread { table: &'static str, mod_revision: Revision, row: Box<dyn UnreadValue> },
}

/// A record that may lack its value.
#[derive(Debug)]
pub(crate) struct PartialRecord {
    /// Its value is whole or empty.
    pub(crate) record: StoredRecord,
    /// The length of the stored value.
    pub(crate) value_bytes: usize,
}

impl PartialRecord {
    /// Returns the length of the value if the record lacks it, and otherwise 0.
    pub(crate) fn unread_bytes(&self) -> usize {
        self.value_bytes - self.record.value.bytes.len()
    }
}

impl From<StoredRecord> for PartialRecord {
    fn from(record: StoredRecord) -> Self {
        Self { value_bytes: record.value.bytes.len(), record }
    }
}

impl LazyRecord {
    /// Decodes a row of the table `current`.
    pub(crate) fn current(row: LazyValue) -> Result<Self, Fatal> {
        Self::decode("current", row)
    }

    /// Decodes a row of the table `history`. Returns `None` if it has expired or was erased, and its value is gone.
    pub(crate) fn replaced(row: LazyValue) -> Result<Option<Self>, Fatal> {
        match row {
            LazyValue::Unread(row) if row.is_removed()? => Ok(None),
            row => Self::decode("history", row).map(Some),
        }
    }

    fn decode(table: &'static str, row: LazyValue) -> Result<Self, Fatal> {
        let row = match row {
            LazyValue::Loaded(row) => row,
            LazyValue::Unread(row) => match row.tag() {
                Some(tag) => return Ok(Self::Unread { table, mod_revision: Revision(tag), row }),
                // A small record of the history is in a pack, which costs as much as a block of keys.
                None => row.read()?,
            },
        };
        StoredRecord::decode(table, row).map(Self::Loaded)
    }

    pub(crate) fn mod_revision(&self) -> Revision {
        match self {
            Self::Loaded(record) => record.mod_revision,
            Self::Unread { mod_revision, .. } => *mod_revision,
        }
    }

    /// Returns how many bytes of the value are in memory.
    pub(crate) fn loaded_bytes(&self) -> usize {
        match self {
            Self::Loaded(record) => record.value.bytes.len(),
            Self::Unread { .. } => 0,
        }
    }

    /// Returns the whole record.
    pub(crate) fn load(self) -> Result<StoredRecord, Fatal> {
        match self {
            Self::Loaded(record) => Ok(record),
            Self::Unread { table, row, .. } => StoredRecord::decode(table, row.read()?),
        }
    }

    /// Returns the record for a caller that does not need its value.
    pub(crate) fn head(&self) -> Result<PartialRecord, Fatal> {
        match self {
            Self::Loaded(record) => Ok(record.clone().into()),
            Self::Unread { table, row, .. } => {
                let head = row.head()?;
                let record = StoredRecord::decode(table, head.start)?;
                let value_bytes = record.value.bytes.len() + head.unread_bytes;
                Ok(PartialRecord { record, value_bytes })
            }
        }
    }

    /// Returns the whole record if the caller needs its value, and otherwise its [head](Self::head).
    pub(crate) fn read(self, needs_value: bool) -> Result<PartialRecord, Fatal> {
        match self {
            Self::Unread { .. } if !needs_value => self.head(),
            Self::Unread { .. } | Self::Loaded(_) => Ok(self.load()?.into()),
        }
    }
}
