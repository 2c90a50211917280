//! Conversions between the messages of etcd and the model that several services need.

use bytes::Bytes;
use remex_model::{ImportedChange, Key, KeyRange, Record, Revision, SESSION_ID_MIN, Value};
use serde_json::value::RawValue;

use crate::proto::KeyValue;

/// Returns a counter or a revision in the type that etcd uses.
pub fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// Returns the id under which the store knows a lease of an etcd client. A negative id would be that of a client session, so it
/// becomes an id that never exists.
pub fn lease(id: i64) -> u64 {
    u64::try_from(id).unwrap_or(SESSION_ID_MIN)
}

/// The inverse of [`lease`].
pub fn lease_id(lease: u64) -> i64 {
    lease.cast_signed()
}

/// Returns the keys that a request selects. Without `range_end` this is one key, and the end `\0` means no end.
pub fn range(key: &Bytes, range_end: &Bytes) -> KeyRange {
    match &range_end[..] {
        [] => KeyRange::single(&Key::new(key.clone())),
        [0] => KeyRange { start: key.clone(), end: None },
        _ => KeyRange { start: key.clone(), end: Some(range_end.clone()) },
    }
}

/// Returns a value that counts as JSON in the native API if it is valid JSON.
pub fn value(bytes: Bytes) -> Value {
    let json = serde_json::from_slice::<&RawValue>(&bytes).is_ok();
    Value { bytes, json }
}

/// Returns a put, or a delete if the version is 0. A negative revision becomes too high, so the store refuses it.
pub fn imported_change(kv: KeyValue) -> ImportedChange {
    let mod_revision = Revision(kv.mod_revision.cast_unsigned());
    let record = (kv.version != 0).then(|| Record {
        create_revision: Revision(kv.create_revision.cast_unsigned()),
        mod_revision,
        version: kv.version.cast_unsigned(),
        lease: lease(kv.lease),
        owner: 0,
        time_ms: 0,
        value: value(kv.value),
    });
    ImportedChange::new(Key::new(kv.key), mod_revision, record)
}

/// Returns a key as etcd sends and stores it.
pub fn key_value(key: &Key, record: &Record) -> KeyValue {
    KeyValue {
        key: key.bytes().clone(),
        create_revision: signed(record.create_revision.get()),
        mod_revision: signed(record.mod_revision.get()),
        version: signed(record.version),
        value: record.value.bytes.clone(),
        lease: lease_id(record.lease),
    }
}
