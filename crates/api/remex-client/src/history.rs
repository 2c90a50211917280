//! Reads the earlier changes of keys, and keys as they were at a moment.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::list::present;
use crate::{
    Call, ChangeKind, Client, Consistency, Entry, Error, ExactPage, ExactValue, Get, HistoryEnd,
    Key, KeyDifference, List, Moment,
};

/// Options for reading the changes of a key or a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct History {
    /// The encoded parameter `key` or `prefix`.
    selection: String,
    /// The oldest change to return. The default is the end of the history.
    pub from: Option<Moment>,
    /// The newest change to return.
    pub to: Option<Moment>,
    /// Maximum number of changes in a page. The server has a default.
    pub limit: Option<usize>,
    /// Continue after an earlier page. The cursor is [`HistoryPage::next`] of that page.
    pub cursor: Option<String>,
    /// Request the changes without their values.
    pub keys_only: bool,
    /// Request [`PastChange::diff`].
    pub diff: bool,
    /// Do not mask the values of Secrets in [`KeyDifference::object`].
    pub show_secrets: bool,
    /// Consistency of the read.
    pub consistency: Consistency,
}

impl History {
    /// Selects the changes of one key.
    pub fn key(key: impl AsRef<[u8]>) -> Self {
        Self::new(Call::parameter("key", key.as_ref()))
    }

    /// Selects the changes of all keys with a prefix.
    pub fn prefix(prefix: impl AsRef<[u8]>) -> Self {
        Self::new(Call::parameter("prefix", prefix.as_ref()))
    }

    fn new(selection: String) -> Self {
        let (from, to, limit, cursor, keys_only, diff, consistency) = Default::default();
        Self {
            selection,
            from,
            to,
            limit,
            cursor,
            keys_only,
            diff,
            show_secrets: false,
            consistency,
        }
    }

    /// Creates the call.
    pub fn call(&self) -> Call {
        Call::read_page("/v1/history", &self.selection, self.cursor.as_deref())
            .query_option("from", self.from)
            .query_option("to", self.to)
            .query_option("consistency", self.consistency.parameter())
            .query_option("limit", self.limit)
            .query_option("keys", self.keys_only.then_some(""))
            .query_option("diff", self.diff.then_some(""))
            .query_option("show_secrets", self.show_secrets.then_some(""))
            .query_option("cursor", self.cursor.as_deref())
    }
}

/// One page of the history. The work of a node for a page is bounded, so a page can be short or empty and still have a
/// [`HistoryPage::next`].
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct HistoryPage {
    /// Revision of the store.
    pub revision: u64,
    /// The changes, newest first. Those of one revision are in the order of their keys.
    pub items: Vec<PastChange>,
    /// Cursor of the next page. `None` on the last page.
    pub next: Option<String>,
    /// Set on the last page if earlier changes are no longer stored.
    pub end: Option<HistoryEnd>,
}

/// One change of one key.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct PastChange {
    /// Whether the key was written, was deleted, or has expired.
    #[serde(rename = "type", deserialize_with = "kind")]
    pub kind: ChangeKind,
    /// The key.
    pub key: Key,
    /// Revision of the change.
    pub revision: u64,
    /// Time of the change in the format of RFC 3339. `None` if it was not recorded.
    pub time: Option<String>,
    /// The user that has made the change. `None` without users, for an expiry, or if it was not recorded.
    pub user: Option<String>,
    /// The reason for the change: see [`Client::with_message`]. It can have any characters.
    pub message: Option<String>,
    /// For a put, the number of writes to the key since its creation.
    pub version: Option<u64>,
    /// For a put, the lease of the key.
    pub lease: Option<String>,
    /// What has changed, if [`History::diff`] is set.
    pub diff: Option<KeyDifference>,
    #[serde(default, deserialize_with = "present")]
    value: Option<Box<RawValue>>,
    json: Option<bool>,
    text: Option<String>,
}

fn kind<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ChangeKind, D::Error> {
    let name = String::deserialize(deserializer)?;
    let mut kinds = [ChangeKind::Put, ChangeKind::Delete, ChangeKind::Expire].into_iter();
    kinds
        .find(|kind| kind.to_string() == name)
        .ok_or_else(|| D::Error::custom("unknown type of change"))
}

impl PastChange {
    /// Returns the new value. `None` if the key was deleted, and with [`History::keys_only`].
    #[must_use]
    pub fn value(&self) -> Option<ExactValue> {
        Some(ExactValue::of_fields(self.value.as_ref()?, self.json, self.text.as_deref()))
    }
}

impl Call {
    /// Makes the call of a [`Get`] or a [`List`] read the state of a moment.
    #[must_use]
    pub fn as_of(self, moment: Option<Moment>) -> Self {
        self.query_option("at", moment)
    }
}

impl Client {
    /// Reads one page of the changes of a key or a prefix.
    ///
    /// # Errors
    /// See [`Client::send`]. The end of the history is not an error.
    pub async fn history(&self, history: &History) -> Result<HistoryPage, Error> {
        self.send(&history.call()).await?.json()
    }

    /// Reads a key as it was at a moment. Returns `None` if the key did not exist then.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `compacted` if the moment is before the stored history.
    pub async fn get_as_of(&self, key: &str, moment: Moment) -> Result<Option<Entry>, Error> {
        self.read_entry(&Get::default().call(key)?.as_of(Some(moment))).await
    }

    /// Reads one page of the keys that had a prefix at a moment. All pages of a [`List::cursor`] have the revision of the
    /// first page.
    ///
    /// # Errors
    /// See [`Client::get_as_of`].
    pub async fn list_as_of(
        &self,
        prefix: &str,
        list: &List,
        moment: Moment,
    ) -> Result<ExactPage, Error> {
        self.send(&list.call(prefix).as_of(Some(moment))).await?.json()
    }
}
