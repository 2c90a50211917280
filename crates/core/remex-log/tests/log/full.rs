//! Tests of a log on a full disk, and of segments with different sizes.

use remex_log::memory_disk::MemoryDisk;
use remex_log::{Disk, FileDisk, HardState, Log, LogError, OpenError};

use crate::faulty_disk::FaultyDisk;
use crate::sequence::{Sequence, check_after_crash, options};
use crate::{STRIDE, entry, everything};

const SEGMENT_BYTES: u64 = 256 * 1024;

/// Number of entries that fill more than a quarter of the segment.
const ENTRIES: u64 = 20;

/// Creates a log with one segment and without spare files. Recovery copies all data to a new
/// segment only if at most a quarter of the old one is used. Here more is used, so recovery copies
/// only the last write, which may not be synced.
fn log_without_spare() -> MemoryDisk {
    let disk = MemoryDisk::new(7);
    let (mut log, _) = Log::open(disk.clone(), options(SEGMENT_BYTES, 1)).expect("it opens");
    for index in 1..=ENTRIES {
        log.append(None, &[entry(index, 1, 100)]).expect("the disk has no fault");
        log.sync().expect("the disk has no fault");
    }
    disk
}

fn used(disk: &MemoryDisk) -> u64 {
    let names = disk.list().expect("the disk has power");
    names.iter().map(|name| disk.bytes(name).expect("it is there").len() as u64).sum()
}

/// Opens the log while the disk has `free` bytes of free space.
fn open_with(disk: &MemoryDisk, free: u64) -> Result<Log<MemoryDisk>, OpenError> {
    disk.set_capacity(Some(used(disk) + free));
    let opened = Log::open(disk.clone(), options(SEGMENT_BYTES, 2));
    disk.set_capacity(None);
    let (log, recovered) = opened?;
    assert_eq!((recovered.last_index, recovered.truncated_tail), (ENTRIES, None));
    assert_eq!(everything(&log), (1..=ENTRIES).map(|i| entry(i, 1, 100)).collect::<Vec<_>>());
    Ok(log)
}

#[test]
fn log_opens_without_free_space() {
    let disk = log_without_spare();
    let names = disk.list().unwrap();
    for _ in 0..3 {
        let mut log = open_with(&disk, 0).unwrap();
        assert_eq!(disk.list().unwrap(), names);
        disk.set_full(true);
        log.mark_synced().unwrap();
        let next = entry(ENTRIES + 1, 1, 10);
        assert!(matches!(log.append(None, &[next]), Err(LogError::Full(_))));
        disk.set_full(false);
        disk.power_cut();
    }
    let mut log = open_with(&disk, 0).unwrap();
    log.append(None, &[entry(ENTRIES + 1, 1, 10)]).unwrap();
    log.sync().unwrap();
    assert_eq!(log.last_index(), ENTRIES + 1);
    drop(log);
    disk.power_cut();
    let (log, recovered) = Log::open(disk.clone(), options(SEGMENT_BYTES, 3)).unwrap();
    assert_eq!((log.last_index(), recovered.truncated_tail), (ENTRIES + 1, None));
    // Releasing old segments needs no space.
    let disk = log_without_spare();
    let mut log = open_with(&disk, 2 * 12288).unwrap();
    crate::trim(&mut log, ENTRIES - 1, 0).unwrap();
    disk.set_full(true);
    log.append(None, &[entry(ENTRIES + 1, 1, 10_000)]).unwrap();
}

