//! [`RangeScan`]: reads and counts a range of any size in short steps.

use std::fmt;
use std::ops::Deref;

use remex_engine::Engine;
use remex_model::{Item, KeyRange, Revision, Scan, ScanPage};

use super::count::Count;
use super::cursor::{BUFFERED_KEYS, BUFFERED_KEYS_MAX, Cursor};
use super::filtered::FilteredScan;
use super::list::PAGE_BYTES_MAX;
use crate::error::ReadError;
use crate::state::State;

/// Number of keys that one step reads for the count.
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
    filtered: Option<FilteredScan>,
    returned: usize,
    /// If this is `None`, `cursor` counts the keys after the returned ones.
    indexed: Option<Count>,
    /// Number of keys that `cursor` has skipped.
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

    /// Reads the next page. The arguments are those of [`list`](super::list()).
    ///
    /// # Errors
    /// See [`list`](super::list()).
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
                Err(ReadError::Compacted { .. } | ReadError::Forgotten { .. })
                    if self.request.at.is_none() =>
                {
                    self.copies_all = true;
                }
                result => {
                    self.attempt = Some(attempt);
                    return result;
                }
            }
        }
    }

    /// Reads the whole result as one page, for a thread that must not be busy for long. Returns `None` if the scan has begun or
    /// needs more work, or if it fails.
    pub fn read_short<E: Engine, S: Deref<Target = State<E>>>(
        &self,
        state: impl Fn() -> S,
    ) -> Option<ScanPage> {
        let (None, Scan { range, order, at: None, .. }) = (&self.attempt, &self.request) else {
            return None;
        };
        let mut attempt = {
            let access = state();
            let cursor = |range: &KeyRange| Cursor::short(&access, (range, None), *order);
            let indexed = Count::with_index(&access, range, None, cursor);
            Attempt::new(access.revision(), cursor(range), indexed)
        };
        attempt.step(&self.request, &state, &|| true).ok().filter(|page| page.count.is_some())
    }

    fn begin<E: Engine>(&self, state: &State<E>) -> Result<Attempt, ReadError> {
        let Scan { range, order, limit, at, .. } = &self.request;
        let revisions = state.tables.timeline().readable(*at, range)?;
        let buffered_max = match self.copies_all {
            true => usize::MAX,
            false => BUFFERED_KEYS.saturating_add(*limit).min(BUFFERED_KEYS_MAX),
        };
        let cursor =
            |range: &KeyRange| Cursor::new(state, (range, None), *order, revisions, buffered_max);
        let indexed = Count::with_index(state, range, revisions.1, cursor);
        Ok(Attempt::new(state.revision(), cursor(range), indexed))
    }
}

impl Attempt {
    fn new(newest: Revision, cursor: Cursor, indexed: Option<Count>) -> Self {
        Self { newest, cursor, filtered: None, returned: 0, indexed, skipped: 0 }
    }

    fn step<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        request: &Scan,
        state: &impl Fn() -> S,
        should_continue: &impl Fn() -> bool,
    ) -> Result<ScanPage, ReadError> {
        let (mut page, mut bytes) = (ScanPage::default(), 0);
        page.revision = self.newest;
        if self.filtered.is_none() {
            self.filtered = FilteredScan::new(request);
        }
        if let Some(filtered) = &mut self.filtered {
            return filtered.step(&mut self.cursor, state, should_continue, page);
        }
        while self.returned < request.limit && bytes <= PAGE_BYTES_MAX {
            let Some(found) = self.cursor.next(state, should_continue)? else {
                page.count = Some(self.returned as u64);
                break;
            };
            let item = self.cursor.read_item(found, request.keys_only)?;
            bytes += size_of::<Item>() + item.key.bytes().len() + item.record.value.bytes.len();
            self.returned += 1;
            page.items.push(item);
        }
        if self.returned == request.limit {
            page.count = self.count(state, should_continue)?;
        }
        self.cursor.check_kept(state)?;
        Ok(page)
    }

    /// Counts some keys. Returns the number of keys in the range once it is known.
    fn count<E: Engine, S: Deref<Target = State<E>>>(
        &mut self,
        state: &impl Fn() -> S,
        should_continue: &impl Fn() -> bool,
    ) -> Result<Option<u64>, ReadError> {
        if let Some(indexed) = &mut self.indexed {
            return indexed.step(state, should_continue, COUNTED_KEYS_MAX);
        }
        let skipped = self.cursor.skip(state, should_continue, COUNTED_KEYS_MAX)?;
        self.skipped += skipped;
        if skipped == COUNTED_KEYS_MAX {
            return Ok(None);
        }
        Ok(Some(self.returned as u64 + self.skipped))
    }
}

