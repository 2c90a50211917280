//! [`Cursor`]: the existing keys of a range at one revision.

use std::ops::Deref;

use bytes::Bytes;
use remex_engine::{Engine, SEEK_COST};
use remex_model::{Item, Key, KeyRange, Order, Revision};

use crate::error::ReadError;
use crate::layers::bounds::Bounds;
use crate::layers::lazy_record::LazyRecord;
use crate::layers::merge::Merge;
use crate::state::State;

/// Number of keys that the first part copies from each write buffer, in addition to the page size.
pub(super) const BUFFERED_KEYS: usize = 256;

/// Factor by which each further part copies more keys from each write buffer.
pub(super) const BUFFERED_GROWTH: usize = 4;

/// Parts stop growing at this number of keys, because writes wait while a part is copied.
pub(super) const BUFFERED_KEYS_MAX: usize = 16 * 1024;

/// Number of keys between two calls of `should_continue`.
const KEYS_BETWEEN_CHECKS: usize = 1024;

/// A short read is faster than a switch to another thread. These are its limits: for the memory of its keys and values,
/// for the keys that it copies from each write buffer, and for the deleted rows that it skips in the engine.
const SHORT_BYTES_MAX: usize = 64 * 1024;
const SHORT_BUFFERED_KEYS: usize = 512;
const SHORT_DELETED_COST_MAX: u64 = 32 * SEEK_COST;

/// Reads the existing keys of a range at one revision, in parts. Only the start of a part needs access to the state.
pub(super) struct Cursor {
    range: KeyRange,
    order: Order,
    revision: Revision,
    /// The current part.
    merge: Merge,
    /// Whether the state already had a newer revision when a part was read. Then retention may have
    /// removed the revision of the cursor.
    is_past: bool,
    buffered_max: usize,
    /// The memory of the keys and values that a short cursor may still return.
    short_bytes_left: Option<usize>,
    /// Number of keys that were read, including deleted ones.
    visited: usize,
}

impl Cursor {
    /// Begins after the key `after`. The two revisions are a result of `Timeline::readable`.
    pub(super) fn new<E: Engine>(
        state: &State<E>,
        (range, after): (&KeyRange, Option<&Key>),
        order: Order,
        (revision, at): (Revision, Option<Revision>),
        buffered_max: usize,
    ) -> Self {
        let merge = Merge::new(
            &state.layers,
            Bounds::of(range).after(after, order),
            order,
            at,
            buffered_max,
        );
        let (range, is_past) = (range.clone(), at.is_some());
        Self {
            range,
            order,
            revision,
            merge,
            is_past,
            buffered_max,
            short_bytes_left: None,
            visited: 0,
        }
    }

    /// Returns a cursor for the newest records, which fails if it needs more than a little work. Its errors mean only that
    /// another cursor must read the range.
    pub(super) fn short<E: Engine>(
        state: &State<E>,
        (range, after): (&KeyRange, Option<&Key>),
        order: Order,
    ) -> Self {
        let (bounds, buffered_max) = (Bounds::of(range).after(after, order), SHORT_BUFFERED_KEYS);
        Self {
            range: range.clone(),
            order,
            revision: state.revision(),
            merge: Merge::limited(
                &state.layers,
                bounds,
                order,
                None,
                buffered_max,
                SHORT_DELETED_COST_MAX,
            ),
            is_past: false,
            buffered_max,
            short_bytes_left: Some(SHORT_BYTES_MAX),
            visited: 0,
        }
    }

    fn is_short(&self) -> bool {
        self.short_bytes_left.is_some()
    }

    /// Returns the next existing key.
    pub(super) fn next<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        state: &impl Fn() -> S,
        should_continue: &impl Fn() -> bool,
    ) -> Result<Option<(Bytes, LazyRecord)>, ReadError> {
        loop {
            self.visited += 1;
            if self.visited.is_multiple_of(KEYS_BETWEEN_CHECKS) && !should_continue() {
                return Err(ReadError::Stopped);
            }
            match self.merge.next().transpose()? {
                Some((key, Some(record))) => {
                    self.charge(size_of::<Item>() + key.len() + record.loaded_bytes())?;
                    return Ok(Some((key, record)));
                }
                Some((_, None)) => {}
                None => match self.merge.covered.take() {
                    Some(_) if self.is_short() => return Err(ReadError::Stopped),
                    Some(last) => self.next_part(&state(), Key::new(last))?,
                    None => return Ok(None),
                },
            }
        }
    }

    /// Completes a result of [`Self::next`]. Reads its value unless `keys_only` is set.
    pub(super) fn read_item(
        &mut self,
        (mut key, record): (Bytes, LazyRecord),
        keys_only: bool,
    ) -> Result<Item, ReadError> {
        let charged_bytes = record.loaded_bytes();
        let mut record = record.read(!keys_only)?.record;
        self.charge(record.value.bytes.len() - charged_bytes)?;
        if keys_only {
            // A key from a write buffer can share its memory with the value, and `clear` would keep that memory too.
            key = Bytes::copy_from_slice(&key);
            record.value.bytes = Bytes::new();
        }
        Ok(Item { key: Key::new(key), record: record.into() })
    }

    /// Counts bytes that were read for the limit of a short cursor.
    pub(super) fn charge(&mut self, bytes: usize) -> Result<(), ReadError> {
        if let Some(left) = &mut self.short_bytes_left {
            *left = left.checked_sub(bytes).ok_or(ReadError::Stopped)?;
        }
        Ok(())
    }

    /// Starts the next part after the key `last`, at the same revision.
    fn next_part<E: Engine>(&mut self, state: &State<E>, last: Key) -> Result<(), ReadError> {
        let (_, at) = state.tables.timeline().readable(Some(self.revision), &self.range)?;
        if self.buffered_max < BUFFERED_KEYS_MAX {
            self.buffered_max = BUFFERED_KEYS_MAX.min(self.buffered_max * BUFFERED_GROWTH);
        }
        let bounds = Bounds::of(&self.range).after(Some(&last), self.order);
        self.merge = Merge::new(&state.layers, bounds, self.order, at, self.buffered_max);
        self.is_past |= at.is_some();
        Ok(())
    }

    /// Skips at most `keys_max` existing keys, and returns their number.
    pub(super) fn skip<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        state: &impl Fn() -> S,
        should_continue: &impl Fn() -> bool,
        keys_max: u64,
    ) -> Result<u64, ReadError> {
        let mut keys = 0;
        while keys < keys_max && self.next(state, should_continue)?.is_some() {
            keys += 1;
        }
        Ok(keys)
    }

    /// Checks that the revision was available until now. Otherwise the keys that were read may be wrong.
    pub(super) fn check_kept<E: Engine, S: Deref<Target = State<E>>>(
        &self,
        state: &impl Fn() -> S,
    ) -> Result<(), ReadError> {
        if self.is_past {
            state().tables.timeline().check_stored(&self.range, self.revision)
        } else {
            Ok(())
        }
    }
}
