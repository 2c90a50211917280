//! Reads the changes of a range, newest first.
//!
//! The store has two indexes, and each is slow for some ranges. The change log is ordered by revision, which suits a range
//! with many changes (`by_revision`). The records are ordered by key, which suits a range with few keys (`by_key`). So
//! both searches take turns until one of them has found the page, which costs at most twice as much as the better one.
//! If both are slow, the page ends early.
//!
//! The history of a key begins with the write that is valid at its oldest readable revision. Only the search by key finds
//! writes before the oldest revision of the store, so large ranges leave them out.

mod by_key;
mod by_revision;
mod selection;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Deref;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{
    ClusterVersion, HistoryEnd, HistoryPage, HistoryPosition, Key, KeyRange, Message, PastChange,
    ReadHistory, Record, Revision,
};

use self::by_key::KeySearch;
use self::by_revision::RevisionSearch;
use self::selection::Selection;
use super::list::PAGE_BYTES_MAX;
use super::time::with_time;
use crate::error::{Fatal, ReadError};
use crate::state::State;
use crate::tables::change_log::ChangeLog;
use crate::tables::stamps::{known, stamp_of};

/// The [`row_cost`](remex_engine::row_cost) of one turn of a search. Writes wait for at most one turn.
const STEP_COST: u64 = 256;

/// A page ends after this cost of both searches together.
const PAGE_COST_MAX: u64 = 4 << 20;

/// A range with more keys leaves out the writes before the oldest revision of the store.
const OLD_KEYS_MAX: usize = 10_000;

/// Reads a page of the history.
///
/// `state` gives access to the state for short times, for example by locking it. Once `may_search` returns `false`, the
/// page ends with the changes that were found so far.
///
/// # Errors
/// Returns an error if the page would begin within a future revision, or if the engine fails.
pub fn history<E: Engine, S: Deref<Target = State<E>>>(
    state: impl Fn() -> S,
    request: &ReadHistory,
    may_search: impl Fn() -> bool,
) -> Result<HistoryPage, ReadError> {
    let mut page = HistoryPage::default();
    let (mut selection, mut by_key) = {
        let state = state();
        page.revision = state.revision();
        (Selection::new(&state, request)?, KeySearch::new(&state, &request.range))
    };
    if request.range.is_empty() {
        return Ok(page);
    }
    let mut unread = None;
    if request.range.as_key().is_some() {
        while !by_key.is_done() {
            by_key.step(&state, &mut selection)?;
        }
    } else {
        unread = search_range(&state, by_key, &mut selection, may_search)?;
    }
    page.next =
        selection.next().or(unread.map(|revision| HistoryPosition { revision, after: None }));
    read_changes(&state, &selection, request.keys_only, &mut page)?;
    if page.next.is_none() {
        page.end = end_of_changes(&state(), request)?;
    }
    Ok(page)
}

/// Runs both searches. Returns the newest revision that was not searched, if they have stopped early.
fn search_range<E: Engine, S: Deref<Target = State<E>>>(
    state: &impl Fn() -> S,
    mut by_key: KeySearch<E>,
    selection: &mut Selection,
    may_search: impl Fn() -> bool,
) -> Result<Option<Revision>, Fatal> {
    let mut by_revision = RevisionSearch::new(selection);
    let oldest = selection.oldest;
    let wants_old = oldest > Revision(1) && selection.from <= oldest;
    let (mut key_cost, mut revision_cost) = (0, 0);
    loop {
        if by_revision.is_done() || key_cost <= revision_cost {
            key_cost += by_key.step(state, selection)?;
        } else {
            revision_cost += by_revision.step(state, selection)?;
        }
        let is_costly = key_cost + revision_cost > PAGE_COST_MAX;
        let has_old = wants_old && by_key.keys() <= OLD_KEYS_MAX;
        if by_key.is_done() && has_old || selection.is_full_after(by_revision.unread) {
            return Ok(None);
        }
        if by_key.is_done() || by_revision.is_done() && (!has_old || is_costly) {
            selection.keep_after(oldest);
            return Ok(None);
        }
        if revision_cost > 0 && !by_revision.is_done() && (is_costly || !may_search()) {
            selection.keep_after(by_revision.unread);
            return Ok(Some(by_revision.unread));
        }
    }
}

