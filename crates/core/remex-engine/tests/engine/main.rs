//! Compares both engines with a map, and tests the engine on disk with crashes and damage.

#![expect(clippy::unwrap_used, reason = "an error must fail the test")]

mod cleanup;
mod damage;
mod full;
mod merging;
mod open_files;
mod packs;
mod salvage;
mod values;

use std::collections::BTreeMap;
use std::fs;
use std::ops::Bound;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use fastrand::Rng;
use remex_engine::{Direction, Engine, EngineError, LsmEngine, LsmOptions, MemoryEngine};

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

/// Small limits, so that the tests cover all kinds of compaction.
const OPTIONS: LsmOptions = LsmOptions {
    cache_bytes: 1 << 20,
    pending_tables_max: 3,
    table_bytes: 4_000,
    large_bytes_min: 90,
};

fn open(directory: &Path) -> Result<LsmEngine, EngineError> {
    // Some keys of the tests are below this bound, and some are not.
    LsmEngine::open(directory, OPTIONS).inspect(|engine| engine.expect_gets_below(&[0xff]))
}

/// Keeps other tests from starting processes. Until a child has loaded its program, it holds all open files of the
/// tests. A file that is deleted in that time would free its space too late for a test of a full disk.
fn lock_child_processes() -> MutexGuard<'static, ()> {
    static CHILD_PROCESSES: Mutex<()> = Mutex::new(());
    CHILD_PROCESSES.lock().unwrap_or_else(PoisonError::into_inner)
}

fn key(rng: &mut Rng) -> Vec<u8> {
    let length = 1 + rng.usize(..4);
    std::iter::repeat_with(|| [0, 1, 2, 0xff][rng.usize(..4)]).take(length).collect()
}

/// Creates a random sorted run and applies it to the map.
fn run(rng: &mut Rng, map: &mut Map, number: u32) -> BTreeMap<Vec<u8>, Option<Vec<u8>>> {
    let mut run = BTreeMap::new();
    for _ in 0..1 + rng.usize(..60) {
        let value = (rng.u8(..4) > 0).then(|| vec![rng.u8(..); rng.usize(..100)]);
        run.insert(key(rng), value);
    }
    // During compaction, the engine of this test removes keys that begin with 9. Each of these keys
    // is written only once, because otherwise an older value could reappear.
    let once = [&[9], &number.to_be_bytes()[..]].concat();
    run.insert(once, Some(number.to_string().into_bytes()));
    for (key, value) in &run {
        match value {
            Some(value) => map.insert(key.clone(), value.clone()),
            None => map.remove(key),
        };
    }
    run
}

fn ingest(engine: &dyn Engine, run: &BTreeMap<Vec<u8>, Option<Vec<u8>>>) {
    engine
        .ingest(&mut |sink| {
            for (key, value) in run {
                match value {
                    // Tables must also get long values, so only those with an odd length count.
                    Some(value) if sink.is_large(value.len()) && value.len() % 2 == 1 => {
                        sink.put_large(key, value, 0)?
                    }
                    Some(value) if value.len() % 2 == 1 => sink.put_cold(key, value)?,
                    Some(value) => sink.put(key, value)?,
                    None => sink.delete(key)?,
                }
            }
            Ok(())
        })
        .unwrap();
}

fn collect(engine: &dyn Engine, start: Bound<&[u8]>, end: Bound<&[u8]>) -> Vec<(Bytes, Bytes)> {
    let forward: Vec<_> = engine.scan(start, end, Direction::Forward).map(Result::unwrap).collect();
    let mut backward: Vec<_> =
        engine.scan(start, end, Direction::Backward).map(Result::unwrap).collect();
    backward.reverse();
    assert_eq!(forward, backward);
    forward
}

fn check(engine: &dyn Engine, map: &Map, rng: &mut Rng) {
    let pairs = |map: &Map| -> Vec<(Bytes, Bytes)> {
        map.iter().map(|(key, value)| (key.clone().into(), value.clone().into())).collect()
    };
    assert_eq!(collect(engine, Bound::Unbounded, Bound::Unbounded), pairs(map));
    for _ in 0..10 {
        let (start, end) = (key(rng), key(rng));
        assert_eq!(engine.get(&start).unwrap().map(|it| it.to_vec()), map.get(&start).cloned());
        let bound = |key, rng: &mut Rng| match rng.bool() {
            true => Bound::Included(key),
            false => Bound::Excluded(key),
        };
        let (start, end) = (bound(&start[..], rng), bound(&end[..], rng));
        let inside = |key: &Vec<u8>| {
            (match start {
                Bound::Included(start) => &key[..] >= start,
                Bound::Excluded(start) => &key[..] > start,
                Bound::Unbounded => true,
            }) && (match end {
                Bound::Included(end) => &key[..] <= end,
                Bound::Excluded(end) => &key[..] < end,
                Bound::Unbounded => true,
            })
        };
        let mut expected = map.clone();
        expected.retain(|key, _| inside(key));
        assert_eq!(collect(engine, start, end), pairs(&expected), "{start:?} to {end:?}");
    }
}

