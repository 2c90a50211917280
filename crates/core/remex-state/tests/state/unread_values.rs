//! A read that returns no value reads no value. The tests count the bytes that their thread reads from files.

#![expect(clippy::disallowed_methods, reason = "the tests examine the files of the engine")]

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use fastrand::Rng;
use remex_command::Op;
use remex_engine::{Engine, LsmEngine, MemoryEngine};
use remex_model::{
    ClusterId, ClusterVersion, Comparison, Field, Item, KeyRange, List, Membership, Operation,
    Order, Rank, ReadHistory, Relation, Revision, Scan, ScanFilter, Transaction, Value, Write,
};
use remex_state::work::{self, Branches};
use remex_state::{Options, RangeScan, State, snapshot};
use tempfile::TempDir;

use crate::history::apply_at;
use crate::member;
use crate::value_files::{open, raise};

const KEYS: u64 = 24;

/// This is more than all tables and heads together.
const VALUE_BYTES: usize = 32 * 1024;

/// All keys exist at this revision, and none is overwritten yet.
const PAST: Revision = Revision(1 + KEYS);

fn put(number: u64, bytes: usize) -> Write {
    let mut value = vec![0; bytes];
    Rng::with_seed(number).fill(&mut value);
    Write::Put { key: format!("k{number:02}").into(), value: Value::raw(value), lease: 0 }
}

/// Returns the result of `read`, and how many values it has read.
fn count_values<T>(read: impl FnOnce() -> T) -> (T, usize) {
    let read_bytes = || -> usize {
        let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
        counters.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
    };
    let before = read_bytes();
    let result = read();
    (result, (read_bytes() - before) / VALUE_BYTES)
}

struct Store(TempDir);

impl Store {
    /// Creates the keys in descending order, overwrites every third one, and deletes `k01`.
    fn new() -> Self {
        let store = Self(tempfile::tempdir().unwrap());
        let members = Membership::initial([member(1)]);
        let mut state = State::open(store.engine(), Options::default(), Some(members)).unwrap();
        raise(&mut state, ClusterVersion::VALUE_FILES);
        apply_at(&mut state, 1, (0..KEYS).rev().map(|number| put(number, VALUE_BYTES)));
        state.flush().unwrap();
        apply_at(&mut state, 2, (0..KEYS).step_by(3).map(|number| put(number, VALUE_BYTES + 1)));
        apply_at(&mut state, 3, [Write::Delete { key: "k01".into() }]);
        state.flush().unwrap();
        store
    }

    fn engine(&self) -> Arc<LsmEngine> {
        open(self.0.path())
    }

    /// Calls [`count_values`] with empty caches.
    fn read<T>(&self, read: impl FnOnce(&State<LsmEngine>) -> T) -> (T, usize) {
        let state = crate::history::open(&self.engine());
        count_values(|| read(&state))
    }

    fn files(&self, folder: &str) -> Vec<PathBuf> {
        fs::read_dir(self.0.path().join(folder)).unwrap().map(|it| it.unwrap().path()).collect()
    }
}

fn all_keys() -> List {
    List { range: KeyRange::all(), limit: 100, keys_only: true, count_max: 100, ..List::default() }
}

/// Returns the keys, the count, and the number of keys beyond the limit.
fn scan(
    state: &State<impl Engine>,
    filter: ScanFilter,
    at: Option<Revision>,
) -> (Vec<Item>, u64, u64) {
    let mut request = Scan::default();
    request.range = KeyRange::all();
    request.limit = usize::MAX;
    request.at = at;
    request.filter = Some(filter);
    let mut scan = RangeScan::new(request);
    let mut items = Vec::new();
    let mut beyond_limit = 0;
    loop {
        let page = scan.step(|| state, || true).unwrap();
        items.extend(page.items);
        beyond_limit += page.beyond_limit;
        if let Some(count) = page.count {
            return (items, count, beyond_limit);
        }
    }
}

fn names(items: &[Item]) -> String {
    Vec::from_iter(items.iter().map(|item| String::from_utf8_lossy(item.key.as_bytes()))).join(" ")
}

