//! Lists a range of keys.

use std::ops::Deref;

use remex_engine::Engine;
use remex_model::{Key, KeyRange, List, ListResponse, Revision};

use super::count::Count;
use super::cursor::{BUFFERED_GROWTH, BUFFERED_KEYS, Cursor};
use crate::error::ReadError;
use crate::state::State;

/// A page ends after values of this size, in bytes, because it is in memory.
pub(super) const PAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum number of items for which memory is allocated before the first key is read.
const ITEMS_RESERVED_MAX: usize = 256;

/// Number of keys that a count with [`List::COUNT_UNLESS_SLOW`] reads at most. A much longer scan could make the
/// page miss its deadline.
const SCANNED_KEYS_MAX: u64 = 100_000;

/// Lists a page of a range at one revision, and counts the keys of the range if requested.
///
/// `state` gives access to the state, for example by locking it. The function uses this access only
/// for short times, and reads most keys without it. So writes can be applied in between, but the
/// result shows only one revision. From time to time the function calls `should_continue`, and
/// stops if the result is `false`.
///
/// # Errors
/// Returns an error if the revision is no longer available or does not exist yet, if
/// `should_continue` returned `false`, or if the engine fails.
pub fn list<E: Engine, S: Deref<Target = State<E>>>(
    state: impl Fn() -> S,
    request: &List,
    should_continue: impl Fn() -> bool,
) -> Result<ListResponse, ReadError> {
    let mut buffered_max = BUFFERED_KEYS.saturating_add(request.limit);
    loop {
        match page(&state, request, &should_continue, buffered_max) {
            // Retention has removed the revision while the page was read. The caller requested no
            // specific revision, so read the page again at a newer one. Copy more keys at a time, so
            // that this attempt is faster.
            Err(ReadError::Compacted { .. } | ReadError::Forgotten { .. })
                if request.options.at.is_none() =>
            {
                buffered_max = buffered_max.saturating_mul(BUFFERED_GROWTH);
            }
            result => return result,
        }
    }
}

/// Like [`list`], for a thread that must not be busy for long. Returns `None` if the request needs more work, or fails.
pub fn list_short<E: Engine, S: Deref<Target = State<E>>>(
    state: impl Fn() -> S,
    request: &List,
) -> Option<ListResponse> {
    let (revision, cursors) = {
        let access = state();
        let (revision, None) = access.tables.timeline().listed_revision(request).ok()? else {
            return None;
        };
        let begin = |range: &KeyRange, after| Cursor::short(&access, (range, after), request.order);
        (revision, cursors(&access, request, None, begin))
    };
    read_page(&state, request, &|| true, revision, cursors).ok()
}

fn page<E: Engine, S: Deref<Target = State<E>>>(
    state: &impl Fn() -> S,
    request: &List,
    should_continue: &impl Fn() -> bool,
    buffered_max: usize,
) -> Result<ListResponse, ReadError> {
    let (revision, cursors) = {
        let access = state();
        let revisions = access.tables.timeline().listed_revision(request)?;
        let begin = |range: &KeyRange, after| {
            Cursor::new(&access, (range, after), request.order, revisions, buffered_max)
        };
        (revisions.0, cursors(&access, request, revisions.1, begin))
    };
    read_page(state, request, should_continue, revision, cursors)
}

/// Begins the page, and the count if the cursor of the page should not make it. Both need the same revision, which the state
/// may have removed before the next access.
fn cursors<'a, E: Engine>(
    state: &State<E>,
    request: &'a List,
    at: Option<Revision>,
    begin: impl Fn(&KeyRange, Option<&'a Key>) -> Cursor,
) -> (Cursor, Option<Count>) {
    let List { range, after, .. } = request;
    let page = begin(range, after.as_ref());
    if request.count_max == 0 {
        return (page, None);
    }
    let indexed = Count::with_index(state, range, at, |part| begin(part, None));
    if indexed.is_none() && after.is_some() {
        return (page, Some(Count::with_scan(begin(range, None), 0)));
    }
    (page, indexed)
}

fn read_page<E: Engine, S: Deref<Target = State<E>>>(
    state: &impl Fn() -> S,
    request: &List,
    should_continue: &impl Fn() -> bool,
    revision: Revision,
    (mut cursor, count): (Cursor, Option<Count>),
) -> Result<ListResponse, ReadError> {
    let limit = request.limit.max(1);
    let mut items = Vec::with_capacity(limit.min(ITEMS_RESERVED_MAX));
    let (mut more, mut bytes) = (false, 0);
    while let Some(found) = cursor.next(state, should_continue)? {
        if items.len() == limit || bytes > PAGE_BYTES_MAX {
            more = true;
            break;
        }
        let item = cursor.read_item(found, request.keys_only)?;
        bytes += item.record.value.bytes.len();
        items.push(item);
    }
    cursor.check_kept(state)?;
    let scanned_max = match request.count_max {
        0 => return Ok(ListResponse { revision, items, more, count: None }),
        List::COUNT_UNLESS_SLOW => SCANNED_KEYS_MAX,
        count_max => count_max,
    };
    // If there are more keys, `cursor` has already read the first key after the page.
    let read_keys = items.len() as u64 + u64::from(more);
    let mut count = count.unwrap_or_else(|| Count::with_scan(cursor, read_keys));
    let count = count.step(state, should_continue, scanned_max.saturating_add(1))?;
    Ok(ListResponse { revision, items, more, count: count.filter(|it| *it <= request.count_max) })
}
