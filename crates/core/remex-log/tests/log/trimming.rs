//! Tests for releasing old segments.

use std::sync::{Arc, Mutex};

use remex_log::memory_disk::MemoryDisk;
use remex_log::{FileDisk, HardState, Log, LogError, Options, Position};

use crate::sequence::options;
use crate::{entry, everything, open, small, trim};

/// Number of log entries that fit into a segment of the minimum size if each has its own block.
const GROUPS: u64 = 2;
const GROUP_BYTES: u64 = 4096;

/// Creates a log with entries that were written and synced one by one.
fn filled(disk: &MemoryDisk, entries: u64) -> Log<MemoryDisk> {
    let (mut log, _) = open(disk, 1).expect("the disk has no fault");
    for index in 1..=entries {
        log.append(None, &[entry(index, 1, 700)]).expect("the disk has no fault");
        log.sync().expect("the disk has no fault");
    }
    log
}

#[test]
fn trim_keeps_requested_bytes() {
    let disk = MemoryDisk::new(1);
    drop(filled(&disk, 25));
    for keep_bytes in (0..30 * GROUP_BYTES).step_by(1000) {
        let disk = disk.fork();
        let (mut log, _) = open(&disk, 2).unwrap();
        trim(&mut log, 25, keep_bytes).unwrap();
        let kept = everything(&log).len() as u64;
        assert!(kept == 25 || kept * GROUP_BYTES >= keep_bytes, "{kept} for {keep_bytes}");
        // Trimming deletes as many log segments as possible. Either only the last segment is left,
        // or deleting one more segment would leave fewer than `keep_bytes` bytes.
        assert!(
            kept <= GROUPS || kept.saturating_sub(GROUPS) * GROUP_BYTES < keep_bytes,
            "{kept} for {keep_bytes}"
        );
        assert!(log.trim_job(25, keep_bytes).is_none());
        disk.power_cut();
        let (again, recovered) = open(&disk, 3).unwrap();
        assert_eq!((recovered.first_index, everything(&again).len() as u64), (26 - kept, kept));
    }
}

#[test]
fn trim_keeps_entries_after_index() {
    let disk = MemoryDisk::new(1);
    let mut log = filled(&disk, 25);
    for up_to in 0..=25 {
        trim(&mut log, up_to, 4 * GROUP_BYTES).unwrap();
        let first = log.first_index();
        assert!(first <= up_to + 1 && first <= 22 && first + GROUPS > up_to.min(20), "{first}");
    }
}

#[test]
fn segment_is_released_only_by_finish_trim() {
    let disk = MemoryDisk::new(1);
    let mut log = filled(&disk, 9);
    let (before, bytes) = (everything(&log), log.disk_bytes());
    let job = log.trim_job(5, 0).unwrap();
    assert!(log.trim_job(5, 0).is_none(), "one job at a time");
    let trimmed = job.run().unwrap();
    assert!(log.trim_job(5, 0).is_none(), "the result of the job is missing");
    assert_eq!((everything(&log), log.disk_bytes()), (before.clone(), bytes));
    assert_eq!(disk.bytes("0000000000000001.log"), None);
    drop(log.finish_trim(trimmed));
    assert_eq!(everything(&log), before[2..]);
    // A trim job that was dropped can be requested again.
    drop(log.trim_job(5, 0).unwrap());
    assert_eq!(log.first_index(), 3);
    trim(&mut log, 5, 0).unwrap();
    assert_eq!((log.first_index(), log.term(4)), (5, Some(1)));
}

#[test]
fn invalid_entries_are_kept_until_sync() {
    for start in [false, true] {
        let disk = MemoryDisk::new(1);
        let mut log = filled(&disk, 9);
        if start {
            log.start_after(None, Position { index: 20, term: 3 }).unwrap();
        } else {
            log.append(None, &[entry(2, 2, 10)]).unwrap();
        }
        assert!(log.trim_job(1, u64::MAX).is_none());
        let synced = disk.fork();
        synced.power_cut_with(
            remex_log::memory_disk::Survivors::None,
            remex_log::memory_disk::Survivors::None,
        );
        assert_eq!(open(&synced, 2).unwrap().1.last_index, 9);
        log.sync().unwrap();
        // Segments without valid entries are released, even if the log must keep a minimum size for
        // lagging followers.
        trim(&mut log, 0, u64::MAX).unwrap();
        assert_eq!(log.first_index(), if start { 21 } else { 1 });
        trim(&mut log, 1, 0).unwrap();
        assert_eq!(log.disk_bytes() / 16384, 3, "the last segment and two spares");
    }
}

