//! Tests the work of scans after deletes, and that reads are independent of writes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use tempfile::TempDir;

use super::*;

const KEYS: u32 = 10_000;

/// The highest cost of a scan that skips the tombstones. Reading them all costs twice [`KEYS`].
const COST_MAX: u64 = 1000;

fn open() -> (TempDir, LsmEngine) {
    let directory = tempfile::tempdir().unwrap();
    let engine = reopen(&directory);
    (directory, engine)
}

fn reopen(directory: &TempDir) -> LsmEngine {
    let options = LsmOptions { table_bytes: 20_000, ..LsmOptions::default() };
    LsmEngine::open(directory.path(), options).unwrap()
}

fn write(engine: &LsmEngine, rows: impl IntoIterator<Item = (u32, Option<Vec<u8>>)>) {
    let rows: BTreeMap<_, _> = rows.into_iter().collect();
    let mut fill = |sink: &mut dyn RowSink| {
        rows.iter().try_for_each(|(key, value)| match value {
            Some(value) => sink.put(&key.to_be_bytes(), value),
            None => sink.delete(&key.to_be_bytes()),
        })
    };
    engine.ingest(&mut fill).unwrap();
}

fn put(engine: &LsmEngine, keys: impl IntoIterator<Item = u32>) {
    write(engine, keys.into_iter().map(|key| (key, Some(vec![1]))));
}

fn delete(engine: &LsmEngine, keys: impl IntoIterator<Item = u32>) {
    write(engine, keys.into_iter().map(|key| (key, None)));
}

/// Returns the keys of a range, and the cost of the scan.
fn scan(engine: &LsmEngine, keys: Range<u32>, direction: Direction) -> (Vec<u32>, u64) {
    let (start, end) = (keys.start.to_be_bytes(), keys.end.to_be_bytes());
    let (start, end) = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
    let mut scan = engine.start_scan(start, end, direction);
    let number = |row: crate::Row| u32::from_be_bytes(row.unwrap().0[..].try_into().unwrap());
    let mut found: Vec<_> = scan.by_ref().map(number).collect();
    if direction == Direction::Backward {
        found.reverse();
    }
    (found, scan.cost)
}

#[track_caller]
fn assert_cheap(engine: &LsmEngine, keys: Range<u32>, expected: &[u32]) {
    for direction in [Direction::Forward, Direction::Backward] {
        let (found, cost) = scan(engine, keys.clone(), direction);
        assert_eq!(found, expected);
        assert!(cost <= COST_MAX, "{direction:?} scan has cost {cost}");
    }
}

/// Returns a store in which only the first and the last key remain.
fn drained() -> (TempDir, LsmEngine) {
    let (directory, engine) = open();
    put(&engine, 0..=KEYS);
    engine.compact().unwrap();
    delete(&engine, 1..KEYS);
    (directory, engine)
}

/// Reads succeed without an index too, so no other test notices that it is missing.
#[test]
fn keys_below_the_bound_are_indexed_after_a_write_and_after_a_start() {
    const BOUND: u32 = KEYS / 2;
    let indexed = |engine: &LsmEngine| -> Vec<u32> {
        let view = engine.views.current();
        (0..KEYS).filter(|key| view.block(&key.to_be_bytes()).is_some()).collect()
    };
    let expected: Vec<u32> = (0..BOUND).collect();
    let (directory, engine) = open();
    engine.expect_gets_below(&BOUND.to_be_bytes());
    put(&engine, 0..KEYS);
    assert_eq!(indexed(&engine), expected);
    drop(engine);

    let engine = reopen(&directory);
    engine.expect_gets_below(&BOUND.to_be_bytes());
    assert!(indexed(&engine).is_empty());
    while engine.maintain().unwrap() {}
    assert_eq!(indexed(&engine), expected);
}

/// The last range of each round ends above the indexed keys, so the storage library reads it.
#[test]
fn indexed_scans_find_the_newest_rows_with_no_some_or_all_blocks_in_the_cache() {
    [0, 1 << 20, 64 << 20].into_iter().for_each(check_indexed_scans);
}

