//! Reads of the history: which changes a range of keys has had, when, and by which user.

use crate::{Key, KeyRange, Message, Record, Revision};

/// A read of one page of the changes in a range: newest revision first, and the changes of one revision by key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReadHistory {
    /// One key, or a range of keys.
    pub range: KeyRange,
    /// The oldest revision to report. `None` continues to the end of the history.
    pub from: Option<Revision>,
    /// Where the page begins. `None` is the newest revision.
    pub start: Option<HistoryPosition>,
    /// Maximum number of changes in the page. 0 has the same effect as 1.
    pub limit: usize,
    /// Whether the page may leave out the values of its records.
    pub keys_only: bool,
}

/// A position between two changes of the history.
// Exhaustive: a revision and a key identify a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryPosition {
    /// The newest revision that can follow.
    pub revision: Revision,
    /// Of this revision, only later keys follow. With `None`, all its keys follow.
    pub after: Option<Key>,
}

/// Response to a [`ReadHistory`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HistoryPage {
    /// Revision of the store.
    pub revision: Revision,
    /// The changes. A page also ends after a few megabytes or a bounded amount of work, so it can be short or empty.
    pub changes: Vec<PastChange>,
    /// The start of the next page. `None` on the last page.
    pub next: Option<HistoryPosition>,
    /// Only on the last page, and only if the range may have had earlier changes that are no longer stored.
    pub end: Option<HistoryEnd>,
}

/// Where the history of a range ends, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HistoryEnd {
    /// The oldest revision at which the range is readable.
    pub revision: Revision,
    /// Time of this revision in milliseconds since 1970, if it is known.
    pub time_ms: Option<u64>,
    /// Name of the setting that keeps more history, such as `history-age`. `None` if no setting has ended it.
    pub setting: Option<&'static str>,
    /// The prefix for which this setting is stored. `None` for a setting of the whole store.
    pub prefix: Option<Key>,
    /// Whether an admin has erased the earlier values.
    pub is_forgotten: bool,
}

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PastChange {
    /// The revision of the change.
    pub revision: Revision,
    /// The key.
    pub key: Key,
    /// The new record. `None` if the key was deleted.
    pub record: Option<Record>,
    /// The replaced record. `None` if the key did not exist, or if the record is no longer stored.
    pub previous: Option<Record>,
    /// Whether the key was deleted because its lease expired.
    pub is_expired: bool,
    /// Time of the leader in milliseconds since 1970. `None` if it was not recorded.
    pub time_ms: Option<u64>,
    /// Name of the user that has made the change. `None` without users, for an expiry, or if it was not recorded.
    pub user: Option<String>,
    /// The reason that the client has given. It expires with the revision, even if the value is still stored.
    pub message: Option<Message>,
}

impl PastChange {
    /// Creates a change without a previous record, a time and a user.
    pub fn new(revision: Revision, key: Key, record: Option<Record>) -> Self {
        Self {
            revision,
            key,
            record,
            previous: None,
            is_expired: false,
            time_ms: None,
            user: None,
            message: None,
        }
    }
}