impl fmt::Debug for RangeScan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RangeScan").field("request", &self.request).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::sync::Arc;

    use remex_command::{EncodedProposal, Op, Proposal};
    use remex_engine::MemoryEngine;
    use remex_model::{
        BatchBuilder, BatchTime, ClusterVersion, Key, Order, ProposalId, Term, Value, Write,
    };

    use super::*;
    use crate::{Options, Retention};

    const KEYS: usize = 20_000;

    fn key(number: usize) -> Key {
        format!("k{number:05}").into()
    }

    fn put(state: &mut State<MemoryEngine>, numbers: impl Iterator<Item = usize>, value: &str) {
        let put = |number| Write::Put { key: key(number), value: Value::from(value), lease: 0 };
        apply(state, numbers.map(put).collect());
    }

    fn apply(state: &mut State<MemoryEngine>, writes: Vec<Write>) {
        let command = Proposal::from(Op::writes(writes));
        let time = BatchTime { wall_ms: 0, steady_ms: 0 };
        let mut batch = BatchBuilder::new(ClusterVersion::FIRST, time, 0);
        batch.push(&EncodedProposal { id: ProposalId::new(1, 1), command: command.to_bytes() });
        state.apply(state.applied().next(), Term(1), batch.finish().into()).unwrap();
    }

    fn filled(retention: Retention) -> State<MemoryEngine> {
        let options = Options { retention, ..Options::default() };
        let mut state = State::open(Arc::new(MemoryEngine::new()), options, None).unwrap();
        put(&mut state, 0..KEYS, "old");
        state
    }

    fn request(range: KeyRange, order: Order, limit: usize, at: Option<Revision>) -> Scan {
        let mut scan = Scan::default();
        (scan.range, scan.order, scan.limit, scan.at) = (range, order, limit, at);
        scan
    }

    /// Returns the keys and the count.
    fn run(state: &State<MemoryEngine>, request: Scan) -> (Vec<Item>, u64) {
        let (mut scan, mut items) = (RangeScan::new(request), Vec::new());
        loop {
            let page = scan.step(|| state, || true).unwrap();
            items.extend(page.items);
            if let Some(count) = page.count {
                return (items, count);
            }
        }
    }

    #[test]
    fn short_read_has_the_whole_result_or_none() {
        let state = filled(Retention::default());
        let scan =
            |prefix, limit, at| request(KeyRange::prefix(prefix), Order::Ascending, limit, at);
        for limit in [0, 10, 500] {
            let page = RangeScan::new(scan("k000", limit, None)).read_short(|| &state).unwrap();
            let (items, count) = run(&state, scan("k000", limit, None));
            assert_eq!(
                (page.revision, page.items, page.count),
                (state.revision(), items, Some(count))
            );
        }
        for long in
            [scan("k", 10, None), scan("k", 5000, None), scan("k000", 10, Some(state.revision()))]
        {
            assert_eq!(RangeScan::new(long).read_short(|| &state), None);
        }
    }

    #[test]
    fn scan_without_history_ends_at_one_revision_during_writes() {
        let nothing = Retention { history_bytes_max: 0, history_age_ms: 0, ..Retention::UNLIMITED };
        let state = RefCell::new(filled(nothing));
        let access = || {
            let value = state.borrow().revision().next().to_string();
            put(&mut state.borrow_mut(), [0, KEYS - 1].into_iter(), &value);
            state.borrow()
        };
        let mut scan = RangeScan::new(request(KeyRange::all(), Order::Ascending, usize::MAX, None));
        let page = scan.step(access, || true).unwrap();
        assert!(scan.copies_all, "the first attempt has lost its revision");
        assert_eq!((page.items.len(), page.count), (KEYS, Some(KEYS as u64)));
        for item in [&page.items[0], &page.items[KEYS - 1]] {
            assert_eq!(item.record.value.bytes, page.revision.to_string());
        }
    }
}
