//! Tests of the public interface: on a real directory, on a disk with faults, and for damaged
//! files.

mod basics;
mod crash_points;
mod crashes;
mod damage;
mod driver;
mod failures;
mod faulty_disk;
mod fixture;
mod full;
mod model;
mod salvage;
mod sequence;
mod start;
mod trimming;

use bytes::Bytes;
use remex_log::memory_disk::MemoryDisk;
use remex_log::{Disk, Log, LogEntry, LogError, OpenError, Options, Owner, RecoverySummary};

const OWNER: Owner = Owner { cluster: 0xc1, node: 0x0e };

/// The quick form of an exhaustive test takes one of this many cases. A prime does not fall into step with the
/// operations of the log or the bits of a byte.
const STRIDE: usize = 17;

/// Returns options with small segments, so that a short test needs several.
fn small(seed: u64) -> Options {
    Options { segment_bytes: Options::SEGMENT_BYTES_MIN, ..Options::new(OWNER, seed) }
}

fn open(disk: &MemoryDisk, seed: u64) -> Result<(Log<MemoryDisk>, RecoverySummary), OpenError> {
    Log::open(disk.clone(), small(seed))
}

/// Creates an entry with random data that depends on its index and term.
fn entry(index: u64, term: u64, bytes: usize) -> LogEntry {
    let mut rng = fastrand::Rng::with_seed(index << 32 | term);
    let data: Bytes = std::iter::repeat_with(|| rng.u8(..)).take(bytes).collect();
    LogEntry { index, term, kind: rng.u8(0..4), data }
}

/// Deletes all log segments that are no longer needed, but keeps at least `keep_bytes` bytes of log
/// records.
fn trim<D: Disk>(log: &mut Log<D>, up_to: u64, keep_bytes: u64) -> Result<(), LogError> {
    while let Some(job) = log.trim_job(up_to, keep_bytes) {
        let trimmed = job.run()?;
        drop(log.finish_trim(trimmed));
    }
    Ok(())
}

/// Returns all entries of a log.
fn everything<D: Disk>(log: &Log<D>) -> Vec<LogEntry> {
    log.read(log.first_index(), log.last_index() + 1, usize::MAX)
        .expect("the log reads what it holds")
}
