//! Tests of the log without faults.

use std::fs;

use remex_log::memory_disk::{MemoryDisk, Survivors};
use remex_log::{
    Disk, FileDisk, HardState, Log, LogError, OpenError, Options, Owner, Position, ReadOnlyLog,
};

use crate::{OWNER, entry, everything, open, small, trim};

fn vote(term: u64, commit: u64) -> HardState {
    HardState { term, vote: 2, commit }
}

/// Appends entries and syncs each of them.
fn fill<D: Disk>(log: &mut Log<D>, indexes: std::ops::RangeInclusive<u64>, term: u64) {
    for index in indexes {
        log.append(None, &[entry(index, term, 700)]).expect("the disk has no fault");
        log.sync().expect("the disk has no fault");
    }
}

#[test]
fn real_directory_returns_written_entries() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_owned();
    let options = |seed| Options { segment_bytes: 256 * 1024, ..Options::new(OWNER, seed) };
    let mut expected = Vec::new();
    for run in 0..5 {
        let disk = FileDisk::open(&path).unwrap();
        let (mut log, recovered) = Log::open(disk, options(run)).unwrap();
        assert_eq!(recovered.truncated_tail, None);
        assert_eq!(everything(&log), expected);
        let next = recovered.last_index + 1;
        let new: Vec<_> = (next..next + 100).map(|index| entry(index, run + 1, 3000)).collect();
        log.append(Some(vote(run + 1, recovered.last_index)), &new).unwrap();
        if let Some(job) = log.spare_job() {
            assert!(log.spare_job().is_none(), "one spare file is being created");
            log.add_spare(job.run().unwrap());
        }
        log.sync().unwrap();
        log.mark_synced().unwrap();
        expected.extend(new);
        assert_eq!(everything(&log), expected);
    }
    let (mut log, recovered) = Log::open(FileDisk::open(&path).unwrap(), options(9)).unwrap();
    assert_eq!(recovered.hard_state, vote(5, 400));
    assert_eq!((recovered.first_index, recovered.last_index, recovered.last_term), (1, 500, 5));
    let before = log.disk_bytes();
    trim(&mut log, 450, 0).unwrap();
    assert!(log.first_index() > 300 && log.first_index() <= 451);
    assert!(log.disk_bytes() < before / 2);
    assert_eq!(log.term(450), Some(5));
    let on_disk: u64 =
        std::fs::read_dir(&path).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).sum();
    assert_eq!(on_disk, log.disk_bytes());
}

#[test]
fn conflicting_entries_are_replaced() {
    let disk = MemoryDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    fill(&mut log, 1..=20, 1);
    log.append(Some(vote(3, 4)), &[entry(12, 3, 10), entry(13, 3, 10)]).unwrap();
    log.sync().unwrap();
    for run in 2..4 {
        let read = everything(&log);
        let expected: Vec<_> = (1..=11)
            .map(|index| entry(index, 1, 700))
            .chain([entry(12, 3, 10), entry(13, 3, 10)])
            .collect();
        assert_eq!(read, expected);
        assert_eq!((log.term(11), log.term(12), log.term(14)), (Some(1), Some(3), None));
        disk.power_cut();
        log = open(&disk, run).unwrap().0;
    }
}

/// The entry is larger than one read of the recovery.
#[test]
fn entry_may_have_several_megabytes() {
    let disk = MemoryDisk::new(1);
    let options = |seed| Options { segment_bytes: 4 << 20, ..small(seed) };
    let (mut log, _) = Log::open(disk.clone(), options(1)).unwrap();
    let expected = [entry(1, 1, 10), entry(2, 1, 3 << 20), entry(3, 1, 10), entry(4, 1, 2 << 20)];
    for entry in &expected {
        log.append(None, std::slice::from_ref(entry)).unwrap();
        log.sync().unwrap();
    }
    for run in 2..4 {
        disk.power_cut();
        let (log, _) = Log::open(disk.clone(), options(run)).unwrap();
        assert_eq!(everything(&log), expected);
    }
}

#[test]
fn read_respects_limit_but_returns_one_entry() {
    let disk = MemoryDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    fill(&mut log, 1..=30, 1);
    assert_eq!(log.read(5, 5, 0).unwrap(), []);
    assert_eq!(log.read(5, 20, 0).unwrap(), [entry(5, 1, 700)]);
    assert_eq!(log.read(5, 20, 2100).unwrap().len(), 3);
    assert_eq!(log.read(5, 20, 2099).unwrap().len(), 2);
    assert_eq!(log.read(5, 20, usize::MAX).unwrap().len(), 15);
    assert!(matches!(log.read(5, 32, 0), Err(LogError::OutOfRange { last: 30, .. })));
    assert!(matches!(log.read(0, 3, 0), Err(LogError::OutOfRange { first: 1, .. })));
}

