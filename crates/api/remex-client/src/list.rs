//! Lists the keys with a prefix, page by page.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::{Call, Client, Consistency, Error};

/// Options for listing keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    /// Maximum number of keys in a page. The server has a default.
    pub limit: Option<usize>,
    /// Continue after an earlier page, at the same revision. The cursor is [`Page::next`] of that page.
    pub cursor: Option<String>,
    /// Request the keys without their values.
    pub keys_only: bool,
    /// Turn off [`Page::count`]. The first page of a listing with many keys is then faster.
    pub without_count: bool,
    /// List the keys that existed at this revision.
    pub revision: Option<u64>,
    /// Consistency of the read.
    pub consistency: Consistency,
}

impl List {
    /// Creates the call.
    pub fn call(&self, prefix: &str) -> Call {
        Call::read_page("/v1/kv", &format!("prefix={}", Call::text(prefix)), self.cursor.as_deref())
            .query_option("consistency", self.consistency.parameter())
            .query_option("limit", self.limit)
            .query_option("keys", self.keys_only.then_some(""))
            .query_option("count", self.without_count.then_some("false"))
            .query_option("rev", self.revision)
            .query_option("cursor", self.cursor.as_deref())
    }
}

/// One page of a listing.
#[derive(Clone, Debug, Deserialize)]
pub struct Page {
    /// Revision at which all pages of the listing are read.
    pub revision: u64,
    /// The keys, in order.
    pub items: Vec<Item>,
    /// Number of keys with the prefix, on all pages. `None` if the node would have to scan too many keys, and with
    /// [`List::without_count`].
    pub count: Option<u64>,
    /// Cursor of the next page. `None` on the last page.
    pub next: Option<String>,
}

/// A key in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(untagged)]
pub enum Key {
    /// A key that is text. All keys that were written through this API are text.
    Text(String),
    /// A key that is not text. It was written through another API.
    Bytes {
        /// The bytes of the key in base64.
        base64: String,
    },
}

#[doc(hidden)]
impl Key {
    /// Creates the key with these bytes.
    #[must_use]
    pub fn of_bytes(bytes: &[u8]) -> Self {
        match str::from_utf8(bytes) {
            Ok(text) => Self::Text(text.to_owned()),
            Err(_) => Self::Bytes { base64: STANDARD.encode(bytes) },
        }
    }

    /// Returns the key for the body of a request.
    #[must_use]
    pub fn to_json(&self) -> Value {
        match self {
            Self::Text(text) => json!(text),
            Self::Bytes { base64 } => json!({ "base64": base64 }),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => formatter.write_str(text),
            Self::Bytes { base64 } => write!(formatter, "base64:{base64}"),
        }
    }
}

/// One key of a listing with its value.
#[derive(Clone, Debug, Deserialize)]
pub struct Item {
    /// The key.
    pub key: Key,
    /// The value as JSON. Text is a JSON string, other bytes are `{"base64": …}`. `None` with
    /// [`List::keys_only`]. [`Client::list_exact`] also returns the stored bytes.
    #[serde(default, deserialize_with = "present")]
    pub value: Option<Box<RawValue>>,
    /// Revision of the last write to the key.
    pub revision: u64,
    /// Number of writes to the key since its creation.
    #[serde(default)]
    pub version: u64,
}

/// Deserializes `null` as a value. Without this function it would be the same as a missing field.
pub(crate) fn present<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Box<RawValue>>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

/// Reads the pages of a listing at one revision.
#[derive(Debug)]
pub struct Pages {
    client: Client,
    prefix: String,
    /// Options for the next page. `None` after the last page.
    list: Option<List>,
}

impl Pages {
    /// Reads the next page. Returns `None` after the last page. After an error, a further call reads the same
    /// page again.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `compacted` if the revision is no longer stored.
    pub async fn next(&mut self) -> Result<Option<Page>, Error> {
        let Some(list) = &self.list else { return Ok(None) };
        let page = self.client.list(&self.prefix, list).await?;
        let next = |cursor| List { cursor: Some(cursor), ..list.clone() };
        self.list = page.next.clone().map(next);
        Ok(Some(page))
    }
}

impl Client {
    /// Reads one page of the keys with a prefix. The empty prefix stands for all keys.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn list(&self, prefix: &str, list: &List) -> Result<Page, Error> {
        self.send(&list.call(prefix)).await?.json()
    }

    /// Returns a reader for all pages of the keys with a prefix.
    pub fn pages(&self, prefix: &str, list: List) -> Pages {
        Pages { client: self.clone(), prefix: prefix.to_owned(), list: Some(list) }
    }
}
