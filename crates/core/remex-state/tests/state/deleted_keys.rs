//! Tests reads of ranges with many deleted keys in the write buffers.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use remex_engine::{
    Direction, DropFilter, Engine, EngineError, MemoryEngine, RowSink, Rows, Scrub,
};
use remex_model::{Key, KeyRange, List, Order, ReadOptions, Revision, Value, Write};
use remex_state::{Options, State};

use crate::listing::apply;

const KEYS: u32 = 5000;

/// The most rows that a read may scan if it skips the deleted keys.
const ROWS_MAX: usize = 1000;

/// An engine that counts the rows of its scans.
#[derive(Debug, Default)]
pub(crate) struct Counting {
    engine: MemoryEngine,
    pub(crate) rows: Arc<AtomicUsize>,
}

impl Engine for Counting {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.engine.get(key)
    }

    fn scan(&self, start: Bound<&[u8]>, end: Bound<&[u8]>, direction: Direction) -> Rows {
        let rows = Arc::clone(&self.rows);
        let scan = self.engine.scan(start, end, direction);
        Box::new(scan.inspect(move |_| _ = rows.fetch_add(1, Ordering::Relaxed)))
    }

    fn ingest(
        &self,
        fill: &mut dyn FnMut(&mut dyn RowSink) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        self.engine.ingest(fill)
    }

    fn set_drop_filter(&self, filter: Box<DropFilter>) {
        self.engine.set_drop_filter(filter);
    }

    fn maintain(&self) -> Result<bool, EngineError> {
        self.engine.maintain()
    }

    fn compact(&self) -> Result<(), EngineError> {
        self.engine.compact()
    }

    fn scrub(&self) -> Scrub {
        self.engine.scrub()
    }

    fn disk_bytes(&self) -> u64 {
        self.engine.disk_bytes()
    }

    fn reclaimable_bytes(&self) -> u64 {
        self.engine.reclaimable_bytes()
    }
}

fn key(number: u32) -> Key {
    Key::new(Bytes::copy_from_slice(&number.to_be_bytes()))
}

fn range(numbers: Range<u32>) -> KeyRange {
    let [start, end] = [numbers.start, numbers.end].map(|number| key(number).bytes().clone());
    KeyRange { start, end: Some(end) }
}

fn put(number: u32) -> Write {
    Write::Put { key: key(number), value: Value::raw(String::new()), lease: 0 }
}

fn delete(number: u32) -> Write {
    Write::Delete { key: key(number) }
}

fn flush(state: &mut State<Counting>) {
    let frozen = state.freeze().unwrap();
    frozen.write().unwrap();
    drop(state.finish_flush(frozen));
}

/// Returns a state whose engine contains the keys up to [`KEYS`], and the counter of scanned rows.
fn filled() -> (State<Counting>, Arc<AtomicUsize>) {
    let engine = Counting::default();
    let rows = Arc::clone(&engine.rows);
    let mut state = State::open(Arc::new(engine), Options::default(), None).unwrap();
    apply(&mut state, (0..=KEYS).map(put).collect());
    flush(&mut state);
    (state, rows)
}

fn request(numbers: Range<u32>, order: Order, at: Option<Revision>) -> List {
    List {
        range: range(numbers),
        after: None,
        limit: 10,
        order,
        keys_only: false,
        count_max: u64::MAX,
        options: ReadOptions { at, ..ReadOptions::default() },
    }
}

/// Checks the keys of a range in both orders. Each list must need few parts and few rows.
#[track_caller]
fn assert_cheap(state: &State<Counting>, rows: &AtomicUsize, numbers: Range<u32>, keys: &[u32]) {
    for order in [Order::Ascending, Order::Descending] {
        rows.store(0, Ordering::Relaxed);
        let accesses = Cell::new(0);
        let access = || {
            accesses.set(accesses.get() + 1);
            state
        };
        let page = remex_state::list(access, &request(numbers.clone(), order, None), || true);
        let mut found: Vec<_> = page.unwrap().items.into_iter().map(|item| item.key).collect();
        found.sort();
        assert_eq!(found, keys.iter().copied().map(key).collect::<Vec<_>>());
        let rows = rows.load(Ordering::Relaxed);
        assert!(rows <= ROWS_MAX && accesses.get() <= 2, "{rows} rows, {accesses:?} accesses");
    }
}

#[test]
fn list_skips_keys_that_were_deleted_in_any_way() {
    let ways: [fn(&mut State<Counting>); 4] = [
        |state| (1..KEYS).for_each(|number| apply(state, vec![delete(number)])),
        |state| (1..KEYS).rev().for_each(|number| apply(state, vec![delete(number)])),
        |state| apply(state, vec![Write::DeleteRange { range: range(1..KEYS) }]),
        |state| {
            let attach = |number| Write::SetLease { key: key(number), lease: 7 };
            apply(state, vec![Write::GrantLease { lease: 7, ttl_ms: 60_000 }]);
            apply(state, (1..KEYS).map(attach).collect());
            apply(state, vec![Write::RevokeLease { lease: 7 }]);
        },
    ];
    for delete_keys in ways {
        let (mut state, rows) = filled();
        delete_keys(&mut state);
        assert_cheap(&state, &rows, 0..KEYS + 1, &[0, KEYS]);
        assert_cheap(&state, &rows, 10..KEYS - 10, &[]);
    }
}

