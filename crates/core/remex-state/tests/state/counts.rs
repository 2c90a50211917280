//! Compares counts with scans, and tests that they read only the ends of their range.

use std::cell::RefCell;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use fastrand::Rng;
use remex_command::{Op, Proposal};
use remex_engine::{Engine, MemoryEngine};
use remex_model::{
    BatchBuilder, BatchTime, ClusterId, ClusterVersion, Import, ImportedChange, Key, KeyRange,
    List, Membership, Order, ProposalId, Revision, Scan, Term, Value, Write,
};
use remex_state::snapshot::{self, Reader};
use remex_state::{
    FrozenBuffer, Options, RangeScan, ReadError, Retention, State, extend_count_index,
};

use crate::deleted_keys::Counting;

/// Number of different keys in a random run.
const KEYS: u32 = 60;

fn key(number: u32) -> Key {
    format!("k{number:05}").into()
}

fn between(start: u32, end: u32) -> KeyRange {
    KeyRange { start: key(start).bytes().clone(), end: Some(key(end).bytes().clone()) }
}

fn put(number: u32) -> Write {
    Write::Put { key: key(number), value: Value::raw("value"), lease: 0 }
}

fn delete(number: u32) -> Write {
    Write::Delete { key: key(number) }
}

fn open<E: Engine>(engine: &Arc<E>, options: Options) -> State<E> {
    let members = Membership::initial([crate::member(1)]);
    State::open(Arc::clone(engine), options, Some(members)).unwrap()
}

fn apply(state: &mut State<impl Engine>, op: Op) {
    let time = BatchTime { wall_ms: 1, steady_ms: 1 };
    let mut batch = BatchBuilder::new(ClusterVersion::QUEUED_DELETES, time, 0);
    let id = ProposalId::new(1, 1);
    batch.push(&remex_model::Proposal { id, command: Proposal::from(op).to_bytes() });
    state.apply(state.applied().next(), Term(1), batch.finish().into()).unwrap();
}

/// Returns the count of a listing, and checks that all other ways to count agree.
fn count(state: &State<impl Engine>, request: &List) -> Result<u64, ReadError> {
    let expected = state.list(request)?.count;
    if let Some(page) = remex_state::list_short(|| state, request) {
        assert_eq!(page.count, expected);
    }
    let mut scan = Scan::default();
    scan.range = request.range.clone();
    scan.order = request.order;
    scan.limit = request.limit;
    scan.at = request.options.at;
    let mut scan = RangeScan::new(scan);
    if let Some(page) = scan.read_short(|| state) {
        assert_eq!(page.count, expected);
    }
    assert_eq!(scan.step(|| state, || true).unwrap().count, expected);
    Ok(expected.unwrap())
}

fn request(range: KeyRange, order: Order, at: Option<Revision>) -> List {
    let mut list = List { range, order, count_max: List::COUNT_UNLESS_SLOW, ..List::default() };
    list.options.at = at;
    list
}

#[test]
fn count_reads_only_the_ends_of_its_range() {
    let engine = Arc::new(Counting::default());
    let options = Options { bucket_keys: NonZeroU64::new(8), ..Options::default() };
    let mut state = open(&engine, options);
    apply(&mut state, Op::writes((0..2000).map(put).collect()));
    state.flush().unwrap();
    // A search finds the boundaries among the stored keys.
    let mut state = open(&engine, options);
    assert_eq!(count(&state, &request(KeyRange::all(), Order::Ascending, None)).unwrap(), 2000);
    assert!(state.count_index_load().is_awaited);
    while extend_count_index(|| &state).unwrap() {}
    assert!(!state.count_index_load().is_awaited);

    // The later boundaries are measured only after half of the keys are gone.
    apply(&mut state, Op::writes((2000..4000).map(put).collect()));
    let full = state.revision();
    apply(&mut state, Op::writes((0..4000).step_by(2).map(delete).collect()));
    state.flush().unwrap();
    apply(&mut state, Op::writes((1..4000).step_by(6).map(put).collect()));
    assert_eq!(state.count_index_load().events, 4000, "overwrites do not touch the index");
    while extend_count_index(|| &state).unwrap() {}

    for (start, end) in [(0, 4000), (100, 1900), (1234, 3800), (2100, 4000)] {
        let keys = u64::from(end - start);
        for (at, expected) in [(None, keys / 2), (Some(full), keys)] {
            for order in [Order::Ascending, Order::Descending] {
                engine.rows.store(0, Ordering::Relaxed);
                let request = request(between(start, end), order, at);
                assert_eq!(count(&state, &request).unwrap(), expected);
                let rows = engine.rows.load(Ordering::Relaxed);
                assert!(rows < 400, "{rows} rows for {request:?}");
            }
        }
    }
}

fn random_range(rng: &mut Rng) -> KeyRange {
    match rng.u8(..6) {
        0 => KeyRange::all(),
        1 => KeyRange { end: None, ..between(rng.u32(..KEYS), 0) },
        2 => between(rng.u32(..KEYS), rng.u32(..KEYS)),
        _ => between(rng.u32(..KEYS / 2), rng.u32(KEYS / 2..KEYS)),
    }
}

