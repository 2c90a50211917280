//! Tests the files of large values: their space, crashes, and sweeps beside reads and writes.

#![expect(clippy::disallowed_methods, reason = "tests can access all files that they examine")]

use std::fs;
use std::ops::Bound::Unbounded;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use fastrand::Rng;
use remex_engine::{Direction, Engine, EngineError, LsmEngine, LsmOptions, Rows};

use crate::damage::files;
use crate::{Map, OPTIONS, copy};

const CURRENT: u8 = 1;
const HISTORY: u8 = 2;
const VALUE_BYTES: usize = 3000;

pub(crate) fn open(directory: &Path) -> LsmEngine {
    let engine = LsmEngine::open(directory, LsmOptions { table_bytes: 60_000, ..OPTIONS }).unwrap();
    engine.expect_gets_below(&[HISTORY]);
    engine
}

fn value_files(directory: &Path) -> Vec<PathBuf> {
    files(&directory.join("values"))
}

/// Returns the number at the end of a value or of a key of the history.
fn round_of(bytes: &[u8]) -> u64 {
    u64::from_be_bytes(*bytes.last_chunk().unwrap())
}

fn is_expired(key: &[u8], oldest: &AtomicU64) -> bool {
    key[0] == HISTORY && round_of(key) <= oldest.load(Ordering::Relaxed)
}

/// Writes as the state machine does, and knows the expected rows.
#[derive(Clone, Default)]
pub(crate) struct Model {
    rows: Map,
    round: u64,
    oldest: Arc<AtomicU64>,
    uses_only_tables: bool,
}

impl Model {
    /// Overwrites keys with values that cannot be compressed, and keeps their earlier values as history.
    pub(crate) fn put(
        &mut self,
        engine: &LsmEngine,
        keys: impl Iterator<Item = u8>,
    ) -> Result<(), EngineError> {
        let (round, mut run) = (self.round + 1, Map::new());
        let mut rng = Rng::with_seed(round);
        for key in keys {
            let mut value = vec![0; VALUE_BYTES];
            rng.fill(&mut value);
            run.insert(vec![CURRENT, key], [&value[..], &round.to_be_bytes()].concat());
            if let Some(old) = self.rows.get(&[CURRENT, key][..]) {
                run.insert([&[HISTORY, key][..], &round.to_be_bytes()].concat(), old.clone());
            }
        }
        engine.ingest(&mut |sink| {
            for (key, value) in &run {
                if self.uses_only_tables {
                    sink.put(key, value)?;
                } else if !sink.share(key, &[CURRENT, key[1]], round_of(value))? {
                    sink.put_large(key, value, round_of(value))?;
                }
            }
            Ok(())
        })?;
        self.rows.extend(run);
        self.round = round;
        Ok(())
    }

    /// Keeps only the history of the last rounds.
    pub(crate) fn keep(&mut self, engine: &LsmEngine, rounds: u64) {
        let oldest = Arc::clone(&self.oldest);
        oldest.fetch_max(self.round.saturating_sub(rounds), Ordering::Relaxed);
        self.rows.retain(|key, _| !is_expired(key, &oldest));
        engine.set_drop_filter(Box::new(move |key, _| is_expired(key, &oldest)));
    }

    pub(crate) fn bytes(&self) -> u64 {
        (self.rows.len() * VALUE_BYTES) as u64
    }

    fn check_rows(&self, rows: Rows) {
        let rows = rows.map(Result::unwrap).filter(|(key, _)| !is_expired(key, &self.oldest));
        let found: Map = rows.map(|(key, value)| (key.to_vec(), value.to_vec())).collect();
        assert!(found == self.rows, "{} rows instead of {}", found.len(), self.rows.len());
    }

    pub(crate) fn check(&self, engine: &LsmEngine) {
        self.check_rows(engine.scan(Unbounded, Unbounded, Direction::Forward));
        self.check_rows(engine.scan(Unbounded, Unbounded, Direction::Backward));
        engine.read_ahead(&mut self.rows.keys().cloned(), true);
        assert!(self.rows.iter().all(|(key, value)| engine.get(key).unwrap().unwrap() == value));
        engine.scrub().sum::<Result<u64, _>>().unwrap();
    }
}

/// Returns a store in whose first files two of three values are unneeded.
pub(crate) fn sparse(directory: &Path) -> (LsmEngine, Model) {
    let (engine, mut model) = (open(directory), Model::default());
    model.put(&engine, 0..60).unwrap();
    model.put(&engine, (0..60).filter(|key| key % 3 > 0)).unwrap();
    model.keep(&engine, 0);
    (engine, model)
}

