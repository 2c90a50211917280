//! Runs a fixed sequence of log operations ([`crate::sequence`]) many times. Each time, a crash or
//! a disk error happens at another file operation.

use std::collections::BTreeMap;

use remex_log::memory_disk::MemoryDisk;
use remex_log::{Log, LogError, OpenError};

use crate::STRIDE;
use crate::faulty_disk::{Call, Fault, FaultyDisk};
use crate::sequence::{CrashKind, Failure, Sequence, check_after_crash, options};

/// The small segments have space for two writes, so that many operations start a new segment.
const SEGMENT_BYTES: [u64; 2] = [16 * 1024, 40 * 1024];

/// Runs all test operations on a log without a fault. Returns how often they changed files, and how
/// often they read.
fn calls(segment_bytes: u64) -> (u64, u64) {
    let mut sequence = Sequence::new(FaultyDisk::new(1), segment_bytes);
    sequence.run().expect("the disk has no fault");
    sequence.disk.calls()
}

fn check_crashes(stride: usize) {
    let mut ends = 0;
    for segment_bytes in SEGMENT_BYTES {
        let (changes, _) = calls(segment_bytes);
        assert!(changes > 250, "a sequence of {changes} changes");
        for cut in (1..=changes).step_by(stride) {
            let disk = FaultyDisk::new(cut);
            disk.memory.cut_power_at(cut);
            let mut sequence = Sequence::new(disk.clone(), segment_bytes);
            sequence.run().expect_err("the power is cut");
            assert!(disk.memory.is_powered_off());
            for end in CrashKind::all() {
                check_after_crash(&end.of(&disk.memory), &sequence.expected_log, segment_bytes);
                ends += 1;
            }
            let torn = disk.memory.fork();
            torn.power_cut();
            ends += ends_in_recovery(&torn, &sequence, segment_bytes);
        }
    }
    assert!(ends > 15_000 / stride as u64, "{ends}");
}

#[test]
fn log_recovers_from_every_kind_of_crash_at_some_calls() {
    check_crashes(STRIDE);
}

#[test]
#[ignore = "slow"]
fn log_recovers_from_every_kind_of_crash_at_every_call() {
    check_crashes(1);
}

/// Repeats the recovery of a log with a crash at each of its file changes.
fn ends_in_recovery(disk: &MemoryDisk, sequence: &Sequence, segment_bytes: u64) -> u64 {
    for cut in 1.. {
        let disk = disk.fork();
        disk.cut_power_at(cut);
        if Log::open(disk.clone(), options(segment_bytes, 800)).is_ok() {
            return cut - 1;
        }
        assert!(disk.is_powered_off());
        disk.power_cut();
        check_after_crash(&disk, &sequence.expected_log, segment_bytes);
    }
    unreachable!("opening a log ends")
}

fn check_disk_errors(stride: usize) {
    let mut hits: BTreeMap<Call, usize> = BTreeMap::new();
    for segment_bytes in SEGMENT_BYTES {
        let (changes, _) = calls(segment_bytes);
        for nth in (1..=changes).step_by(stride) {
            let disk = FaultyDisk::new(nth);
            disk.fail_change_at(nth, Fault::Broken);
            let mut sequence = Sequence::new(disk.clone(), segment_bytes);
            let result = sequence.run();
            let failed_call = disk.failed_call().expect("a call failed");
            *hits.entry(failed_call.call).or_default() += 1;
            match result {
                Err(Failure::Open(error)) => {
                    assert!(matches!(error, OpenError::Io(_)) && !error.is_damage(), "{error}");
                }
                Err(Failure::Log(error)) => {
                    assert!(!error.is_damage(), "{error}");
                    let LogError::Io(failure) = error else { panic!("{error}") };
                    assert_eq!(failure.offset, failed_call.offset, "{failure}");
                    assert_poisoned_or_unchanged(&mut sequence);
                }
                Ok(()) => panic!("the error of {failed_call:?} was ignored"),
            }
            for end in CrashKind::AFTER_A_FAILURE {
                check_after_crash(&end.of(&disk.memory), &sequence.expected_log, segment_bytes);
            }
        }
    }
    assert!(hits.len() == 6 && hits.values().all(|count| *count > 5 / stride), "{hits:?}");
}

#[test]
fn disk_error_at_some_calls_is_reported() {
    check_disk_errors(STRIDE);
}

#[test]
#[ignore = "slow"]
fn disk_error_at_every_call_is_reported() {
    check_disk_errors(1);
}

/// After a failed background job, the log must be unchanged. After any other error, it must refuse
/// all operations.
fn assert_poisoned_or_unchanged(sequence: &mut Sequence) {
    let changes = sequence.disk.memory.changes();
    let log = sequence.log.as_mut().expect("it was open");
    if sequence.disk.without_counting(|| log.read(1, 1, 0).is_ok()) {
        assert!(sequence.disk.without_counting(|| sequence.expected_log.matches(log)));
        return;
    }
    assert!(matches!(log.sync(), Err(LogError::Poisoned)));
    assert!(matches!(log.append(None, &[]), Err(LogError::Poisoned)));
    assert!(matches!(log.mark_synced(), Err(LogError::Poisoned)));
    assert!(log.trim_job(u64::MAX, 0).is_none() && log.spare_job().is_none());
    assert_eq!(sequence.disk.memory.changes(), changes, "the disk is not used again");
}