/// The writes of one command can change a key several times.
fn random_writes(rng: &mut Rng) -> Op {
    let mut writes = Vec::new();
    for _ in 0..rng.u8(1..10) {
        writes.push(match rng.u8(..60) {
            0 => Write::DeleteRange { range: random_range(rng) },
            1..20 => delete(rng.u32(..KEYS)),
            _ => put(rng.u32(..KEYS)),
        });
    }
    Op::writes(writes)
}

struct Run {
    rng: Rng,
    options: Options,
    engine: Arc<MemoryEngine>,
    state: State<MemoryEngine>,
    frozen: Option<FrozenBuffer<MemoryEngine>>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let revisions_max = [1, 8, 40, u64::MAX][rng.usize(..4)];
        let options = Options {
            retention: Retention { revisions_max, ..Retention::default() },
            bucket_keys: NonZeroU64::new(rng.u64(1..6)),
            run_id: Some(seed),
            ..Options::default()
        };
        let engine = Arc::default();
        Self { rng, options, state: open(&engine, options), engine, frozen: None }
    }

    fn step(&mut self) {
        let Self { rng, state, .. } = self;
        match rng.u8(..100) {
            0 => self.restart(),
            1 => self.copy_with_snapshot(),
            2 => self.restore(),
            3 | 4 => self.import(),
            5 | 6 => apply(state, Op::Forget(key(rng.u32(..KEYS)))),
            7 | 8 => apply(state, Op::QueueDelete(Box::new(random_range(rng)))),
            9..17 => apply(state, Op::ContinueDelete { keys_max: 5 }),
            17..21 if self.frozen.is_none() => self.frozen = state.freeze(),
            17..25 => self.finish_flush(),
            25..35 => state.trim_count_index(state.revision()),
            35..70 => self.extend_during_writes(),
            _ => apply(state, random_writes(rng)),
        }
    }

    fn extend_during_writes(&mut self) {
        let rng = RefCell::new(&mut self.rng);
        let state = RefCell::new(&mut self.state);
        let access = || {
            apply(*state.borrow_mut(), random_writes(&mut rng.borrow_mut()));
            std::cell::Ref::map(state.borrow(), |state| &**state)
        };
        extend_count_index(access).unwrap();
    }

    fn finish_flush(&mut self) {
        if let Some(frozen) = self.frozen.take() {
            frozen.write().unwrap();
            drop(self.state.finish_flush(frozen));
            self.engine.compact().unwrap();
        }
    }

    fn restart(&mut self) {
        self.frozen = None;
        self.state = open(&self.engine, self.options);
    }

    fn copy_with_snapshot(&mut self) {
        let mut file = Vec::new();
        snapshot::export(&*self.engine, ClusterId(9), &mut file).unwrap();
        self.engine = Arc::default();
        snapshot::import(&*self.engine, Reader::new(&file[..]).unwrap(), None).unwrap();
        self.restart();
    }

    fn restore(&mut self) {
        self.finish_flush();
        let to = self.recent_revision();
        self.state.skip_revisions(Revision(self.state.revision().get() + 100_000)).unwrap();
        if self.state.can_rewind(to) {
            self.state.rewind(to).unwrap();
        }
    }

    /// A copy creates and deletes keys without a new revision.
    fn import(&mut self) {
        let mut import = Import::default();
        import.revision = self.state.revision();
        import.is_copy = true;
        for _ in 0..5 {
            let record = self.state.get(&key(self.rng.u32(..KEYS)), None).unwrap().record;
            let target = key(self.rng.u32(..KEYS));
            import.changes.push(ImportedChange::new(target, import.revision, record));
        }
        apply(&mut self.state, Op::Import(Box::new(import)));
    }

    fn recent_revision(&mut self) -> Revision {
        let recent = self.state.revision().get().saturating_sub(self.rng.u64(..30));
        Revision(recent).max(self.state.oldest_revision())
    }

    fn compare(&mut self) {
        let at = if self.rng.bool() { Some(self.recent_revision()) } else { None };
        let order = if self.rng.bool() { Order::Ascending } else { Order::Descending };
        let mut request = request(random_range(&mut self.rng), order, at);
        let scan = List { limit: usize::MAX, count_max: 0, ..request.clone() };
        request.limit = self.rng.usize(..3);
        if self.rng.u8(..4) == 0 {
            request.after = Some(key(self.rng.u32(..KEYS)));
        }
        let scanned = self.state.list(&scan).map(|page| page.items.len() as u64);
        assert_eq!(count(&self.state, &request).ok(), scanned.ok(), "{request:?}");
    }
}

fn run_seeds(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let mut run = Run::new(seed);
        for _ in 0..200 {
            run.step();
            run.compare();
        }
    }
}

#[test]
fn counts_equal_scans() {
    run_seeds(0..5);
}

#[test]
#[ignore = "slow"]
fn counts_equal_scans_with_many_seeds() {
    run_seeds(5..150);
}
