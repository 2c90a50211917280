//! [`Count`]: the number of keys in a range, from the index and from scans of the two ends.

use std::ops::Deref;

use remex_engine::Engine;
use remex_model::{KeyRange, Revision};

use super::cursor::Cursor;
use crate::error::ReadError;
use crate::state::State;
use crate::tables::count_index::Span;

/// The progress of counting a range at one revision.
pub(super) struct Count {
    /// The part of the range that the index counts.
    span: Option<Span>,
    /// The parts that remain to be scanned.
    cursors: Vec<Cursor>,
    counted: u64,
}

impl Count {
    /// Begins a count, unless the index cannot help. `begin` returns a cursor for a part of the range at the revision `at`.
    pub(super) fn with_index<E: Engine>(
        state: &State<E>,
        range: &KeyRange,
        at: Option<Revision>,
        begin: impl Fn(&KeyRange) -> Cursor,
    ) -> Option<Self> {
        let span = state.tables.lock_count_index().find_span(range, at)?;
        let before = KeyRange { start: range.start.clone(), end: Some(span.start.clone()) };
        let after = KeyRange { start: span.end.clone(), end: range.end.clone() };
        Some(Self { span: Some(span), cursors: vec![begin(&before), begin(&after)], counted: 0 })
    }

    /// Counts the remaining keys of a cursor, which has already returned `counted` keys.
    pub(super) fn with_scan(cursor: Cursor, counted: u64) -> Self {
        Self { span: None, cursors: vec![cursor], counted }
    }

    /// Reads at most `keys_max` keys. Returns the number of keys in the range if fewer were left to read.
    pub(super) fn step<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        state: &impl Fn() -> S,
        should_continue: &impl Fn() -> bool,
        keys_max: u64,
    ) -> Result<Option<u64>, ReadError> {
        let mut keys_left = keys_max;
        while let Some(cursor) = self.cursors.last_mut() {
            let skipped = cursor.skip(state, should_continue, keys_left)?;
            cursor.check_kept(state)?;
            self.counted += skipped;
            keys_left -= skipped;
            if keys_left == 0 {
                return Ok(None);
            }
            self.cursors.pop();
        }
        if let Some(span) = self.span.take() {
            self.counted += span.count_keys();
        }
        Ok(Some(self.counted))
    }
}
