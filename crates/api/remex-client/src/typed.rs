//! Typed values: Rust types that are stored as JSON.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::{Change, Client, Code, Entry, Error, Item, Outcome, Put, PutResult};

/// Serializes a value as JSON, for example for [`Client::put_if`].
///
/// # Errors
/// [`Code::INVALID_JSON`] if JSON cannot represent the value.
pub fn json<T: Serialize + ?Sized>(value: &T) -> Result<Bytes, Error> {
    serde_json::to_vec(value).map(Bytes::from).map_err(mismatch::<T>)
}

pub(crate) fn parse<T: DeserializeOwned>(value: Option<&RawValue>) -> Result<Option<T>, Error> {
    value.map(|value| serde_json::from_str(value.get()).map_err(mismatch::<T>)).transpose()
}

fn mismatch<T: ?Sized>(error: serde_json::Error) -> Error {
    let name = std::any::type_name::<T>();
    let detail = format!("cannot convert between JSON and the type {name}: {error}");
    Error::new(Code::INVALID_JSON, Outcome::NotApplied, detail).caused_by(error)
}

impl Entry {
    /// Parses the value as JSON.
    ///
    /// # Errors
    /// [`Code::INVALID_JSON`] if the value is not JSON, or does not match the type.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_json::from_slice(&self.value).map_err(mismatch::<T>)
    }
}

impl Item {
    /// Parses the value. Returns `None` in a listing without values.
    ///
    /// # Errors
    /// [`Code::INVALID_JSON`] if the value does not match the type.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<Option<T>, Error> {
        parse(self.value.as_deref())
    }
}

impl Change {
    /// Parses the new value. Returns `None` if the key was deleted.
    ///
    /// # Errors
    /// [`Code::INVALID_JSON`] if the value does not match the type.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<Option<T>, Error> {
        parse(self.value.as_deref())
    }
}

impl Client {
    /// Reads a key, and parses its value as JSON. Returns `None` if the key does not exist.
    ///
    /// # Errors
    /// See [`Client::get`] and [`Entry::parse`].
    pub async fn get_json<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, Error> {
        self.get(key).await?.map(|entry| entry.parse()).transpose()
    }

    /// Serializes a value as JSON, and writes it to a key.
    ///
    /// # Errors
    /// See [`Client::put`] and [`json`].
    pub async fn put_json<T: Serialize + ?Sized>(
        &self,
        key: &str,
        value: &T,
    ) -> Result<PutResult, Error> {
        self.put(key, json(value)?, &Put::default()).await
    }
}