#[test]
fn number_of_spare_files_is_limited() {
    let disk = MemoryDisk::new(1);
    let mut log = filled(&disk, 9);
    let making = log.spare_job().unwrap();
    trim(&mut log, 2, 0).unwrap();
    assert_eq!(
        log.disk_bytes() / 16384,
        5,
        "the file is kept although a spare one is being created"
    );
    drop(making);
    let job = log.trim_job(4, 0).unwrap();
    assert!(log.spare_job().is_none(), "the trim job provides a spare file");
    drop(log.finish_trim(job.run().unwrap()));
    assert!(log.spare_job().is_none());
    assert_eq!(log.disk_bytes() / 16384, 5, "three segments and two spares");
    trim(&mut log, 9, 0).unwrap();
    assert_eq!(log.disk_bytes() / 16384, 3, "additional released files are deleted");
}

#[test]
fn appends_continue_while_segments_are_released() {
    const ENTRIES: u64 = 2000;
    let directory = tempfile::tempdir().unwrap();
    let open = |seed: u64| {
        let disk = FileDisk::open(directory.path()).unwrap();
        Log::open(disk, options(64 * 1024, 2 * seed)).unwrap().0
    };
    let log = Arc::new(Mutex::new(open(1)));
    let trimmer = {
        let log = Arc::clone(&log);
        let step = move || -> Result<bool, LogError> {
            let last = log.lock().unwrap().last_index();
            loop {
                let Some(job) = log.lock().unwrap().trim_job(last, 100_000) else { break };
                let trimmed = job.run()?;
                drop(log.lock().unwrap().finish_trim(trimmed));
            }
            let Some(job) = log.lock().unwrap().spare_job() else { return Ok(last == ENTRIES) };
            let spare = job.run()?;
            log.lock().unwrap().add_spare(spare);
            Ok(false)
        };
        std::thread::spawn(move || {
            while !step().unwrap() {
                std::thread::yield_now();
            }
        })
    };
    for index in 1..=ENTRIES {
        let mut log = log.lock().unwrap();
        let vote = HardState { term: 1, vote: 2, commit: index - 1 };
        log.append(Some(vote), &[entry(index, 1, 500)]).unwrap();
        if index % 10 == 0 {
            log.sync().unwrap();
        }
    }
    trimmer.join().unwrap();
    for log in [Arc::into_inner(log).unwrap().into_inner().unwrap(), open(2)] {
        let held = everything(&log);
        assert!((25..60).contains(&held.len()), "{} entries of a block each", held.len());
        let first = log.first_index();
        assert!(held.into_iter().eq((first..=ENTRIES).map(|index| entry(index, 1, 500))));
        assert!(log.disk_bytes() < 400_000, "{}", log.disk_bytes());
    }
}

#[test]
fn segments_grow_with_the_log_but_not_with_restarts() {
    const KIB: u64 = 1024;
    let disk = MemoryDisk::new(1);
    let growing = |seed| Options { grown_bytes: 128 * KIB, ..small(seed) };
    let add_spare = |log: &mut Log<MemoryDisk>| {
        let Some(job) = log.spare_job() else { return 0 };
        let before = log.disk_bytes();
        log.add_spare(job.run().unwrap());
        (log.disk_bytes() - before) / KIB
    };
    for seed in 1..10 {
        let (mut log, _) = Log::open(disk.clone(), growing(seed)).unwrap();
        add_spare(&mut log);
        assert_eq!(log.disk_bytes(), 32 * KIB);
    }
    let (mut log, _) = Log::open(disk.clone(), growing(10)).unwrap();
    let mut sizes = Vec::new();
    for index in 1..=70 {
        log.append(None, &[entry(index, 1, 700)]).unwrap();
        log.sync().unwrap();
        sizes.push(add_spare(&mut log));
    }
    sizes.retain(|size| *size > 0);
    assert_eq!(sizes, [32, 64, 128, 128, 128]);
    log.mark_synced().unwrap();
    let bytes = log.disk_bytes();
    drop(log);
    let (log, _) = Log::open(disk, growing(11)).unwrap();
    assert_eq!(everything(&log).len(), 70);
    assert!(log.disk_bytes() >= bytes - 128 * KIB, "{} of {bytes}", log.disk_bytes());
}

#[test]
fn growing_log_keeps_a_spare_file_on_a_full_disk() {
    let growing = |seed| Options { grown_bytes: 1 << 20, ..small(seed) };
    let disk = MemoryDisk::new(1);
    let (mut log, _) = Log::open(disk.clone(), growing(1)).unwrap();
    for index in 1..=12 {
        log.append(None, &[entry(index, 1, 700)]).unwrap();
        log.sync().unwrap();
        if let Some(job) = log.spare_job() {
            log.add_spare(job.run().unwrap());
        }
    }
    disk.set_full(true);
    for index in 13..=200 {
        log.append(None, &[entry(index, 1, 700)]).unwrap();
        log.sync().unwrap();
        // The entries of the previous segments are not needed as soon as a new one has started.
        if log.spare_job().is_some() {
            trim(&mut log, index, 0).unwrap();
        }
        if index % 50 == 0 {
            drop(log);
            log = Log::open(disk.clone(), growing(index)).unwrap().0;
            trim(&mut log, index, 0).unwrap();
        }
    }
    assert_eq!(log.last_index(), 200);
}
