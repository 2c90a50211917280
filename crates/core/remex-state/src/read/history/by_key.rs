//! Searches the records of a range. Each record stands for the change that wrote it, and for the change that replaced it.
//!
//! A flush moves records from the buffers to the table `current`, and from there to `history`. The search has the same
//! order, so it misses no record although it does not lock the state.

use std::ops::{Bound, Deref};
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Direction, Engine, LazyRows, LazyValue, SEEK_COST, row_cost};
use remex_model::{KeyRange, Revision};

use super::STEP_COST;
use super::selection::Selection;
use crate::error::Fatal;
use crate::layers::bounds::Bounds;
use crate::layers::buffer::{Chain, Lookup};
use crate::layers::lazy_record::LazyRecord;
use crate::layers::past::{Found, stored_current};
use crate::layers::rows;
use crate::read::list::PAGE_BYTES_MAX;
use crate::state::State;

pub(super) struct KeySearch<E> {
    engine: Arc<E>,
    phase: Phase,
    buffered_keys: usize,
    stored_keys: usize,
}

enum Phase {
    /// The keys that were not searched yet.
    Buffers(Bounds),
    Current(Box<dyn Iterator<Item = Found>>),
    History(Replaced),
    Done,
}

impl<E: Engine> KeySearch<E> {
    pub(super) fn new(state: &State<E>, range: &KeyRange) -> Self {
        let (engine, phase) =
            (Arc::clone(&state.layers.lower.engine), Phase::Buffers(Bounds::of(range)));
        Self { engine, phase, buffered_keys: 0, stored_keys: 0 }
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.phase, Phase::Done)
    }

    /// Returns about how many keys were searched.
    pub(super) fn keys(&self) -> usize {
        self.buffered_keys.max(self.stored_keys)
    }

    /// Searches some records, and returns the cost.
    pub(super) fn step<S: Deref<Target = State<E>>>(
        &mut self,
        state: &impl Fn() -> S,
        selection: &mut Selection,
    ) -> Result<u64, Fatal> {
        let mut cost = 0;
        while cost < STEP_COST {
            match &mut self.phase {
                Phase::Buffers(bounds) => {
                    let (keys, last) = search_buffers(&state(), bounds, selection, &mut cost);
                    self.buffered_keys += keys;
                    if let Some(last) = last {
                        bounds.start = Bound::Excluded(last);
                        continue;
                    }
                    let (engine, bounds) = (&*self.engine, Bounds::of(&selection.range));
                    let rows = stored_current(engine, &bounds, Direction::Forward, None, u64::MAX);
                    self.phase = Phase::Current(Box::new(rows));
                }
                Phase::Current(rows) => match rows.next().transpose()? {
                    Some((key, Lookup::Record(record))) => {
                        selection.offer(record.mod_revision(), &key);
                        cost += row_cost(record.loaded_bytes());
                        self.stored_keys += 1;
                    }
                    Some((_, Lookup::Absent | Lookup::Unknown)) => {}
                    None => {
                        self.phase = Phase::History(Replaced::new(&*self.engine, selection));
                    }
                },
                Phase::History(replaced) => match replaced.search_row(&*self.engine, selection)? {
                    Some(more) => cost += more,
                    None => self.phase = Phase::Done,
                },
                Phase::Done => break,
            }
        }
        Ok(cost)
    }
}

/// Searches the first keys of each buffer. Returns their number, and the key up to which all buffers were searched if
/// more keys follow.
fn search_buffers<E: Engine>(
    state: &State<E>,
    bounds: &Bounds,
    selection: &mut Selection,
    cost: &mut u64,
) -> (usize, Option<Bytes>) {
    let (mut keys_max, mut last) = (0, None::<Bytes>);
    for buffer in state.layers.buffers() {
        let (mut keys, cost_max) = (0, *cost + STEP_COST);
        for (key, chain) in buffer.chains((bounds.start.clone(), bounds.end.clone())) {
            *cost += search_chain(key, chain, selection);
            keys += 1;
            if *cost >= cost_max {
                last = last.filter(|last| last < key).or_else(|| Some(key.clone()));
                break;
            }
        }
        keys_max = keys_max.max(keys);
    }
    (keys_max, last)
}

