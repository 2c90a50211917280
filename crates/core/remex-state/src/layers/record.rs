//! [`StoredRecord`]: what the state keeps about one version of a key.
//!
//! Callers get a [`Record`], which is released and cannot change. The stored record can get a field: it needs a flag in
//! the row, a place in the record cache, and a cluster version that allows `apply` to set it.

use bytes::Bytes;
use remex_model::{DecodeError, Record, Revision, Value};

use super::rows;
use crate::error::Fatal;

/// Flags of a record.
const IS_JSON: u8 = 1;
const HAS_OWNER: u8 = 2;

/// The value of a row in `current` or `history`:
///
/// ```text
/// u8 version = 1, u8 flags (bit 0: JSON, bit 1: owner), u64 create revision, u64 mod revision, u64 version,
/// u64 lease, u64 time in ms, [u64 owner], the value up to the end
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredRecord {
    pub(crate) create_revision: Revision,
    pub(crate) mod_revision: Revision,
    /// Number of writes to the key since its creation, which counts as 1.
    pub(crate) version: u64,
    /// 0 without a lease.
    pub(crate) lease: u64,
    /// The id of the user that has written the key last, or 0.
    pub(crate) owner: u64,
    pub(crate) time_ms: u64,
    pub(crate) value: Value,
}

impl StoredRecord {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let Self { create_revision, mod_revision, version, lease, owner, time_ms, ref value } =
            *self;
        let mut encoder = rows::value_encoder(out);
        let json = if value.json { IS_JSON } else { 0 };
        encoder.u8(if owner == 0 { json } else { json | HAS_OWNER });
        encoder.u64(create_revision.get());
        encoder.u64(mod_revision.get());
        encoder.u64(version);
        encoder.u64(lease);
        encoder.u64(time_ms);
        if owner != 0 {
            encoder.u64(owner);
        }
        encoder.raw(&value.bytes);
    }

    /// Returns the length of the part of a row before its value.
    pub(crate) fn head_length(row: &[u8]) -> u8 {
        let has_owner = matches!(row, [_, flags, ..] if flags & HAS_OWNER != 0);
        let numbers = if has_owner { 6 } else { 5 };
        2 + 8 * numbers
    }

    /// Decodes a row. The record shares the memory of `row`.
    pub(crate) fn decode(table: &'static str, row: Bytes) -> Result<Self, Fatal> {
        rows::decode_value(table, row, |decoder| {
            let flags = decoder.u8("record flags")?;
            if flags & !(IS_JSON | HAS_OWNER) != 0 {
                return Err(DecodeError::unknown("record flags", flags));
            }
            let json = flags & IS_JSON != 0;
            Ok(Self {
                create_revision: Revision(decoder.u64("create revision")?),
                mod_revision: Revision(decoder.u64("mod revision")?),
                version: decoder.u64("version")?,
                lease: decoder.u64("lease")?,
                time_ms: decoder.u64("time")?,
                owner: if flags & HAS_OWNER == 0 { 0 } else { decoder.u64("owner")? },
                value: Value { bytes: decoder.rest(), json },
            })
        })
    }

    /// Copies the value, so that it no longer shares the memory of a log entry.
    pub(crate) fn into_owned(mut self) -> Self {
        self.value.bytes = Bytes::copy_from_slice(&self.value.bytes);
        self
    }
}

impl From<StoredRecord> for Record {
    #[inline]
    fn from(stored: StoredRecord) -> Self {
        let StoredRecord { create_revision, mod_revision, version, lease, owner, time_ms, value } =
            stored;
        Self { create_revision, mod_revision, version, lease, owner, time_ms, value }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_with_an_unknown_version_is_rejected() {
        let record = StoredRecord {
            create_revision: Revision(2),
            mod_revision: Revision(3),
            version: 4,
            lease: 5,
            owner: 0,
            time_ms: 6,
            value: Value::json("7"),
        };
        let mut row = Vec::new();
        for owner in [8, 0] {
            StoredRecord { owner, ..record.clone() }.encode(&mut row);
            assert_eq!(&row[StoredRecord::head_length(&row).into()..], b"7");
        }
        assert_eq!(StoredRecord::decode("current", Bytes::from(row.clone())).unwrap(), record);
        row[0] = 2;
        let error = StoredRecord::decode("current", Bytes::from(row)).unwrap_err();
        assert_eq!(
            error.to_string(),
            "a row of the table `current` cannot be decoded: the field `row version` has the \
             unknown value 2"
        );
    }
}