/// Adds the selected changes to the page, until their values are too large.
fn read_changes<E: Engine, S: Deref<Target = State<E>>>(
    state: &impl Fn() -> S,
    selection: &Selection,
    keys_only: bool,
    page: &mut HistoryPage,
) -> Result<(), Fatal> {
    let mut reader = ChangeReader { keys_only, ..ChangeReader::default() };
    for (revision, key) in selection.changes() {
        if let Some(last) = page.changes.last().filter(|_| reader.read_bytes > PAGE_BYTES_MAX) {
            let after = Some(last.key.clone());
            page.next = Some(HistoryPosition { revision: last.revision, after });
            break;
        }
        let Some(change) = reader.read(&state(), revision, key)? else { continue };
        reader.read_bytes += change.key.as_bytes().len();
        page.changes.push(change);
    }
    Ok(())
}

/// Reads the changes of a page, and remembers what several of them have in common.
#[derive(Default)]
struct ChangeReader {
    keys_only: bool,
    /// The size of the keys and values so far.
    read_bytes: usize,
    users: BTreeMap<u64, Option<String>>,
    expiries: BTreeMap<Revision, bool>,
    messages: BTreeMap<Revision, Option<Message>>,
}

impl ChangeReader {
    /// Reads the change of a key at a revision. Returns `None` if it is no longer stored, or had no effect.
    fn read(
        &mut self,
        state: &State<impl Engine>,
        revision: Revision,
        key: Key,
    ) -> Result<Option<PastChange>, Fatal> {
        let oldest = state.oldest_of(&key);
        let record = self.read_record(state, &key, revision.max(oldest))?;
        let mut change = PastChange::new(revision, key, record);
        if revision > oldest {
            let before = Revision(revision.get() - 1);
            change.previous = self.read_record(state, &change.key, before)?;
        }
        let ends_erased_value =
            || revision == oldest && oldest > state.oldest_in(&KeyRange::single(&change.key));
        let written = match &change.record {
            Some(it) if it.mod_revision == revision => Some((it.time_ms, it.owner)),
            None if change.previous.is_some() || ends_erased_value() => {
                if change.previous.as_ref().is_none_or(|previous| previous.lease != 0) {
                    change.is_expired = match self.expiries.entry(revision) {
                        Entry::Occupied(entry) => *entry.get(),
                        Entry::Vacant(entry) => {
                            *entry.insert(ChangeLog(&state.layers).is_expiry(revision)?)
                        }
                    };
                }
                stamp_of(&state.layers, revision)?.map(|stamp| (stamp.time_ms, stamp.user_id))
            }
            Some(_) | None => return Ok(None),
        };
        if let Some((time_ms, user_id)) = written {
            change.time_ms = known(time_ms);
            change.user = match self.users.entry(user_id) {
                Entry::Occupied(entry) => entry.get().clone(),
                Entry::Vacant(entry) => {
                    entry.insert(state.tables.rules.user_name(&state.layers, user_id)?).clone()
                }
            };
        }
        // The row of an earlier revision may still exist, but only until the next compaction.
        if revision >= oldest {
            change.message = self.read_message(state, revision)?;
        }
        Ok(Some(change))
    }

    fn read_message(
        &mut self,
        state: &State<impl Engine>,
        revision: Revision,
    ) -> Result<Option<Message>, Fatal> {
        if state.tables.meta.membership.version() < ClusterVersion::MESSAGES {
            return Ok(None);
        }
        let message = match self.messages.entry(revision) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(ChangeLog(&state.layers).message_of(revision)?),
        };
        self.read_bytes += message.as_ref().map_or(0, |message| message.as_str().len());
        Ok(message.clone())
    }

    fn read_record(
        &mut self,
        state: &State<impl Engine>,
        key: &Key,
        at: Revision,
    ) -> Result<Option<Record>, Fatal> {
        let Some(found) = state.layers.get_lazy(key.bytes(), Some(at))? else { return Ok(None) };
        let mut record = found.read(!self.keys_only)?.record;
        self.read_bytes += record.value.bytes.len();
        if self.keys_only {
            record.value.bytes = Bytes::new();
        }
        Ok(Some(record.into()))
    }
}

/// Returns where the history ends, if requested changes may be missing.
fn end_of_changes(
    state: &State<impl Engine>,
    request: &ReadHistory,
) -> Result<Option<HistoryEnd>, Fatal> {
    let mut end = state.history_end(&request.range);
    let erased =
        state.tables.forgotten.current.within(&request.range).map(|(_, until)| until).max();
    if let Some(until) = erased.filter(|until| *until > end.revision) {
        (end.revision, end.setting, end.prefix, end.is_forgotten) = (until, None, None, true);
    }
    let is_reached = end.revision > Revision(1) && request.from <= Some(end.revision);
    is_reached.then(|| with_time(state, &request.range, end)).transpose()
}
