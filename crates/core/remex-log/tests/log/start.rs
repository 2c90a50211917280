//! Tests of logs that start after a given position: for a new cluster, or after a snapshot.

use remex_log::{HardState, Log, Position};

use crate::entry;
use crate::faulty_disk::FaultyDisk;
use crate::model::ExpectedLog;
use crate::sequence::{CrashKind, check_after_crash, options};

const SEGMENT_BYTES: u64 = 16 * 1024;

/// A log and its expected content.
struct Before {
    disk: FaultyDisk,
    log: Log<FaultyDisk>,
    expected_log: ExpectedLog,
}

impl Before {
    fn fresh(seed: u64) -> Self {
        let disk = FaultyDisk::new(seed);
        let (log, _) =
            Log::open(disk.clone(), options(SEGMENT_BYTES, 1)).expect("the disk has no fault");
        Self { disk, log, expected_log: ExpectedLog::new() }
    }

    fn append(&mut self, indexes: std::ops::RangeInclusive<u64>, term: u64) -> &mut Self {
        let entries: Vec<_> = indexes.map(|index| entry(index, term, 1500)).collect();
        let commit = self.expected_log.certain_index();
        let hard_state = Some(HardState { term, vote: 3, commit });
        self.expected_log
            .append(&mut self.log, hard_state, &entries)
            .expect("the disk has no fault");
        self
    }

    fn sync(&mut self) -> &mut Self {
        self.expected_log.sync(&mut self.log).expect("the disk has no fault");
        self
    }

    fn trim(&mut self, up_to: u64) -> &mut Self {
        self.expected_log.trim(&mut self.log, up_to, 0).expect("the disk has no fault");
        self
    }

    fn reopen(&mut self) -> &mut Self {
        self.log = Log::open(self.disk.clone(), options(SEGMENT_BYTES, 2)).expect("it opens").0;
        self.expected_log.recovered(&self.log);
        self
    }
}

/// Creates logs with different contents. They end before, at or after the position of the snapshot
/// (entry 40 of term 7), or have another history.
const BEFORE: &[fn(u64) -> Before] = &[
    Before::fresh,
    |seed| {
        let mut fresh = Before::fresh(seed);
        fresh.reopen();
        fresh
    },
    // The next two logs end before the snapshot. Their entries are synced completely or partly.
    |seed| {
        let mut log = Before::fresh(seed);
        log.append(1..=9, 1).sync();
        log
    },
    |seed| {
        let mut log = Before::fresh(seed);
        log.append(1..=5, 1).sync().append(6..=7, 2);
        log
    },
    // The last segment of this log is full, so the log needs a new segment to continue after the
    // snapshot.
    |seed| {
        let mut log = Before::fresh(seed);
        log.append(1..=1, 1).append(2..=2, 1).sync();
        log
    },
    // The next two logs end at the last entry of the snapshot or after it, but contain other
    // entries.
    |seed| {
        let mut log = Before::fresh(seed);
        log.append(1..=40, 6).sync();
        log
    },
    |seed| {
        let mut log = Before::fresh(seed);
        log.append(1..=45, 6).sync().append(44..=50, 8);
        log
    },
    // The next three logs were trimmed, just reopened, or started after another snapshot.
    |seed| {
        let mut log = Before::fresh(seed);
        log.append(1..=30, 4).sync().trim(25).append(31..=32, 5);
        log
    },
    |seed| {
        let mut log = Before::fresh(seed);
        log.append(1..=12, 4).reopen();
        log
    },
    |seed| {
        let mut log = Before::fresh(seed);
        let position = Position { index: 39, term: 6 };
        log.expected_log.start_after(&mut log.log, None, position).expect("the disk has no fault");
        log.append(40..=41, 6);
        log
    },
];

/// Positions after which a log can start: the first entry of a new cluster, or the last entry of a
/// snapshot.
const POSITIONS: [Position; 2] = [Position { index: 1, term: 1 }, Position { index: 40, term: 7 }];

/// Removes all entries of the log, so that it continues after the position.
fn start(before: &mut Before, position: Position) -> Result<(), remex_log::LogError> {
    let hard_state = HardState { term: position.term, vote: 0, commit: position.index };
    before.expected_log.start_after(&mut before.log, Some(hard_state), position)?;
    before.expected_log.sync(&mut before.log)
}

#[test]
fn log_starts_after_any_position() {
    for (before, position) in BEFORE.iter().flat_map(|before| POSITIONS.map(|at| (before, at))) {
        let mut log = before(1);
        start(&mut log, position).unwrap();
        for reopened in [false, true] {
            if reopened {
                log.disk.memory.power_cut();
                log.reopen();
            }
            let Position { index, term } = position;
            assert!(log.expected_log.matches(&log.log));
            assert_eq!((log.log.first_index(), log.log.last_index()), (index + 1, index));
            assert_eq!((log.log.term(index), log.log.term(index - 1)), (Some(term), None));
            assert_eq!(log.log.hard_state(), HardState { term, vote: 0, commit: index });
        }
        // The old segments are released, and the log accepts new entries.
        log.trim(0);
        assert!(log.log.disk_bytes() <= 3 * SEGMENT_BYTES, "{}", log.log.disk_bytes());
        log.append(position.index + 1..=position.index + 4, 9).sync();
        check_after_crash(&log.disk.memory, &log.expected_log, SEGMENT_BYTES);
    }
}

#[test]
fn crash_leaves_old_or_new_log() {
    let (mut ends, mut old, mut new) = (0, 0, 0);
    for (before, position) in BEFORE.iter().flat_map(|before| POSITIONS.map(|at| (before, at))) {
        for cut in 1.. {
            let mut log = before(cut);
            log.disk.memory.cut_power_at(cut);
            if start(&mut log, position).is_ok() {
                assert!(cut > 2, "a write and a sync at least");
                break;
            }
            for end in CrashKind::all() {
                let disk = end.of(&log.disk.memory);
                let (opened, _) = Log::open(disk.fork(), options(SEGMENT_BYTES, 5)).unwrap();
                let is_new = opened.last_index() == position.index
                    && opened.term(position.index) == Some(position.term);
                *(if is_new { &mut new } else { &mut old }) += 1;
                check_after_crash(&disk, &log.expected_log, SEGMENT_BYTES);
                ends += 1;
            }
        }
    }
    assert!(ends > 500 && old > 100 && new > 100, "{ends} {old} {new}");
}
