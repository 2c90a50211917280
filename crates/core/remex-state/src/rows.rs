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
//! ```
//!
//! Integers in keys are big-endian, so that they are ordered by value.
//!
//! The table `history` has a revision after the key. So its keys are escaped: the byte 00 becomes
//! 00 ff, and 00 00 marks the end. Then all rows of "a" come before all rows of "a\0", and the rows
//! of a key are ordered by revision.
//!
//! Values are little-endian and start with a version byte, which is 1.

use bytes::Bytes;
use remex_model::{DecodeError, Decoder, Encoder, Record, Revision, SettingId, Term, Value};

use crate::buffer::ChangeKind;
use crate::error::Fatal;
use crate::leases::{Clock, Lease, Stage};
use crate::settings::{PrefixLimits, oldest_of_key};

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

/// The key of the row `forgotten`.
pub(crate) const FORGOTTEN: [u8; 2] = [META, 0];

/// The start of the row keys of stamps, which are the `history` of the empty key.
pub(crate) const STAMPS: [u8; 3] = [HISTORY, 0, 0];

/// Flags of a record.
const IS_JSON: u8 = 1;
const HAS_OWNER: u8 = 2;

/// Number of bytes before the key in a row key of `leased`.
pub(crate) const LEASED_PREFIX: usize = 9;

const VERSION: u8 = 1;
/// Name of the version byte in error messages.
pub(crate) const VERSION_FIELD: &str = "row version";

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

/// Encodes the key of a row in `leased`.
pub(crate) fn leased_key(lease: u64, key: &[u8]) -> Vec<u8> {
    [&numbered_key(LEASED, lease), key].concat()
}

/// Returns a bound after all `leased` rows of a lease.
pub(crate) fn leased_end(lease: u64) -> Vec<u8> {
    match lease.checked_add(1) {
        Some(next) => leased_key(next, &[]),
        None => vec![LEASED + 1],
    }
}

/// Encodes the key of a row in `sessions`.
pub(crate) fn session_key(lease: u64, request: Option<u64>) -> Vec<u8> {
    let mut key = numbered_key(SESSIONS, lease).to_vec();
    key.extend(request.into_iter().flat_map(u64::to_be_bytes));
    key
}

/// Decodes the key of a row in `sessions`.
pub(crate) fn parse_session_key(row: &[u8]) -> Result<(u64, Option<u64>), Fatal> {
    let (lease, request) = row.split_at_checked(9).ok_or_else(|| bad_key("sessions"))?;
    let lease = number(lease).ok_or_else(|| bad_key("sessions"))?;
    match request {
        [] => Ok((lease, None)),
        request => match request.try_into() {
            Ok(number) => Ok((lease, Some(u64::from_be_bytes(number)))),
            Err(_) => Err(bad_key("sessions")),
        },
    }
}

/// Encodes the value of the row with the first request of a session.
pub(crate) fn encode_first_request(first: u64, out: &mut Vec<u8>) {
    value_encoder(out).u64(first);
}

/// Decodes the value of the row with the first request of a session.
pub(crate) fn decode_first_request(row: Bytes) -> Result<u64, Fatal> {
    decode_value("sessions", row, |decoder| decoder.u64("first request"))
}

/// Encodes the key of a row in `settings`.
pub(crate) fn setting_key(setting: SettingId, prefix: &[u8]) -> Vec<u8> {
    [&[SETTINGS, setting.number()], prefix].concat()
}

/// Decodes the key of a row in `settings`.
pub(crate) fn parse_setting_key(row: &Bytes) -> Result<(SettingId, Bytes), Fatal> {
    let number = *row.get(1).ok_or_else(|| bad_key("settings"))?;
    let setting = SettingId::from_number(number);
    let setting = setting.map_err(|source| Fatal::Row { table: "settings", source })?;
    Ok((setting, row.slice(2..)))
}

/// Encodes the value of a row in `leases`.
pub(crate) fn encode_lease(lease: &Lease, out: &mut Vec<u8>) {
    let mut encoder = value_encoder(out);
    encoder.u64(lease.ttl_ms);
    encoder.u64(lease.end_ms);
    encoder.u8(match lease.stage {
        Stage::Live => u8::from(lease.ends_without_keys),
        Stage::Expired => 2,
        Stage::PartlyExpired => 3,
        Stage::PartlyRevoked => 4,
    });
    if lease.owner != 0 {
        encoder.u64(lease.owner);
    }
}

/// Decodes the value of a row in `leases`.
pub(crate) fn decode_lease(row: Bytes) -> Result<Lease, Fatal> {
    decode_value("leases", row, |decoder| {
        let (ttl_ms, end_ms) = (decoder.u64("time to live")?, decoder.u64("end")?);
        let (stage, ends_without_keys) = match decoder.u8("stage of the lease")? {
            0 => (Stage::Live, false),
            1 => (Stage::Live, true),
            2 => (Stage::Expired, false),
            3 => (Stage::PartlyExpired, false),
            4 => (Stage::PartlyRevoked, false),
            other => return Err(DecodeError::unknown("stage of the lease", other)),
        };
        let owner = if decoder.remaining() > 0 { decoder.u64("owner")? } else { 0 };
        Ok(Lease { ttl_ms, end_ms, ends_without_keys, owner, stage })
    })
}

