//! Reads and changes parts of a JSON value.

use std::fmt::Display;

use bytes::Bytes;
use http::Method;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{Call, Client, Code, Entry, Error, Get, PutResult, Response};

/// An atomic change of a JSON value. The key keeps its lease, and the untouched parts keep their text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patch {
    change: Change,
    if_revision: Option<u64>,
    idempotency_key: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Change {
    Body { media_type: &'static str, body: Bytes },
    Increment { path: String, amount: String },
}

impl Patch {
    /// Creates a merge patch (RFC 7396), such as `{"replicas":3,"debug":null}`.
    pub fn merge(patch: impl Into<Bytes>) -> Self {
        Self::new(Change::Body { media_type: "application/merge-patch+json", body: patch.into() })
    }

    /// Creates a JSON patch (RFC 6902), such as `[{"op":"add","path":"/hosts/-","value":"db3"}]`.
    pub fn operations(patch: impl Into<Bytes>) -> Self {
        Self::new(Change::Body { media_type: "application/json-patch+json", body: patch.into() })
    }

    /// Creates an increment. See [`Client::increment`].
    pub fn increment(path: &str, amount: impl Display) -> Self {
        Self::new(Change::Increment { path: path.to_owned(), amount: amount.to_string() })
    }

    fn new(change: Change) -> Self {
        Self { change, if_revision: None, idempotency_key: None }
    }

    /// Applies the patch only if the last write of the key has this revision.
    #[must_use]
    pub fn if_revision(self, revision: u64) -> Self {
        Self { if_revision: Some(revision), ..self }
    }

    /// See [`Put::idempotency_key`](crate::Put::idempotency_key).
    #[must_use]
    pub fn idempotency_key(self, key: impl Into<String>) -> Self {
        Self { idempotency_key: Some(key.into()), ..self }
    }

    /// Creates the call.
    ///
    /// # Errors
    /// Returns an error if the key or the amount is empty.
    pub fn call(&self, key: &str) -> Result<Call, Error> {
        let path = Call::key_path(key)?;
        let call = Call::data_write(Method::PATCH, path, self.idempotency_key.as_deref())
            .if_revision(self.if_revision);
        match &self.change {
            Change::Body { media_type, body } => {
                Ok(call.header("content-type", *media_type).body(body.clone()))
            }
            Change::Increment { amount, .. } if amount.trim().is_empty() => {
                Err(Error::bad_request("the amount is empty").hint("use a number such as 1 or -5"))
            }
            Change::Increment { path, amount } => Ok(call
                .query("incr", amount)
                .query_option("path", Some(path).filter(|it| !it.is_empty()))),
        }
    }
}

/// The result of a [`Patch`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PatchResult {
    /// The revision and the version of the key.
    pub written: PutResult,
    /// The number that an increment has written, with all its digits.
    pub number: Option<String>,
}

impl PatchResult {
    /// Parses the response to [`Patch::call`].
    ///
    /// # Errors
    /// See [`Response::json`].
    pub fn from_response(response: &Response) -> Result<Self, Error> {
        #[derive(Deserialize)]
        struct Number {
            value: Option<Box<RawValue>>,
        }
        let number = response.json::<Number>()?.value.map(|number| number.get().to_owned());
        Ok(Self { written: response.json()?, number })
    }
}

impl Client {
    /// Reads the part of a value that a JSON Pointer selects, such as `/servers/0/port`. The entry has this part as its value.
    /// Returns `None` if the key or the part does not exist.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn get_path(&self, key: &str, path: &str) -> Result<Option<Entry>, Error> {
        match self.send(&Get::default().call(key)?.query("path", path)).await {
            Ok(response) => Entry::from_response(&response).map(Some),
            Err(error) if error.is_not_found() || error.code == Code::PATH_NOT_FOUND => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Changes a JSON value. Concurrent patches of a key do not overwrite each other.
    ///
    /// # Errors
    /// [`Code::PATCH_FAILED`] if the patch does not fit the value, [`Error::is_not_found`] without the key, and the errors
    /// of [`Client::put`].
    pub async fn patch(&self, key: &str, patch: &Patch) -> Result<PatchResult, Error> {
        PatchResult::from_response(&self.send(&patch.call(key)?).await?)
    }

    /// Adds to the number at a JSON Pointer, and returns the exact sum. The empty path selects the whole value. A missing key
    /// or field starts at 0.
    ///
    /// # Errors
    /// See [`Client::patch`].
    pub async fn increment(
        &self,
        key: &str,
        path: &str,
        amount: impl Display,
    ) -> Result<String, Error> {
        let call = Patch::increment(path, amount).call(key)?;
        let response = self.send(&call).await?;
        let number = PatchResult::from_response(&response)?.number;
        number.ok_or_else(|| response.not_understood("no field `value`"))
    }
}
