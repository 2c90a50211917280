//! [`RangeScan`]: reads and counts a range of any size in short steps.

use std::fmt;
use std::ops::Deref;

use remex_engine::Engine;
use remex_model::{Item, Key, KeyRange, Order, Revision, Scan, ScanPage};

use super::cursor::{BUFFERED_KEYS, BUFFERED_KEYS_MAX, Cursor};
use super::filtered::FilteredScan;
use super::list::PAGE_BYTES_MAX;
use crate::error::ReadError;
use crate::layers::counts::Counted;
use crate::state::State;

/// Number of keys that one step counts.
const COUNTED_KEYS_MAX: u64 = 16 * 1024;

/// Number of changes that [`count_at`] reads in one page.
const PAGE_CHANGES: usize = 256;

/// [`count_at`] reads at most this number of pages.
const PAGES_MAX: usize = 256;

/// [`count_at`] reads the records of at most this number of changes, because each can need a search in the history.
const CHANGES_MAX: usize = 1024;

/// Reading a change costs about as much as counting this number of keys.
const KEYS_PER_CHANGE: u64 = 4;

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
            Attempt::new(access.revision(), Cursor::short(&access, (range, None), *order), None)
        };
        attempt.step(&self.request, &state, &|| true).ok().filter(|page| page.count.is_some())
    }

    fn begin<E: Engine>(&self, state: &State<E>) -> Result<Attempt, ReadError> {
        let Scan { range, order, limit, at, .. } = &self.request;
        let revisions = state.tables.timeline().readable(*at, range)?;
        let cursor = |range: &KeyRange, buffered_max| {
            Cursor::new(state, (range, None), *order, revisions, buffered_max)
        };
        let larger = at.and_then(|at| {
            let counted = state.layers.counts.find(range, at)?;
            let is_readable = state.tables.timeline().check_stored(&counted.range, at).is_ok();
            let difference = counted.without(range).filter(|_| is_readable)?;
            Some((counted.count, cursor(&difference, BUFFERED_KEYS)))
        });
        let buffered_max = match self.copies_all {
            true => usize::MAX,
            false => BUFFERED_KEYS.saturating_add(*limit).min(BUFFERED_KEYS_MAX),
        };
        Ok(Attempt::new(state.revision(), cursor(range, buffered_max), larger))
    }
}

impl Attempt {
    fn new(newest: Revision, cursor: Cursor, larger: Option<(u64, Cursor)>) -> Self {
        Self { newest, cursor, filtered: None, returned: 0, last: None, larger, skipped: 0 }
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
        if let Some(item) = page.items.last() {
            self.last = Some(item.key.clone());
        }
        if self.returned == request.limit {
            page.count = match self.update_count(request, state) {
                Some(count) => Some(count),
                None => self.count(state, should_continue)?,
            };
        }
        self.cursor.check_kept(state)?;
        if let Some(count) = page.count {
            self.remember(request, state, count);
        }
        Ok(page)
    }

    /// Derives the count from that of the previous page, if the request has no revision and counting has not begun.
    fn update_count<E: Engine, S: Deref<Target = State<E>>>(
        &self,
        request: &Scan,
        state: &impl Fn() -> S,
    ) -> Option<u64> {
        if request.at.is_some() || self.skipped > 0 || self.cursor.is_short() {
            return None;
        }
        let earlier = state().layers.counts.find_earlier(&request.range, self.newest)?;
        count_at(&earlier, state, self.newest)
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
        state.layers.counts.add(&request.range, revision, count);
        state.layers.counts.add(&rest, revision, remaining);
    }
}

impl fmt::Debug for RangeScan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RangeScan").field("request", &self.request).finish_non_exhaustive()
    }
}

