//! Erases the earlier values of a key, and reports what this has removed.

use remex_model::auth::Verb;
use remex_model::{Consistency, Error, Key, KeyRange, Limits, ReadHistory, Revision};

use crate::{Call, history};

/// Maximum number of changes that are read to count the earlier values.
const COUNTED_MAX: usize = 1000;

/// What [`forget`] has erased, or what it would erase.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Forgotten {
    /// The revision from which on the key is readable.
    pub oldest_revision: Revision,
    /// Number of earlier values in the history.
    pub values: usize,
    /// Whether the history has further values that were not counted.
    pub has_more: bool,
    /// Whether the key has a current value, which stays.
    pub exists: bool,
}

/// Returns what [`forget`] would erase, and changes nothing.
///
/// # Errors
/// Fails without the permission `admin` for the key, and see [`Call::history`].
pub async fn preview(call: &Call, key: &Key) -> Result<Forgotten, Error> {
    Limits { key_chars_max: Limits::KEY_CHARS_CEILING, ..Limits::default() }.admit_key(key)?;
    let mut read = ReadHistory::default();
    (read.range, read.limit) = (KeyRange::single(key), COUNTED_MAX);
    read.keys_only = true;
    let consistency = Consistency::Linearizable;
    call.permitted(Verb::Admin, read.range.clone(), consistency).await?;
    let page = history::read(call, read, consistency).await?;
    let replacing = || page.changes.iter().filter(|change| change.previous.is_some());
    let oldest = replacing().next().map(|change| change.revision);
    Ok(Forgotten {
        oldest_revision: oldest
            .or(page.end.as_ref().map(|end| end.revision))
            .unwrap_or(Revision(1)),
        values: replacing().count(),
        has_more: page.next.is_some(),
        exists: page.changes.first().is_some_and(|change| change.record.is_some()),
    })
}

/// Makes the earlier values of a key unreadable on all nodes.
///
/// # Errors
/// See [`preview`] and [`Call::forget`].
pub async fn forget(call: &Call, key: &Key) -> Result<Forgotten, Error> {
    // The request counts once for a quota.
    let before = preview(&call.clone().with_follow_up(true), key).await?;
    Ok(Forgotten { oldest_revision: call.forget(key.clone()).await?, ..before })
}
