//! Tests that damaged files lead to an error with the file name, never to wrong rows.

#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]

use std::fs;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use fastrand::Rng;
use remex_engine::{Direction, Engine, EngineError, LsmEngine};

use crate::{Map, ingest, open, run};

pub(crate) fn files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(self::files(&path));
        } else {
            files.push(path);
        }
    }
    files.sort();
    files
}

/// Creates a store with tables in several levels, and with value files. Returns its expected content.
pub(crate) fn store(directory: &Path) -> Map {
    let mut rng = Rng::with_seed(5);
    let mut map = Map::new();
    let engine = open(directory).unwrap();
    for number in 0..7 {
        ingest(&engine, &run(&mut rng, &mut map, number));
        if number < 6 {
            while engine.maintain().unwrap() {}
        }
    }
    drop(engine);
    assert!(!files(&directory.join("values")).is_empty());
    // Opening the store removes old lists of tables.
    drop(open(directory).unwrap());
    map
}

/// Reads all rows in both directions and by key. Returns an error, or checks that the content is
/// correct.
fn read_all(engine: &LsmEngine, map: &Map) -> Result<(), EngineError> {
    for direction in [Direction::Forward, Direction::Backward] {
        let mut found = Map::new();
        for row in engine.scan(Bound::Unbounded, Bound::Unbounded, direction) {
            let (key, value) = row?;
            found.insert(key.to_vec(), value.to_vec());
        }
        assert!(found == *map, "damaged data was returned");
    }
    for (key, value) in map {
        assert_eq!(engine.get(key)?.as_deref(), Some(&value[..]), "damaged data was returned");
    }
    Ok(())
}

fn scrub(engine: &LsmEngine) -> Result<u64, EngineError> {
    engine.scrub().sum()
}

/// Checks that the error reports damage of this file.
fn assert_names(error: &EngineError, file: &Path) {
    assert!(matches!(error, EngineError::Corrupt(_)), "{error}");
    // Damage of the file `current` can also be reported for the manifest that this file names.
    let name = file.file_name().unwrap().to_string_lossy();
    let listed = name == "current" && error.to_string().contains("/v");
    assert!(error.to_string().contains(&*file.to_string_lossy()) || listed, "{name}: {error}");
}

/// Opens and reads a store with a damaged file. The damage must be reported before any wrong row is
/// returned.
fn use_damaged(directory: &Path, file: &Path, map: &Map) {
    let engine = match open(directory) {
        Ok(engine) => engine,
        Err(error) => return assert_names(&error, file),
    };
    if let Err(error) = read_all(&engine, map) {
        assert_names(&error, file);
    }
    assert_names(&scrub(&engine).unwrap_err(), file);
}

#[test]
fn flipped_bits_are_found() {
    let directory = tempfile::tempdir().unwrap();
    let map = store(directory.path());
    let engine = open(directory.path()).unwrap();
    let bytes: u64 =
        files(directory.path()).iter().map(|file| file.metadata().unwrap().len()).sum();
    assert_eq!(scrub(&engine).unwrap(), bytes);
    drop(engine);
    let mut rng = Rng::with_seed(6);
    for file in files(directory.path()) {
        let bytes = fs::read(&file).unwrap();
        // The test damages every 16th byte of a table file, which covers every field of a block. It
        // damages every byte of the other files.
        let stride = if file.parent() == Some(directory.path()) { 1 } else { 16 };
        for position in (0..bytes.len()).step_by(stride) {
            let position = (position + rng.usize(..stride)).min(bytes.len() - 1);
            let mut damaged = bytes.clone();
            damaged[position] ^= 1 << rng.u8(..8);
            fs::write(&file, damaged).unwrap();
            use_damaged(directory.path(), &file, &map);
        }
        fs::write(&file, bytes).unwrap();
    }
    read_all(&open(directory.path()).unwrap(), &map).unwrap();
}

#[test]
fn truncated_files_are_found() {
    let directory = tempfile::tempdir().unwrap();
    let map = store(directory.path());
    for file in files(directory.path()) {
        let bytes = fs::read(&file).unwrap();
        for length in [0, 1, 24, 37, bytes.len() / 2, bytes.len() - 1] {
            fs::write(&file, &bytes[..length.min(bytes.len() - 1)]).unwrap();
            use_damaged(directory.path(), &file, &map);
        }
        fs::write(&file, bytes).unwrap();
    }
    read_all(&open(directory.path()).unwrap(), &map).unwrap();
}

#[test]
fn missing_files_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    let map = store(directory.path());
    for file in files(directory.path()) {
        let bytes = fs::read(&file).unwrap();
        let engine = open(directory.path()).unwrap();
        fs::remove_file(&file).unwrap();
        assert_names(&scrub(&engine).unwrap_err(), &file);
        drop(engine);
        assert_names(&open(directory.path()).unwrap_err(), &file);
        fs::write(&file, bytes).unwrap();
    }
    read_all(&open(directory.path()).unwrap(), &map).unwrap();
}

/// The damage occurs while the store is open, so reads and compaction must report it.
#[test]
fn damage_of_open_store_is_reported_with_position() {
    let directory = tempfile::tempdir().unwrap();
    let map = store(directory.path());
    let engine = open(directory.path()).unwrap();
    let tables = files(&directory.path().join("tables"));
    let table = tables.iter().max_by_key(|table| table.metadata().unwrap().len()).unwrap();
    let mut bytes = fs::read(table).unwrap();
    // This byte is in the first block of the table, after the block header.
    bytes[100] ^= 1;
    // The file is changed in place, because the engine has opened it.
    fs::write(table, bytes).unwrap();
    let place = format!("{}: the block at byte 0 of section `data`", table.display());
    let of_read = read_all(&engine, &map).unwrap_err();
    assert!(of_read.to_string().contains(&place), "{of_read}");
    let of_compaction = engine.compact().unwrap_err();
    assert!(of_compaction.to_string().contains(&place), "{of_compaction}");
    let of_scrub = scrub(&engine).unwrap_err();
    assert!(of_scrub.to_string().contains(&place), "{of_scrub}");
    // The failed compaction has removed its new files.
    assert_eq!(files(&directory.path().join("tables")), tables);
}

/// Both tables stay valid when their file names are exchanged, but the store must report the
/// exchange.
#[test]
fn swapped_tables_are_found() {
    let directory = tempfile::tempdir().unwrap();
    store(directory.path());
    let tables = files(&directory.path().join("tables"));
    let (first, second) = (&tables[0], tables.last().unwrap());
    let away = directory.path().join("away");
    fs::rename(first, &away).unwrap();
    fs::rename(second, first).unwrap();
    fs::rename(&away, second).unwrap();
    let error = match open(directory.path()) {
        Ok(engine) => scrub(&engine).unwrap_err(),
        Err(error) => error,
    };
    assert!(matches!(error, EngineError::Corrupt(_)), "{error}");
}

#[test]
fn scrub_continues_while_tables_are_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path()).unwrap();
    let (mut rng, mut map) = (Rng::with_seed(7), Map::new());
    ingest(&engine, &run(&mut rng, &mut map, 0));
    for number in 1..40 {
        let mut slices = engine.scrub();
        for _ in 0..rng.usize(..4) {
            if let Some(slice) = slices.next() {
                slice.unwrap();
            }
        }
        ingest(&engine, &run(&mut rng, &mut map, number));
        while engine.maintain().unwrap() {}
        for slice in slices {
            slice.unwrap();
        }
    }
}