#[test]
fn value_is_written_once_although_it_becomes_history() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut model) = (open(directory.path()), Model::default());
    (0..4).for_each(|_| model.put(&engine, 0..30).unwrap());
    assert!(engine.disk_bytes() < model.bytes() * 11 / 10);
    let written = value_files(directory.path());
    engine.compact().unwrap();
    assert_eq!(value_files(directory.path()), written);
    model.check(&engine);
}

#[test]
fn space_stays_limited_under_overwrites_also_after_values_in_tables() {
    for earlier_rounds in [0, 14] {
        let (directory, mut rng) = (tempfile::tempdir().unwrap(), Rng::with_seed(1));
        let (engine, mut model) = (open(directory.path()), Model::default());
        for round in 0..70 {
            model.uses_only_tables = round < earlier_rounds;
            model.put(&engine, (0..100).filter(|_| rng.u8(..5) == 0)).unwrap();
            model.keep(&engine, 5);
            while engine.maintain().unwrap() {}
            assert_eq!(directory.path().join("values").exists(), !model.uses_only_tables);
        }
        let bytes: u64 =
            files(directory.path()).iter().map(|it| it.metadata().unwrap().len()).sum();
        assert!(bytes < model.bytes() * 7 / 5, "{earlier_rounds}: {bytes} for {}", model.bytes());
        model.check(&engine);
    }
}

/// Returns a store whose first file has five values for each of these: unneeded, replaced in round 3, in round 4, and current.
pub(crate) fn aging(directory: &Path) -> (LsmEngine, Model) {
    let (engine, mut model) = (open(directory), Model::default());
    model.put(&engine, 0..20).unwrap();
    (0..3).for_each(|first| model.put(&engine, (first..20).step_by(4)).unwrap());
    // The order of the rounds must survive a merge of their tables.
    engine.compact().unwrap();
    model.keep(&engine, 2);
    (engine, model)
}

#[test]
fn copied_history_expires_without_a_second_copy() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut model) = aging(directory.path());
    engine.compact().unwrap();
    drop(engine);
    let engine = open(directory.path());
    for rounds in [1, 0] {
        let before = value_files(directory.path());
        model.check(&engine);
        model.keep(&engine, rounds);
        engine.compact().unwrap();
        let after = value_files(directory.path());
        assert!(after.iter().all(|file| before.contains(file)), "a value was copied again");
        assert_eq!(after.len(), before.len() - 1);
    }
    model.check(&engine);
}

#[test]
fn crash_in_a_copy_from_or_to_several_files_loses_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut model) = aging(directory.path());
    for deleted in [[CURRENT, 3], [CURRENT, 7]] {
        engine.ingest(&mut |sink| sink.delete(&deleted)).unwrap();
        model.rows.remove(&deleted[..]);
        engine.mark_unneeded(&[HISTORY]).unwrap();
        let before = value_files(directory.path());
        check_crashes(directory.path(), &mut model, |_| assert!(engine.reclaim().unwrap()));
        let after = value_files(directory.path());
        assert_eq!(after.iter().filter(|file| !before.contains(file)).count(), 3);
    }
}

#[test]
fn sweeps_beside_writes_lose_no_value() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut model) = sparse(directory.path());
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut rng = Rng::with_seed(2);
            for _ in 0..30 {
                model.put(&engine, (0..60).filter(|_| rng.bool())).unwrap();
                model.keep(&engine, 2);
                model.check(&engine);
            }
        });
        while !writer.is_finished() {
            engine.mark_unneeded(&[HISTORY]).unwrap();
            engine.maintain().unwrap();
        }
    });
    drop(engine);
    model.check(&open(directory.path()));
}

#[test]
fn value_that_is_shared_after_the_plan_survives_the_sweep() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut model) = sparse(directory.path());
    engine.mark_unneeded(&[HISTORY]).unwrap();
    model.put(&engine, 0..60).unwrap();
    while engine.unmerged_bytes() > 0 && engine.reclaim().unwrap() {}
    assert!(engine.disk_bytes() < model.bytes() * 11 / 10);
    model.check(&engine);
}

#[test]
fn scan_keeps_its_value_files_until_it_ends() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut model) = sparse(directory.path());
    let (before, old_files) = (model.clone(), value_files(directory.path()));
    let scan = engine.scan(Unbounded, Unbounded, Direction::Forward);
    model.put(&engine, 0..60).unwrap();
    model.keep(&engine, 0);
    engine.compact().unwrap();
    before.check_rows(scan);
    engine.maintain().unwrap();
    assert!(!old_files.iter().any(|file| file.exists()));
}

