//! Histories with known violations, and similar histories without a violation.

use super::super::{check, check_revisions};
use super::*;

/// Checks that a history violates linearizability, and returns the report.
fn assert_violation(history: &[Event]) -> String {
    let violation = check(history).expect_err("the history is not linearizable");
    let report = violation.to_string();
    assert!(report.starts_with("key \"k\" is not linearizable"), "{report}");
    assert!(report.contains("<- does not fit"), "{report}");
    report
}

fn assert_linearizable(history: &[Event]) {
    if let Err(violation) = check(history) {
        panic!("{violation}");
    }
}

#[test]
fn stale_read_is_found() {
    let history = [
        event(1, (0, 1), put("a"), ACKED),
        event(1, (2, 3), put("b"), ACKED),
        event(2, (4, 5), Op::Get, found("a")),
    ];
    assert_violation(&history);
    // During the second write, both values are valid responses.
    let mut overlapping = history;
    overlapping[1].return_at = Some(5);
    assert_linearizable(&overlapping);
}

#[test]
fn read_of_older_value_after_newer_is_found() {
    let history = [
        event(1, (0, 1), put("a"), ACKED),
        event(1, (2, 9), put("b"), ACKED),
        event(2, (3, 4), Op::Get, found("b")),
        event(3, (5, 6), Op::Get, found("a")),
    ];
    assert_violation(&history);
}

#[test]
fn lost_acknowledged_write_is_found() {
    assert_violation(&[event(1, (0, 1), put("a"), ACKED), event(2, (2, 3), Op::Get, ABSENT)]);
    // A write without a response may be lost.
    assert_linearizable(&[
        event(1, (0, 1), put("a"), Outcome::Unknown),
        event(2, (2, 3), Op::Get, ABSENT),
    ]);
}

#[test]
fn write_applied_twice_is_found() {
    let twice = [
        event(1, (0, 1), put("a"), ACKED),
        event(2, (2, 3), put("b"), ACKED),
        event(3, (4, 5), Op::Get, found("b")),
        event(3, (6, 7), Op::Get, found("a")),
    ];
    assert_violation(&twice);
    let mut unknown_once = twice;
    unknown_once[0].result = Outcome::Unknown;
    assert_linearizable(&unknown_once);
    let seen_twice = [
        event(1, (0, 1), put("a"), Outcome::Unknown),
        event(3, (2, 3), Op::Get, found("a")),
        event(2, (4, 5), put("b"), ACKED),
        event(3, (6, 7), Op::Get, found("a")),
    ];
    assert_violation(&seen_twice);
}

#[test]
fn read_of_unwritten_value_is_found() {
    let report = assert_violation(&[
        event(1, (0, 1), put("a"), ACKED),
        event(2, (2, 3), Op::Get, found("x")),
    ]);
    assert!(report.contains("nothing can have written \"x\""), "{report}");
}

#[test]
fn read_before_write_request_is_found() {
    assert_violation(&[event(2, (0, 1), Op::Get, found("a")), event(1, (2, 3), put("a"), ACKED)]);
}

#[test]
fn unknown_write_may_take_effect_late_or_never() {
    let late = [
        event(1, (0, 1), put("a"), Outcome::Unknown),
        event(2, (2, 3), put("b"), ACKED),
        event(2, (4, 5), Op::Get, found("b")),
        event(2, (6, 7), Op::Get, found("a")),
    ];
    assert_linearizable(&late);
    let mut too_early = late;
    too_early[0].call_at = 8;
    too_early[0].return_at = None;
    assert_violation(&too_early);
}

#[test]
fn failed_write_has_no_effect() {
    let history =
        [event(1, (0, 1), put("a"), Outcome::Failed), event(2, (2, 3), Op::Get, found("a"))];
    let report = assert_violation(&history);
    assert!(report.contains("failed"), "{report}");
    assert_linearizable(&[
        event(1, (0, 1), put("a"), Outcome::Failed),
        event(2, (2, 3), Op::Get, ABSENT),
    ]);
}

