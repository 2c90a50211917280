//! Finds the revision at a time, and the end of the history.

use std::ops::Deref;

use remex_engine::Engine;
use remex_model::{HistoryEnd, KeyRange, Revision};

use crate::error::Fatal;
use crate::state::State;
use crate::tables::stamps::{next_stamp, stamp_of, time_of};

/// The search tries this number of revisions without a time one by one, and then doubles its steps.
const UNTIMED_MAX: u64 = 64;

/// Returns the newest revision that was written at or before a time, or the end of the history of the range if that is
/// later. A revision without a known time counts as written together with the next one.
///
/// `state` gives access to the state for short times, for example by locking it.
///
/// # Errors
/// Returns an error if the engine fails.
pub fn revision_at<E: Engine, S: Deref<Target = State<E>>>(
    state: impl Fn() -> S,
    range: &KeyRange,
    time_ms: u64,
) -> Result<Result<Revision, HistoryEnd>, Fatal> {
    let (mut high, mut stamp, oldest) = {
        let state = state();
        if time_ms >= state.time_ms() {
            return Ok(Ok(state.revision()));
        }
        (state.revision(), state.tables.stamps.last, state.oldest_in(range))
    };
    // Each round searches the revisions between two corrections of the clock.
    while high > oldest {
        let first = stamp.map_or(Revision(0), |stamp| stamp.rises_since.min(high));
        let low = Revision(first.get().saturating_sub(1)).max(oldest);
        if let Some(found) = search(&state, low, high, time_ms)? {
            return Ok(Ok(found));
        }
        (high, stamp) = (low, stamp_of(&state().layers, low)?);
        // Any adopted revision may have been valid at this time, and a guess could make an undo delete everything.
        if first > oldest && stamp.is_some_and(|stamp| stamp.time_ms == 0) {
            let mut end = HistoryEnd::default();
            end.revision = first;
            return Ok(Err(with_time(&state(), range, end)?));
        }
    }
    // Revision 1 is the empty store.
    if oldest == Revision(1) {
        return Ok(Ok(oldest));
    }
    let state = state();
    let end = with_time(&state, range, state.history_end(range))?;
    let is_reached = end.revision == oldest && end.time_ms.is_some_and(|it| it <= time_ms);
    Ok(if is_reached { Ok(oldest) } else { Err(end) })
}

/// Searches the revisions after `low` up to `high`, whose times do not fall.
fn search<E: Engine, S: Deref<Target = State<E>>>(
    state: &impl Fn() -> S,
    mut low: Revision,
    mut high: Revision,
    time_ms: u64,
) -> Result<Option<Revision>, Fatal> {
    let mut found = None;
    while low < high {
        let middle = Revision(low.get() + (high.get() - low.get()).div_ceil(2));
        match next_timed(state, middle, high)? {
            Some((revision, written_ms)) if written_ms <= time_ms => {
                (low, found) = (revision, Some(revision));
            }
            Some(_) | None => high = Revision(middle.get() - 1),
        }
    }
    Ok(found)
}

/// Returns an early revision from `first` to `last` whose time is known, with this time.
fn next_timed<E: Engine, S: Deref<Target = State<E>>>(
    state: &impl Fn() -> S,
    first: Revision,
    last: Revision,
) -> Result<Option<(Revision, u64)>, Fatal> {
    let first = state().tables.meta.history.end_of_gap(first).unwrap_or(first);
    let first = state().tables.mirror.gap_at(first).map_or(first, |gap| gap.next);
    if first <= last
        && let Some(time_ms) = time_of(&state().layers, first)?
    {
        return Ok(Some((first, time_ms)));
    }
    // In the past of a lasting folder, few revisions have a stamp, and the growing steps must not skip them.
    let stamp = next_stamp(&state().layers, first)?;
    let later = stamp.filter(|it| it.time_ms > 0 && first < it.first && it.first <= last);
    let last = later.map_or(last, |stamp| stamp.first);
    let mut offset = 1;
    while first.get() + offset <= last.get() {
        let revision = Revision(first.get() + offset);
        if let Some(time_ms) = time_of(&state().layers, revision)? {
            return Ok(Some((revision, time_ms)));
        }
        offset += if offset < UNTIMED_MAX { 1 } else { offset };
    }
    Ok(later.map(|stamp| (stamp.first, stamp.time_ms)))
}

/// Adds the time to the end of a history.
pub(super) fn with_time(
    state: &State<impl Engine>,
    range: &KeyRange,
    mut end: HistoryEnd,
) -> Result<HistoryEnd, Fatal> {
    let store = &state.tables.meta.history;
    let folder = state.tables.settings.folders.shortest_in(range, store);
    let marked = || folder.map_or(store, |folder| folder.history).marked_time(end.revision);
    end.time_ms = time_of(&state.layers, end.revision)?.or_else(marked);
    Ok(end)
}
