//! Tests of the engine on a full disk.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::MutexGuard;

use fastrand::Rng;
use remex_engine::{Engine, EngineError, LsmEngine, LsmOptions};

use crate::damage::files;
use crate::values::{self, sparse};
use crate::{ingest, lock_child_processes, open};

/// A small file system in memory. It is unmounted when the value is dropped.
struct TinyDisk {
    directory: tempfile::TempDir,
    _child_processes: MutexGuard<'static, ()>,
}

impl TinyDisk {
    fn mount(bytes: u64) -> Self {
        let child_processes = lock_child_processes();
        let directory = tempfile::tempdir().unwrap();
        let output = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={bytes}"), "tmpfs"])
            .arg(directory.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "cannot mount a tmpfs: {output:?}");
        Self { directory, _child_processes: child_processes }
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Fills the disk until only `left` bytes are free.
    fn fill(&self, left: usize) {
        let mut ballast = fs::File::create(self.ballast()).unwrap();
        while ballast.write_all(&[0; 4096]).is_ok() {}
        let length = ballast.metadata().unwrap().len();
        ballast.set_len(length - left as u64).unwrap();
    }

    /// Frees the space that `fill` has used.
    fn free(&self) {
        fs::remove_file(self.ballast()).unwrap();
    }

    fn ballast(&self) -> PathBuf {
        self.path().join("ballast")
    }
}

impl Drop for TinyDisk {
    fn drop(&mut self) {
        // After a failure, the engine leaves its tables open, and a second panic would abort all other tests.
        if std::thread::panicking() {
            drop(Command::new("umount").arg("--lazy").arg(self.path()).output());
            return;
        }
        let output = Command::new("umount").arg(self.path()).output();
        assert!(
            output.is_ok_and(|output| output.status.success()),
            "the tmpfs cannot be unmounted"
        );
    }
}

type Run = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// Returns rows of about one kilobyte that cannot be compressed. The first byte of each value is
/// `byte`.
fn rows(keys: std::ops::Range<u32>, byte: u8) -> Run {
    let mut rng = Rng::with_seed(byte.into());
    let mut value = || {
        let mut value = vec![byte; 1000];
        rng.fill(&mut value[1..]);
        value
    };
    keys.map(|key| (key.to_be_bytes().to_vec(), Some(value()))).collect()
}

fn try_ingest(engine: &LsmEngine, run: &Run) -> Result<(), EngineError> {
    engine.ingest(&mut |sink| {
        for (key, value) in run {
            sink.put(key, value.as_ref().unwrap())?;
        }
        Ok(())
    })
}

fn values(engine: &LsmEngine) -> Vec<u8> {
    let all = std::ops::Bound::Unbounded;
    let rows = engine.scan(all, all, remex_engine::Direction::Forward);
    rows.map(|row| row.unwrap().1[0]).collect()
}

#[test]
#[ignore = "needs root to mount a file system"]
fn failed_run_on_full_disk_can_be_retried() {
    let disk = TinyDisk::mount(4 << 20);
    let directory = disk.path().join("engine");
    let engine = open(&directory).unwrap();
    ingest(&engine, &rows(0..500, 1));
    let before = files(&directory);
    let run = rows(0..1000, 2);
    let tables = |files: Vec<PathBuf>| -> Vec<PathBuf> {
        files.into_iter().filter(|file| file.parent() != Some(&directory)).collect()
    };
    // Writing fails at different moments: in a table, at its end, in the list of tables, and in the
    // file `current`.
    let mut failures = 0;
    for left in (0..960_000).step_by(71 * 1024).chain((960_000..).step_by(4096)) {
        disk.fill(left);
        let result = try_ingest(&engine, &run);
        disk.free();
        let Err(error) = result else { break };
        assert!(error.is_full(), "with {left} bytes left: {error}");
        assert_eq!(values(&engine), [1; 500]);
        assert_eq!(tables(files(&directory)), tables(before.clone()), "with {left} bytes left");
        failures += 1;
    }
    assert!(failures > 20, "only {failures} runs found the disk full");
    assert_eq!(values(&engine), [2; 1000]);
    drop(engine);
    assert_eq!(values(&open(&directory).unwrap()), [2; 1000]);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn failed_compaction_on_full_disk_can_be_retried() {
    let disk = TinyDisk::mount(8 << 20);
    let directory = disk.path().join("engine");
    let options = LsmOptions { table_bytes: 100_000, ..LsmOptions::default() };
    let engine = LsmEngine::open(&directory, options).unwrap();
    for byte in 0..20 {
        ingest(&engine, &rows(0..100, byte));
    }
    let before = files(&directory.join("tables"));
    for left in [0, 4096, 8192, 40_960, 65_536, 98_304] {
        disk.fill(left);
        for error in [engine.maintain().unwrap_err(), engine.compact().unwrap_err()] {
            assert!(error.is_full(), "with {left} bytes left: {error}");
        }
        assert_eq!(values(&engine), [19; 100]);
        disk.free();
        assert_eq!(files(&directory.join("tables")), before, "with {left} bytes left");
    }
    while engine.maintain().unwrap() {}
    assert!(files(&directory.join("tables")).len() < before.len());
    assert_eq!(values(&engine), [19; 100]);
    drop(engine);
    assert_eq!(values(&LsmEngine::open(&directory, options).unwrap()), [19; 100]);
}

/// Fills three quarters of a disk, deletes some keys and reclaims space. Returns the size of the
/// engine before and after.
fn reclaimed(deleted: impl Fn(u32) -> bool) -> (u64, u64) {
    const KEYS: u32 = 12_000;
    let disk = TinyDisk::mount(16 << 20);
    let options = LsmOptions { table_bytes: 500_000, pending_tables_max: 4, ..Default::default() };
    let engine = LsmEngine::open(&disk.path().join("engine"), options).unwrap();
    // Each write of the test also changes the first row of the engine and adds rows at its end, as
    // a real node does.
    let add_common_rows = |first: u32, mut run: Run| {
        run.insert(vec![0], Some(vec![1]));
        run.extend(
            (first..first + 100)
                .map(|key| ([&[9; 5], &key.to_be_bytes()[..]].concat(), Some(vec![1]))),
        );
        run
    };
    for first in (0..KEYS).step_by(500) {
        ingest(&engine, &add_common_rows(first, rows(first..first + 500, 1)));
        while engine.maintain().unwrap() {}
    }
    let before = engine.disk_bytes();
    let keys = (0..KEYS).filter(|key| deleted(*key));
    let deletions = keys.map(|key| (key.to_be_bytes().to_vec(), None)).collect();
    ingest(&engine, &add_common_rows(KEYS, deletions));
    while engine.reclaim().unwrap() {}
    let left = 1 + 2_500 + (0..KEYS).filter(|key| !deleted(*key)).count();
    assert_eq!(values(&engine), vec![1; left]);
    (before, engine.disk_bytes())
}

#[test]
#[ignore = "needs root to mount a file system"]
fn reclaim_frees_space_of_deleted_rows() {
    let kinds: [(&str, &dyn Fn(u32) -> bool); 3] = [
        ("every third key", &|key| key % 3 == 0),
        ("the first third", &|key| key < 4_000),
        ("all keys", &|_| true),
    ];
    for (kind, deleted) in kinds {
        let (before, after) = reclaimed(deleted);
        let share = if kind == "all keys" { 100 } else { 30 };
        assert!((before - after) * 100 >= before * share / 100 * 99, "{kind}: {before} to {after}");
    }
}

/// Fills three quarters of a disk, deletes half of the keys and reclaims space, several times.
/// Regular compaction also runs, so that all levels contain tables of different widths.
fn reclaim_in_rounds(disk: &TinyDisk, key: impl Fn(&mut Rng, u32) -> u32) {
    let options = LsmOptions { table_bytes: 100_000, pending_tables_max: 4, ..Default::default() };
    let mut rng = Rng::with_seed(1);
    let mut rows = BTreeMap::new();
    let mut number = 0;
    for round in 0..4 {
        // The store is opened again in each round, to check that each step leaves a valid store.
        let engine = LsmEngine::open(&disk.path().join("engine"), options).unwrap();
        while engine.disk_bytes() < 12 << 20 {
            let mut run = Run::from([(vec![0], Some(vec![round]))]);
            for _ in 0..300 {
                number += 1;
                let mut value = vec![round; 1000];
                rng.fill(&mut value[1..]);
                run.insert([&[1], &key(&mut rng, number).to_be_bytes()[..]].concat(), Some(value));
            }
            ingest(&engine, &run);
            rows.extend(run);
            while engine.reclaimable_bytes() > 500_000 && engine.reclaim().unwrap() {}
            engine.maintain().unwrap();
        }
        let keys: Vec<_> = rows.keys().skip(1).filter(|_| rng.bool()).cloned().collect();
        let mut run: Run = keys.iter().map(|key| (key.clone(), None)).collect();
        run.insert(vec![0], Some(vec![round]));
        ingest(&engine, &run);
        rows.retain(|key, _| run.get(key).is_none_or(Option::is_some));
        disk.fill(2 << 20);
        while engine.reclaim().unwrap() {}
        disk.free();
        let kept: u64 = rows.values().flatten().map(|value| value.len() as u64).sum();
        let bytes = engine.disk_bytes();
        assert!(bytes * 10 < kept * 11, "round {round}: {bytes} bytes for {kept}");
        let all = std::ops::Bound::Unbounded;
        let found = engine.scan(all, all, remex_engine::Direction::Forward).map(Result::unwrap);
        let found: Run = found.map(|(key, value)| (key.to_vec(), Some(value.to_vec()))).collect();
        assert!(found == rows, "round {round}: {} rows, not {}", found.len(), rows.len());
    }
}

#[test]
#[ignore = "needs root to mount a file system"]
fn reclaim_frees_space_after_ascending_writes() {
    reclaim_in_rounds(&TinyDisk::mount(20 << 20), |_, number| number);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn reclaim_frees_space_after_random_writes() {
    reclaim_in_rounds(&TinyDisk::mount(20 << 20), |rng, _| rng.u32(..));
}

#[test]
#[ignore = "needs root to mount a file system"]
fn reclaim_frees_space_after_overwrites() {
    reclaim_in_rounds(&TinyDisk::mount(20 << 20), |rng, _| rng.u32(..20_000));
}

#[test]
#[ignore = "needs root to mount a file system"]
fn marked_rows_are_reclaimed_without_a_copy_of_the_store() {
    let disk = TinyDisk::mount(16 << 20);
    let options = LsmOptions { table_bytes: 100_000, ..Default::default() };
    let engine = LsmEngine::open(&disk.path().join("engine"), options).unwrap();
    ingest(&engine, &rows(0..6000, 1));
    engine.compact().unwrap();
    engine.set_drop_filter(Box::new(|key, _| key.len() == 4 && key[3] % 2 == 1));
    disk.fill(1 << 20);
    engine.mark_unneeded(&[0]).unwrap();
    while engine.reclaim().unwrap() {}
    assert_eq!((values(&engine).len(), engine.unmerged_bytes()), (3000, 0));
}

#[test]
#[ignore = "needs root to mount a file system"]
fn failed_run_or_sweep_of_large_values_can_be_retried() {
    let disk = TinyDisk::mount(2 << 20);
    let (engine, mut model) = sparse(disk.path());
    for is_sweep in [true, false] {
        let before = files(&disk.path().join("values"));
        for left in (0..).step_by(4096) {
            disk.fill(left);
            let result =
                if is_sweep { engine.maintain().map(drop) } else { model.put(&engine, 0..30) };
            disk.free();
            model.check(&engine);
            let Err(error) = result else {
                assert!(left > 50_000, "{left} bytes were enough");
                break;
            };
            assert!(error.is_full(), "with {left} bytes left: {error}");
            assert_eq!(files(&disk.path().join("values")), before, "with {left} bytes left");
        }
    }
    drop(engine);
    model.check(&values::open(disk.path()));
}

#[test]
#[ignore = "needs root to mount a file system"]
fn failed_copy_to_several_files_leaves_none_of_them() {
    let disk = TinyDisk::mount(2 << 20);
    let (engine, model) = values::aging(disk.path());
    let before = files(&disk.path().join("values"));
    for left in (0..).step_by(4096) {
        engine.mark_unneeded(&[0]).unwrap();
        disk.fill(left);
        let result = engine.maintain();
        disk.free();
        model.check(&engine);
        let Err(error) = result else {
            assert!(left > 45_000, "{left} bytes were enough");
            break;
        };
        assert!(error.is_full(), "with {left} bytes left: {error}");
        assert_eq!(files(&disk.path().join("values")), before, "with {left} bytes left");
    }
    assert_eq!(files(&disk.path().join("values")).len(), before.len() + 2);
}

#[test]
#[ignore = "needs root to mount a file system"]
fn large_values_are_reclaimed_with_space_for_two_files() {
    let disk = TinyDisk::mount(2 << 20);
    let (engine, mut model) = sparse(disk.path());
    model.put(&engine, 60..250).unwrap();
    model.put(&engine, (0..250).step_by(5)).unwrap();
    model.keep(&engine, 0);
    disk.fill(120_000);
    engine.mark_unneeded(&[0]).unwrap();
    while engine.unmerged_bytes() > 0 && engine.reclaim().unwrap() {}
    assert!(engine.disk_bytes() < model.bytes() * 21 / 20, "{} bytes", engine.disk_bytes());
    model.check(&engine);
}

#[test]
fn scan_keeps_its_files_after_failed_run() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path()).unwrap();
    for byte in 0..4 {
        ingest(&engine, &rows(0..50, byte));
    }
    let all = std::ops::Bound::Unbounded;
    let given_up = |sink: &mut dyn remex_engine::RowSink| {
        for key in 0..500_u32 {
            sink.put(&key.to_be_bytes(), &[9; 1000])?;
        }
        // Compaction replaces the files that the open scan reads.
        while engine.maintain()? {}
        Err(EngineError::Io(io::ErrorKind::StorageFull.into()))
    };
    let mut scan = engine.scan(all, all, remex_engine::Direction::Forward);
    assert_eq!(scan.next().unwrap().unwrap().1[0], 3);
    let mut fill = given_up;
    assert!(engine.ingest(&mut fill).unwrap_err().is_full());
    assert_eq!(scan.map(|row| row.unwrap().1[0]).collect::<Vec<_>>(), [3; 49]);
    assert_eq!(values(&engine), [3; 50]);
    // After the next maintenance, the directory contains only files that belong to the store.
    engine.maintain().unwrap();
    let left = files(&directory.path().join("tables"));
    drop(engine);
    drop(open(directory.path()).unwrap());
    assert_eq!(files(&directory.path().join("tables")), left);
}

/// The storage library stores the number of sorted runs in one byte, and would lose all rows at 256
/// runs.
#[test]
fn runs_are_merged_before_limit() {
    // The test uses a file system in memory if possible, because it needs thousands of syncs.
    let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let engine = open(directory.path()).unwrap();
    for byte in 0..=255 {
        ingest(&engine, &rows(0..3, byte));
    }
    for byte in 0..50 {
        ingest(&engine, &rows(0..3, byte));
    }
    drop(engine);
    assert_eq!(values(&open(directory.path()).unwrap()), [49; 3]);
}