#[test]
fn wrong_refusal_is_found() {
    let refused = [
        event(1, (0, 1), put("a"), ACKED),
        event(2, (2, 3), swap(Some("a"), Some("b")), Outcome::Refused),
    ];
    assert_violation(&refused);
    assert_violation(&[event(2, (2, 3), swap(None, Some("b")), Outcome::Refused)]);
    let mut with_reason = refused.to_vec();
    with_reason.push(event(3, (0, 9), put("c"), Outcome::Unknown));
    assert_linearizable(&with_reason);
}

#[test]
fn wrong_compare_and_set_success_is_found() {
    let two_winners = [
        event(1, (0, 5), swap(None, Some("a")), ACKED),
        event(2, (0, 5), swap(None, Some("b")), ACKED),
    ];
    assert_violation(&two_winners);
    let mut with_removal = two_winners.to_vec();
    with_removal.push(event(3, (0, 5), Op::Delete, done(true)));
    assert_linearizable(&with_removal);
}

#[test]
fn unknown_compare_and_set_needs_expected_value() {
    let history = [
        event(1, (0, 1), put("a"), ACKED),
        event(2, (2, 3), swap(Some("z"), Some("b")), Outcome::Unknown),
        event(3, (4, 5), Op::Get, found("b")),
    ];
    assert_violation(&history);
}

#[test]
fn wrong_existed_flag_is_found() {
    let existed = [event(1, (0, 1), put("a"), done(true))];
    assert_violation(&existed);
    let created_twice =
        [event(1, (0, 1), put("a"), done(false)), event(1, (2, 3), put("b"), done(false))];
    assert_violation(&created_twice);
    let nothing_to_delete =
        [event(1, (0, 1), put("a"), done(false)), event(1, (2, 3), Op::Delete, done(false))];
    assert_violation(&nothing_to_delete);
    let deleted_twice = [
        event(1, (0, 1), put("a"), done(false)),
        event(1, (2, 5), Op::Delete, done(true)),
        event(2, (2, 5), Op::Delete, done(true)),
    ];
    assert_violation(&deleted_twice);
    let deleted_once = [
        event(1, (0, 1), put("a"), done(false)),
        event(1, (2, 5), Op::Delete, done(true)),
        event(2, (2, 5), Op::Delete, done(false)),
    ];
    assert_linearizable(&deleted_once);
}

#[test]
fn keys_are_checked_separately() {
    let mut history =
        vec![event(1, (0, 1), put("a"), ACKED), event(2, (2, 3), Op::Get, found("a"))];
    let mut other = event(2, (2, 3), Op::Get, ABSENT);
    other.key = "other".to_owned();
    history.push(other);
    assert_linearizable(&history);
}

#[test]
fn report_omits_unneeded_operations() {
    let mut history = Vec::new();
    for n in 0..500 {
        let at = n * 10;
        history.push(event(1, (at, at + 1), put(&format!("v{n}")), ACKED));
        history.push(event(2, (at + 2, at + 3), Op::Get, found(&format!("v{n}"))));
    }
    history[601].result = found("v299");
    let violation = check(&history).expect_err("the history has a stale read");
    // The report of the violation contains only the outdated read and the write that the read has
    // missed.
    assert!(violation.window.len() <= 2, "{violation}");
    assert!(violation.window.contains(&history[601]), "{violation}");
    assert_eq!(violation.window[violation.stuck[0]], history[601], "{violation}");
}

#[test]
#[should_panic(expected = "returns before it is called")]
fn a_history_that_was_recorded_wrongly_has_no_verdict() {
    assert!(check(&[event(1, (2, 1), put("a"), ACKED)]).is_ok());
}

fn at(revision: u64) -> Outcome {
    Outcome::written(revision)
}

fn seen(value: &str, revision: u64) -> Outcome {
    Outcome::found(value, Some(revision))
}

fn assert_contradiction(history: &[Event], claim: &str) {
    let violation = check_revisions(history).expect_err("the history has a contradiction");
    assert!(violation.to_string().contains(claim), "{violation}");
}