fn check_indexed_scans(cache_bytes: u64) {
    let (mut rng, mut expected) = (fastrand::Rng::with_seed(1), BTreeMap::new());
    let directory = tempfile::tempdir().unwrap();
    let options = LsmOptions {
        cache_bytes,
        pending_tables_max: 4,
        table_bytes: 300_000,
        ..LsmOptions::default()
    };
    let engine = LsmEngine::open(directory.path(), options).unwrap();
    engine.expect_gets_below(&900_u32.to_be_bytes());
    for _ in 0..10 {
        let mut rows = BTreeMap::new();
        for _ in 0..300 {
            // The longest values exceed one read of blocks.
            let bytes = if rng.u8(..150) == 0 { 70_000 } else { [0, 300, 5000][rng.usize(..3)] };
            let mut value = vec![0; bytes];
            rng.fill(&mut value);
            rows.insert(rng.u32(..1000), Some(value).filter(|_| rng.u8(..5) > 0));
        }
        expected.extend(rows.clone());
        write(&engine, rows);
        while engine.maintain().unwrap() {}
        for (start, end) in [(0, 900), (rng.u32(..450), rng.u32(450..900)), (0, 901)] {
            let (first, last) = (start.to_be_bytes(), u32::to_be_bytes(end));
            let rows =
                engine.scan(Bound::Included(&first), Bound::Excluded(&last), Direction::Forward);
            let existing = expected.range(start..end).filter_map(|(key, value)| {
                Some((Bytes::from(key.to_be_bytes().to_vec()), Bytes::from(value.clone()?)))
            });
            assert!(rows.map(Result::unwrap).eq(existing), "{start} to {end}");
            assert!(engine.indexing.caches.block_bytes() <= cache_bytes);
        }
    }
}

/// Empties the files of all but the newest runs, so that each read of them fails.
fn empty_files(engine: &LsmEngine, kept_runs: usize) {
    for table in engine.views.current().runs[kept_runs..].iter().flatten() {
        fs::write(table.table.path(), []).unwrap();
    }
}

#[test]
fn repeated_scan_reads_no_file() {
    let (_directory, engine) = open();
    engine.expect_gets_below(&KEYS.to_be_bytes());
    put(&engine, 0..KEYS);
    let first = scan(&engine, 0..KEYS, Direction::Forward).0;
    empty_files(&engine, 0);
    assert!(first.iter().copied().eq(0..KEYS));
    assert_eq!(scan(&engine, 0..KEYS, Direction::Forward).0, first);
}

#[test]
fn full_cache_still_takes_the_blocks_of_a_repeated_scan() {
    let directory = tempfile::tempdir().unwrap();
    let options = LsmOptions { cache_bytes: 16 << 20, ..LsmOptions::default() };
    let engine = LsmEngine::open(directory.path(), options).unwrap();
    engine.expect_gets_below(&KEYS.to_be_bytes());
    write(&engine, (0..6000).map(|key| (key, Some(vec![1; 4096]))));
    scan(&engine, 10..6000, Direction::Forward);
    for _ in 0..100 {
        scan(&engine, 0..10, Direction::Forward);
    }
    assert!(engine.indexing.reads_with_full_cache.load(Ordering::Relaxed) > 0);
    empty_files(&engine, 0);
    assert!(scan(&engine, 0..10, Direction::Forward).0.into_iter().eq(0..10));
}

#[test]
fn scan_does_not_read_large_rows_that_are_replaced_or_deleted() {
    let (_directory, engine) = open();
    engine.expect_gets_below(&KEYS.to_be_bytes());
    for value in [1, 2] {
        write(&engine, (0..40).map(|key| (key, Some(vec![value; 4096]))));
    }
    write(&engine, (0..40).map(|key| (key, (key >= 10).then(|| vec![3; 4096]))));
    empty_files(&engine, 1);
    let rows = engine.scan(Bound::Unbounded, Bound::Excluded(&[0, 0, 0, 40]), Direction::Forward);
    let values: Vec<_> = rows.map(|row| row.unwrap().1).collect();
    assert_eq!(values, vec![vec![3; 4096]; 30]);
}

