//! Deletes one key, or all keys with a prefix.

use http::Method;
use serde::Deserialize;

use crate::{Call, Client, Error};

/// Options for deleting one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delete {
    /// Delete the key only if its last write has this revision.
    pub if_revision: Option<u64>,
    /// Idempotency key: see [`crate::Put::idempotency_key`].
    pub idempotency_key: Option<String>,
}

impl Delete {
    /// Creates the call.
    ///
    /// # Errors
    /// Returns an error if the key is empty.
    pub fn call(&self, key: &str) -> Result<Call, Error> {
        let path = Call::key_path(key)?;
        let call = Call::data_write(Method::DELETE, path, self.idempotency_key.as_deref());
        Ok(call.if_revision(self.if_revision))
    }
}

/// Options for deleting all keys with a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletePrefix {
    /// Accept the empty prefix, which deletes every key.
    pub all: bool,
    /// Only count the keys that would be deleted.
    pub dry_run: bool,
    /// Idempotency key: see [`crate::Put::idempotency_key`].
    pub idempotency_key: Option<String>,
}

impl DeletePrefix {
    /// Creates the call.
    pub fn call(&self, prefix: &str) -> Call {
        let path = format!("/v1/kv?prefix={}", Call::text(prefix));
        let call = Call::data_write(Method::DELETE, path, self.idempotency_key.as_deref())
            .query_option("all", self.all.then_some(true))
            .query_option("dry_run", self.dry_run.then_some(true));
        if self.dry_run { call.without_effect() } else { call }
    }
}

/// The result of a delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Deleted {
    /// Number of deleted keys. For a dry run, the number of keys that would be deleted.
    pub deleted: u64,
    /// Revision of the store. The revision does not change if no key was deleted.
    pub revision: u64,
}

impl Client {
    /// Deletes a key. A missing key is not an error: [`Deleted::deleted`] is then 0.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn delete(&self, key: &str, delete: &Delete) -> Result<Deleted, Error> {
        self.send(&delete.call(key)?).await?.json()
    }

    /// Deletes the keys that have the prefix when the delete begins. Keys that are written later stay.
    ///
    /// Up to 10,000 keys and 20 MiB are deleted at one revision, more at several revisions. After a timeout,
    /// repeat the delete with the same [`DeletePrefix::idempotency_key`] to complete it.
    ///
    /// # Errors
    /// See [`Client::send`]. The server rejects the empty prefix without [`DeletePrefix::all`].
    pub async fn delete_prefix(
        &self,
        prefix: &str,
        delete: &DeletePrefix,
    ) -> Result<Deleted, Error> {
        self.send(&delete.call(prefix)).await?.json()
    }
}