/// Returns the number of keys at the same or a later revision. `None` if the changes since the count are too many, too
/// large, or not readable.
fn count_at<E: Engine, S: Deref<Target = State<E>>>(
    counted: &Counted,
    state: &impl Fn() -> S,
    revision: Revision,
) -> Option<u64> {
    if revision.get() - counted.revision.get() > counted.count / KEYS_PER_CHANGE {
        return None;
    }
    let (ranges, mut after, mut count) = ([counted.range.clone()], counted.revision, counted.count);
    let (mut changes, mut bytes) = (0, 0);
    for _ in 0..PAGES_MAX {
        if after >= revision {
            return Some(count);
        }
        let keys = state().changed_keys(&ranges, after, PAGE_CHANGES).ok()?;
        if changes + keys.count() > CHANGES_MAX || bytes > PAGE_BYTES_MAX {
            return None;
        }
        let page = keys.read(state, true).ok()?;
        for change in page.changes.iter().take_while(|change| change.revision <= revision) {
            count += u64::from(change.record.is_some());
            count = count.checked_sub(u64::from(change.previous.is_some()))?;
            let records = change.record.iter().chain(&change.previous);
            bytes += records.map(|record| record.value.bytes.len()).sum::<usize>();
        }
        changes += page.changes.len();
        after = page.through;
    }
    None
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::sync::Arc;

    use remex_command::{EncodedProposal, Op, Proposal};
    use remex_engine::MemoryEngine;
    use remex_model::{BatchBuilder, BatchTime, ClusterVersion, ProposalId, Term, Value, Write};

    use super::*;
    use crate::{Options, Retention};

    const KEYS: usize = 20_000;
    const PAGE: usize = 100;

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
        batch.push(&EncodedProposal {
            id: ProposalId { session: 1, sequence: 1 },
            command: command.to_bytes(),
        });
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

    /// Returns the keys, the count, and the number of visited keys.
    fn run(state: &State<MemoryEngine>, request: Scan) -> (Vec<Item>, u64, usize) {
        let (mut scan, mut items) = (RangeScan::new(request), Vec::new());
        loop {
            let page = scan.step(|| state, || true).unwrap();
            items.extend(page.items);
            if let Some(count) = page.count {
                let Attempt { cursor, larger, .. } = scan.attempt.unwrap();
                return (items, count, cursor.visited + larger.map_or(0, |(_, it)| it.visited));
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
            let (items, count, _) = run(&state, scan("k000", limit, None));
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
    fn only_the_first_page_counts_the_whole_range() {
        let mut state = filled(Retention::default());
        let at = Some(state.revision());
        state.flush().unwrap();
        put(&mut state, (0..KEYS).step_by(2), "flushed");
        state.flush().unwrap();
        put(&mut state, (0..KEYS + PAGE / 2).step_by(3), "buffered");
        // A client continues after a page, within it, or after other nodes have served two pages.
        for (order, steps) in [
            (Order::Ascending, [PAGE, PAGE, PAGE / 2, 3 * PAGE]),
            (Order::Descending, [PAGE, PAGE / 2, 3 * PAGE, PAGE]),
        ] {
            let (mut range, mut done) = (KeyRange::prefix("k"), 0);
            for step in steps.into_iter().cycle().take(20) {
                let (items, count, visited) = run(&state, request(range.clone(), order, PAGE, at));
                assert_eq!((items.len(), count), (PAGE, (KEYS - done) as u64));
                assert!(items.iter().all(|item| item.record.value.bytes == "old"));
                assert!(done == 0 || visited < 4 * PAGE, "{visited} keys after {done}");
                done += step;
                match order {
                    Order::Ascending => range.start = KeyRange::single(&key(done - 1)).end.unwrap(),
                    Order::Descending => range.end = Some(key(KEYS - done).bytes().clone()),
                }
            }
        }
        let newest = request(KeyRange::prefix("k"), Order::Ascending, 0, Some(state.revision()));
        assert_eq!(run(&state, newest).1, KEYS as u64 + 17, "another revision has its own count");
    }

    #[test]
    fn pages_without_a_revision_count_only_the_changes_between_them() {
        let mut state = filled(Retention::default());
        let (mut range, mut remaining) = (KeyRange::prefix("k"), KEYS);
        for page in 0..10 {
            let scan = request(range.clone(), Order::Ascending, PAGE, None);
            let (items, count, visited) = run(&state, scan);
            assert_eq!(count, remaining as u64);
            assert!(page == 0 || visited < 2 * PAGE, "{visited} keys for page {page}");
            range.start = KeyRange::single(&items[PAGE - 1].key).end.unwrap();
            // The rest of the range gains 300 keys and loses one. The other changes do not count.
            let added = KEYS + 300 * page..KEYS + 300 * (page + 1);
            put(&mut state, added.clone().chain([0, KEYS / 2, added.start]), "new");
            let deleted = [page + 1, KEYS - 1 - page, 99_999];
            apply(&mut state, deleted.map(|it| Write::Delete { key: key(it) }).into());
            remaining = remaining - PAGE + 300 - 1;
            if page % 3 == 0 {
                state.flush().unwrap();
            }
        }
    }

    #[test]
    fn range_is_counted_again_after_many_or_large_changes() {
        let mut state = filled(Retention::default());
        let first_key = || request(KeyRange::prefix("k"), Order::Ascending, 1, None);
        let is_counted_again = |state: &State<MemoryEngine>| {
            let (_, count, visited) = run(state, first_key());
            assert_eq!(count, KEYS as u64);
            visited > KEYS / 2
        };
        assert!(is_counted_again(&state));
        put(&mut state, 0..10, "new");
        assert!(!is_counted_again(&state));
        put(&mut state, 0..2000, "new");
        assert!(is_counted_again(&state));
        let large = "x".repeat(PAGE_BYTES_MAX / 8);
        for number in 0..12 {
            put(&mut state, number..=number, &large);
        }
        assert!(is_counted_again(&state));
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
