//! Checks a whole history and explains violations.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::event::{Event, Outcome};
use super::model::{ABSENT, States};
use super::search::{DeadEnd, MEMORY_BYTES_MAX, SearchResult, search};

/// Up to this number of events, the report omits reads one by one while the rest still violates
/// linearizability. Each attempt needs a search.
const WINDOW_EVENTS_SHRUNK_MAX: usize = 400;

/// Limit for the searches that shorten the report about a linearizability violation, in bytes of memory.
/// After that, the shortest report so far is used.
const EXPLANATION_BYTES_MAX: usize = MEMORY_BYTES_MAX / 2;

/// A part of a history that is not linearizable. It belongs to one key.
#[derive(Clone, Debug)]
pub struct Violation {
    /// The key.
    pub key: String,
    /// Operations of the key that have no valid order, sorted by the time of their requests.
    /// Operations that do not matter for the violation are omitted. Empty if the search was
    /// aborted.
    pub window: Vec<Event>,
    /// Indexes in `window` of the operations that would have to come next in a valid order, but whose responses
    /// are impossible there.
    pub stuck: Vec<usize>,
    /// Explanation of the violation.
    pub explanation: String,
}

impl Violation {
    /// Returns whether the search was aborted. Then the history may be linearizable.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.window.is_empty()
    }
}

impl std::error::Error for Violation {}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "key {:?} is not linearizable: {}", self.key, self.explanation)?;
        for (position, event) in self.window.iter().enumerate() {
            let mark = if self.stuck.contains(&position) { "  <- does not fit" } else { "" };
            writeln!(formatter, "  {event}{mark}")?;
        }
        Ok(())
    }
}

/// Checks that a history is linearizable. No key exists at the beginning.
///
/// # Errors
/// Returns the first key whose operations have no valid order.
///
/// # Panics
/// Panics if an event is invalid: its response comes before its request, or does not fit the
/// operation.
pub fn check(events: &[Event]) -> Result<(), Violation> {
    let mut keys: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
    for event in events {
        keys.entry(&event.key).or_default().push(event);
    }
    for (key, events) in keys {
        let history = KeyHistory { key, states: States::of(events.iter().copied()), events };
        match history.search(&history.events, Start::Absent, &mut { MEMORY_BYTES_MAX }) {
            SearchResult::Linearizable => {}
            SearchResult::Impossible(stuck) => return Err(history.explain(stuck)),
            SearchResult::Undecided => return Err(history.undecided()),
        }
    }
    Ok(())
}

struct KeyHistory<'a> {
    key: &'a str,
    states: States<'a>,
    events: Vec<&'a Event>,
}

/// Possible values of a key at the beginning of the reported part of the history.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Start {
    Absent,
    Anything,
}

/// A part of a history that is not linearizable.
struct Window<'e> {
    events: Vec<&'e Event>,
    start: Start,
    stuck: DeadEnd,
}

