//! Writes of one key.

use bytes::Bytes;
use http::Method;
use serde::Deserialize;

use crate::{Call, Client, Error, KeyLease};

/// Options for writing a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Put {
    /// Write the key only if its last write has this revision.
    pub if_revision: Option<u64>,
    /// Write the key only if it does not exist.
    pub if_absent: bool,
    /// Lease of the key. Without it, the key stays until it is deleted.
    pub lease: Option<KeyLease>,
    /// Media type of the value. With `application/json`, the server rejects a value that is not JSON. With
    /// `application/octet-stream`, it stores the value as bytes. With any other type, or without one, it
    /// stores valid JSON as JSON.
    pub content_type: Option<String>,
    /// Idempotency key, a random text for this one write. The server applies the write once, even if it
    /// arrives several times. Without a key, the client sends the write in a session. Set a key to
    /// retry a write yourself, for example after a restart of your program.
    pub idempotency_key: Option<String>,
}

impl Put {
    /// Creates the call.
    ///
    /// # Errors
    /// Returns an error if the key is empty.
    pub fn call(&self, key: &str, value: impl Into<Bytes>) -> Result<Call, Error> {
        let path = Call::key_path(key)?;
        let call = Call::data_write(Method::PUT, path, self.idempotency_key.as_deref());
        let call = match &self.lease {
            Some(lease) => lease.add_to(call),
            None => call,
        };
        Ok(call
            .if_revision(self.if_revision)
            .header_option("if-none-match", self.if_absent.then_some("*"))
            .header_option("content-type", self.content_type.as_deref())
            .body(value))
    }
}

/// The condition of [`Client::put_if`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The key does not exist.
    Absent,
    /// The key exists.
    Exists,
    /// The last write to the key has this revision.
    Revision(u64),
}

/// The result of writing a key.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct PutResult {
    /// The key.
    pub key: String,
    /// Revision of this write.
    pub revision: u64,
    /// Revision of the write that created the key.
    pub create_revision: u64,
    /// Number of writes to the key since its creation, including this write.
    pub version: u64,
    /// Lease of the key.
    #[serde(default)]
    pub lease: Option<String>,
    /// Time to live of the lease in milliseconds, if this write has granted it.
    #[serde(default)]
    pub ttl_ms: Option<u64>,
}

impl Client {
    /// Writes a key.
    ///
    /// # Errors
    /// See [`Client::send`]. If a condition does not hold, [`Error::is_condition_failed`] returns true, and
    /// [`crate::Problem::current_revision`] has the revision of the key.
    pub async fn put(
        &self,
        key: &str,
        value: impl Into<Bytes>,
        put: &Put,
    ) -> Result<PutResult, Error> {
        self.send(&put.call(key, value)?).await?.json()
    }

    /// Writes a key only if the condition holds.
    ///
    /// # Errors
    /// See [`Client::put`].
    pub async fn put_if(
        &self,
        key: &str,
        value: impl Into<Bytes>,
        condition: Condition,
    ) -> Result<PutResult, Error> {
        let call = Put::default().call(key, value)?;
        let call = match condition {
            Condition::Absent => call.header("if-none-match", "*"),
            Condition::Exists => call.header("if-match", "*"),
            Condition::Revision(revision) => call.if_revision(Some(revision)),
        };
        self.send(&call).await?.json()
    }

    /// Writes a key only if its last write has this revision (compare and set).
    ///
    /// # Errors
    /// See [`Client::put`].
    pub async fn put_if_revision(
        &self,
        key: &str,
        value: impl Into<Bytes>,
        revision: u64,
    ) -> Result<PutResult, Error> {
        self.put_if(key, value, Condition::Revision(revision)).await
    }

    /// Writes a key only if it does not exist.
    ///
    /// # Errors
    /// See [`Client::put`].
    pub async fn put_if_absent(
        &self,
        key: &str,
        value: impl Into<Bytes>,
    ) -> Result<PutResult, Error> {
        self.put_if(key, value, Condition::Absent).await
    }
}
