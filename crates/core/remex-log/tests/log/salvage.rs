//! Reads what is left of a damaged log.

use std::fs;

use remex_log::{FileDisk, Log, LogEntry, Options, Owner, SalvagedLog};

const BLOCK: usize = 4096;

fn entry(index: u64) -> LogEntry {
    LogEntry { index, term: 1, kind: 0, data: format!("entry {index}").into() }
}

/// Returns a segment with the entries 1 to 4, each in the block of its number, and the mark that they are synced.
fn segment() -> Vec<u8> {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let options =
        Options { segment_bytes: 32 << 10, ..Options::new(Owner { cluster: 1, node: 2 }, 3) };
    let (mut log, _) = Log::open(FileDisk::open(folder.path()).expect("the folder opens"), options)
        .expect("a new log opens");
    for index in 1..=4 {
        log.append(None, &[entry(index)]).expect("the entry is appended");
        log.sync().expect("the log syncs");
    }
    log.mark_synced().expect("the mark is written");
    fs::read(folder.path().join("0000000000000001.log")).expect("the segment exists")
}

/// Returns the readable indexes, and whether the end is lost.
fn salvage(segment: &[u8]) -> (Vec<u64>, bool) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    fs::write(folder.path().join("0000000000000001.log"), segment).expect("the segment is written");
    let log = SalvagedLog::open(&FileDisk::read_only(folder.path()).expect("the folder opens"))
        .expect("a damaged log opens");
    let entries: Vec<LogEntry> =
        log.read_after(0).flat_map(|entries| entries.expect("the file is readable")).collect();
    assert!(entries.iter().all(|read| *read == entry(read.index)));
    (entries.iter().map(|read| read.index).collect(), log.is_end_lost())
}

#[test]
fn any_flipped_bit_is_corrected() {
    let intact = segment();
    for position in (0..6 * BLOCK).filter(|position| position % BLOCK < 70) {
        let mut damaged = intact.clone();
        damaged[position] ^= 1 << (position % 8);
        assert_eq!(salvage(&damaged), (vec![1, 2, 3, 4], false), "byte {position}");
    }
}

#[test]
fn lost_block_costs_only_its_entries() {
    let without = |block: usize| {
        let mut damaged = segment();
        damaged[block * BLOCK..][..BLOCK].fill(0);
        salvage(&damaged)
    };
    assert_eq!(without(0), (vec![1, 2, 3, 4], false));
    assert_eq!(without(2), (vec![1, 3, 4], false));
    assert_eq!(without(4), (vec![1, 2, 3], true));
    assert_eq!(salvage(&segment()[..3 * BLOCK]), (vec![1, 2], true));
}
