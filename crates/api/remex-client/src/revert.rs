//! Gives a key or a prefix its earlier state.

use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{Call, Client, Error, Key, KeyDifference, Moment};

/// A request to give keys their earlier state, as one new revision.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Revert {
    /// The field `key` or `prefix`, and its value.
    selection: (&'static str, Key),
    /// The moment whose state the keys get.
    pub to: Moment,
    /// Return the changes without writing them.
    pub dry_run: bool,
    /// Fail if a selected key was changed, created or deleted after this revision.
    pub if_revision: Option<u64>,
    /// Revert only as many keys as fit into one write, instead of failing with `request_too_large`.
    pub steps: bool,
    /// With [`Revert::steps`], continue at [`Reverted::next`] of the previous step.
    pub start: Option<Key>,
    /// Do not mask the values of Secrets in [`KeyDifference::object`].
    pub show_secrets: bool,
    /// Idempotency key: see [`crate::Put::idempotency_key`].
    pub idempotency_key: Option<String>,
}

impl Revert {
    /// Reverts one key.
    pub fn key(key: impl AsRef<[u8]>, to: impl Into<Moment>) -> Self {
        Self::new("key", key.as_ref(), to.into())
    }

    /// Reverts all keys with a prefix. The empty prefix stands for all keys.
    pub fn prefix(prefix: impl AsRef<[u8]>, to: impl Into<Moment>) -> Self {
        Self::new("prefix", prefix.as_ref(), to.into())
    }

    fn new(field: &'static str, bytes: &[u8], to: Moment) -> Self {
        let (dry_run, if_revision, steps, start, idempotency_key) = Default::default();
        Self {
            selection: (field, Key::of_bytes(bytes)),
            to,
            dry_run,
            if_revision,
            steps,
            start,
            show_secrets: false,
            idempotency_key,
        }
    }

    /// Only returns the changes.
    #[must_use]
    pub fn dry_run(self) -> Self {
        Self { dry_run: true, ..self }
    }

    /// Writes the changes that a dry run has returned, and fails if the keys have changed since.
    #[must_use]
    pub fn as_previewed(self, preview: &Reverted) -> Self {
        Self { to: preview.to.into(), if_revision: Some(preview.revision), dry_run: false, ..self }
    }

    /// Creates the call.
    pub fn call(&self) -> Call {
        self.call_at("/v1/revert").body(self.body().to_string())
    }

    /// Creates the call that takes the earlier state from the keys of a backup. They begin at [`Revert::start`], and stop before `end`.
    #[doc(hidden)]
    pub fn call_with_backup(&self, keys: Vec<Value>, end: Option<&Key>) -> Call {
        let mut body = json!({ "revert": self.body(), "end": end.map(Key::to_json) });
        body["keys"] = keys.into();
        self.call_at("/v1/revert/backup").secret_body(body.to_string())
    }

    fn body(&self) -> Value {
        let fields = [
            (self.selection.0, Some(self.selection.1.to_json())),
            ("to", Some(json!(self.to.to_string()))),
            ("dry_run", self.dry_run.then_some(Value::Bool(true))),
            ("if_revision", self.if_revision.map(Value::from)),
            ("steps", self.steps.then_some(Value::Bool(true))),
            ("start", self.start.as_ref().map(Key::to_json)),
        ];
        fields.into_iter().filter_map(|(name, it)| Some((name, it?))).collect()
    }

    fn call_at(&self, path: &str) -> Call {
        let call = Call::data_write(Method::POST, path, self.idempotency_key.as_deref());
        let call = call.query_option("show_secrets", self.show_secrets.then_some(""));
        let call = call.header("content-type", "application/json");
        if self.dry_run { call.without_effect() } else { call }
    }
}

/// The result of a [`Revert`].
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Reverted {
    /// The revision whose state the keys get.
    pub to: u64,
    /// The revision of the write. A revert to the revision before it undoes the write. Without a write, the revision that was read.
    pub revision: u64,
    /// Whether keys were written. False for a dry run, and if no key differs.
    pub applied: bool,
    /// Number of restored and deleted keys.
    pub count: usize,
    /// The changes, from the current to the earlier values. The list ends early if it would be too large.
    pub changes: Vec<KeyDifference>,
    /// What happens to keys with leases.
    pub warnings: Vec<String>,
    /// The [`Revert::start`] of the next step. `None` after the last step.
    pub next: Option<Key>,
}

impl Client {
    /// Restores the changed and deleted keys of a selection, and deletes its newer keys.
    ///
    /// # Errors
    /// See [`Client::send`]. [`Error::is_condition_failed`] is true if a key has changed after [`Revert::if_revision`]. The code is
    /// `compacted` if the moment is before the stored history, and `request_too_large` above the limits of one write.
    pub async fn revert(&self, revert: &Revert) -> Result<Reverted, Error> {
        self.send(&revert.call()).await?.json()
    }
}