/// A full disk has no space for a new segment. So recovery rewrites data in place that may exist
/// only in the page cache. Incomplete data after it is not overwritten.
#[test]
fn unsynced_data_is_rewritten_in_place_on_full_disk() {
    let (mut lost_cache, mut torn) = (0, 0);
    for seed in 0..200 {
        let disk = MemoryDisk::new(seed);
        let (mut log, _) = Log::open(disk.clone(), options(SEGMENT_BYTES, 1)).unwrap();
        log.append(None, &[entry(1, 1, 3000)]).unwrap();
        log.sync().unwrap();
        log.append(None, &[entry(2, 1, 3000), entry(3, 1, 9000)]).unwrap();
        if seed % 2 == 0 {
            disk.fail_sync_at(1);
            log.sync().unwrap_err();
        } else {
            disk.fail_write_at(1);
            log.append(None, &[entry(4, 1, 9000)]).unwrap_err();
        }
        disk.kill_process();
        disk.set_full(true);
        let dropped = disk.fork();
        dropped.drop_caches();
        let (dropped, _) = Log::open(dropped, options(SEGMENT_BYTES, 2)).unwrap();
        lost_cache += u32::from(dropped.last_index() == 1);
        let (log, recovered) = Log::open(disk.clone(), options(SEGMENT_BYTES, 2)).unwrap();
        let last = log.last_index();
        assert!(last >= 3 && recovered.rewritten_bytes >= 3 * 4096, "{last}");
        torn += u32::from(recovered.truncated_tail.is_some());
        drop(log);
        disk.power_cut();
        let (mut log, _) = Log::open(disk.clone(), options(SEGMENT_BYTES, 3)).unwrap();
        assert_eq!(log.last_index(), last);
        disk.set_full(false);
        log.append(None, &[entry(last + 1, 2, 100)]).unwrap();
        log.sync().unwrap();
        disk.power_cut();
        let (log, recovered) = Log::open(disk.clone(), options(SEGMENT_BYTES, 4)).unwrap();
        assert_eq!((log.last_index(), recovered.truncated_tail), (last + 1, None));
    }
    assert!(lost_cache > 50 && torn > 30, "{lost_cache} {torn}");
}

#[test]
fn small_free_space_is_used_for_votes() {
    let disk = log_without_spare();
    let mut log = open_with(&disk, 12288 + 64 * 1024).unwrap();
    assert_eq!(votes_until_full(&disk, &mut log), 16);
    log.sync().unwrap();
    assert_eq!(log.hard_state(), HardState { term: 16, vote: 1, commit: ENTRIES });
}

/// Appends votes to a log on a full disk until no more fits. Each vote takes one block of 4 KiB.
fn votes_until_full(disk: &MemoryDisk, log: &mut Log<MemoryDisk>) -> u64 {
    disk.set_full(true);
    let vote = |term| HardState { term, vote: 1, commit: ENTRIES };
    (1..).take_while(|&term| log.append(Some(vote(term)), &[]).is_ok()).last().unwrap_or(0)
}

#[test]
fn spare_files_of_any_size_are_used() {
    // The spare files have the usual size, a smaller one, a larger one, and the minimum size.
    for (spare_bytes, votes) in [(262144, 61), (32768, 5), (1 << 20, 253), (12288, 0)] {
        let disk = log_without_spare();
        disk.put("0000000000000009.spare", vec![0xa5; spare_bytes]);
        let mut log = open_with(&disk, 0).unwrap();
        assert_eq!(votes_until_full(&disk, &mut log), votes, "{spare_bytes}");
        assert!(disk.list().unwrap().iter().all(|name| name.ends_with(".log")));
    }
    // On a full disk, recovery deletes spare files that are too small for a log segment.
    for (free, segments) in [(0, 1), (4096, 2)] {
        let disk = log_without_spare();
        disk.put("0000000000000009.spare", vec![0xa5; 8192]);
        open_with(&disk, free).unwrap();
        assert_eq!(disk.list().unwrap().len(), segments);
    }
}

#[test]
fn new_log_needs_space_for_segment() {
    let disk = MemoryDisk::new(1);
    let error = open_with(&disk, SEGMENT_BYTES - 1).unwrap_err();
    assert!(!error.is_damage());
    let text = error.to_string();
    let OpenError::Full { directory, bytes, source } = error else { panic!("{error}") };
    assert_eq!((directory.as_str(), bytes), ("a directory in memory", SEGMENT_BYTES));
    assert!(
        source.is_full() && text.contains("262144 bytes") && text.contains(&directory),
        "{text}"
    );
    assert_eq!(disk.list().unwrap(), [""; 0], "the failed start leaves no files");
    // Files of an earlier failed attempt must not prevent the start.
    disk.put("0000000000000003.spare", vec![0; 40_000]);
    disk.set_capacity(Some(SEGMENT_BYTES));
    let (log, _) = Log::open(disk.clone(), options(SEGMENT_BYTES, 1)).unwrap();
    assert_eq!((log.last_index(), log.disk_bytes()), (0, SEGMENT_BYTES));
}

