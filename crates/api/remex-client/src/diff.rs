//! Compares a key or a prefix at two moments.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use serde::Deserialize;
use serde_json::json;

use crate::{Call, Client, Consistency, Error, Key, Moment};

/// Options for comparing a key or a prefix. Without moments, the result is the last change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Diff {
    /// The encoded parameter `key` or `prefix`.
    selection: String,
    /// The old side. The default is the revision before the last change up to [`Diff::to`].
    pub from: Option<Moment>,
    /// The new side. The default is the newest revision.
    pub to: Option<Moment>,
    /// Maximum number of keys in a page. The server has a default.
    pub limit: Option<usize>,
    /// Continue after an earlier page. The cursor is [`DiffPage::next`] of that page.
    pub cursor: Option<String>,
    /// Do not mask the values of Secrets in [`KeyDifference::object`].
    pub show_secrets: bool,
    /// Consistency of the read.
    pub consistency: Consistency,
}

impl Diff {
    /// Compares one key.
    pub fn key(key: impl AsRef<[u8]>) -> Self {
        Self::new(Call::parameter("key", key.as_ref()))
    }

    /// Compares all keys with a prefix.
    pub fn prefix(prefix: impl AsRef<[u8]>) -> Self {
        Self::new(Call::parameter("prefix", prefix.as_ref()))
    }

    fn new(selection: String) -> Self {
        let (from, to, limit, cursor, consistency) = Default::default();
        Self { selection, from, to, limit, cursor, show_secrets: false, consistency }
    }

    /// Compares the key or the prefix with another one, which is the new side. Without moments, both sides are the current ones.
    #[must_use]
    pub fn with(mut self, other: impl AsRef<[u8]>) -> Self {
        self.selection.push('&');
        self.selection.push_str(&Call::parameter("with", other.as_ref()));
        self
    }

    /// Creates the call.
    pub fn call(&self) -> Call {
        Call::read_page("/v1/diff", &self.selection, self.cursor.as_deref())
            .query_option("cursor", self.cursor.as_deref())
            .query_option("limit", self.limit)
            .query_option("from", self.from)
            .query_option("to", self.to)
            .query_option("show_secrets", self.show_secrets.then_some(""))
            .query_option("consistency", self.consistency.parameter())
    }
}

/// One page of a comparison. It can be short or empty and still have a [`DiffPage::next`].
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct DiffPage {
    /// Revision of the old side.
    pub from: u64,
    /// Revision of the new side. `None` after [`Client::diff_value`].
    pub to: Option<u64>,
    /// The keys whose values or leases differ, in order.
    pub items: Vec<KeyDifference>,
    /// Cursor of the next page. `None` on the last page.
    pub next: Option<String>,
    /// Set if the last change was requested, and the stored history has no change.
    pub end: Option<HistoryEnd>,
}

/// Where the stored history ends, and why.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct HistoryEnd {
    /// The oldest readable revision.
    pub oldest_revision: u64,
    /// Its time in the format of RFC 3339, if it is known.
    pub time: Option<String>,
    /// The setting that keeps more history, such as `history-age`.
    pub setting: Option<String>,
    /// The prefix for which this setting is stored. `None` for a setting of the whole store.
    pub prefix: Option<Key>,
    /// Whether an admin has erased the earlier values.
    pub forgotten: bool,
    /// The same in words.
    pub detail: String,
    /// The command that keeps more history.
    pub hint: Option<String>,
    /// The words of `detail` after "because of". Releases before 0.5 do not send it.
    pub cause: Option<String>,
    /// The command of `hint` alone. Releases before 0.5 do not send it.
    pub fix: Option<String>,
}

/// How one key differs between two sides.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct KeyDifference {
    /// The key.
    pub key: Key,
    /// After [`Diff::with`], the name of the key on the new side.
    pub with: Option<Key>,
    /// Whether the key is added, changed or removed.
    pub change: ChangeType,
    /// The last write of the key on the old side. `None` if this side has no stored value.
    pub from_revision: Option<u64>,
    /// The last write of the key on the new side. `None` if this side has no stored value.
    pub to_revision: Option<u64>,
    /// The difference in a few words, such as `/replicas: 3 → 30`. It may have control characters of the values.
    pub summary: String,
    /// The changes that are not visible in the detail, such as another lease or a final line break. The summary has them too.
    #[serde(default)]
    pub notes: Vec<String>,
    /// Whether the detail omits changes or shortens them, because they are too large.
    pub truncated: bool,
    /// The changed parts.
    #[serde(flatten)]
    pub detail: DiffDetail,
    /// Set if the values are objects of Kubernetes.
    pub object: Option<ObjectDifference>,
}

