//! Reads at the revisions of *old writes*: values that were written before the end of the history, and were still valid there.
//!
//! The history shows these writes, so users name their revisions, although the store refuses to read at them. The state at such
//! a revision follows from the oldest readable state:
//!
//! - A key that was written up to the revision has had the same value.
//! - A key that was created later counts as absent.
//! - Any other key has had a value that is lost, so the read fails.
//!
//! A key that was deleted in between has left no trace. So the result for a range can lack keys, and listings, exports and
//! watches do not use it.

use remex_model::{
    Consistency, Error, ErrorCode, Get, GetResponse, HistoryPosition, Key, KeyRange, List,
    ListResponse, ReadHistory, Revision,
};

use crate::Call;
use crate::import::entry::quoted;

/// Under load, the end of a short history can move between two reads.
const ATTEMPTS_MAX: usize = 16;

/// The store shows the old writes of at most this many keys.
const CHANGES_MAX: usize = 10_000;

/// Like [`Call::get`], but also finds the value of an old write.
///
/// # Errors
/// See [`Call::get`].
pub async fn get(call: &Call, get: Get, consistency: Consistency) -> Result<GetResponse, Error> {
    let read = List { range: KeyRange::single(&get.key), options: get.options, ..List::default() };
    match call.get(get, consistency).await {
        Err(error) if error.code == ErrorCode::Compacted => {
            let mut page = list(call, read, Consistency::Stale).await?;
            Ok(GetResponse {
                revision: page.revision,
                record: page.items.pop().map(|it| it.record),
            })
        }
        found => found,
    }
}

/// Like [`Call::list`], but also at the revision of an old write in the range.
pub(crate) async fn list(
    call: &Call,
    read: List,
    consistency: Consistency,
) -> Result<ListResponse, Error> {
    let refusal = match call.list(read.clone(), consistency).await {
        Err(error) if error.code == ErrorCode::Compacted => error,
        found => return found,
    };
    let call = &call.clone().with_follow_up(true);
    // A revision that a restore has rolled back belongs to another cluster.
    if read.options.at.is_some_and(|at| call.check_position(at).is_err()) {
        return Err(refusal);
    }
    let derived = derive(call, read.clone(), &refusal).await?;
    let is_known = match read.range.as_key() {
        Some(_) => !derived.page.items.is_empty() || read.after.is_some(),
        None => is_shown(call, read.range, &derived, &refusal).await?,
    };
    if is_known { Ok(derived.page) } else { Err(refusal) }
}

/// A page at an old revision, which was derived from the state at `oldest`.
pub(crate) struct Derived {
    pub(crate) page: ListResponse,
    oldest: Revision,
}

/// Derives the result of a refused read from the oldest readable state. Only [`list`] checks that the revision is suitable.
pub(crate) async fn derive(call: &Call, mut read: List, refusal: &Error) -> Result<Derived, Error> {
    let Some(at) = read.options.at else { return Err(refusal.clone()) };
    read.options.at = refusal.revision;
    read.limit = CHANGES_MAX / 10;
    for _ in 0..ATTEMPTS_MAX {
        let mut page = match call.list(read.clone(), Consistency::Stale).await {
            Err(error) if error.code == ErrorCode::Compacted => {
                read.options.at = error.revision;
                continue;
            }
            found => found?,
        };
        read.after = page.items.last().map(|item| item.key.clone());
        page.items.retain(|item| item.record.create_revision <= at);
        if let Some(item) = page.items.iter().find(|item| item.record.mod_revision > at) {
            let is_single = read.range.as_key().is_some();
            return Err(if is_single { refusal.clone() } else { blame(&item.key, refusal) });
        }
        // The caller continues after the last key, so only the last page may be empty.
        if !page.more || !page.items.is_empty() {
            let oldest = std::mem::replace(&mut page.revision, at);
            return Ok(Derived { page, oldest });
        }
    }
    Err(refusal.clone())
}

/// Returns whether the history of a range shows the revision of a page. Fails if it shows a change that the page cannot
/// take back, such as a delete in a folder with a longer history.
async fn is_shown(
    call: &Call,
    range: KeyRange,
    derived: &Derived,
    refusal: &Error,
) -> Result<bool, Error> {
    let at = derived.page.revision;
    let mut read = ReadHistory::default();
    read.range = range;
    read.from = Some(at);
    read.start = Some(HistoryPosition { revision: derived.oldest, after: None });
    read.limit = CHANGES_MAX;
    read.keys_only = true;
    let mut has_revision = false;
    for _ in 0..ATTEMPTS_MAX {
        let page = call.history(read.clone(), Consistency::Stale).await?;
        for change in page.changes {
            let is_new_key = change.record.is_some_and(|record| record.create_revision > at);
            if change.revision > at && !is_new_key {
                return Err(blame(&change.key, refusal));
            }
            has_revision |= change.revision == at;
        }
        if page.next.is_none() {
            // Without an end, the reason for the refusal is a gap of revisions.
            return Ok(has_revision && page.end.is_some_and(|end| !end.is_forgotten));
        }
        read.start = page.next;
    }
    Ok(false)
}

fn blame(key: &Key, refusal: &Error) -> Error {
    let detail = format!("{}, and the key {} has changed in between", refusal.detail, quoted(key));
    Error { detail, ..refusal.clone() }
}

/// Returns the warning for a range whose state at a revision can only be derived.
pub(crate) async fn warning(call: &Call, range: &KeyRange, at: Revision) -> Option<String> {
    if range.as_key().is_some() {
        return None;
    }
    let mut probe = List { range: range.clone(), limit: 1, keys_only: true, ..List::default() };
    probe.options.at = Some(at);
    let oldest = call.list(probe, Consistency::Stale).await.err()?.revision?;
    Some(format!(
        "the history is complete only from revision {oldest} on, so keys that were deleted before it do not return"
    ))
}
