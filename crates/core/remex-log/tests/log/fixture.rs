//! Checks that the log can open files of format version 1, and that it still writes the same bytes.
//!
//! `format-1.hex` contains the files of a log. Each file starts with a line with its name and size.
//! The other lines have an offset and 32 bytes. Lines with only zeros are omitted.

use remex_log::memory_disk::MemoryDisk;
use remex_log::{Disk, HardState, Log, LogEntry, Position};

use crate::{entry, everything, open};

const FIXTURE: &str = include_str!("format-1.hex");
const LINE_BYTES: usize = 32;

fn vote(term: u64) -> HardState {
    HardState { term, vote: 0x0e, commit: 1 }
}

/// Writes a log with all record types, three segments and a spare file.
fn write(disk: &MemoryDisk) {
    let (mut log, _) = open(disk, 0x5eed).expect("the disk has no fault");
    let mut put = |hard_state: Option<HardState>, entries: &[LogEntry]| {
        log.append(hard_state, entries).expect("the disk has no fault");
        log.sync().expect("the disk has no fault");
    };
    put(Some(vote(1)), &[entry(1, 1, 20), entry(2, 1, 0), entry(3, 1, 20)]);
    put(Some(vote(2)), &[entry(3, 2, 5)]);
    put(None, &[entry(4, 2, 70)]);
    log.start_after(Some(vote(3)), Position { index: 9, term: 3 }).expect("the disk has no fault");
    log.append(None, &[entry(10, 3, 9)]).expect("the disk has no fault");
    log.sync().expect("the disk has no fault");
    log.append(None, &[entry(11, 3, 9)]).expect("the disk has no fault");
    log.sync().expect("the disk has no fault");
    log.mark_synced().expect("the disk has no fault");
}

fn check(log: &Log<MemoryDisk>) {
    assert_eq!(everything(log), [entry(10, 3, 9), entry(11, 3, 9)]);
    assert_eq!(log.hard_state(), vote(3));
    assert_eq!((log.term(9), log.first_index()), (Some(3), 10));
}

fn to_text(disk: &MemoryDisk) -> String {
    let mut text = String::new();
    let mut names = disk.list().expect("the disk has power");
    names.sort();
    for name in names {
        let bytes = disk.bytes(&name).expect("it is there");
        text.push_str(&format!("{name} {}\n", bytes.len()));
        for (line, chunk) in bytes.chunks(LINE_BYTES).enumerate() {
            if chunk.iter().any(|byte| *byte != 0) {
                let hex: String = chunk.iter().map(|byte| format!("{byte:02x}")).collect();
                text.push_str(&format!("{:05x} {hex}\n", line * LINE_BYTES));
            }
        }
    }
    text
}

fn from_text(text: &str) -> MemoryDisk {
    let disk = MemoryDisk::new(1);
    let mut file: Option<(&str, Vec<u8>)> = None;
    for line in text.lines() {
        let (left, right) = line.split_once(' ').expect("each line has two words");
        if left.contains('.') {
            if let Some((name, bytes)) = file.take() {
                disk.put(name, bytes);
            }
            file = Some((left, vec![0; right.parse().expect("a length")]));
            continue;
        }
        let offset = usize::from_str_radix(left, 16).expect("an offset");
        let (_, bytes) = file.as_mut().expect("the first line has a file name");
        for (position, byte) in bytes[offset..].iter_mut().take(right.len() / 2).enumerate() {
            *byte = u8::from_str_radix(&right[2 * position..2 * position + 2], 16).expect("hex");
        }
    }
    if let Some((name, bytes)) = file {
        disk.put(name, bytes);
    }
    disk
}

#[test]
fn version_1_files_can_be_opened() {
    let disk = from_text(FIXTURE);
    assert_eq!(to_text(&disk), FIXTURE);
    for seed in 2..5 {
        let (log, recovered) = open(&disk, seed).unwrap();
        assert_eq!(recovered.truncated_tail, None);
        check(&log);
        disk.power_cut();
    }
}

#[test]
fn new_files_have_version_1() {
    let disk = MemoryDisk::new(1);
    write(&disk);
    let text = to_text(&disk);
    // This file may only be rewritten for a new format version, and the old file must be kept too.
    assert!(text == FIXTURE, "the bytes differ from format-1.hex:\n{text}");
}