#[test]
fn lists_of_keys_and_counts_read_no_value() {
    let store = Store::new();
    for mut list in [
        all_keys(),
        List { order: Order::Descending, ..all_keys() },
        List { limit: 1, after: Some("k05".into()), ..all_keys() },
        List { range: KeyRange::single(&"k03".into()), ..all_keys() },
    ] {
        for at in [None, Some(PAST)] {
            list.options.at = at;
            let with_values = List { keys_only: false, ..list.clone() };
            let (mut page, values) = store.read(|state| state.list(&with_values).unwrap());
            // A read of adjacent values may also fetch the next ones.
            assert!(
                (page.items.len()..2 * page.items.len()).contains(&values),
                "{values} for {list:?}"
            );
            page.items.iter_mut().for_each(|item| item.record.value.bytes.clear());
            assert_eq!(store.read(|state| state.list(&list).unwrap()), (page, 0), "{list:?}");
        }
    }
}

#[test]
fn filters_and_sorts_read_only_the_returned_values() {
    let store = Store::new();
    let any = || 0..=u64::MAX;
    for (sort, mod_revisions, create_revisions, at, expected, passing) in [
        (Some((Rank::CreateRevision, Order::Ascending)), any(), any(), None, "k23 k22", 23),
        (Some((Rank::ModRevision, Order::Descending)), any(), any(), None, "k21 k18", 23),
        (Some((Rank::Version, Order::Descending)), any(), 0..=20, None, "k06 k09", 19),
        (Some((Rank::Version, Order::Ascending)), any(), any(), Some(PAST), "k00 k01", 24),
        (None, PAST.get() + 2..=99, any(), None, "k03 k06", 7),
        (None, any(), 4..=4, Some(PAST), "k21", 1),
        (None, 99..=99, any(), None, "", 0),
    ] {
        let mut filter = ScanFilter::default();
        filter.sort = sort;
        filter.mod_revisions = mod_revisions;
        filter.create_revisions = create_revisions;
        filter.limit = 2;
        let ((items, count, beyond_limit), values) = store.read(|state| scan(state, filter, at));
        assert_eq!(names(&items), expected);
        assert!(items.iter().all(|item| item.record.value.bytes.len() >= VALUE_BYTES));
        assert_eq!(count, KEYS - u64::from(at.is_none()));
        assert_eq!(items.len() as u64 + beyond_limit, passing, "{expected}");
        // After two adjacent values, the engine reads ahead.
        let ahead = usize::from(items.len() == 2);
        assert!((items.len()..=items.len() + ahead).contains(&values), "{values} for {expected}");
    }
}

#[test]
fn sort_returns_candidates_early_if_they_need_much_memory() {
    let mut state = crate::history::open(&Arc::new(MemoryEngine::new()));
    apply_at(&mut state, 1, (0..7).map(|number| put(number, if number < 3 { 3 << 19 } else { 1 })));
    let mut filter = ScanFilter::default();
    filter.sort = Some((Rank::ModRevision, Order::Descending));
    filter.limit = 3;
    let (items, count, beyond_limit) = scan(&state, filter, None);
    assert_eq!((&names(&items)[..], count, beyond_limit), ("k02 k01 k00 k06 k05 k04", 7, 1));
}

#[test]
fn history_of_keys_reads_no_value() {
    let store = Store::new();
    let mut read = ReadHistory::default();
    read.range = KeyRange::all();
    read.limit = 100;
    let history = |read: &ReadHistory| {
        store.read(|state| remex_state::history(|| state, read, || true).unwrap())
    };
    let (mut page, _) = history(&read);
    for change in &mut page.changes {
        change.record.iter_mut().chain(&mut change.previous).for_each(|it| it.value.bytes.clear());
    }
    read.keys_only = true;
    assert_eq!(history(&read), (page, 0));
}

#[test]
fn transaction_that_compares_versions_and_lists_keys_reads_no_value() {
    let exists =
        |range| Comparison { range, relation: Relation::Greater, field: Field::Version(0) };
    let transaction = Transaction {
        comparisons: vec![exists(KeyRange::all()), exists(KeyRange::single(&"k03".into()))],
        then: vec![Operation::Read(all_keys())],
        otherwise: vec![Operation::Read(List { keys_only: false, ..all_keys() })],
    };
    let op = Op::writes(vec![Write::Transaction(Box::new(transaction.clone()))]);
    let (_, values) = Store::new().read(|state| {
        work::of_op(|| state, &op, Branches::Both).unwrap();
        state.read_transaction(transaction).unwrap()
    });
    assert_eq!(values, 0);
}

