//! Encoding of the rows in the engine.
//!
//! The first byte of a row key identifies the table:
//!
//! ```text
//! 00                                   meta: one row, see `meta`
//! 00 00                                forgotten: the keys with erased values, see `forgotten`
//! 01 key                               current: the key's record
//! 02 escaped key, 00 00, u64 revision  history: the record that this revision superseded
//! 02 00 00 u64 revision                history: the time and the user of revisions, see `stamps`
//! 03 u64 revision                      changes: the keys that this revision changed
//! 04 u64 sequence                      requests: a stored idempotency key, see `requests`
//! 05                                   the lease clock, see `leases`
//! 05 u64 lease                         leases: a lease, see `leases`
//! 06 u64 lease, key                    leased: a key that is attached to the lease; no value
//! 07 u64 lease                         sessions: the first request of a session, see `sessions`
//! 07 u64 lease, u64 request number     sessions: the outcome of a request
//! 08 u8 setting, prefix                settings: a setting of the cluster, see `settings`
//! 09 prefix                            prefixes: the history of a prefix with its own limits
//! 0a u8 kind, name or hash             rules: users, roles and tokens, see `rules`
//! 0b                                   quotas: all quotas and their usage, see `usage`
//! 0c                                   audit: the numbers of the kept records, see `audit`
//! 0c u8 class, u64 sequence            audit: a record
//! 0d                                   maintenance: the compaction mark and the alarms
//! 0e                                   backups: the schedule and the recent jobs
//! 0f                                   deletes: the queue of large deletes, see `deletes`
//! 10                                   mirror: how far the store has followed etcd, see `mirror`
//! 10 u64 number                        mirror: a part of the next revision
//! ```
//!
//! Integers in keys are big-endian, so that they are ordered by value.
//!
//! The table `history` has a revision after the key. So its keys are escaped: the byte 00 becomes
//! 00 ff, and 00 00 marks the end. Then all rows of "a" come before all rows of "a\0", and the rows
//! of a key are ordered by revision.
//!
//! Values are little-endian and start with a version byte, which is 1.

use std::ops::{Bound, RangeInclusive};

use bytes::Bytes;
use remex_engine::{Direction, Engine, EngineError, RowSink, Rows};
use remex_model::{DecodeError, Decoder, Encoder, Revision};

use crate::error::{Fatal, VERSION_FIELD};

/// The first byte of the row keys in each table.
pub(crate) const META: u8 = 0;
pub(crate) const CURRENT: u8 = 1;
pub(crate) const HISTORY: u8 = 2;
pub(crate) const CHANGES: u8 = 3;
pub(crate) const REQUESTS: u8 = 4;
pub(crate) const LEASES: u8 = 5;
pub(crate) const LEASED: u8 = 6;
pub(crate) const SESSIONS: u8 = 7;
pub(crate) const SETTINGS: u8 = 8;
pub(crate) const PREFIXES: u8 = 9;
pub(crate) const RULES: u8 = 10;
pub(crate) const QUOTAS: u8 = 11;
pub(crate) const AUDIT: u8 = 12;
pub(crate) const MAINTENANCE: u8 = 13;
pub(crate) const BACKUPS: u8 = 14;
pub(crate) const DELETES: u8 = 15;
pub(crate) const MIRROR: u8 = 16;

/// No row of the engine before this key expires.
pub const FIRST_EXPIRING_ROW: &[u8] = &[HISTORY];

/// The rows of the engine that hold the history.
pub const HISTORY_ROWS: std::ops::Range<&[u8]> = &[HISTORY]..&[REQUESTS];

/// The key of the row `forgotten`.
pub(crate) const FORGOTTEN: [u8; 2] = [META, 0];

/// The start of the row keys of stamps, which are the `history` of the empty key.
pub(crate) const STAMPS: [u8; 3] = [HISTORY, 0, 0];

const VERSION: u8 = 1;

/// Encodes the key of a row in `current`.
pub(crate) fn current_key(key: &[u8], out: &mut Vec<u8>) {
    out.clear();
    out.reserve(1 + key.len());
    out.push(CURRENT);
    out.extend_from_slice(key);
}

/// Encodes the common prefix of all `history` rows of one key.
pub(crate) fn history_prefix(key: &[u8], out: &mut Vec<u8>) {
    out.clear();
    out.reserve(key.len() + 16);
    out.push(HISTORY);
    for &byte in key {
        out.push(byte);
        if byte == 0 {
            out.push(0xff);
        }
    }
    out.extend_from_slice(&[0, 0]);
}

/// Encodes the key of a row in `history`.
pub(crate) fn history_key(key: &[u8], superseded: Revision, out: &mut Vec<u8>) {
    history_prefix(key, out);
    out.extend_from_slice(&superseded.get().to_be_bytes());
}