#[test]
fn damaged_large_row_is_an_error_and_does_not_reveal_the_replaced_one() {
    let (_directory, engine) = open();
    engine.expect_gets_below(&KEYS.to_be_bytes());
    for value in [1, 2] {
        write(&engine, [(0, Some(vec![value; 4096]))]);
    }
    fs::write(engine.views.current().runs[0][0].table.path(), []).unwrap();
    let rows = engine.scan(Bound::Unbounded, Bound::Excluded(&[0, 0, 0, 1]), Direction::Forward);
    assert!(matches!(rows.collect::<Vec<_>>()[..], [Err(EngineError::Corrupt(_))]));
}

#[test]
fn indexed_scan_names_a_file_that_was_damaged_after_it_was_indexed() {
    for damage in
        [|bytes: &mut Vec<u8>| bytes[5000] ^= 1, |bytes: &mut Vec<u8>| bytes.truncate(5000)]
    {
        let (_directory, engine) = open();
        let end = KEYS.to_be_bytes();
        engine.expect_gets_below(&end);
        put(&engine, 0..KEYS);
        let path = engine.views.current().runs[0][0].table.path().to_owned();
        let mut bytes = fs::read(&*path).unwrap();
        damage(&mut bytes);
        fs::write(&*path, bytes).unwrap();
        let rows = engine.scan(Bound::Unbounded, Bound::Excluded(&end), Direction::Forward);
        let Some(Err(EngineError::Corrupt(what))) = rows.last() else { panic!("no damage found") };
        assert!(what.contains(path.to_str().unwrap()), "{what}");
    }
}

#[test]
fn first_scan_skips_deleted_keys() {
    let (_directory, engine) = drained();
    assert_cheap(&engine, 0..KEYS + 1, &[0, KEYS]);
    assert_cheap(&engine, 10..KEYS - 10, &[]);
}

#[test]
fn first_scan_after_a_start_skips_deleted_keys_without_a_rewrite() {
    let (directory, engine) = drained();
    drop(engine);
    let engine = reopen(&directory);
    assert!(!engine.maintain().unwrap());
    assert_cheap(&engine, 0..KEYS + 1, &[0, KEYS]);
}

#[test]
fn scan_records_the_gap_that_it_has_read_even_during_a_write() {
    let (directory, engine) = drained();
    drop(engine);
    let engine = reopen(&directory);
    let mut fill = |sink: &mut dyn RowSink| {
        assert!(scan(&engine, 0..KEYS, Direction::Forward).1 > COST_MAX);
        assert_cheap(&engine, 0..KEYS, &[0]);
        sink.put(&(KEYS - 5).to_be_bytes(), &[])
    };
    engine.ingest(&mut fill).unwrap();
    assert_cheap(&engine, 0..KEYS, &[0, KEYS - 5]);
}

#[test]
fn limited_scan_fails_instead_of_ending_early() {
    let (directory, engine) = drained();
    drop(engine);
    let engine = reopen(&directory);
    let rows = engine.scan_lazy(Bound::Unbounded, Bound::Unbounded, Direction::Forward, 100);
    assert_eq!(rows.map(|row| row.is_ok()).collect::<Vec<_>>(), [true, false]);
}

#[test]
fn slowly_drained_queue_stays_cheap() {
    let (_directory, engine) = open();
    put(&engine, 0..2000);
    for first in (0..2000).step_by(40) {
        delete(&engine, first..first + 40);
    }
    assert_cheap(&engine, 0..2000, &[]);
}

#[test]
fn few_deleted_large_values_are_skipped() {
    let (_directory, engine) = open();
    write(&engine, (0..20).map(|key| (key, Some(vec![1; 200_000]))));
    delete(&engine, 0..20);
    assert_cheap(&engine, 0..20, &[]);
}

