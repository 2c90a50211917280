//! Batches: several writes that are applied atomically at one revision.

use http::Method;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;

use crate::transaction::raw;
use crate::{Call, Client, Error, ExactValue};

/// Puts and deletes that are applied together or not at all.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Batch {
    operations: Vec<Box<RawValue>>,
    idempotency_key: Option<String>,
}

impl Batch {
    /// Creates an empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the number of operations.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Returns whether the batch has no operations.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// Adds a put of text. The text is stored as text even if it is valid JSON.
    pub fn put_text(mut self, key: &str, text: &str) -> Self {
        self.operations.push(raw(&json!({ "put": { "key": key, "text": text } })));
        self
    }

    /// Adds a put of a JSON value. Text becomes a JSON string. [`crate::Put`] keeps the digits of numbers and
    /// the order of object keys exactly.
    pub fn put(mut self, key: &str, value: impl Into<serde_json::Value>) -> Self {
        self.operations.push(raw(&json!({ "put": { "key": key, "value": value.into() } })));
        self
    }

    /// Adds a put that stores exactly this value.
    pub fn put_exact(mut self, key: &str, value: &ExactValue) -> Self {
        self.operations.push(value.put(key));
        self
    }

    /// Adds a delete.
    pub fn delete(mut self, key: &str) -> Self {
        self.operations.push(raw(&json!({ "delete": { "key": key } })));
        self
    }

    /// Sets the idempotency key: see [`crate::Put::idempotency_key`].
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Creates the call.
    pub fn call(&self) -> Call {
        Call::data_write(Method::POST, "/v1/batch", self.idempotency_key.as_deref())
            .header("content-type", "application/json")
            .body(raw(&self.operations).get().to_owned())
    }
}

/// The result of a [`Batch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct BatchResult {
    /// Revision of all writes of the batch.
    pub revision: u64,
}

impl Client {
    /// Applies a batch.
    ///
    /// # Errors
    /// See [`Client::send`]. For an invalid operation, the error has its position, and nothing is applied.
    pub async fn batch(&self, batch: &Batch) -> Result<BatchResult, Error> {
        self.send(&batch.call()).await?.json()
    }
}