#[test]
fn shared_revision_is_found() {
    let mut history = [event(1, (0, 9), put("a"), at(2)), event(2, (0, 9), put("b"), at(2))];
    assert_contradiction(&history, "two commands");
    // The operations of one batch have the same revision.
    history[1].client = 1;
    history[1].key = "other".to_owned();
    assert!(check_revisions(&history).is_ok());
}

#[test]
fn lower_revision_of_later_write_is_found() {
    let history = [event(1, (0, 1), put("a"), at(3)), event(2, (2, 3), put("b"), at(2))];
    assert_contradiction(&history, "called after");
    let overlapping = [event(1, (0, 2), put("a"), at(3)), event(2, (2, 3), put("b"), at(2))];
    assert!(check_revisions(&overlapping).is_ok());
    let seen_before = [
        event(1, (0, 9), put("a"), at(7)),
        event(2, (1, 2), Op::Get, seen("a", 7)),
        event(3, (3, 4), put("b"), at(6)),
    ];
    assert_contradiction(&seen_before, "called after");
}

#[test]
fn read_value_must_match_its_revision() {
    let history = [
        event(1, (0, 1), put("a"), at(2)),
        event(1, (2, 3), put("b"), at(3)),
        event(2, (4, 5), Op::Get, seen("a", 3)),
    ];
    assert_contradiction(&history, "wrote something other");
    assert_contradiction(&[event(2, (4, 5), Op::Get, seen("a", 3))], "nothing put it");
    // The write was applied twice, or the response contained a wrong revision.
    let twice = [event(1, (0, 1), put("a"), at(2)), event(2, (2, 3), Op::Get, seen("a", 3))];
    assert_contradiction(&twice, "written at revision 2");
    let too_soon = [event(2, (0, 1), Op::Get, seen("a", 2)), event(1, (2, 3), put("a"), at(2))];
    assert_contradiction(&too_soon, "before it was called");
}

#[test]
fn read_of_old_revision_is_found() {
    let stale = [
        event(1, (0, 1), put("a"), at(2)),
        event(1, (2, 3), put("b"), at(3)),
        event(2, (4, 5), Op::Get, seen("a", 2)),
    ];
    assert_contradiction(&stale, "although revision 3");
    let back = [
        event(1, (0, 1), put("a"), at(2)),
        event(1, (2, 9), put("b"), at(3)),
        event(2, (3, 4), Op::Get, seen("b", 3)),
        event(2, (5, 6), Op::Get, seen("a", 2)),
    ];
    assert_contradiction(&back, "although revision 3");
}

#[test]
fn missing_key_without_deletion_is_found() {
    let history = [
        event(1, (0, 1), Op::Delete, done(false)),
        event(1, (2, 3), put("a"), at(2)),
        event(2, (4, 5), Op::Get, ABSENT),
    ];
    assert_contradiction(&history, "nothing removed");
    let mut removed = history.to_vec();
    removed.push(event(3, (3, 9), Op::Delete, at(3)));
    assert!(check_revisions(&removed).is_ok());
    removed[3].result = Outcome::Unknown;
    assert!(check_revisions(&removed).is_ok());
    removed[3].call_at = 6;
    assert_contradiction(&removed, "nothing removed");
}

#[test]
fn unknown_write_has_only_one_revision() {
    let history = [
        event(1, (0, 1), put("a"), Outcome::Unknown),
        event(2, (2, 3), Op::Get, seen("a", 2)),
        event(2, (4, 5), Op::Get, seen("a", 2)),
    ];
    assert!(check_revisions(&history).is_ok());
    let mut twice = history.to_vec();
    twice[2].result = seen("a", 3);
    assert_contradiction(&twice, "two revisions");
    let mut taken = history.to_vec();
    taken.push(event(3, (0, 1), put("b"), at(2)));
    taken[3].key = "other".to_owned();
    assert_contradiction(&taken, "two commands");
}
