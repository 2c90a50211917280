//! Copies or moves a key or a prefix.

use http::Method;
use serde::Deserialize;
use serde_json::json;

use crate::{Call, Client, Error, Key, KeyDifference};

/// A request to copy or move keys, as one new revision. Keys that have the new names are replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CopyKeys {
    /// The source.
    pub from: String,
    /// What replaces `from` in the name of each key.
    pub to: String,
    /// Take all keys that start with `from`.
    pub prefix: bool,
    /// Move the keys instead of copying them.
    pub delete_source: bool,
    /// Return the keys without writing them.
    pub dry_run: bool,
    /// Fail if one of the keys was written after this revision.
    pub if_revision: Option<u64>,
    /// Do not mask the values of Secrets in [`KeyDifference::object`].
    pub show_secrets: bool,
    /// Idempotency key: see [`crate::Put::idempotency_key`].
    pub idempotency_key: Option<String>,
}

impl CopyKeys {
    /// Copies one key.
    pub fn new(from: impl Into<String>, to: impl Into<String>) -> Self {
        Self { from: from.into(), to: to.into(), ..Self::default() }
    }

    /// Creates the call of [`Client::copy`].
    pub fn call(&self) -> Call {
        let mut body = json!({ "from": self.from, "to": self.to, "prefix": self.prefix, "dry_run": self.dry_run });
        if let Some(revision) = self.if_revision {
            body["if_revision"] = revision.into();
        }
        let path = if self.delete_source { "/v1/move" } else { "/v1/copy" };
        let call = Call::data_write(Method::POST, path, self.idempotency_key.as_deref());
        let call = call.query_option("show_secrets", self.show_secrets.then_some(""));
        let call = call.header("content-type", "application/json").body(body.to_string());
        if self.dry_run { call.without_effect() } else { call }
    }
}

/// The result of [`Client::copy`].
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Copied {
    /// The revision of the write. After a dry run, the revision that was read.
    pub revision: u64,
    /// Number of copied or moved keys.
    pub count: u64,
    /// The keys in their order. Empty if the response to the first attempt was lost.
    pub keys: Vec<CopiedKey>,
    /// How the keys with the new names change. Empty from a node before release 0.5.
    #[serde(default)]
    pub changes: Vec<KeyDifference>,
    /// Whether [`Copied::changes`] ends early, because it would be too large.
    #[serde(default)]
    pub truncated: bool,
    /// Number of keys beside the folder [`CopyKeys::from`], such as `app/devices/1` for `app/dev`.
    #[serde(default)]
    pub siblings: u64,
    /// What happens to locks, to keys with leases, and to siblings.
    #[serde(default)]
    pub warnings: Vec<String>,
}

/// One key of [`Copied`].
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct CopiedKey {
    /// The old name.
    pub from: Key,
    /// The new name.
    pub to: Key,
    /// Whether a key with the new name is overwritten.
    pub replaces: bool,
    /// Whether a key with the new name has the same value and lease already.
    #[serde(default)]
    pub equal: bool,
}

impl Client {
    /// Copies or moves keys with their types and leases, either all or none of them. Locks under a prefix are skipped.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `key_not_found` for an empty source, and `request_too_large` above the limits of a batch.
    pub async fn copy(&self, keys: &CopyKeys) -> Result<Copied, Error> {
        self.send(&keys.call()).await?.json()
    }
}
