//! The differences of keys.

use std::time::{Duration, Instant};

use remex_model::{Error, HistoryPage, HistoryPosition, Key, PastChange, Record, Revision, Value};

use super::{Detail, Difference, between, invisible};
use crate::compute::compute;

/// [`describe`] begins no further key after this time, or after this size of its result.
const DESCRIBE_MAX: Duration = Duration::from_secs(1);
const DESCRIBE_BYTES_MAX: usize = 1024 * 1024;

/// What has happened to a key.
// Exhaustive: a key exists on the new side, on both sides, or on the old side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeType {
    /// The key exists only on the new side.
    Added,
    /// The key exists on both sides.
    Changed,
    /// The key exists only on the old side.
    Removed,
}

impl ChangeType {
    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Added => "added",
            Self::Changed => "changed",
            Self::Removed => "removed",
        }
    }
}

/// A key on two sides, such as two revisions.
// Exhaustive: a comparison has two sides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedKey {
    /// The key.
    pub key: Key,
    /// The old record. `None` if the key does not exist on this side.
    pub old: Option<Record>,
    /// The new record. `None` if the key does not exist on this side.
    pub new: Option<Record>,
}

impl ChangedKey {
    /// Returns whether the sides differ in their state, which is the value and the lease.
    pub(crate) fn differs(&self) -> bool {
        let [old, new] =
            [&self.old, &self.new].map(|side| side.as_ref().map(|it| (&it.value, it.lease)));
        old != new
    }
}

/// How a key differs between two sides.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyDifference {
    /// The key.
    pub key: Key,
    /// Whether the key is added, changed or removed.
    pub change: ChangeType,
    /// The last write of the key on the old side. `None` if this side has no stored value.
    pub from_revision: Option<Revision>,
    /// The last write of the key on the new side. `None` if this side has no stored value.
    pub to_revision: Option<Revision>,
    /// How the values and the leases differ.
    pub difference: Difference,
    values: [Option<Value>; 2],
}

impl KeyDifference {
    /// Compares a record with a value that is not stored. This takes as long as [`between`].
    pub fn with_value(key: Key, old: Option<&Record>, new: Option<&Value>) -> Self {
        let change = match (old, new) {
            (_, None) => ChangeType::Removed,
            (None, Some(_)) => ChangeType::Added,
            (Some(_), Some(_)) => ChangeType::Changed,
        };
        let difference = between(old.map(|record| &record.value), new);
        let from_revision = old.map(|record| record.mod_revision);
        let values = [old.map(|record| record.value.clone()), new.cloned()];
        Self { key, change, from_revision, to_revision: None, difference, values }
    }

    /// Returns the old and the new value, so that an API can also compare them in a format that it knows.
    #[doc(hidden)]
    pub fn values(&self) -> [Option<&Value>; 2] {
        self.values.each_ref().map(Option::as_ref)
    }

    /// Compares a record with a value and its lease.
    pub(crate) fn with_state(key: Key, old: Option<&Record>, new: Option<(&Value, u64)>) -> Self {
        let mut result = Self::with_value(key, old, new.map(|(value, _)| value));
        let old = old.map(|record| record.lease);
        result.difference.add_notes(new.and_then(|(_, new)| invisible::describe_lease(old, new)));
        result
    }

    fn memory_bytes(&self) -> usize {
        let text = |text: &String| size_of::<String>() + text.len();
        let detail = match &self.difference.detail {
            Detail::Json(changes) => {
                let parts =
                    changes.iter().flat_map(|it| it.old.iter().chain(&it.new).chain([&it.path]));
                parts.map(text).sum()
            }
            Detail::Text(hunks) => hunks.iter().flat_map(|hunk| &hunk.lines).map(text).sum(),
            Detail::Bytes { .. } => 0,
        };
        let Difference { summary, notes, .. } = &self.difference;
        let words = summary.len() + notes.iter().map(text).sum::<usize>();
        size_of::<Self>() + self.key.bytes().len() + words + detail
    }
}

impl From<ChangedKey> for KeyDifference {
    fn from(ChangedKey { key, old, new }: ChangedKey) -> Self {
        let to_revision = new.as_ref().map(|record| record.mod_revision);
        let new = new.as_ref().map(|record| (&record.value, record.lease));
        Self { to_revision, ..Self::with_state(key, old.as_ref(), new) }
    }
}

/// A stored key, and a value to compare it with.
impl From<(Key, Option<Record>, Value)> for KeyDifference {
    fn from((key, old, new): (Key, Option<Record>, Value)) -> Self {
        Self::with_value(key, old.as_ref(), Some(&new))
    }
}

impl From<PastChange> for KeyDifference {
    /// If the replaced value is no longer stored, the detail has the whole new value.
    fn from(PastChange { key, record, previous, .. }: PastChange) -> Self {
        let is_lost = previous.is_none() && record.as_ref().is_none_or(|it| it.version > 1);
        let mut result = Self::from(ChangedKey { key, old: previous, new: record });
        if is_lost {
            let Difference { summary, notes, added, .. } = &mut result.difference;
            *summary = match added {
                Some(value) => {
                    let notes: String = notes.iter().flat_map(|note| ["; ", note]).collect();
                    format!("set: {value}{notes} (the previous value is no longer stored)")
                }
                None => "removed (the value is no longer stored)".to_owned(),
            };
            if result.change == ChangeType::Added {
                result.change = ChangeType::Changed;
            }
        }
        result
    }
}

/// Compares the values of keys, such as [`ChangedKey`]s, on a thread that may block. After a second or a megabyte, it
/// omits the remaining keys. It never omits the first key.
///
/// # Errors
/// [`ErrorCode::Draining`](remex_model::ErrorCode::Draining) if the runtime is shutting down.
pub async fn describe<T>(keys: Vec<T>) -> Result<Vec<KeyDifference>, Error>
where
    T: Into<KeyDifference> + Send + 'static,
{
    describe_with(keys, T::into, KeyDifference::memory_bytes).await
}

/// Like [`describe`], with another comparison. `measure` returns the size of its result in bytes.
///
/// # Errors
/// See [`describe`].
pub async fn describe_with<T: Send + 'static, D: Send + 'static>(
    keys: Vec<T>,
    compare: impl Fn(T) -> D + Send + 'static,
    measure: fn(&D) -> usize,
) -> Result<Vec<D>, Error> {
    compute(move || {
        let (end, mut differences, mut bytes) = (Instant::now() + DESCRIBE_MAX, Vec::new(), 0);
        for key in keys {
            let difference = compare(key);
            bytes += measure(&difference);
            differences.push(difference);
            if bytes >= DESCRIBE_BYTES_MAX || Instant::now() >= end {
                break;
            }
        }
        differences
    })
    .await
}

/// Ends a page after the `count` changes that [`describe`] has compared.
pub fn shorten_history(page: &mut HistoryPage, count: usize) {
    if count < page.changes.len() {
        page.changes.truncate(count);
        let position = |last: &PastChange| HistoryPosition {
            revision: last.revision,
            after: Some(last.key.clone()),
        };
        (page.next, page.end) = (page.changes.last().map(position), None);
    }
}