#[test]
fn keys_that_return_into_a_gap_are_found_and_the_rest_is_skipped() {
    let (_directory, engine) = drained();
    put(&engine, [1, 5000, KEYS - 1]);
    assert_cheap(&engine, 1..KEYS, &[1, 5000, KEYS - 1]);
    put(&engine, 1..2000);
    assert_cheap(&engine, 1999..KEYS, &[1999, 5000, KEYS - 1]);
    delete(&engine, (1..2000).chain([5000]));
    assert_cheap(&engine, 1..KEYS, &[KEYS - 1]);
}

fn check_random_gaps(runs: u32) {
    let (mut rng, mut expected) = (fastrand::Rng::with_seed(1), BTreeSet::new());
    let (_directory, engine) = open();
    for _ in 0..runs {
        let first = rng.u32(..2000);
        let keys = (first..first + rng.u32(1..1000)).step_by([1, 1, 7, 200][rng.usize(..4)]);
        if rng.u8(..3) == 0 {
            put(&engine, keys.clone());
            expected.extend(keys);
        } else {
            delete(&engine, keys.clone());
            keys.for_each(|key| _ = expected.remove(&key));
        }
        if rng.u8(..8) == 0 {
            engine.maintain().unwrap();
        }
        let range = rng.u32(..1500)..rng.u32(1500..3000);
        let direction = if rng.bool() { Direction::Forward } else { Direction::Backward };
        let found = scan(&engine, range.clone(), direction).0;
        assert!(found.iter().eq(expected.range(range)));
    }
}

#[test]
fn gaps_hide_no_key_in_few_runs() {
    check_random_gaps(30);
}

#[test]
#[ignore = "slow"]
fn gaps_never_hide_a_key() {
    check_random_gaps(120);
}

#[test]
fn compaction_does_not_publish_a_run_with_old_gaps() {
    let (_directory, engine) = drained();
    thread::scope(|scope| {
        let writer = scope.spawn(|| (1..20).for_each(|step| put(&engine, [step * 500])));
        while !writer.is_finished() {
            engine.maintain().unwrap();
            let stored = (1..20_u32).map(|step| engine.get(&(step * 500).to_be_bytes()).unwrap());
            let count = stored.flatten().count();
            assert!(scan(&engine, 1..KEYS, Direction::Forward).0.len() >= count);
        }
    });
}

#[test]
fn reads_do_not_take_the_lock_of_the_storage_library() {
    let (_directory, engine) = drained();
    let (done, finished) = mpsc::channel();
    thread::scope(|scope| {
        let lock = engine.tree.lock_list();
        scope.spawn(|| {
            assert!(engine.get(&[0; 4]).unwrap().is_some());
            assert_cheap(&engine, 0..KEYS, &[0]);
            assert!(engine.disk_bytes() > engine.reclaimable_bytes());
            done.send(()).unwrap();
        });
        let result = finished.recv_timeout(Duration::from_secs(60));
        drop(lock);
        result.unwrap();
    });
}

#[test]
fn end_of_a_scan_leaves_the_deletion_of_files_to_maintenance() {
    let (directory, engine) = drained();
    let files = || fs::read_dir(directory.path().join("tables")).unwrap().count();
    let mut rows = engine.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward);
    rows.next().unwrap().unwrap();
    engine.compact().unwrap();
    let before = files();
    drop(rows);
    assert_eq!(files(), before);
    engine.maintain().unwrap();
    assert!(before > 1 && files() == 1);
}

/// A full disk may have nothing left to compact, so the files cannot wait for a compaction.
#[test]
fn dropped_range_frees_its_files_at_once() {
    let (directory, engine) = open();
    let mut fill = |sink: &mut dyn RowSink| {
        (0..KEYS).try_for_each(|key: u32| sink.put(&key.to_be_bytes(), &key.to_le_bytes()))
    };
    engine.ingest(&mut fill).unwrap();
    engine.compact().unwrap();
    let tables = || engine.views.current().tables().count();
    let before = tables();
    engine.drop_range(&[0], &[1]).unwrap();
    assert!(tables() < before, "{before} tables");
    assert_eq!(fs::read_dir(directory.path().join("tables")).unwrap().count(), tables());
}
