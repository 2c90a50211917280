//! Tests the limits of one history.

use super::*;

#[test]
fn history_older_than_the_limit_expires() {
    let retention = Retention { history_age_ms: 10_240, ..Retention::UNLIMITED };
    let mut history = History::new(Revision(1));
    for step in 1..=2000 {
        history.advance(Revision(1 + step), step * 100, &retention);
        let expected = step.saturating_sub(102) + 1;
        assert!(history.oldest().get().abs_diff(expected) <= 1, "step {step}: {history:?}");
    }
    assert!(history.marks.len() <= 104);
}

#[test]
fn history_above_the_size_limit_expires() {
    let retention = Retention { history_bytes_max: 102_400, ..Retention::UNLIMITED };
    let mut history = History::new(Revision(1));
    for step in 1..=10_000_u64 {
        history.add(70);
        history.advance(Revision(1 + step), 5, &retention);
        let kept = history.bytes - history.oldest.bytes;
        assert!(kept <= 102_400, "step {step} keeps {kept}");
        assert!(step < 1463 || kept >= 102_400 - 300, "step {step} keeps only {kept}");
    }
    assert!(history.marks.len() <= 1026);
}

#[test]
fn new_limit_keeps_its_number_of_revisions() {
    let mut history = History::new(Revision(1));
    for revision in 2..=2000 {
        history.advance(Revision(revision), 0, &Retention::default());
    }
    let retention = Retention { revisions_max: 1000, ..Retention::default() };
    history.advance(Revision(2000), 0, &retention);
    assert_eq!(history.oldest(), Revision(1001));
}

/// Returns a history with the revisions 1 to 10, 1000 to 1002, 5000, and 9000.
fn with_gaps() -> History {
    let mut history = History::new(Revision(1));
    for (last, next) in [(10, 1000), (1002, 5000), (5000, 9000)] {
        history.skip(Revision(last), Revision(next), 0);
    }
    history
}

#[test]
fn gaps_do_not_count_as_revisions_and_survive_encoding() {
    let mut history = with_gaps();
    let retention = Retention { revisions_max: 5, ..Retention::UNLIMITED };
    for (revision, oldest) in (9000..).zip([8, 9, 10, 1001, 1002, 9001]) {
        history.advance(Revision(revision), 0, &retention);
        assert_eq!(history.oldest(), Revision(oldest), "at {revision}");
        let mut row = Vec::new();
        history.encode(&mut Encoder::new(&mut row));
        assert_eq!(History::decode(&mut Decoder::new(row.into())).unwrap(), history);
    }
    assert!(!history.has_gaps());
}

#[test]
fn history_before_a_gap_expires_with_its_age() {
    let mut history = with_gaps();
    let retention = Retention { history_age_ms: 100, ..Retention::UNLIMITED };
    history.advance(Revision(9001), 99, &retention);
    assert_eq!(history.oldest(), Revision(1));
    let ends = [10, 11, 999, 1000, 5001].map(|it| history.end_of_gap(Revision(it)));
    assert_eq!(ends, [None, Some(1000), Some(1000), None, Some(9000)].map(|it| it.map(Revision)));
    history.advance(Revision(9002), 100, &retention);
    assert_eq!((history.oldest(), history.has_gaps()), (Revision(9000), false));
}

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Applies one log entry for each time in `times_ms`. Returns the oldest readable revision
/// after the last entry.
fn oldest_after(times_ms: impl IntoIterator<Item = u64>) -> Revision {
    let retention = Retention { history_age_ms: DAY_MS, ..Retention::UNLIMITED };
    let (mut history, mut before_ms, mut revision) = (History::new(Revision(1)), 0, 1);
    for now_ms in times_ms {
        revision += 1;
        history.adapt_marks(before_ms, now_ms, &retention);
        history.advance(Revision(revision), now_ms, &retention);
        before_ms = now_ms;
    }
    history.oldest()
}

/// Returns the times of `count` entries, one per minute.
fn minutes(start_ms: u64, count: u64) -> impl Iterator<Item = u64> {
    (0..count).map(move |minute| start_ms + minute * 60_000)
}

#[test]
fn clock_jump_drops_no_history() {
    let now_ms = 20_000 * DAY_MS;
    let hour = |start_ms| minutes(start_ms, 60);
    let jump = hour(now_ms).chain(hour(now_ms + 3 * DAY_MS)).chain(hour(now_ms + DAY_MS / 8));
    assert_eq!(oldest_after(jump), Revision(1), "the clock jumps by three days and back");
    for wrong_ms in [0, 50_000 * DAY_MS] {
        let corrected = hour(wrong_ms).chain(hour(now_ms));
        assert_eq!(oldest_after(corrected), Revision(1), "the clock was corrected from {wrong_ms}");
    }
    let two_leaders = (0..20).flat_map(|term| hour(now_ms + term % 2 * 3 * DAY_MS).take(30));
    assert_eq!(oldest_after(two_leaders), Revision(1), "two leaders have different clocks");
}

#[test]
fn history_before_a_clock_jump_still_expires() {
    let now_ms = 20_000 * DAY_MS;
    let day_after = minutes(now_ms, 60).chain(minutes(now_ms + 7 * DAY_MS, 24 * 60 + 10));
    let oldest = oldest_after(day_after).get();
    assert!((60..90).contains(&oldest), "{oldest}: entries before the jump are a day old");
}

#[test]
fn retention_of_zero_keeps_the_current_revision() {
    let retention = Retention { history_bytes_max: 0, history_age_ms: 0, ..Retention::UNLIMITED };
    let mut history = History::new(Revision(1));
    history.add(1);
    history.advance(Revision(2), 1000, &retention);
    assert_eq!(history.oldest(), Revision(2));
}
