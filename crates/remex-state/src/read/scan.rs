//! [`RangeScan`]: reads and counts a range of any size in short steps.

use std::fmt;
use std::ops::Deref;

use bytes::Bytes;
use remex_engine::Engine;
use remex_model::{Item, Key, KeyRange, Order, Revision, Scan, ScanPage};

use super::cursor::{BUFFERED_KEYS, BUFFERED_KEYS_MAX, Cursor};
use super::list::PAGE_BYTES_MAX;
use crate::error::ReadError;
use crate::state::State;

/// Number of keys that one step counts.
const COUNTED_KEYS_MAX: u64 = 16 * 1024;

/// The progress of a [`Scan`].
pub struct RangeScan {
    request: Scan,
    /// Whether one access copies all keys of the range from the write buffers. This delays writes, but the scan then needs
    /// no history.
    copies_all: bool,
    attempt: Option<Attempt>,
}

/// A scan at one revision.
struct Attempt {
    /// The revision of the store at the start.
    newest: Revision,
    cursor: Cursor,
    returned: usize,
    /// The last returned key.
    last: Option<Key>,
    /// The count of a larger range, and the keys by which that range is larger.
    larger: Option<(u64, Cursor)>,
    /// Number of keys that were skipped, in `larger` or else in `cursor`.
    skipped: u64,
}

impl RangeScan {
    /// Prepares a scan. Its first step selects the revision.
    pub fn new(request: Scan) -> Self {
        Self { request, copies_all: false, attempt: None }
    }

    /// Returns the range that the scan reads.
    pub fn range(&self) -> &KeyRange {
        &self.request.range
    }

    /// Reads the next page. The arguments are those of [`list`](super::list).
    ///
    /// # Errors
    /// See [`list`](super::list).
    pub fn step<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        state: impl Fn() -> S,
        should_continue: impl Fn() -> bool,
    ) -> Result<ScanPage, ReadError> {
        loop {
            let mut attempt = match self.attempt.take() {
                Some(attempt) => attempt,
                None => self.begin(&state())?,
            };
            match attempt.step(&self.request, &state, &should_continue) {
                Err(ReadError::Compacted { .. }) if self.request.at.is_none() => {
                    self.copies_all = true;
                }
                result => {
                    self.attempt = Some(attempt);
                    return result;
                }
            }
        }
    }

    fn begin<E: Engine>(&self, state: &State<E>) -> Result<Attempt, ReadError> {
        let Scan { range, order, limit, at, .. } = &self.request;
        let revisions = state.readable(*at, || state.oldest_in(range))?;
        let cursor = |range: &KeyRange, buffered_max| {
            Cursor::new(state, (range, None), *order, revisions, buffered_max)
        };
        let larger = at.and_then(|at| {
            let counted = state.counts.find(range, at)?;
            let is_readable = state.oldest_in(&counted.range) <= at;
            let difference = counted.without(range).filter(|_| is_readable)?;
            Some((counted.count, cursor(&difference, BUFFERED_KEYS)))
        });
        let buffered_max = match self.copies_all {
            true => usize::MAX,
            false => BUFFERED_KEYS.saturating_add(*limit).min(BUFFERED_KEYS_MAX),
        };
        let (newest, cursor) = (state.revision(), cursor(range, buffered_max));
        Ok(Attempt { newest, cursor, returned: 0, last: None, larger, skipped: 0 })
    }
}

impl Attempt {
    fn step<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        request: &Scan,
        state: &impl Fn() -> S,
        should_continue: &impl Fn() -> bool,
    ) -> Result<ScanPage, ReadError> {
        let (mut page, mut bytes) = (ScanPage::default(), 0);
        page.revision = self.newest;
        while self.returned < request.limit && bytes <= PAGE_BYTES_MAX {
            let Some((mut key, mut record)) = self.cursor.next(state, should_continue)? else {
                page.count = Some(self.returned as u64);
                break;
            };
            if request.keys_only {
                // A key from a write buffer can share its memory with the value.
                (key, record.value.bytes) = (Bytes::copy_from_slice(&key), Bytes::new());
            }
            bytes += size_of::<Item>() + key.len() + record.value.bytes.len();
            self.returned += 1;
            page.items.push(Item { key: Key::new(key), record });
        }
        if let Some(item) = page.items.last() {
            self.last = Some(item.key.clone());
        }
        if self.returned == request.limit {
            page.count = self.count(state, should_continue)?;
        }
        self.cursor.check_kept(state)?;
        if let Some(count) = page.count {
            self.remember(request, state, count);
        }
        Ok(page)
    }

    /// Counts some keys. Returns the number of keys in the range once it is known.
    fn count<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        state: &impl Fn() -> S,
        should_continue: &impl Fn() -> bool,
    ) -> Result<Option<u64>, ReadError> {
        let cursor = self.larger.as_mut().map_or(&mut self.cursor, |(_, difference)| difference);
        let skipped = cursor.skip(state, should_continue, COUNTED_KEYS_MAX)?;
        self.skipped += skipped;
        Ok(match &self.larger {
            _ if skipped == COUNTED_KEYS_MAX => None,
            Some((count, difference)) => {
                difference.check_kept(state)?;
                Some(count.saturating_sub(self.skipped))
            }
            None => Some(self.returned as u64 + self.skipped),
        })
    }

    /// Stores the counts for the next page. It usually begins after the last key, but a client that did not use all
    /// keys continues earlier.
    fn remember<E: Engine, S: Deref<Target = State<E>>>(
        &self,
        request: &Scan,
        state: &impl Fn() -> S,
        count: u64,
    ) {
        let remaining = count.saturating_sub(self.returned as u64);
        let Some(last) = self.last.as_ref().filter(|_| remaining > 0) else { return };
        let mut rest = request.range.clone();
        match request.order {
            Order::Ascending => rest.start = [last.as_bytes(), &[0]].concat().into(),
            Order::Descending => rest.end = Some(last.bytes().clone()),
        }
        let (state, revision) = (state(), request.at.unwrap_or(self.newest));
        state.counts.add(&request.range, revision, count);
        state.counts.add(&rest, revision, remaining);
    }
}

impl fmt::Debug for RangeScan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RangeScan").field("request", &self.request).finish_non_exhaustive()
    }
}