/// How two versions of an object of Kubernetes differ.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct ObjectDifference {
    /// A name such as `Deployment`. `None` if the values are encrypted or damaged.
    pub kind: Option<String>,
    /// The difference in a few words, such as `spec.replicas: 2 → 3`.
    pub summary: String,
    /// Empty if the object is created, deleted, encrypted or damaged.
    pub fields: Vec<FieldChange>,
    /// The changed lines of its YAML.
    pub hunks: Vec<Hunk>,
    /// Whether the values of a Secret are replaced.
    pub masked: bool,
    /// Whether changes are omitted or shortened, because they are too large.
    pub truncated: bool,
}

/// A changed field of an object of Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct FieldChange {
    /// A path such as `spec.containers[web].image`.
    pub path: String,
    /// The old value as compact JSON. `None` if the field is added.
    pub old: Option<String>,
    /// The new value as compact JSON. `None` if the field is removed.
    pub new: Option<String>,
}

/// What has happened to a key.
// Exhaustive: a key exists on the new side, on both sides, or on the old side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ChangeType {
    /// The key exists only on the new side.
    Added,
    /// The key exists on both sides.
    Changed,
    /// The key exists only on the old side.
    Removed,
}

/// The changed parts of a value.
// Exhaustive: a value is JSON, other text, or neither.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum DiffDetail {
    /// Both values are JSON.
    Json {
        /// Empty if only white space, escapes or the order of names differ.
        paths: Vec<PathChange>,
    },
    /// Both values are text.
    Text {
        /// The changed lines.
        hunks: Vec<Hunk>,
    },
    /// At least one value is not text.
    Bytes {
        /// The old value. `None` if it is absent.
        old: Option<Digest>,
        /// The new value. `None` if it is absent.
        new: Option<Digest>,
    },
}

/// A changed part of a JSON value.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct PathChange {
    /// A JSON Pointer, such as `/replicas`.
    pub path: String,
    /// The old part as compact JSON. `None` if the part is added.
    pub old: Option<String>,
    /// The new part as compact JSON. `None` if the part is removed.
    pub new: Option<String>,
}

/// Changed lines with the equal lines around them, as in a unified diff.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Hunk {
    /// Number of the first line in the old text, from 1.
    pub old_start: usize,
    /// Number of the first line in the new text, from 1.
    pub new_start: usize,
    /// Each line begins with a space, `-` or `+`. A remark about a missing line break begins with `\`.
    pub lines: Vec<String>,
}

/// Size and hash of a value.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Digest {
    /// The size.
    pub bytes: usize,
    /// SHA-256 in hexadecimal.
    pub sha256: String,
}

impl Client {
    /// Reads one page of the differences of a key or a prefix.
    ///
    /// # Errors
    /// See [`Client::send`]. The code is `compacted` if a moment is before the stored history.
    pub async fn diff(&self, diff: &Diff) -> Result<DiffPage, Error> {
        self.send(&diff.call()).await?.json()
    }

    /// Compares the value that a key has now, or had at a moment, with another value. It writes nothing.
    ///
    /// # Errors
    /// See [`Client::diff`].
    pub async fn diff_value(
        &self,
        key: impl AsRef<[u8]>,
        from: Option<Moment>,
        value: impl AsRef<[u8]>,
    ) -> Result<DiffPage, Error> {
        let body = json!({
            "key": { "base64": STANDARD.encode(key) },
            "from": from.map(|from| from.to_string()),
            "base64": STANDARD.encode(value),
        });
        let call = Call::write(Method::POST, "/v1/diff").without_effect();
        let call = call.header("content-type", "application/json").body(body.to_string());
        self.send(&call).await?.json()
    }
}