#[test]
fn command_on_a_range_skips_deleted_keys() {
    let (mut state, rows) = filled();
    apply(&mut state, (0..KEYS).map(delete).collect());
    rows.store(0, Ordering::Relaxed);
    apply(&mut state, vec![Write::DeleteRange { range: range(0..KEYS) }]);
    assert!(rows.load(Ordering::Relaxed) <= ROWS_MAX);
}

#[test]
fn many_deletes_and_their_remainder_ask_for_a_flush() {
    let (mut state, _) = filled();
    let asks = [0..10, 10..4000, 4000..4010, 4010..4020].map(|numbers| {
        apply(&mut state, numbers.map(delete).collect());
        let asks = state.has_many_unflushed_deletes();
        flush(&mut state);
        asks
    });
    assert_eq!(asks, [false, true, true, false]);
}

#[test]
fn keys_that_come_and_go_within_a_gap_keep_it_cheap() {
    let (mut state, rows) = filled();
    apply(&mut state, (0..KEYS).map(delete).collect());
    for number in (0..KEYS).step_by(20) {
        apply(&mut state, vec![put(number)]);
        assert_cheap(&state, &rows, 0..KEYS, &[number]);
        apply(&mut state, vec![delete(number)]);
    }
    let _frozen = state.freeze().unwrap();
    apply(&mut state, vec![put(2500)]);
    assert_cheap(&state, &rows, 0..KEYS, &[2500]);
}

#[test]
fn list_during_writes_does_not_scan_the_history_of_deleted_keys() {
    let (mut state, rows) = filled();
    apply(&mut state, (0..=KEYS).map(delete).collect());
    flush(&mut state);
    apply(&mut state, (KEYS..KEYS + 1000).map(put).collect());
    let state = RefCell::new(state);
    let access = || {
        apply(&mut state.borrow_mut(), vec![put(3 * KEYS)]);
        state.borrow()
    };
    rows.store(0, Ordering::Relaxed);
    let page = remex_state::list(access, &request(0..2 * KEYS, Order::Descending, None), || true);
    assert_eq!(page.unwrap().count, Some(1000));
    assert!(rows.load(Ordering::Relaxed) <= ROWS_MAX);
}

fn check_random_gaps(revisions: u32) {
    let mut rng = fastrand::Rng::with_seed(1);
    let mut state = State::open(Arc::new(Counting::default()), Options::default(), None).unwrap();
    let (mut keys, mut history, mut frozen) = (BTreeSet::new(), Vec::new(), None);
    for _ in 0..revisions {
        let first = rng.u32(..600);
        let numbers = (first..first + rng.u32(1..600)).step_by([1, 1, 1, 7, 200][rng.usize(..5)]);
        if rng.bool() {
            keys.extend(numbers.clone());
            apply(&mut state, numbers.map(put).collect());
        } else {
            numbers.clone().for_each(|number| _ = keys.remove(&number));
            apply(&mut state, numbers.map(delete).collect());
        }
        history.push((state.revision(), keys.clone()));
        match (rng.u8(..8), frozen.take()) {
            (0, None) => frozen = state.freeze().map(|buffer| (buffer, false)),
            (0..3, Some((buffer, false))) => {
                buffer.write().unwrap();
                frozen = Some((buffer, true));
            }
            (0..3, Some((buffer, true))) => drop(state.finish_flush(buffer)),
            (_, unchanged) => frozen = unchanged,
        }
        for age in [0, rng.usize(..history.len().min(12))] {
            let (revision, keys) = &history[history.len() - 1 - age];
            let numbers = rng.u32(..600)..rng.u32(600..1200);
            let order = if rng.bool() { Order::Ascending } else { Order::Descending };
            let page = state.list(&request(numbers.clone(), order, Some(*revision))).unwrap();
            let mut expected: Vec<_> = keys.range(numbers).copied().map(key).collect();
            assert_eq!(page.count, Some(expected.len() as u64));
            if order == Order::Descending {
                expected.reverse();
            }
            assert!(page.items.iter().map(|item| &item.key).eq(expected.iter().take(10)));
        }
    }
}

#[test]
fn gaps_hide_no_key_in_a_short_history() {
    check_random_gaps(80);
}

#[test]
#[ignore = "slow"]
fn gaps_never_hide_a_key_at_any_revision() {
    check_random_gaps(400);
}
