//! Tests of failed writes and syncs.

use remex_log::memory_disk::{MemoryDisk, Survivors};
use remex_log::{HardState, LogError};

use crate::{entry, everything, open};

#[test]
fn log_refuses_operations_after_disk_error() {
    for write in [true, false] {
        let disk = MemoryDisk::new(3);
        let (mut log, _) = open(&disk, 1).unwrap();
        if write {
            disk.fail_write_at(1)
        } else {
            disk.fail_sync_at(1)
        }
        let appended = log.append(None, &[entry(1, 1, 10)]);
        assert_eq!(appended.is_err(), write);
        if !write {
            assert!(matches!(log.sync(), Err(LogError::Io(_))));
        }
        let changes = disk.changes();
        assert!(matches!(log.sync(), Err(LogError::Poisoned)));
        assert!(matches!(log.append(None, &[entry(2, 1, 10)]), Err(LogError::Poisoned)));
        assert!(log.trim_job(1, 0).is_none());
        assert!(matches!(log.mark_synced(), Err(LogError::Poisoned)));
        assert!(matches!(log.read(1, 2, 0), Err(LogError::Poisoned)));
        assert!(log.spare_job().is_none());
        assert_eq!(disk.changes(), changes, "the disk is not used again");
    }
}

/// After a failed sync, the page cache contains data that the disk does not have. The log must not
/// return or acknowledge this data before it is durable.
#[test]
fn unsynced_data_is_rewritten_after_failed_sync() {
    for seed in 0..100 {
        let disk = MemoryDisk::new(seed);
        let (mut log, _) = open(&disk, 1).unwrap();
        log.append(None, &[entry(1, 1, 3000)]).unwrap();
        log.sync().unwrap();
        let vote = HardState { term: 2, vote: 3, commit: 1 };
        log.append(Some(vote), &[entry(2, 2, 3000)]).unwrap();
        disk.fail_sync_at(1);
        log.sync().unwrap_err();
        drop(log);
        disk.kill_process();
        let (log, recovered) = open(&disk, 2).unwrap();
        assert_eq!((recovered.last_index, recovered.hard_state), (2, vote));
        assert_eq!(recovered.truncated_tail, None);
        assert!(recovered.rewritten_bytes >= 4096);
        drop(log);
        disk.power_cut();
        let (log, recovered) = open(&disk, 3).unwrap();
        assert_eq!(recovered.hard_state, vote);
        assert_eq!(everything(&log), [entry(1, 1, 3000), entry(2, 2, 3000)]);
    }
}

/// Checks that the simulated disk loses data after a failed sync if the log does not write it
/// again.
#[test]
fn failed_sync_loses_data_without_rewrite() {
    let mut lost = 0;
    for seed in 0..100 {
        let disk = MemoryDisk::new(seed);
        let (mut log, _) = open(&disk, 1).unwrap();
        log.append(None, &[entry(1, 1, 3000)]).unwrap();
        disk.fail_sync_at(1);
        log.sync().unwrap_err();
        disk.drop_caches();
        disk.kill_process();
        lost += u64::from(open(&disk, 2).unwrap().1.last_index == 0);
    }
    assert!(lost > 50, "{lost} of 100");
}

#[test]
fn log_works_without_spare_file() {
    let disk = MemoryDisk::new(3);
    let (mut log, _) = open(&disk, 1).unwrap();
    disk.set_full(true);
    let job = log.spare_job().unwrap();
    assert!(matches!(job.run(), Err(LogError::Full(_))));
    disk.set_full(false);
    disk.fail_write_at(1);
    let job = log.spare_job().expect("the previous job was dropped");
    assert!(matches!(job.run(), Err(LogError::Io(_))));
    log.append(None, &[entry(1, 1, 10)]).unwrap();
    log.sync().unwrap();
    let spare = log.spare_job().unwrap().run().unwrap();
    log.add_spare(spare);
    assert_eq!(log.disk_bytes(), 2 * 16 * 1024);
}

/// After a failed sync of the directory, programs still see file names that the disk does not have.
/// The log must not acknowledge entries in such a file before its name is durable.
#[test]
fn file_names_are_synced_after_failed_sync() {
    let mut failures = 0;
    for nth in 1..=60 {
        let disk = MemoryDisk::new(nth);
        let (mut log, _) = open(&disk, 1).unwrap();
        disk.fail_sync_at(nth);
        let mut write = |index| {
            log.append(None, &[entry(index, 1, 3000)])?;
            log.sync()
        };
        failures += u64::from((1..=20).any(|index| write(index).is_err()));
        drop(log);
        disk.kill_process();
        let (mut log, _) = open(&disk, 2).unwrap();
        log.append(None, &[entry(log.last_index() + 1, 1, 10)]).unwrap();
        log.sync().unwrap();
        let expected = everything(&log);
        drop(log);
        disk.power_cut_with(Survivors::None, Survivors::None);
        assert_eq!(everything(&open(&disk, 3).unwrap().0), expected, "sync {nth} failed");
    }
    assert!(failures > 20, "only {failures} syncs failed");
}
