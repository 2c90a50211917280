//! The results of reads and writes.

use remex_model::{Error, ErrorCode, Key, Record, Revision, Value};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A key with its value at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: Key,
    /// The value of the key.
    pub value: Value,
    /// The revision of the last write to the key.
    pub revision: Revision,
    /// The revision at which the key was created. A key that is deleted and set again gets a new one.
    pub create_revision: Revision,
    /// The number of writes to the key since it was created. A new key has version 1.
    pub version: u64,
    /// The time of the last write to the key, in milliseconds since 1970, by the clock of the leader. The
    /// store uses it for information only. It is 0 for a write that was adopted from etcd.
    pub time_ms: u64,
    /// The lease of the key; 0 if it has none.
    pub lease: u64,
}

impl Entry {
    pub(super) fn new(key: Key, record: Record) -> Self {
        Self {
            key,
            value: record.value,
            revision: record.mod_revision,
            create_revision: record.create_revision,
            version: record.version,
            time_ms: record.time_ms,
            lease: record.lease,
        }
    }

    /// Returns the bytes of the value.
    pub fn bytes(&self) -> &[u8] {
        &self.value.bytes
    }

    /// Returns the value as text if it is valid UTF-8.
    pub fn text(&self) -> Option<&str> {
        std::str::from_utf8(&self.value.bytes).ok()
    }

    /// Parses the value as JSON.
    ///
    /// # Errors
    /// Returns [`ErrorCode::InvalidJson`] if the value is not JSON or does not match the type `T`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_json::from_slice(&self.value.bytes).map_err(|error| {
            let detail = format!(
                "cannot parse the value of {} as JSON of the type {}: {error}",
                quoted(&self.key),
                std::any::type_name::<T>()
            );
            Error::new(ErrorCode::InvalidJson, detail)
        })
    }
}

/// The result of a write to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The store's revision after the write. It is the revision of the write itself, except after the
    /// deletion of a key that did not exist, which changes nothing.
    pub revision: Revision,
    /// The entry that the write replaced. `None` if the key did not exist.
    pub previous: Option<Entry>,
}

/// Serializes a value as JSON, for example for `store.put("k", json(&value)?)`. The HTTP API returns such a
/// value as JSON.
///
/// # Errors
/// Returns [`ErrorCode::InvalidJson`] if JSON cannot represent the value. An example is a map whose keys are
/// not text.
pub fn json<T: Serialize + ?Sized>(value: &T) -> Result<Value, Error> {
    let bytes = serde_json::to_vec(value).map_err(|error| {
        let detail =
            format!("cannot serialize the type {} as JSON: {error}", std::any::type_name::<T>());
        Error::new(ErrorCode::InvalidJson, detail)
    })?;
    Ok(Value::json(bytes))
}

/// Returns a key in quotes, for error messages.
pub(super) fn quoted(key: &Key) -> String {
    format!("{:?}", String::from_utf8_lossy(key.as_bytes()))
}
