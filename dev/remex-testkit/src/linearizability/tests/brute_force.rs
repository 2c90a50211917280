//! Compares the search with a simple algorithm that tries all orders and all subsets of unknown
//! writes.

use super::super::{check, check_revisions};
use super::*;

/// Creates a small history with random responses. Some of these histories are linearizable.
fn random_history(random: &mut fastrand::Rng) -> Vec<Event> {
    let values = ["a", "b", "c"];
    let count = random.usize(1..=6);
    let pick = |random: &mut fastrand::Rng| values[random.usize(..values.len())];
    let maybe = |random: &mut fastrand::Rng| random.bool().then(|| pick(random));
    (0..count)
        .map(|client| {
            let call_at = random.u64(0..8);
            let interval = (call_at, call_at + random.u64(0..4));
            let op = match random.u8(0..10) {
                0..=3 => Op::Get,
                4..=5 => put(pick(random)),
                6..=7 => Op::Delete,
                _ => swap(maybe(random), maybe(random)),
            };
            let result = match (&op, random.u8(0..10)) {
                (_, 0) => Outcome::Failed,
                (_, 1..=2) => Outcome::Unknown,
                (Op::Get, _) => maybe(random).map_or(ABSENT, found),
                (Op::CompareAndSet { .. }, 3..=5) => Outcome::Refused,
                (Op::CompareAndSet { .. }, _) => ACKED,
                (Op::Put { .. } | Op::Delete, 3..=5) => done(random.bool()),
                (Op::Put { .. } | Op::Delete, _) => ACKED,
            };
            event(client as u64, interval, op, result)
        })
        .collect()
}

/// Whether the operations have a linearizable order if the key starts with the value `state`.
fn has_valid_order(left: &[&Event], state: Option<&str>) -> bool {
    if left.iter().all(|event| event.result == Outcome::Unknown) {
        return true;
    }
    let ends = |event: &Event| match event.result {
        Outcome::Unknown => None,
        Outcome::Read(_) | Outcome::Written { .. } | Outcome::Refused | Outcome::Failed => {
            event.return_at
        }
    };
    (0..left.len()).any(|first| {
        let event = left[first];
        let rest: Vec<&Event> =
            left.iter().enumerate().filter(|(at, _)| *at != first).map(|(_, e)| *e).collect();
        let too_late = rest.iter().any(|other| ends(other).is_some_and(|end| end < event.call_at));
        !too_late && execute(event, state).is_some_and(|state| has_valid_order(&rest, state))
    })
}

/// Returns the value of the key after an operation, or `None` if the response of the operation is
/// impossible.
fn execute<'a>(event: &'a Event, state: Option<&'a str>) -> Option<Option<&'a str>> {
    let holds = match (&event.op, &event.result) {
        (Op::Get, Outcome::Read(found)) => {
            return (found.as_ref().map(|found| found.value.as_str()) == state).then_some(state);
        }
        (Op::Get, _) => return Some(state),
        (Op::CompareAndSet { expect, .. }, _) => expect.as_deref() == state,
        (Op::Put { .. } | Op::Delete, _) => true,
    };
    let after = if holds { event.writes()? } else { state };
    match &event.result {
        Outcome::Unknown => Some(after),
        Outcome::Refused => (!holds).then_some(state),
        Outcome::Written { existed, .. } => {
            let honest = existed.is_none_or(|existed| existed == state.is_some());
            (holds && honest).then_some(after)
        }
        Outcome::Read(_) | Outcome::Failed => None,
    }
}

#[test]
fn search_agrees_with_brute_force() {
    let mut legal = 0;
    let seeds = 30_000;
    for seed in 0..seeds {
        let history = random_history(&mut fastrand::Rng::with_seed(seed));
        let counts = |event: &&Event| {
            let silent = event.op == Op::Get && event.result == Outcome::Unknown;
            event.result != Outcome::Failed && !silent
        };
        let relevant: Vec<&Event> = history.iter().filter(counts).collect();
        let expected = has_valid_order(&relevant, None);
        let verdict = check(&history);
        let list: String = history.iter().map(|event| format!("{event}\n")).collect();
        assert_eq!(verdict.is_ok(), expected, "seed {seed}\n{list}\n{verdict:?}");
        legal += u64::from(expected);
        if let Err(violation) = verdict {
            let window: Vec<&Event> = violation.window.iter().filter(counts).collect();
            let proof = !has_valid_order(&window, None);
            assert!(
                proof,
                "seed {seed}: the reported events are linearizable\n{list}\n{violation}"
            );
        }
        // The responses of this test contain no revisions, so revisions cannot contradict each
        // other.
        assert!(check_revisions(&history).is_ok(), "seed {seed}\n{list}");
    }
    // The test is useful only if some of the random histories are linearizable and others are not.
    assert!(legal > seeds / 10 && legal < seeds * 9 / 10, "{legal} of {seeds} are legal");
}
