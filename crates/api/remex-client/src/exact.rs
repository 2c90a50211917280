//! Values exactly as they are stored.
//!
//! [`Item::value`] and [`Change::value`] are JSON, in which text looks like a JSON string. The types here also have the
//! stored bytes. A node of an earlier release does not send them: the client then takes every string for text, and white
//! space in JSON may differ.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

#[cfg(doc)]
use crate::Item;
use crate::list::present;
use crate::transaction::raw;
use crate::{Change, Client, Entry, Error, Key, List, Response, Transaction, TransactionResult};

/// The bytes of a value, and whether they are stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExactValue {
    bytes: Bytes,
    is_json: bool,
}

impl ExactValue {
    /// Creates a JSON value. A node refuses to store it if the bytes are not JSON.
    pub fn json(bytes: impl Into<Bytes>) -> Self {
        Self { bytes: bytes.into(), is_json: true }
    }

    /// Creates a value that is text or any other bytes.
    pub fn raw(bytes: impl Into<Bytes>) -> Self {
        Self { bytes: bytes.into(), is_json: false }
    }

    /// Returns the value, byte for byte.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns whether the value is stored as JSON.
    #[must_use]
    pub fn is_json(&self) -> bool {
        self.is_json
    }

    /// Converts the fields `value`, `json` and `text` of a response.
    pub(crate) fn of_fields(value: &RawValue, json: Option<bool>, text: Option<&str>) -> Self {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Encoded {
            base64: String,
        }
        let value = value.get();
        if json != Some(true) {
            if let Ok(text) = serde_json::from_str::<String>(value) {
                return Self::raw(text);
            }
            // `serde` would also accept a list with the fields in their order.
            if value.starts_with('{')
                && let Ok(Encoded { base64 }) = serde_json::from_str(value)
                && let Ok(bytes) = STANDARD.decode(base64)
            {
                return Self::raw(bytes);
            }
        }
        Self::json(text.unwrap_or(value).to_owned())
    }

    /// Returns the operation of a batch or a transaction that writes this value.
    pub(crate) fn put(&self, key: &str) -> Box<RawValue> {
        #[derive(Serialize)]
        #[serde(untagged)]
        enum Put<'a> {
            Value { key: &'a str, value: &'a RawValue },
            Text { key: &'a str, text: &'a str },
            Bytes { key: &'a str, base64: String },
            Json { key: &'a str, base64: String, json: bool },
        }
        // Nodes of earlier releases do not know the field `json`, so it is used only if `value` would change the bytes.
        let put = match (self.is_json, std::str::from_utf8(&self.bytes)) {
            (false, Ok(text)) => Put::Text { key, text },
            (false, Err(_)) => Put::Bytes { key, base64: STANDARD.encode(&self.bytes) },
            (true, _) => match serde_json::from_slice::<&RawValue>(&self.bytes) {
                Ok(value) if value.get().len() == self.bytes.len() => Put::Value { key, value },
                _ => Put::Json { key, base64: STANDARD.encode(&self.bytes), json: true },
            },
        };
        raw(&BTreeMap::from([("put", put)]))
    }
}

impl From<Entry> for ExactValue {
    fn from(entry: Entry) -> Self {
        Self { is_json: entry.is_json(), bytes: entry.value }
    }
}

/// An [`Item`] with the fields that [`ExactItem::exact_value`] needs.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct ExactItem {
    /// The key.
    pub key: Key,
    /// See [`Item::value`].
    #[serde(default, deserialize_with = "present")]
    pub value: Option<Box<RawValue>>,
    /// Whether the value is stored as JSON. `None` without a value, and from a node of an earlier release.
    pub json: Option<bool>,
    /// The stored JSON, if it is not the compact form of `value`.
    pub text: Option<String>,
    /// Revision of the last write to the key.
    pub revision: u64,
    /// Number of writes to the key since its creation.
    #[serde(default)]
    pub version: u64,
    /// The id of the lease of the key, if it has one.
    pub lease: Option<String>,
}

impl ExactItem {
    /// Returns the stored value. `None` with [`List::keys_only`].
    #[must_use]
    pub fn exact_value(&self) -> Option<ExactValue> {
        Some(ExactValue::of_fields(self.value.as_ref()?, self.json, self.text.as_deref()))
    }