/// After a crash at any moment, an existing log opens on a disk without free space, even after more
/// crashes.
fn check_start_on_full_disk(stride: usize) {
    let (mut opened, mut refused) = (0, 0);
    for segment_bytes in [16 * 1024, 40 * 1024] {
        for cut in (1..).step_by(stride) {
            let disk = FaultyDisk::new(cut);
            disk.memory.cut_power_at(cut);
            let mut sequence = Sequence::new(disk.clone(), segment_bytes);
            if sequence.run().is_ok() {
                break;
            }
            disk.memory.power_cut();
            disk.memory.set_full(true);
            let is_there = disk
                .memory
                .list()
                .expect("the disk has power")
                .iter()
                .any(|name| name.ends_with(".log"));
            match Log::open(disk.memory.fork(), options(segment_bytes, 600)) {
                Ok((log, _)) => {
                    sequence.expected_log.clone().recovered(&log);
                    opened += 1;
                    opened += ends_in_opening(&disk.memory, &sequence, segment_bytes);
                }
                Err(OpenError::Full { .. }) if !is_there => refused += 1,
                Err(error) => panic!("{error}"),
            }
            disk.memory.set_full(false);
            check_after_crash(&disk.memory, &sequence.expected_log, segment_bytes);
        }
    }
    assert!(opened > 2000 / stride as u64 && refused > 2 / stride, "{opened} {refused}");
}

#[test]
fn log_opens_on_full_disk_after_some_crashes() {
    check_start_on_full_disk(STRIDE);
}

#[test]
#[ignore = "slow"]
fn crashed_log_opens_on_full_disk() {
    check_start_on_full_disk(1);
}

/// Repeats the start on a full disk with a power failure at each of its changes.
fn ends_in_opening(disk: &MemoryDisk, sequence: &Sequence, segment_bytes: u64) -> u64 {
    for cut in 1.. {
        let disk = disk.fork();
        disk.cut_power_at(cut);
        if Log::open(disk.clone(), options(segment_bytes, 700)).is_ok() {
            return cut - 1;
        }
        disk.power_cut();
        let (log, _) = Log::open(disk.clone(), options(segment_bytes, 701)).expect("it opens");
        sequence.expected_log.clone().recovered(&log);
    }
    unreachable!("opening a log ends")
}

#[test]
fn segment_size_may_change_between_starts() {
    let sizes = [256, 16, 1024, 20, 256, 64, 4096, 16, 256].map(|kib| kib * 1024);
    for lost_power in [false, true] {
        let disk = MemoryDisk::new(3);
        let mut expected = Vec::new();
        for (run, &size) in sizes.iter().enumerate() {
            let run = run as u64;
            let (mut log, _) = Log::open(disk.clone(), options(size, run)).unwrap();
            assert_eq!(everything(&log), expected);
            let bytes = usize::try_from(log_entry_bytes(size)).unwrap();
            for bytes in [bytes, 10, 3000, bytes / 2] {
                let new = entry(log.last_index() + 1, run + 1, bytes);
                log.append(None, std::slice::from_ref(&new)).unwrap();
                log.sync().unwrap();
                expected.push(new);
            }
            if let Some(job) = log.spare_job() {
                log.add_spare(job.run().unwrap());
            }
            drop(log);
            if lost_power {
                disk.power_cut();
            }
        }
        // Trimming the log must also delete the large segment files of earlier runs.
        let (mut log, _) = Log::open(disk.clone(), options(64 * 1024, 99)).unwrap();
        assert_eq!(everything(&log), expected);
        let last = log.last_index();
        crate::trim(&mut log, last - 1, 0).unwrap();
        assert!(log.disk_bytes() <= 1024 * 1024, "{}", log.disk_bytes());
        assert_eq!(everything(&log).last(), expected.last());
    }
}

#[test]
fn copied_groups_fit_into_smaller_segments() {
    let disk = MemoryDisk::new(3);
    let (mut log, _) = Log::open(disk.clone(), options(1 << 20, 1)).unwrap();
    for index in 1..=40 {
        log.append(None, &[entry(index, 1, 100)]).unwrap();
        log.sync().unwrap();
    }
    let bytes = log.disk_bytes();
    drop(log);
    // Less than a quarter of the old segment is used, so recovery would copy all its data. But
    // these 160 KiB do not fit into a new segment of 64 KiB, so it copies only the last write.
    let (log, recovered) = Log::open(disk, options(64 * 1024, 2)).unwrap();
    assert_eq!((log.disk_bytes() - bytes, recovered.rewritten_bytes), (64 * 1024, 4096));
}

/// Returns the maximum size of an entry, but at most 100 KB.
fn log_entry_bytes(segment_bytes: u64) -> u64 {
    options(segment_bytes, 0).entry_bytes_max().min(100_000)
}

#[test]
fn file_disk_location_is_its_path() {
    let directory = tempfile::tempdir().unwrap();
    let disk = FileDisk::open(directory.path()).unwrap();
    assert_eq!(disk.location(), directory.path().display().to_string());
}