#[test]
fn sweep_without_a_drop_filter_ignores_the_rows_of_removed_values() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut model) = sparse(directory.path());
    assert!(engine.reclaim().unwrap());
    drop(engine);
    let engine = open(directory.path());
    assert_eq!(engine.get(&[&[HISTORY, 41][..], &2_u64.to_be_bytes()].concat()).unwrap(), None);
    engine.ingest(&mut |sink| sink.delete(&[CURRENT, 42])).unwrap();
    let deleted = model.rows.remove(&[CURRENT, 42][..]).unwrap();
    engine.compact().unwrap();
    model.check(&engine);
    for file in files(directory.path()) {
        assert!(!fs::read(file).unwrap().windows(32).any(|it| it == &deleted[..32]));
    }
}

/// Opens what a crash can leave of one atomic step: the new files in any state before the file `current` is replaced, and
/// the old files after that.
fn check_crashes(directory: &Path, model: &mut Model, step: impl FnOnce(&mut Model)) {
    let (old, old_model) = (tempfile::tempdir().unwrap(), model.clone());
    copy(directory, old.path());
    step(model);
    let points = [0, 1, 2].map(|halves| (old.path(), &old_model, directory, halves));
    for (valid, model, other, halves) in
        points.into_iter().chain([(directory, &*model, old.path(), 2)])
    {
        let crashed = tempfile::tempdir().unwrap();
        copy(other, crashed.path());
        for file in files(crashed.path()) {
            let bytes = fs::read(&file).unwrap();
            fs::write(&file, &bytes[..bytes.len() * halves / 2]).unwrap();
        }
        copy(valid, crashed.path());
        let (engine, mut model) = (open(crashed.path()), model.clone());
        model.check(&engine);
        assert_eq!(value_files(crashed.path()).len(), value_files(valid).len());
        model.put(&engine, 0..5).unwrap();
        model.keep(&engine, u64::MAX);
        engine.maintain().unwrap();
        model.check(&engine);
    }
}

#[test]
fn crash_in_a_run_or_a_sweep_leaves_the_old_or_the_new_files() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut model) = sparse(directory.path());
    check_crashes(directory.path(), &mut model, |model| model.put(&engine, 30..70).unwrap());
    let before = value_files(directory.path());
    check_crashes(directory.path(), &mut model, |_| assert!(engine.reclaim().unwrap()));
    assert_ne!(value_files(directory.path()), before);
}

#[test]
fn aborted_run_leaves_no_value_file() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, mut model) = sparse(directory.path());
    let before = value_files(directory.path());
    let aborted = engine.ingest(&mut |sink| {
        model.rows.iter().take(50).try_for_each(|(key, value)| sink.put_large(key, value, 9))?;
        Err(std::io::Error::other("aborted").into())
    });
    assert!(aborted.is_err());
    assert_eq!(value_files(directory.path()), before);
    model.put(&engine, 0..9).unwrap();
    model.check(&engine);
}

#[test]
fn sweep_reports_a_damaged_value_instead_of_copying_it() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, _) = sparse(directory.path());
    let before = value_files(directory.path());
    for file in &before {
        let mut bytes = fs::read(file).unwrap();
        bytes[100] ^= 1;
        fs::write(file, bytes).unwrap();
    }
    let error = engine.compact().unwrap_err().to_string();
    assert!(error.ends_with("the value at byte 0 has a wrong checksum"), "{error}");
    assert_eq!(value_files(directory.path()), before);
}

#[test]
fn value_that_looks_like_a_reference_is_kept() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, value) = (open(directory.path()), [&b"\xffref"[..], &[0; 20]].concat());
    engine.ingest(&mut |sink| sink.put(&[7], &value)).unwrap();
    engine.compact().unwrap();
    assert_eq!(engine.get(&[7]).unwrap().unwrap(), value);
}

#[test]
fn current_row_without_its_value_is_damage() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, _) = sparse(directory.path());
    // This filter breaks its contract.
    engine.set_drop_filter(Box::new(|_, _| true));
    assert!(engine.reclaim().unwrap());
    assert!(matches!(engine.get(&[CURRENT, 0]), Err(EngineError::Corrupt(_))));
    let first = engine.scan(Unbounded, Unbounded, Direction::Forward).next();
    assert!(matches!(first, Some(Err(EngineError::Corrupt(_)))));
}
