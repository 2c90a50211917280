//! Erases the earlier values of a key.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use serde::Deserialize;
use serde_json::json;

use crate::{Call, Client, Error};

/// What [`Client::forget`] has erased, or what it would erase.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Forgotten {
    /// The revision from which on the key is readable.
    pub oldest_revision: u64,
    /// Number of earlier values in the history.
    pub values: u64,
    /// Whether the history has further values that were not counted.
    pub more: bool,
    /// Whether the key has a current value, which stays.
    pub exists: bool,
}

impl Call {
    /// Creates the call of [`Client::forget`], or with `dry_run` that of [`Client::preview_forget`].
    pub fn forget(key: &[u8], dry_run: bool) -> Self {
        let key = match std::str::from_utf8(key) {
            Ok(text) => json!(text),
            Err(_) => json!({ "base64": STANDARD.encode(key) }),
        };
        let call = Self::write(Method::POST, "/v1/forget")
            .header("content-type", "application/json")
            .body(json!({ "key": key, "dry_run": dry_run }).to_string());
        if dry_run { call.without_effect() } else { call.idempotent() }
    }
}

impl Client {
    /// Makes all earlier values of a key unreadable on all nodes, and leaves them out of later snapshots. The current value
    /// stays, so replace or delete it first.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `denied` without the permission `admin` for the key.
    pub async fn forget(&self, key: impl AsRef<[u8]>) -> Result<Forgotten, Error> {
        self.send(&Call::forget(key.as_ref(), false)).await?.json()
    }

    /// Returns what [`Client::forget`] would erase, and changes nothing.
    ///
    /// # Errors
    /// See [`Client::forget`].
    pub async fn preview_forget(&self, key: impl AsRef<[u8]>) -> Result<Forgotten, Error> {
        self.send(&Call::forget(key.as_ref(), true)).await?.json()
    }
}