/// Encodes the value of the row with the lease clock.
pub(crate) fn encode_lease_clock(clock: &Clock, out: &mut Vec<u8>) {
    let mut encoder = value_encoder(out);
    encoder.u64(clock.now_ms);
    encoder.u64(clock.last.0.get());
    encoder.u64(clock.last.1);
}

/// Decodes the value of the row with the lease clock.
pub(crate) fn decode_lease_clock(row: Bytes) -> Result<Clock, Fatal> {
    decode_value("leases", row, |decoder| {
        let now_ms = decoder.u64("lease clock")?;
        let term = Term(decoder.u64("term")?);
        Ok(Clock { now_ms, last: (term, decoder.u64("monotonic clock")?) })
    })
}

/// Decodes the number in a row key. `None` if the length is wrong.
pub(crate) fn number(row: &[u8]) -> Option<u64> {
    let number: &[u8; 8] = row.get(1..)?.try_into().ok()?;
    Some(u64::from_be_bytes(*number))
}

/// Returns whether a row is no longer needed: its revision is no longer readable, or its request is
/// older than the first stored one.
pub(crate) fn is_expired(
    row: &[u8],
    oldest: Revision,
    first_request: u64,
    prefixes: &PrefixLimits,
) -> bool {
    match row.first() {
        // The oldest readable revision needs its time.
        Some(_) if row.starts_with(&STAMPS) => superseded(row).is_some_and(|last| last < oldest),
        Some(&HISTORY) => superseded(row).is_some_and(|by| {
            by <= oldest
                || !prefixes.is_empty()
                    && parse_history_key(row).is_ok_and(|(key, _)| {
                        oldest_of_key(prefixes, &key).is_some_and(|oldest| by <= oldest)
                    })
        }),
        Some(&CHANGES) => number(row).is_some_and(|by| by <= oldest.get()),
        Some(&REQUESTS) => number(row).is_some_and(|number| number < first_request),
        _ => false,
    }
}

/// Encodes the value of a row in `current` or `history`:
///
/// ```text
/// u8 version = 1, u8 flags (bit 0: JSON, bit 1: owner), u64 create revision, u64 mod revision, u64 version,
/// u64 lease, u64 time in ms, [u64 owner], the value up to the end
/// ```
pub(crate) fn encode_record(record: &Record, out: &mut Vec<u8>) {
    let mut encoder = value_encoder(out);
    let json = if record.value.json { IS_JSON } else { 0 };
    encoder.u8(if record.owner == 0 { json } else { json | HAS_OWNER });
    encoder.u64(record.create_revision.get());
    encoder.u64(record.mod_revision.get());
    encoder.u64(record.version);
    encoder.u64(record.lease);
    encoder.u64(record.time_ms);
    if record.owner != 0 {
        encoder.u64(record.owner);
    }
    encoder.raw(&record.value.bytes);
}

/// Decodes the value of a row in `current` or `history`. The record shares the memory of `row`.
pub(crate) fn decode_record(table: &'static str, row: Bytes) -> Result<Record, Fatal> {
    decode_value(table, row, |decoder| {
        let flags = decoder.u8("record flags")?;
        if flags & !(IS_JSON | HAS_OWNER) != 0 {
            return Err(DecodeError::unknown("record flags", flags));
        }
        let json = flags & IS_JSON != 0;
        Ok(Record {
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

/// Encodes the value of a row in `changes`: `u8 version = 1, u32 number of keys, each: u8 kind (0 put, 1
/// deleted, 2 expired), bytes key`.
pub(crate) fn encode_changes<'a>(
    keys: impl ExactSizeIterator<Item = (&'a Bytes, ChangeKind)>,
    out: &mut Vec<u8>,
) {
    let mut encoder = value_encoder(out);
    encoder.count(keys.len());
    for (key, kind) in keys {
        encoder.u8(match kind {
            ChangeKind::Put => 0,
            ChangeKind::Deleted => 1,
            ChangeKind::Expired => 2,
        });
        encoder.bytes(key);
    }
}

/// Decodes the value of a row in `changes`.
pub(crate) fn decode_changes(row: Bytes) -> Result<Vec<(Bytes, ChangeKind)>, Fatal> {
    decode_value("changes", row, |decoder| {
        decoder.list(5, "number of keys", |decoder| {
            let kind = match decoder.u8("kind of change")? {
                0 => ChangeKind::Put,
                1 => ChangeKind::Deleted,
                2 => ChangeKind::Expired,
                other => return Err(DecodeError::unknown("kind of change", other)),
            };
            Ok((decoder.bytes("key")?, kind))
        })
    })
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

    #[test]
    fn record_with_an_unknown_version_is_rejected() {
        let record = Record {
            create_revision: Revision(2),
            mod_revision: Revision(3),
            version: 4,
            lease: 5,
            owner: 0,
            time_ms: 6,
            value: Value::json("7"),
        };
        let mut row = Vec::new();
        encode_record(&record, &mut row);
        assert_eq!(decode_record("current", Bytes::from(row.clone())).unwrap(), record);
        row[0] = 2;
        let error = decode_record("current", Bytes::from(row)).unwrap_err();
        assert_eq!(
            error.to_string(),
            "a row of the table `current` cannot be decoded: the field `row version` has the \
             unknown value 2"
        );
    }
}
