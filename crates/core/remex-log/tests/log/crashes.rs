//! Compares a log with a model while random operations and crashes happen.

use remex_log::memory_disk::MemoryDisk;
use remex_log::{Log, LogError, OpenError};

use crate::driver::RandomDriver;
use crate::model::ExpectedLog;
use crate::{open, small};

/// Opens a log. Returns `None` if the planned power failure happens, and panics on all other
/// errors.
fn open_or_cut(disk: &MemoryDisk, seed: u64) -> Option<Log<MemoryDisk>> {
    match open(disk, seed) {
        Ok((log, _)) => Some(log),
        Err(OpenError::Io(_)) if disk.is_powered_off() => None,
        Err(error) => panic!("seed {seed}: {error}"),
    }
}

/// Runs random operations until the power fails, or up to `steps`.
fn drive(driver: &mut RandomDriver, log: &mut Log<MemoryDisk>, disk: &MemoryDisk, steps: u32) {
    for _ in 0..steps {
        match driver.step(log) {
            Ok(()) => {}
            // After a failed write, or a failed background job, the process must exit.
            Err(LogError::Io(_)) => return,
            Err(LogError::Read(_)) if disk.is_powered_off() => return,
            Err(error) => panic!("{error}"),
        }
    }
}

fn check_crash_at_every_change(seeds: u64) {
    for seed in 0..seeds {
        // The first run has no power failure. It counts the file changes, so that each later run
        // can fail at another one.
        let disk = MemoryDisk::new(seed);
        let mut driver = RandomDriver::new(seed);
        let (mut log, _) = open(&disk, seed).expect("the log opens");
        drive(&mut driver, &mut log, &disk, 60);
        let changes = disk.changes();
        assert!(changes > 60, "a run of {changes} changes");
        for cut in 1..=changes {
            let disk = MemoryDisk::new(seed << 32 | cut);
            let mut driver = RandomDriver::new(seed);
            disk.cut_power_at(cut);
            if let Some(mut log) = open_or_cut(&disk, seed) {
                drive(&mut driver, &mut log, &disk, 60);
            }
            assert!(disk.is_powered_off());
            disk.power_cut();
            crash_in_recovery(&disk, &driver.expected_log);
            let (log, _) = open(&disk, seed + 1).expect("the log opens");
            driver.expected_log.recovered(&log);
        }
    }
}

#[test]
fn log_recovers_from_crash_at_every_change_of_one_run() {
    check_crash_at_every_change(1);
}

#[test]
#[ignore = "slow"]
fn log_recovers_from_crash_at_every_change() {
    check_crash_at_every_change(12);
}

/// Repeats the recovery of a log with two power failures, at each of its file changes.
fn crash_in_recovery(disk: &MemoryDisk, expected_log: &ExpectedLog) {
    for cut in 1.. {
        let disk = disk.fork();
        disk.cut_power_at(cut);
        if open_or_cut(&disk, 77).is_some() {
            return;
        }
        disk.power_cut();
        disk.cut_power_at(cut + 1);
        // Both recoveries have the same random seed. Their checksum salts must still differ,
        // because a salt also depends on the old content of the segment file.
        drop(open_or_cut(&disk, 77));
        disk.power_cut();
        let (log, _) = open(&disk, 77).expect("the log opens after two crashes");
        expected_log.clone().recovered(&log);
    }
}

fn check_random_faults(seeds: u64) {
    let (mut lost, mut kept, mut lost_cache) = (0, 0, 0);
    for seed in 0..seeds {
        let disk = MemoryDisk::new(seed);
        let mut driver = RandomDriver::new(seed ^ 0x5eed);
        for sequence in 0..12 {
            plan_fault(&mut driver, &disk);
            if let Some(mut log) = try_open(&disk, seed * 100 + sequence) {
                driver.expected_log.recovered(&log);
                let steps = 10 + u32::try_from(driver.below(60)).expect("a small number");
                drive(&mut driver, &mut log, &disk, steps);
            }
            // Either the process is killed or the power fails.
            let process_only = driver.chance(40) && !disk.is_powered_off();
            if process_only {
                disk.kill_process();
                if driver.chance(30) {
                    disk.drop_caches();
                }
            } else {
                disk.power_cut();
            }
            let unsynced = driver.expected_log.possible.len() > 1;
            let before = driver.expected_log.now().clone();
            let (log, _) = open(&disk, seed * 100 + sequence + 50).expect("the log opens");
            driver.expected_log.recovered(&log);
            if unsynced && driver.expected_log.now() == &before {
                kept += 1
            } else {
                lost += 1
            }
            if driver.chance(50) {
                // All entries of an opened log must be durable, whatever the page cache contained.
                lost_cache += u64::from(process_only);
                drop(log);
                disk.power_cut();
                let (log, _) = open(&disk, seed * 100 + sequence + 70).expect("the log opens");
                driver.expected_log.recovered(&log);
            }
        }
    }
    assert!(lost > seeds && kept > seeds && lost_cache > seeds, "{lost} {kept} {lost_cache}");
}

#[test]
fn log_recovers_from_few_random_faults() {
    check_random_faults(30);
}

#[test]
#[ignore = "slow"]
fn log_recovers_from_random_faults() {
    check_random_faults(300);
}

fn plan_fault(driver: &mut RandomDriver, disk: &MemoryDisk) {
    let nth = 1 + driver.below(100);
    match driver.below(4) {
        0 => disk.cut_power_at(nth),
        1 => disk.fail_write_at(nth),
        2 => disk.fail_sync_at(1 + nth / 3),
        _ => {}
    }
}

/// Opens a log. Returns `None` if the planned fault happens.
fn try_open(disk: &MemoryDisk, seed: u64) -> Option<Log<MemoryDisk>> {
    match Log::open(disk.clone(), small(seed)) {
        Ok((log, _)) => Some(log),
        Err(OpenError::Io(_)) => None,
        Err(error) => panic!("seed {seed}: {error}"),
    }
}