/// Offers the versions of a key in a buffer, and returns the cost.
fn search_chain(key: &Bytes, chain: &Chain, selection: &mut Selection) -> u64 {
    let (oldest, mut cost) = (selection.oldest_of(key), 1);
    for revision in chain.revisions_through(selection.start.revision) {
        let is_stored = revision > oldest
            || matches!(chain.at(Some(oldest)), Lookup::Record(it) if it.mod_revision == revision);
        if !is_stored || selection.is_after_end(revision, key) {
            break;
        }
        selection.offer(revision, key);
        cost += 1;
    }
    cost
}

/// Reads the table `history` backwards, so that the rows of each key are ordered like a page. Skips long sequences of rows
/// before or after the page.
struct Replaced {
    start: Vec<u8>,
    rows: LazyRows,
    /// The key of the last row, the cost of its useless rows, and the size of its selected values.
    key: Bytes,
    useless_cost: u64,
    bytes: usize,
}

impl Replaced {
    fn new(engine: &impl Engine, selection: &Selection) -> Self {
        let range = &selection.range;
        let (mut start, mut end) = (Vec::new(), vec![rows::HISTORY + 1]);
        // The rows of the empty key are stamps.
        rows::history_bound(if range.start.is_empty() { &[0] } else { &range.start }, &mut start);
        if let Some(key) = &range.end {
            rows::history_bound(key, &mut end);
        }
        let rows = engine.scan_lazy(
            Bound::Included(&start),
            Bound::Excluded(&end),
            Direction::Backward,
            u64::MAX,
        );
        Self { start, rows, key: Bytes::new(), useless_cost: 0, bytes: 0 }
    }

    /// Offers the changes of the next row, and returns the cost. Returns `None` after the last row.
    fn search_row(
        &mut self,
        engine: &impl Engine,
        selection: &mut Selection,
    ) -> Result<Option<u64>, Fatal> {
        let Some((row_key, value)) = self.rows.next().transpose()? else { return Ok(None) };
        let (key, by) = rows::parse_history_key(&row_key)?;
        if key != self.key {
            (self.key, self.useless_cost, self.bytes) = (key, 0, 0);
        }
        let mut cost = row_cost(value.loaded_bytes());
        let is_too_old =
            by <= selection.oldest_of(&self.key) || selection.is_after_end(by, &self.key);
        if !is_too_old {
            let Some(offered) = self.offer(by, value, selection)? else { return Ok(Some(cost)) };
            cost = row_cost(offered.read_bytes);
            if offered.written <= selection.start.revision {
                return Ok(Some(cost));
            }
        }
        self.useless_cost += cost;
        if self.useless_cost < SEEK_COST {
            return Ok(Some(cost));
        }
        self.useless_cost = 0;
        let mut end = Vec::new();
        let through = if is_too_old { Revision(0) } else { selection.start.revision };
        rows::history_key(&self.key, through, &mut end);
        if !is_too_old {
            // Of the skipped rows, only the oldest one can have been written before the start of the page.
            let (start, end) = (Bound::Excluded(&end[..]), Bound::Excluded(&row_key[..]));
            if let Some(row) = engine.scan_lazy(start, end, Direction::Forward, u64::MAX).next() {
                let (row_key, value) = row?;
                self.offer(rows::parse_history_key(&row_key)?.1, value, selection)?;
            }
        }
        self.rows = engine.scan_lazy(
            Bound::Included(&self.start),
            Bound::Included(&end),
            Direction::Backward,
            u64::MAX,
        );
        Ok(Some(cost + SEEK_COST))
    }

    /// Offers the two changes of a row, unless it has expired during the search.
    fn offer(
        &mut self,
        by: Revision,
        row: LazyValue,
        selection: &mut Selection,
    ) -> Result<Option<Offered>, Fatal> {
        let Some(record) = LazyRecord::replaced(row)? else { return Ok(None) };
        let written = record.mod_revision();
        let mut read_bytes = record.loaded_bytes();
        selection.offer(by, &self.key);
        selection.offer(written, &self.key);
        if selection.wants(written, &self.key) {
            let head = record.head()?;
            read_bytes = head.record.value.bytes.len();
            self.bytes += head.value_bytes;
            if self.bytes > PAGE_BYTES_MAX {
                selection.end_with(written, &self.key);
            }
        }
        Ok(Some(Offered { written, read_bytes }))
    }
}

/// The record in a row of the table `history`.
struct Offered {
    written: Revision,
    /// How much of its value the search has read.
    read_bytes: usize,
}