/// Encodes a lower bound for the `history` rows of `key` and all later keys. The bound is after the
/// rows of all earlier keys.
pub(crate) fn history_bound(key: &[u8], out: &mut Vec<u8>) {
    history_prefix(key, out);
    out.truncate(out.len() - 2);
}

/// Decodes the key of a row in `history`.
pub(crate) fn parse_history_key(row: &[u8]) -> Result<(Bytes, Revision), Fatal> {
    let parse = || {
        let (escaped, revision) = row.get(1..)?.split_last_chunk::<8>()?;
        let mut rest = escaped.strip_suffix(&[0, 0])?;
        let mut key = Vec::with_capacity(rest.len());
        while let Some(zero) = rest.iter().position(|&byte| byte == 0) {
            let (head, tail) = rest.split_at(zero + 1);
            key.extend_from_slice(head);
            rest = tail.strip_prefix(&[0xff])?;
        }
        key.extend_from_slice(rest);
        Some((Bytes::from(key), Revision(u64::from_be_bytes(*revision))))
    };
    parse().ok_or_else(|| bad_key("history"))
}

/// Returns the error for a row key that does not fit its table.
pub(crate) fn bad_key(table: &'static str) -> Fatal {
    Fatal::Row { table, source: DecodeError::Truncated("key") }
}

/// Returns the revision that replaced the record in a row of `history`. `None` if the row key is
/// too short.
pub(crate) fn superseded(row: &[u8]) -> Option<Revision> {
    row.last_chunk::<8>().map(|revision| Revision(u64::from_be_bytes(*revision)))
}

/// Encodes a row key with a number, for the tables `changes` and `requests`.
pub(crate) fn numbered_key(table: u8, number: u64) -> [u8; 9] {
    let mut key = [table; 9];
    key[1..].copy_from_slice(&number.to_be_bytes());
    key
}

/// Decodes the number in a row key. `None` if the length is wrong.
pub(crate) fn number(row: &[u8]) -> Option<u64> {
    let number: &[u8; 8] = row.get(1..)?.try_into().ok()?;
    Some(u64::from_be_bytes(*number))
}

/// Clears `out`, and writes the version byte with which the value of each row starts.
pub(crate) fn value_encoder(out: &mut Vec<u8>) -> Encoder<'_> {
    out.clear();
    let mut encoder = Encoder::new(out);
    encoder.u8(VERSION);
    encoder
}

/// Decodes the value of a row. `decode` reads everything after the version byte.
pub(crate) fn decode_value<T>(
    table: &'static str,
    row: Bytes,
    decode: impl FnOnce(&mut Decoder) -> Result<T, DecodeError>,
) -> Result<T, Fatal> {
    let mut decoder = Decoder::new(row);
    let value = decoder.version(VERSION_FIELD, &[VERSION]).and_then(|_| decode(&mut decoder));
    let value = value.and_then(|value| decoder.finish().map(|()| value));
    value.map_err(|source| Fatal::Row { table, source })
}

/// Returns all rows of some tables in order.
pub(crate) fn scan(engine: &impl Engine, tables: RangeInclusive<u8>) -> Rows {
    let (start, end) = ([*tables.start()], [tables.end() + 1]);
    engine.scan(Bound::Included(&start), Bound::Excluded(&end), Direction::Forward)
}

/// Writes rows in order, and deletes those without a value. `encode` writes everything after the version byte.
pub(crate) fn fill<T>(
    mut rows: impl Iterator<Item = (impl AsRef<[u8]>, Option<T>)>,
    encode: impl Fn(T, &mut Encoder<'_>),
    sink: &mut dyn RowSink,
) -> Result<(), EngineError> {
    let mut row = Vec::new();
    rows.try_for_each(|(key, value)| {
        let Some(value) = value else { return sink.delete(key.as_ref()) };
        encode(value, &mut value_encoder(&mut row));
        sink.put(key.as_ref(), &row)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_rows_are_ordered_by_key_and_revision() {
        let keys: [&[u8]; 9] =
            [b"", b"\0", b"\0\0", b"\0\xff", b"a", b"a\0", b"a\0\0", b"a\x01", b"b"];
        let revisions = [0, 1, 255, 256, u64::MAX];
        let mut rows = Vec::new();
        for key in keys {
            let mut bound = Vec::new();
            history_bound(key, &mut bound);
            assert!(rows.last().is_none_or(|last| *last < bound), "bound of {key:?}");
            for revision in revisions {
                let mut row = Vec::new();
                history_key(key, Revision(revision), &mut row);
                assert!(bound <= row);
                assert!(rows.last().is_none_or(|last| *last < row), "{key:?} at {revision}");
                let parsed = parse_history_key(&row).unwrap();
                assert_eq!((&parsed.0[..], parsed.1), (key, Revision(revision)));
                rows.push(row);
            }
        }
    }
}