/// Runs random operations on an engine and a map and compares them. The drop filter removes old
/// rows whose keys begin with 9.
fn random<E: Engine>(seed: u64, steps: u32, reopen: &mut dyn FnMut(Option<E>) -> E) {
    let mut rng = Rng::with_seed(seed);
    let mut map = Map::new();
    let mut engine = reopen(None);
    for number in 0..steps {
        let mut rows = run(&mut rng, &mut map, number);
        // A block ends after a large value, so some blocks get only one row.
        for (key, value) in &mut rows {
            let Some(value) = value.as_mut().filter(|_| rng.u8(..3) == 0) else { continue };
            value.resize(rng.usize(4096..4098), rng.u8(..));
            map.insert(key.clone(), value.clone());
        }
        ingest(&engine, &rows);
        match rng.u8(..6) {
            0 => engine = reopen(Some(engine)),
            1 => while engine.maintain().unwrap() {},
            2 if rng.bool() => {
                engine.set_drop_filter(Box::new(move |key, _| {
                    key[0] == 9 && key[1..] < number.to_be_bytes()[..]
                }));
                engine.compact().unwrap();
                map.retain(|key, _| key[0] != 9 || key[1..] >= number.to_be_bytes()[..]);
                engine.set_drop_filter(Box::new(|_, _| false));
            }
            3 => {
                for _ in 0..rng.u8(..9) {
                    engine.reclaim().unwrap();
                }
            }
            4 if rng.bool() => {
                engine.drop_range(&[9], &[10]).unwrap();
                map.retain(|key, _| key[0] != 9 || engine.get(key).unwrap().is_some());
            }
            _ => {}
        }
        check(&engine, &map, &mut rng);
    }
}

fn check_memory_engine(seeds: u64) {
    for seed in 0..seeds {
        random(seed, 40, &mut |engine: Option<MemoryEngine>| {
            engine.map_or_else(MemoryEngine::new, |engine| engine.image())
        });
    }
}

#[test]
fn memory_engine_equals_map_for_few_seeds() {
    check_memory_engine(2);
}

#[test]
#[ignore = "slow"]
fn memory_engine_equals_map() {
    check_memory_engine(20);
}

fn check_disk_engine(seeds: u64) {
    for seed in 0..seeds {
        let directory = tempfile::tempdir().unwrap();
        random(seed, 40, &mut |engine| {
            drop(engine);
            open(directory.path()).unwrap()
        });
    }
}

#[test]
fn disk_engine_equals_map_for_one_seed() {
    check_disk_engine(1);
}

#[test]
#[ignore = "slow"]
fn disk_engine_equals_map() {
    check_disk_engine(8);
}

#[test]
fn scan_ignores_later_changes() {
    let directory = tempfile::tempdir().unwrap();
    let engines: [Box<dyn Engine>; 2] =
        [Box::new(MemoryEngine::new()), Box::new(open(directory.path()).unwrap())];
    for engine in engines {
        let first: BTreeMap<_, _> = (0..200_u8).map(|key| (vec![key], Some(vec![1]))).collect();
        ingest(&*engine, &first);
        let mut scan = engine.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward);
        assert_eq!(scan.next().unwrap().unwrap().1[..], [1]);
        let second = (0..200_u8).map(|key| (vec![key], (key % 2 == 0).then(|| vec![2]))).collect();
        ingest(&*engine, &second);
        engine.compact().unwrap();
        let rest: Vec<_> = scan.map(Result::unwrap).collect();
        assert_eq!(rest.len(), 199);
        assert!(rest.iter().all(|(_, value)| value[..] == [1]));
    }
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