#[test]
fn invalid_append_changes_nothing() {
    let disk = MemoryDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    fill(&mut log, 1..=3, 1);
    let changes = disk.changes();
    let refused = |log: &mut Log<_>, entries: &[_]| log.append(None, entries).unwrap_err();
    assert!(matches!(
        refused(&mut log, &[entry(5, 1, 0)]),
        LogError::NotContiguous { index: 5, min: 1, max: 4 }
    ));
    assert!(matches!(
        refused(&mut log, &[entry(4, 1, 0), entry(6, 1, 0)]),
        LogError::NotContiguous { index: 6, min: 5, max: 5 }
    ));
    let max = usize::try_from(small(0).entry_bytes_max()).unwrap();
    assert!(matches!(
        refused(&mut log, &[entry(4, 1, max + 1)]),
        LogError::EntryTooLarge { index: 4, .. }
    ));
    log.append(None, &[]).unwrap();
    assert_eq!((log.last_index(), disk.changes()), (3, changes));
    log.append(Some(vote(1, 1)), &[entry(4, 1, max)]).unwrap();
    assert_eq!(log.read(4, 5, 0).unwrap(), [entry(4, 1, max)]);
}

#[test]
fn trim_keeps_hard_state_and_reuses_files() {
    let disk = MemoryDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    log.append(Some(vote(7, 0)), &[]).unwrap();
    fill(&mut log, 1..=60, 7);
    trim(&mut log, 0, 0).unwrap();
    assert_eq!(log.first_index(), 1);
    trim(&mut log, 40, 0).unwrap();
    let first = log.first_index();
    assert!(first > 30 && first <= 41, "{first}");
    assert_eq!((log.term(first - 1), log.term(first - 2)), (Some(7), None));
    // One spare file is created in advance, and one is from a released segment.
    assert_eq!(disk.list().unwrap().iter().filter(|name| name.ends_with(".spare")).count(), 2);
    disk.power_cut();
    let (mut log, recovered) = open(&disk, 2).unwrap();
    assert_eq!((recovered.first_index, recovered.hard_state), (first, vote(7, 0)));
    assert_eq!(log.term(first - 1), Some(7));
    // The log reuses the file, and its old content must not reappear.
    fill(&mut log, 61..=80, 8);
    disk.power_cut();
    let (mut log, _) = open(&disk, 3).unwrap();
    assert_eq!((log.last_index(), everything(&log).len() as u64), (80, 81 - first));
    // All segments except the last one can be released.
    trim(&mut log, 80, 0).unwrap();
    assert_eq!(log.term(80), Some(8));
}

#[test]
fn snapshot_clears_log() {
    let disk = MemoryDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    fill(&mut log, 1..=20, 1);
    log.start_after(Some(vote(9, 1000)), Position { index: 1000, term: 9 }).unwrap();
    log.sync().unwrap();
    trim(&mut log, 1000, 0).unwrap();
    assert_eq!((log.first_index(), log.last_index()), (1001, 1000));
    fill(&mut log, 1001..=1005, 9);
    disk.power_cut();
    let (log, recovered) = open(&disk, 2).unwrap();
    assert_eq!((recovered.first_index, recovered.last_index), (1001, 1005));
    assert_eq!((recovered.hard_state, log.term(1000)), (vote(9, 1000), Some(9)));
}

#[test]
fn recovered_commit_index_is_limited_to_last_entry() {
    let disk = MemoryDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    fill(&mut log, 1..=3, 1);
    log.append(Some(vote(2, 5)), &[]).unwrap();
    log.sync().unwrap();
    disk.power_cut();
    assert_eq!(open(&disk, 2).unwrap().1.hard_state, vote(2, 3));
}

#[test]
fn append_succeeds_after_disk_was_full() {
    let disk = MemoryDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    disk.set_full(true);
    let mut index = 1;
    let full = loop {
        match log.append(None, &[entry(index, 1, 2000)]) {
            Ok(()) => index += 1,
            Err(error) => break error,
        }
    };
    assert!(matches!(full, LogError::Full(_)), "{full}");
    assert!(index > 1);
    log.sync().unwrap();
    assert_eq!(log.last_index(), index - 1, "reads and syncs still work");
    assert_eq!(everything(&log).len() as u64, index - 1);
    disk.set_full(false);
    log.append(None, &[entry(index, 1, 2000)]).unwrap();
    log.sync().unwrap();
    assert_eq!(log.last_index(), index);
}