impl KeyHistory<'_> {
    fn search(&self, events: &[&Event], start: Start, budget: &mut usize) -> SearchResult {
        let mut calls = self.states.calls(events.iter().copied().enumerate());
        if start == Start::Absent {
            return search(&calls, ABSENT, budget);
        }
        let mut furthest = SearchResult::Undecided;
        for state in self.states.all() {
            // The initial value can return, because a write of this value may follow.
            let needed_by = calls.needed_by.remove(&state);
            let result = search(&calls, state, budget);
            calls.needed_by.extend(needed_by.map(|needed_by| (state, needed_by)));
            match result {
                SearchResult::Impossible(stuck) => furthest = SearchResult::Impossible(stuck),
                decided => return decided,
            }
        }
        furthest
    }

    /// Returns the end of the longest possible order of these operations, if the search proves that
    /// no order of all of them is valid.
    fn fails(&self, events: &[&Event], start: Start, budget: &mut usize) -> Option<DeadEnd> {
        match self.search(events, start, budget) {
            SearchResult::Impossible(stuck) => Some(stuck),
            SearchResult::Linearizable | SearchResult::Undecided => None,
        }
    }

    fn undecided(&self) -> Violation {
        let count = self.events.len();
        let explanation = format!(
            "undecided, which counts as a failure: {count} operations have too many possible \
             orders; use more keys, or fewer operations with unknown outcome"
        );
        let key = self.key.to_owned();
        Violation { key, window: Vec::new(), stuck: Vec::new(), explanation }
    }

    /// Returns a simple violation: a read that returned a value before its write was requested.
    fn find_unwritten_value(&self) -> Option<Violation> {
        let (read, found) = self.events.iter().find_map(|read| match &read.result {
            Outcome::Read(Some(found)) if !self.can_be_written(&found.value, read) => {
                Some((*read, found))
            }
            _ => None,
        })?;
        let writers = |event: &&&Event| event.writes() == Some(Some(&found.value));
        let mut window: Vec<Event> =
            self.events.iter().filter(writers).map(|event| (*event).clone()).collect();
        window.push(read.clone());
        Some(Violation {
            key: self.key.to_owned(),
            stuck: vec![window.len() - 1],
            explanation: format!("nothing can have written {:?} by then", found.value),
            window,
        })
    }

    fn can_be_written(&self, value: &str, read: &Event) -> bool {
        self.events.iter().any(|event| {
            let effective = !matches!(event.result, Outcome::Failed | Outcome::Refused);
            let in_time = read.return_at.is_none_or(|return_at| event.call_at <= return_at);
            effective && in_time && event.writes() == Some(Some(value))
        })
    }

    /// Finds a short part of the history that still proves the violation. `stuck` is the position at which the search
    /// of the whole history ended.
    fn explain(&self, stuck: DeadEnd) -> Violation {
        if let Some(violation) = self.find_unwritten_value() {
            return violation;
        }
        self.shrink(stuck, &mut { EXPLANATION_BYTES_MAX })
    }

    fn shrink(&self, stuck: DeadEnd, budget: &mut usize) -> Violation {
        let whole = || self.events.iter().map(|event| (*event).clone()).collect();
        let (prefix, stuck) = self.shortest_prefix(budget).unwrap_or_else(|| (whole(), stuck));
        let prefix: Vec<&Event> = prefix.iter().collect();
        let window = Window { events: prefix, start: Start::Absent, stuck };
        let window = self.drop_beginning(window, budget);
        let Window { events, start, stuck } = self.drop_unneeded_reads(window, budget);
        let mut order: Vec<usize> = (0..events.len()).collect();
        order.sort_by_key(|position| events[*position].call_at);
        let next: BTreeSet<usize> = stuck.next.into_iter().collect();
        let stuck_at = order.iter().enumerate().filter(|(_, position)| next.contains(position));
        let begins = match start {
            Start::Absent => "the key starts absent",
            Start::Anything => "whatever the key held before",
        };
        let held = self.states.name(stuck.state);
        Violation {
            key: self.key.to_owned(),
            stuck: stuck_at.map(|(at, _)| at).collect(),
            explanation: format!(
                "no order of these {} operations explains every answer ({begins}); the longest \
                 order found ends with the key holding {held}",
                events.len()
            ),
            window: order.iter().map(|position| events[*position].clone()).collect(),
        }
    }

    /// Returns the shortest beginning of the history that violates linearizability. A history that
    /// is cut at some time contains all requests before that time. Writes without a response then
    /// have an unknown outcome, and reads without a response are omitted. If one cut shows the
    /// violation, all later cuts do too, so a binary search finds the first.
    fn shortest_prefix(&self, budget: &mut usize) -> Option<(Vec<Event>, DeadEnd)> {
        let mut cuts: Vec<u64> = self.events.iter().filter_map(|event| event.return_at).collect();
        cuts.push(u64::MAX);
        cuts.sort_unstable();
        first_failing(&cuts, |cut| {
            let prefix = self.prefix(cut);
            let stuck = self.fails(&prefix.iter().collect::<Vec<_>>(), Start::Absent, budget)?;
            Some((prefix, stuck))
        })
    }

    fn prefix(&self, cut: u64) -> Vec<Event> {
        let called = self.events.iter().filter(|event| event.call_at <= cut);
        called
            .map(|event| match event.return_at {
                Some(return_at) if return_at <= cut => (*event).clone(),
                None if cut == u64::MAX => (*event).clone(),
                Some(_) | None if event.result == Outcome::Failed => (*event).clone(),
                Some(_) | None => {
                    Event { result: Outcome::Unknown, return_at: None, ..(*event).clone() }
                }
            })
            .filter(|event| event.writes().is_some() || event.result != Outcome::Unknown)
            .collect()
    }

    /// Omits all operations before an idle moment, if the rest is still a violation for any value
    /// of the key. Tries the latest idle moments first. At an idle moment, no operation with a
    /// known outcome is in progress.
    fn drop_beginning<'e>(&self, window: Window<'e>, budget: &mut usize) -> Window<'e> {
        let certain = |event: &&&Event| event.result != Outcome::Unknown;
        let mut sorted: Vec<&&Event> = window.events.iter().filter(certain).collect();
        sorted.sort_by_key(|event| event.call_at);
        let mut quiet = Vec::new();
        let mut returned_by = 0;
        for event in sorted {
            if event.call_at > returned_by {
                quiet.push(event.call_at);
            }
            returned_by = returned_by.max(event.return_at.unwrap_or(u64::MAX));
        }
        quiet.reverse();
        let failing = first_failing(&quiet, |begin| {
            let kept = |event: &&&Event| !certain(event) || event.call_at >= begin;
            let events: Vec<&'e Event> = window.events.iter().filter(kept).copied().collect();
            let stuck = self.fails(&events, Start::Anything, budget)?;
            Some(Window { events, start: Start::Anything, stuck })
        });
        failing.unwrap_or(window)
    }

    /// Omits reads and refused operations one by one, if the rest is still a violation.
    fn drop_unneeded_reads<'e>(&self, mut window: Window<'e>, budget: &mut usize) -> Window<'e> {
        let mut position = 0;
        while position < window.events.len() && window.events.len() <= WINDOW_EVENTS_SHRUNK_MAX {
            let event = window.events[position];
            let observes = event.writes().is_none() || event.result == Outcome::Refused;
            let (before, after) = (&window.events[..position], &window.events[position + 1..]);
            let without: Vec<&Event> = before.iter().chain(after).copied().collect();
            let droppable = observes || event.result == Outcome::Failed;
            match droppable.then(|| self.fails(&without, window.start, budget)).flatten() {
                Some(stuck) => window = Window { events: without, stuck, ..window },
                None => position += 1,
            }
        }
        window
    }
}

