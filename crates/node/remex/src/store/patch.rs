//! Reads and changes of parts of a JSON value.

use std::fmt::Display;
use std::time::Instant;

use bytes::Bytes;
use remex_model::{Condition, Error, ExtendedError, Key, Predicate, Reason, RequestKey, Revision};
use remex_ops::json::{self, Pointer};
use remex_ops::patch::{PatchOutcome, PatchRequest};

use super::write::written;
use super::{Entry, Store};

/// An atomic change of a JSON value. The key keeps its lease, and the untouched parts keep their text.
#[derive(Clone, Debug)]
pub struct Patch {
    /// An invalid path is reported when the patch is applied.
    change: Result<json::Patch, Error>,
    if_revision: Option<Revision>,
    name: Option<Bytes>,
}

impl Patch {
    /// Creates a merge patch (RFC 7396), such as `{"replicas":3,"debug":null}`.
    pub fn merge(patch: impl Into<Bytes>) -> Self {
        Self::new(Ok(json::Patch::Merge(patch.into())))
    }

    /// Creates a JSON patch (RFC 6902), such as `[{"op":"add","path":"/hosts/-","value":"db3"}]`.
    pub fn operations(patch: impl Into<Bytes>) -> Self {
        Self::new(Ok(json::Patch::Operations(patch.into())))
    }

    /// Creates an increment. See [`Store::increment`].
    pub fn increment(path: &str, amount: impl Display) -> Self {
        Self::new(Pointer::parse(path).map(|path| json::Patch::Increment(path, amount.to_string())))
    }

    fn new(change: Result<json::Patch, Error>) -> Self {
        Self { change, if_revision: None, name: None }
    }

    /// Applies the patch only if the last write to the key was at this revision.
    #[must_use]
    pub fn if_revision(self, revision: Revision) -> Self {
        Self { if_revision: Some(revision), ..self }
    }

    /// Gives the patch a unique name, so that it is applied once even if the program retries it.
    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Self {
        Self { name: Some(name.into().into()), ..self }
    }
}

/// The result of a [`Patch`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PatchReceipt {
    /// The revision of the write.
    pub revision: Revision,
    /// The number that an increment has written, with all its digits.
    pub number: Option<String>,
}

impl Store {
    /// Reads the part of a value that a JSON Pointer selects, such as `/servers/0/port`. The entry has this part as its value.
    /// Returns `None` if the key or the part does not exist.
    ///
    /// # Errors
    /// Returns an error if the path is not a JSON Pointer, and all errors of [`Store::get`].
    pub async fn get_path(
        &self,
        key: impl Into<Key>,
        path: &str,
    ) -> Result<Option<Entry>, ExtendedError> {
        let path = Pointer::parse(path)?;
        let Some(entry) = self.get(key).await? else { return Ok(None) };
        match path.select(entry.value).await {
            Ok(value) => Ok(Some(Entry { value, ..entry })),
            Err(error) if error.reason == Some(Reason::PathNotFound) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Changes a JSON value. Concurrent patches of a key do not overwrite each other.
    ///
    /// # Errors
    /// - [`Reason::PatchFailed`] if the patch does not fit the value.
    /// - [`ErrorCode::KeyNotFound`](crate::ErrorCode::KeyNotFound), except for an increment.
    /// - All errors of [`Store::put_if_revision`].
    pub async fn patch(
        &self,
        key: impl Into<Key>,
        patch: Patch,
    ) -> Result<PatchReceipt, ExtendedError> {
        let mut request = PatchRequest::new(key.into(), patch.change?);
        let condition = |it| Condition { key: request.key.clone(), test: Predicate::Revision(it) };
        let conditions: Vec<_> = patch.if_revision.map(condition).into_iter().collect();
        request.conditions.clone_from(&conditions);
        request.request_key = patch.name.map(RequestKey::Text);
        let call = self.call().with_arrival(Instant::now(), None);
        let PatchOutcome { outcome, number, .. } =
            self.shared.patches.patch(&call, request).await?;
        Ok(PatchReceipt { revision: written(outcome, &conditions)?.revision, number })
    }

    /// Adds to the number at a JSON Pointer, and returns the exact sum. The empty path selects the whole value. A missing key
    /// or field starts at 0.
    ///
    /// # Errors
    /// See [`Store::patch`].
    pub async fn increment(
        &self,
        key: impl Into<Key>,
        path: &str,
        amount: impl Display,
    ) -> Result<String, ExtendedError> {
        let receipt = self.patch(key, Patch::increment(path, amount)).await?;
        Ok(receipt.number.expect("an increment that was written has a number"))
    }
}