/// A copy of the directory has the content that would exist after a crash at this moment.
fn check_crashes(runs: u32) {
    let (directory, copies) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut rng = Rng::with_seed(3);
    let mut map = Map::new();
    let engine = open(directory.path()).unwrap();
    for number in 0..runs {
        let before = map.clone();
        let rows = run(&mut rng, &mut map, number);
        let within = copies.path().join(format!("{number} within"));
        engine
            .ingest(&mut |sink| {
                for (key, value) in &rows {
                    match value {
                        Some(value) => sink.put(key, value)?,
                        None => sink.delete(key)?,
                    }
                }
                // These rows need more than one table, so a part of the unfinished write is already
                // on disk.
                for filler in 0..2000_u32 {
                    sink.put(&[&[0xff; 5], &filler.to_be_bytes()[..]].concat(), &[7; 100])?;
                }
                copy(directory.path(), &within);
                Ok(())
            })
            .unwrap();
        for filler in 0..2000_u32 {
            map.insert([&[0xff; 5], &filler.to_be_bytes()[..]].concat(), vec![7; 100]);
        }
        check(&open(&within).unwrap(), &before, &mut rng);
        let after = copies.path().join(format!("{number} after"));
        copy(directory.path(), &after);
        let reopened = open(&after).unwrap();
        check(&reopened, &map, &mut rng);
        // The files of an incomplete write must not disturb later writes.
        ingest(&reopened, &BTreeMap::from([(vec![5], Some(vec![5]))]));
        assert_eq!(reopened.get(&[5]).unwrap().unwrap()[..], [5]);
        if number % 4 == 3 {
            engine.maintain().unwrap();
        }
    }
}

#[test]
fn crash_in_first_runs_leaves_only_whole_runs() {
    check_crashes(5);
}

#[test]
#[ignore = "slow"]
fn crash_leaves_only_whole_runs() {
    check_crashes(12);
}

#[test]
fn aborted_run_leaves_no_rows() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path()).unwrap();
    ingest(&engine, &BTreeMap::from([(vec![1], Some(vec![1]))]));
    let error = engine
        .ingest(&mut |sink| {
            sink.put(&[1], &[2])?;
            sink.put(&[2], &[2])?;
            Err(EngineError::Io(std::io::Error::other("given up")))
        })
        .unwrap_err();
    assert!(matches!(error, EngineError::Io(_)));
    ingest(&engine, &BTreeMap::from([(vec![3], Some(vec![3]))]));
    drop(engine);
    let map = Map::from([(vec![1], vec![1]), (vec![3], vec![3])]);
    check(&open(directory.path()).unwrap(), &map, &mut Rng::with_seed(1));
}

#[test]
fn merge_does_not_decompress_the_store() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path()).unwrap();
    let rows = |bytes| (0..100).map(move |key: u8| (vec![key], Some(vec![b'v'; bytes])));
    ingest(&engine, &rows(10_000).collect());
    engine.compact().unwrap();
    for _ in 0..OPTIONS.pending_tables_max {
        ingest(&engine, &rows(1).step_by(50).collect());
    }
    assert!(engine.maintain().unwrap());
    while engine.maintain().unwrap() {}
    assert!(engine.disk_bytes() < 200_000, "{} bytes", engine.disk_bytes());
}

#[test]
fn tables_with_many_blocks_agree_with_a_map() {
    let (mut rng, mut map) = (Rng::with_seed(7), Map::new());
    let directory = tempfile::tempdir().unwrap();
    let engine = LsmEngine::open(directory.path(), LsmOptions::default()).unwrap();
    engine.expect_gets_below(&[2]);
    let random_key = |rng: &mut Rng| vec![1 + rng.u8(..8) / 7, rng.u8(..8), rng.u8(..)];
    for round in 0..6 {
        let mut run = BTreeMap::new();
        for _ in 0..400 {
            let bytes =
                if rng.u8(..200) == 0 { 100_000 } else { [0, 300, 5000, 5001][rng.usize(..4)] };
            let mut value = vec![0; bytes];
            rng.fill(&mut value);
            run.insert(random_key(&mut rng), (rng.u8(..5) > 0).then_some(value));
        }
        ingest(&engine, &run);
        for (key, value) in run {
            assert_eq!(engine.get(&key).unwrap().as_deref(), value.as_deref());
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
        }
        if round == 3 {
            engine.compact().unwrap();
            while engine.maintain().unwrap() {}
        }
        let start = [1, rng.u8(..2), rng.u8(..)];
        let existing = map.range(vec![1, 6]..).next().unwrap().0;
        for end in [&[2], &existing[..], &[2, 4]]
            .map(|end| [Bound::Included(end), Bound::Excluded(end)])
            .concat()
        {
            let bounds = (Bound::Included(&start[..]), end);
            let rows = engine.scan(bounds.0, bounds.1, Direction::Forward).map(Result::unwrap);
            let rows = rows.map(|(key, value)| (key.to_vec(), value.to_vec()));
            let expected =
                map.range::<[u8], _>(bounds).map(|(key, value)| (key.clone(), value.clone()));
            assert!(rows.eq(expected), "round {round}, {bounds:?}");
        }
    }
}
