//! Tests the packs of cold values.

use std::fs;
use std::ops::Bound::Unbounded;
use std::path::Path;

use fastrand::Rng;
use remex_engine::{Direction, Engine, LsmEngine, LsmOptions};

use crate::damage::files;
use crate::{Map, check};

/// Writes and merges 12 runs of cold rows. The second byte of a key is the number of its run.
pub(crate) fn filled(directory: &Path) -> (LsmEngine, Map) {
    let options = LsmOptions { table_bytes: 50_000, ..LsmOptions::default() };
    let (engine, mut map) = (LsmEngine::open(directory, options).unwrap(), Map::new());
    let mut rng = Rng::with_seed(1);
    for run in 0..12 {
        let rows: Map =
            (0..56).map(|key| (vec![key, run], (0..300).map(|_| rng.u8(..)).collect())).collect();
        engine
            .ingest(&mut |sink| rows.iter().try_for_each(|(key, value)| sink.put_cold(key, value)))
            .unwrap();
        map.extend(rows);
    }
    while engine.maintain().unwrap() {}
    assert_eq!(engine.unmerged_bytes(), 0);
    (engine, map)
}

fn contains(directory: &Path, value: &[u8]) -> bool {
    files(directory)
        .iter()
        .any(|file| fs::read(file).unwrap().windows(32).any(|it| it == &value[..32]))
}

#[test]
fn cold_values_are_never_copied_and_expire_with_their_file() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut map) = filled(directory.path());
    check(&engine, &map, &mut Rng::with_seed(1));
    assert!(!contains(&directory.path().join("tables"), &map[&vec![20, 3]]));
    let before = files(&directory.path().join("values"));

    engine.set_drop_filter(Box::new(|key, _| key[1] < 5));
    engine.mark_unneeded(&[0]).unwrap();
    while engine.reclaim().unwrap() {}
    let after = files(&directory.path().join("values"));
    assert_eq!((before.len(), after.len()), (12, 7));
    assert!(after.iter().all(|file| before.contains(file)));
    map.retain(|key, _| key[1] >= 5);
    check(&engine, &map, &mut Rng::with_seed(1));
}

#[test]
fn rewrite_erases_a_value_whose_pack_is_still_needed() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut map) = filled(directory.path());
    let erased = map.remove(&vec![20, 3]).unwrap();
    assert!(contains(directory.path(), &erased));
    engine.set_drop_filter(Box::new(|key, _| key == [20, 3]));
    engine.compact().unwrap();
    assert!(!contains(directory.path(), &erased));
    check(&engine, &map, &mut Rng::with_seed(1));
}

#[test]
fn damaged_pack_fails_all_reads_that_need_it() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, map) = filled(directory.path());
    for file in files(&directory.path().join("values")) {
        let mut bytes = fs::read(&file).unwrap();
        bytes[100] ^= 1;
        fs::write(file, bytes).unwrap();
    }
    let scanned = engine.scan(Unbounded, Unbounded, Direction::Forward).find_map(Result::err);
    for error in [engine.get(&[1, 0]).err(), scanned, engine.compact().err()] {
        let error = error.unwrap().to_string();
        assert!(error.starts_with("the store is damaged") && error.contains("values/"), "{error}");
    }
    let rows = engine.scan_lazy(Unbounded, Unbounded, Direction::Forward, u64::MAX);
    let rows =
        rows.map(Result::unwrap).filter(|(key, value)| key[0] == 55 || value.loaded_bytes() > 0);
    let rows = rows.map(|(key, value)| (key, value.read().unwrap()));
    let rows = rows.filter(|(key, value)| map[&key[..]] == *value);
    assert_eq!(rows.count(), 12);
}