    /// Returns the keys of all reads in the response to [`Transaction::call`], including those of inner transactions.
    ///
    /// # Errors
    /// See [`Response::json`].
    pub fn of_transaction(response: &Response) -> Result<Vec<Self>, Error> {
        let mut items = Vec::new();
        response.json::<Results>()?.collect(&mut items);
        Ok(items)
    }
}

/// The reads in the result of a transaction.
#[derive(Deserialize)]
struct Results {
    results: Vec<OperationResult>,
}

#[derive(Deserialize)]
struct OperationResult {
    get: Option<Read>,
    txn: Option<Results>,
}

#[derive(Deserialize)]
struct Read {
    items: Vec<ExactItem>,
}

impl Results {
    fn collect(self, items: &mut Vec<ExactItem>) {
        for OperationResult { get, txn } in self.results {
            items.extend(get.into_iter().flat_map(|read| read.items));
            if let Some(inner) = txn {
                inner.collect(items);
            }
        }
    }
}

/// A [`Page`](crate::Page) with exact values.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct ExactPage {
    /// Revision at which all pages of the listing are read.
    pub revision: u64,
    /// The keys, in order.
    pub items: Vec<ExactItem>,
    /// See [`Page::count`](crate::Page::count).
    pub count: Option<u64>,
    /// The [`List::cursor`] of the next page. `None` on the last page.
    pub next: Option<String>,
}

impl Client {
    /// Like [`Client::list`], but with exact values.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn list_exact(&self, prefix: &str, list: &List) -> Result<ExactPage, Error> {
        self.send(&list.call(prefix)).await?.json()
    }

    /// Like [`Client::transaction`], but also returns the keys of all reads with exact values.
    ///
    /// # Errors
    /// See [`Client::transaction`].
    pub async fn transaction_exact(
        &self,
        transaction: &Transaction,
    ) -> Result<(TransactionResult, Vec<ExactItem>), Error> {
        let response = self.send(&transaction.call()).await?;
        Ok((TransactionResult::from_response(&response)?, ExactItem::of_transaction(&response)?))
    }
}

/// The fields beside a `value` that tell how it is stored.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Storage {
    json: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
}

impl Storage {
    pub(crate) fn of(change: &Change) -> Self {
        serde_json::from_str(&change.json).unwrap_or_default()
    }

    pub(crate) fn exact(&self, value: &RawValue) -> ExactValue {
        ExactValue::of_fields(value, self.json, self.text.as_deref())
    }
}

impl Change {
    /// Returns the new value as it is stored. `None` if the key was deleted.
    #[must_use]
    pub fn exact_value(&self) -> Option<ExactValue> {
        Some(Storage::of(self).exact(self.value.as_ref()?))
    }

    /// Returns the value of [`Change::previous`] as it was stored.
    #[must_use]
    pub fn exact_previous(&self) -> Option<ExactValue> {
        #[derive(Default, Deserialize)]
        struct Event {
            prev: Storage,
        }
        let Event { prev } = serde_json::from_str(&self.json).unwrap_or_default();
        Some(prev.exact(self.previous.as_ref()?.value.as_ref()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_from_earlier_release_is_text_if_it_is_a_string() {
        for (value, exact) in [
            (r#""blue""#, ExactValue::raw("blue")),
            (r#"{"base64":"AP8="}"#, ExactValue::raw(vec![0, 255])),
            (r#"["AP8="]"#, ExactValue::json(r#"["AP8="]"#)),
            ("null", ExactValue::json("null")),
        ] {
            let item = format!(r#"{{"key":"a","value":{value},"revision":2}}"#);
            assert_eq!(
                serde_json::from_str::<ExactItem>(&item).unwrap().exact_value(),
                Some(exact)
            );
        }
    }

    #[test]
    fn put_has_field_json_only_for_white_space_around_json() {
        for (value, fields) in [
            (ExactValue::raw("1"), r#""text":"1""#),
            (ExactValue::raw(vec![0, 255]), r#""base64":"AP8=""#),
            (ExactValue::json("[1.50 ]"), r#""value":[1.50 ]"#),
            (ExactValue::json("1\n"), r#""base64":"MQo=","json":true"#),
        ] {
            assert_eq!(value.put("a").get(), format!(r#"{{"put":{{"key":"a",{fields}}}}}"#));
        }
    }
}