/// Finds the first of these sorted times for which `fails` returns a result, and returns this result. `fails` must
/// return a result for all later times too, because this is a binary search.
fn first_failing<T>(times: &[u64], mut fails: impl FnMut(u64) -> Option<T>) -> Option<T> {
    let (mut low, mut high, mut found) = (0, times.len(), None);
    while low < high {
        let middle = low + (high - low) / 2;
        match fails(times[middle]) {
            Some(failure) => (found, high) = (Some(failure), middle),
            None => low = middle + 1,
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::{Found, Op};
    use super::*;

    fn event(at: u64, op: Op, result: Outcome) -> Event {
        let key = "k".to_owned();
        Event { client: 1, key, op, call_at: at, return_at: Some(at + 1), result }
    }

    /// The checker searches for a short part of the history that still has the violation. Without any searches, the
    /// report contains the whole history.
    #[test]
    fn report_contains_whole_history_without_budget() {
        let read = |at, value: &str| {
            let found = Found { value: value.to_owned(), revision: None };
            event(at, Op::Get, Outcome::Read(Some(found)))
        };
        let put = |at, value: &str| {
            let written = Outcome::Written { revision: None, existed: None };
            event(at, Op::Put { value: value.to_owned() }, written)
        };
        let events = [put(0, "a"), read(2, "a"), put(4, "b"), read(6, "b"), read(8, "a")];
        let events: Vec<&Event> = events.iter().collect();
        let states = States::of(events.iter().copied());
        let history = KeyHistory { key: "k", states, events };
        let stuck = || match history.search(&history.events, Start::Absent, &mut 100_000) {
            SearchResult::Impossible(stuck) => stuck,
            verdict => panic!("{verdict:?}"),
        };
        let whole = history.shrink(stuck(), &mut 0);
        assert_eq!((whole.window.len(), whole.stuck), (5, vec![4]));
        let short = history.shrink(stuck(), &mut 1_000_000);
        assert_eq!((short.window.len(), short.stuck), (2, vec![1]));
        assert!(matches!(
            history.search(&history.events, Start::Absent, &mut 1),
            SearchResult::Undecided
        ));
    }
}