fn check_full_disk(stride: usize) {
    let (mut refusals, mut poisoned) = (0, 0);
    for segment_bytes in SEGMENT_BYTES {
        let (changes, _) = calls(segment_bytes);
        for nth in (1..=changes).step_by(stride) {
            let disk = FaultyDisk::new(nth);
            disk.fail_change_at(nth, Fault::Full);
            let mut sequence = Sequence::new(disk.clone(), segment_bytes);
            let result = sequence.run();
            let failed_call = disk.failed_call().expect("a call failed");
            refusals += sequence.refusals;
            match result {
                Ok(()) => {
                    assert!(!failed_call.is_live(), "the error of {failed_call:?} was ignored")
                }
                Err(Failure::Open(error)) => {
                    assert!(matches!(error, OpenError::Io(_)), "{error}");
                    assert!(
                        failed_call.is_live() || failed_call.call == Call::Remove,
                        "{failed_call:?}: {error}"
                    );
                }
                Err(Failure::Log(error)) => {
                    assert!(matches!(error, LogError::Io(_)), "{error}");
                    assert!(failed_call.is_live(), "{failed_call:?}: {error}");
                    assert_poisoned_or_unchanged(&mut sequence);
                    poisoned += 1;
                }
            }
            for end in CrashKind::AFTER_A_FAILURE {
                check_after_crash(&end.of(&disk.memory), &sequence.expected_log, segment_bytes);
            }
        }
    }
    assert!(refusals > 50 / stride && poisoned > 50 / stride, "{refusals} {poisoned}");
}

#[test]
fn full_disk_at_some_calls_is_handled() {
    check_full_disk(STRIDE);
}

#[test]
#[ignore = "slow"]
fn full_disk_at_every_call_is_handled() {
    check_full_disk(1);
}

fn check_progress_after_full_disk(stride: usize) {
    let mut refusals = 0;
    for segment_bytes in SEGMENT_BYTES {
        let (changes, _) = calls(segment_bytes);
        for nth in (1..=changes).step_by(stride) {
            let disk = FaultyDisk::new(nth);
            disk.memory.set_full_at(nth);
            let mut sequence = Sequence::new(disk.clone(), segment_bytes);
            sequence.run().expect("a full disk stops no operation permanently");
            refusals += sequence.refusals;
            disk.memory.set_full(false);
            check_after_crash(&disk.memory, &sequence.expected_log, segment_bytes);
        }
    }
    assert!(refusals > 100 / stride, "{refusals}");
}

#[test]
fn log_continues_after_disk_was_full_at_some_calls() {
    check_progress_after_full_disk(STRIDE);
}

#[test]
#[ignore = "slow"]
fn log_continues_after_disk_was_full() {
    check_progress_after_full_disk(1);
}

fn check_failed_reads(stride: usize) {
    let (mut in_open, mut in_read, mut spares) = (0, 0, 0);
    for segment_bytes in SEGMENT_BYTES {
        let (_, reads) = calls(segment_bytes);
        for nth in (1..=reads).step_by(stride) {
            let disk = FaultyDisk::new(nth);
            disk.fail_read_at(nth);
            let mut sequence = Sequence::new(disk.clone(), segment_bytes);
            let result = sequence.run();
            let failed_call = disk.failed_call().expect("a call failed");
            let named =
                if failed_call.file.is_empty() { "the directory" } else { &failed_call.file };
            let failure = match result {
                Ok(()) => {
                    // An unreadable spare file is not an error, because the log never uses its content.
                    assert!(
                        failed_call.file.ends_with(".spare"),
                        "the error of {failed_call:?} was ignored"
                    );
                    spares += 1;
                    continue;
                }
                Err(Failure::Open(error)) => {
                    assert!(error.is_damage(), "{error}");
                    in_open += 1;
                    match error {
                        OpenError::Read(failure) => failure,
                        other => panic!("{other}"),
                    }
                }
                Err(Failure::Log(error)) => {
                    assert!(error.is_damage(), "{error}");
                    in_read += 1;
                    let log = sequence.log.as_ref().expect("it is open");
                    assert!(sequence.expected_log.matches(log), "the log is unchanged");
                    match error {
                        LogError::Read(failure) => failure,
                        other => panic!("{other}"),
                    }
                }
            };
            assert_eq!((failure.file.as_str(), failure.is_full()), (named, false));
            assert_eq!(
                (failure.offset, failure.action == "read"),
                (failed_call.offset, failed_call.offset.is_some())
            );
            let place = failed_call.offset.map(|offset| format!("{named} at offset {offset}:"));
            assert!(place.is_none_or(|place| failure.to_string().contains(&place)), "{failure}");
            check_after_crash(
                &CrashKind::Kill.of(&disk.memory),
                &sequence.expected_log,
                segment_bytes,
            );
        }
    }
    assert!(
        in_open > 50 / stride && in_read > 20 / stride && spares > 5 / stride,
        "{in_open} {in_read} {spares}"
    );
}

#[test]
fn failure_of_some_reads_is_reported() {
    check_failed_reads(STRIDE);
}

#[test]
#[ignore = "slow"]
fn every_failed_read_is_reported() {
    check_failed_reads(1);
}