#[test]
fn start_with_a_quota_reads_no_value() {
    let store = Store::new();
    let engine = store.engine();
    let mut options = Options::default();
    options.space.quota_bytes = Some(1 << 30);
    let (state, values) = count_values(|| State::open(engine, options, None).unwrap());
    assert_eq!(values, 0);
    let (live_bytes, _) = state.maintenance().sizes().unwrap();
    assert_eq!(live_bytes, (KEYS - 1) * (60 + 3 + VALUE_BYTES as u64) + KEYS / 3);
}

#[test]
fn heads_follow_their_values_through_a_sweep_and_a_snapshot() {
    let store = Store::new();
    let copy = Store(tempfile::tempdir().unwrap());
    let (keys, _) = store.read(|state| state.list(&all_keys()).unwrap().items);
    let old_files = store.files("values");
    {
        let engine = store.engine();
        let mut state = crate::history::open(&engine);
        crate::forget::forget(&mut state, "k03");
        state.flush().unwrap();
        engine.compact().unwrap();
        let mut file = Vec::new();
        snapshot::export(&*engine, ClusterId(1), &mut file).unwrap();
        snapshot::import(&*copy.engine(), snapshot::Reader::new(&file[..]).unwrap(), None).unwrap();
    }
    for store in [store, copy] {
        assert!(store.files("values").iter().any(|file| !old_files.contains(file)));
        assert_eq!(store.files("heads").len(), store.files("values").len());
        assert_eq!(store.read(|state| state.list(&all_keys()).unwrap().items), (keys.clone(), 0));
    }
}

#[test]
fn missing_or_damaged_heads_change_no_result_and_are_built_again() {
    let store = Store::new();
    let list = |state: &State<LsmEngine>| state.list(&all_keys()).unwrap();
    let (page, _) = store.read(list);
    let check = || {
        {
            let engine = store.engine();
            let state = crate::history::open(&engine);
            let (found, values) = count_values(|| list(&state));
            assert!(found == page && values > 0);
            while engine.maintain().unwrap() {}
        }
        assert_eq!(store.read(list), (page.clone(), 0));
    };
    // Release 0.4 writes no heads.
    fs::remove_dir_all(store.0.path().join("heads")).unwrap();
    check();
    let damages: [fn(&mut Vec<u8>); 5] = [
        |file| file.clear(),
        |file| file.truncate(5),
        |file| file.truncate(100),
        |file| file.fill(0),
        |file| file[30] ^= 1,
    ];
    for damage in damages {
        for path in store.files("heads") {
            let mut file = fs::read(&path).unwrap();
            damage(&mut file);
            fs::write(path, file).unwrap();
        }
        fs::write(store.0.path().join("heads/0123456789abcdef"), "left over").unwrap();
        check();
        assert_eq!(store.files("heads").len(), store.files("values").len());
    }
}

#[test]
fn put_reads_no_replaced_value_unless_it_is_needed() {
    let stores = [Store::new(), Store::new()];
    let [mut reading, mut state] = stores.each_ref().map(|it| crate::history::open(&it.engine()));
    let before = state.revision();
    let overwrite = |state: &mut State<LsmEngine>| {
        count_values(|| apply_at(state, 4, (2..12).map(|number| put(number, 10)))).1
    };
    state.set_needs_previous(false);
    assert!(overwrite(&mut reading) >= 10);
    assert_eq!(overwrite(&mut state), 0);

    let past = |state: &State<LsmEngine>| {
        let mut list = List { keys_only: false, ..all_keys() };
        list.options.at = Some(before);
        let changes = state.changes_within(&[KeyRange::all()], before, 100, true).unwrap();
        (state.list(&list).unwrap().items, changes, state.hash(), state.history_bytes())
    };
    assert!(past(&state) == past(&reading), "before the flush");
    let frozen = state.freeze().unwrap();
    frozen.write().unwrap();
    assert!(past(&state) == past(&reading), "during the flush");
    drop(state.finish_flush(frozen));
    assert!(past(&state) == past(&reading), "after the flush");
}
