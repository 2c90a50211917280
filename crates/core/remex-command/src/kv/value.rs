//! The value of a key, and the metadata that the store keeps for it.

use bytes::Bytes;

use crate::Revision;

/// The value of a key. The store returns JSON byte for byte as the client sent it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Value {
    /// The bytes of the value.
    pub bytes: Bytes,
    /// Whether the bytes are valid JSON. The API that accepted the value has checked it.
    pub json: bool,
}

impl Value {
    /// Creates a JSON value. The caller must have checked that `bytes` are valid JSON.
    pub fn json(bytes: impl Into<Bytes>) -> Self {
        Self { bytes: bytes.into(), json: true }
    }

    /// Creates a value that is text or any other bytes.
    pub fn raw(bytes: impl Into<Bytes>) -> Self {
        Self { bytes: bytes.into(), json: false }
    }

    /// Returns whether a text begins with `{"`, `[{` or `["`, ignoring white space. It is then probably JSON with a typing error,
    /// which must not replace a valid value.
    pub fn begins_like_json(body: &[u8]) -> bool {
        let mut bytes = body.iter().filter(|byte| !byte.is_ascii_whitespace());
        matches!(
            (bytes.next(), bytes.next()),
            (Some(b'{'), Some(b'"')) | (Some(b'['), Some(b'{' | b'"'))
        )
    }
}

impl<T: AsRef<[u8]>> From<T> for Value {
    fn from(bytes: T) -> Self {
        Self::raw(Bytes::copy_from_slice(bytes.as_ref()))
    }
}

/// The value of a key at one revision, with the same metadata as in etcd.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Revision of the write that created the key.
    pub create_revision: Revision,
    /// Revision of the last write to the key.
    pub mod_revision: Revision,
    /// Number of writes to the key since its creation, which counts as 1.
    pub version: u64,
    /// Lease of the key; 0 for no lease.
    pub lease: u64,
    /// The id of the user that has written the key last, or 0. The key counts for the quota of this user.
    pub owner: u64,
    /// Wall-clock time of the leader when it proposed the write, in milliseconds since 1970. Only for
    /// display: no decision depends on it.
    pub time_ms: u64,
    /// The value.
    pub value: Value,
}