#[test]
fn log_of_other_node_is_refused() {
    let disk = MemoryDisk::new(1);
    open(&disk, 1).unwrap();
    let changes = disk.changes();
    let other = Options { owner: Owner { cluster: 0xc1, node: 0xbad }, ..small(2) };
    let error = Log::open(disk.clone(), other).unwrap_err();
    let text = error.to_string();
    assert!(matches!(error, OpenError::Owner { .. }));
    assert!(text.contains("0000000000000bad") && text.contains("000000000000000e"), "{text}");
    assert_eq!(disk.changes(), changes);
}

#[test]
fn missing_segment_is_reported() {
    let disk = MemoryDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    fill(&mut log, 1..=20, 1);
    drop(log);
    // The end of a segment names the next one. Without a sync, a lost segment would not be noticed.
    disk.power_cut_with(Survivors::None, Survivors::None);
    let mut names: Vec<_> =
        disk.list().unwrap().into_iter().filter(|name| name.ends_with(".log")).collect();
    names.sort();
    assert!(names.len() >= 4);
    // A log without its oldest segment is valid, because the segment may have been released.
    for name in &names[1..] {
        let disk = disk.fork();
        disk.remove(name).unwrap();
        match open(&disk, 2).unwrap_err() {
            OpenError::Missing { file, .. } => assert_eq!(&file, name),
            other => panic!("{other}"),
        }
    }
}

#[test]
fn restarts_do_not_accumulate_segments() {
    let disk = MemoryDisk::new(1);
    let size = Options::SEGMENT_BYTES_MIN * 4;
    for run in 0..50 {
        let options = Options { segment_bytes: size, ..small(run) };
        let (mut log, recovered) = Log::open(disk.clone(), options).unwrap();
        assert_eq!(recovered.last_index, run / 10);
        if run % 10 == 9 {
            fill(&mut log, run / 10 + 1..=run / 10 + 1, 1);
        }
        assert!(log.disk_bytes() <= 3 * size, "{} bytes in run {run}", log.disk_bytes());
    }
}

#[test]
fn read_only_log_changes_no_files() {
    let folder = tempfile::tempdir().unwrap();
    let files = || {
        let entries = fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().path());
        let mut files: Vec<_> = entries.map(|path| (fs::read(&path).unwrap(), path)).collect();
        files.sort();
        files
    };
    let read_only = || FileDisk::read_only(folder.path()).unwrap();
    assert!(ReadOnlyLog::open(read_only(), small(1)).unwrap().is_none());
    assert!(files().is_empty());
    let (mut log, _) = Log::open(FileDisk::open(folder.path()).unwrap(), small(1)).unwrap();
    for index in 1..=40 {
        let hard_state = HardState { term: index / 10, vote: 1, commit: index / 2 };
        log.append(Some(hard_state), &[entry(index, index / 10, 1500)]).unwrap();
    }
    drop(log);
    let before = files();
    let read = ReadOnlyLog::open(read_only(), small(2)).unwrap().expect("there is a log");
    assert_eq!(files(), before);
    let (log, _) = Log::open(FileDisk::open(folder.path()).unwrap(), small(3)).unwrap();
    assert_eq!(everything(&read), everything(&log));
    assert_eq!((read.hard_state(), read.term(40)), (log.hard_state(), log.term(40)));
    let other = Options::new(Owner { cluster: 1, node: 1 }, 1);
    assert!(matches!(ReadOnlyLog::open(read_only(), other), Err(OpenError::Owner { .. })));
}

#[test]
fn enlarged_segment_keeps_large_entry_after_restart_with_small_segments() {
    let disk = MemoryDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    fill(&mut log, 1..=3, 1);
    let small_spare = log.spare_job().unwrap().run().unwrap();
    let large = [entry(4, 1, 3 * usize::try_from(small(0).entry_bytes_max()).unwrap())];
    log.enlarge_segments(large[0].data.len());
    log.add_spare(small_spare);
    log.append(None, &large).unwrap();
    log.sync().unwrap();
    drop(log);
    let (mut log, _) = open(&disk, 2).unwrap();
    fill(&mut log, 5..=50, 1);
    assert_eq!(log.read(4, 5, 0).unwrap(), large);
}
