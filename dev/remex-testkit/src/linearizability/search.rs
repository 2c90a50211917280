//! Searches for a valid order of the operations on one key (algorithm of Wing and Gong, with the
//! cache of Lowe).
//!
//! Two additions make the search fast for histories with many unknown outcomes. The search first tries
//! the order of the revisions. It also never replaces a value that an operation still needs, because each
//! value is written only once.

use std::cmp::Reverse;
use std::collections::HashSet;

use rustc_hash::FxBuildHasher;

use super::model::{Call, Calls, Position, State};

/// Limit for the memory of all configurations, in bytes. It also limits the time of the search.
/// Normal histories need only a few configurations for each operation.
pub(super) const MEMORY_BYTES_MAX: usize = 512 * 1024 * 1024;

/// Result of the search for a linearizable order of the operations.
#[derive(Debug)]
pub(super) enum SearchResult {
    Linearizable,
    /// The operations have no valid order, so the history is not linearizable.
    Impossible(DeadEnd),
    /// The search for a valid order of the operations was aborted, because it took too many steps.
    Undecided,
}

/// The end of the longest order of operations that the search found.
#[derive(Debug)]
pub(super) struct DeadEnd {
    pub(super) state: State,
    /// Events that need this state, but cannot be the next step. If no such event exists, the events that must
    /// be the next step, but whose responses are impossible in this state.
    pub(super) next: Vec<usize>,
}

/// A set of operations that are already in the order, and the resulting value of the key. The order
/// of these operations does not matter for the rest of the search, so the search visits each
/// configuration once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Configuration {
    state: State,
    /// The order contains all operations with a known outcome before this index, but not the one at
    /// this index.
    base: usize,
    /// Operations with a known outcome that the order contains already, although the earlier operation `base` is
    /// missing. The list has their indexes in ascending order. It is short, because all of these operations overlap
    /// `base`.
    ahead: Vec<usize>,
    /// One bit for each operation with an unknown outcome, set if the order contains the operation.
    unknown: Vec<u64>,
}

impl Configuration {
    fn start(state: State, calls: &Calls) -> Self {
        let words = calls.unknown.len().div_ceil(64);
        Self { state, base: 0, ahead: Vec::new(), unknown: vec![0; words] }
    }

    fn place_certain(&mut self, index: usize) {
        if index != self.base {
            if let Err(position) = self.ahead.binary_search(&index) {
                self.ahead.insert(position, index);
            }
            return;
        }
        self.base += 1;
        let run = self.ahead.iter().enumerate().take_while(|(i, at)| **at == self.base + i).count();
        self.base += run;
        self.ahead.drain(..run);
    }

    fn has(&self, position: Position) -> bool {
        match position {
            Position::Certain(index) => {
                index < self.base || self.ahead.binary_search(&index).is_ok()
            }
            Position::Unknown(index) => self.has_unknown(index),
        }
    }

    fn has_unknown(&self, index: usize) -> bool {
        self.unknown[index / 64] & (1 << (index % 64)) != 0
    }

    fn place_unknown(&mut self, index: usize) {
        self.unknown[index / 64] |= 1 << (index % 64);
    }

    /// Returns the operations that are missing in the order, and need the current value. This value never
    /// returns after the next write.
    fn needed_by(&self, calls: &Calls) -> impl Iterator<Item = Position> {
        let needed_by = calls.needed_by.get(&self.state).into_iter().flatten().copied();
        needed_by.filter(|position| !self.has(*position))
    }

    /// The approximate size in memory.
    fn bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&self.ahead[..]) + size_of_val(&self.unknown[..])
    }

    fn placed(&self) -> usize {
        self.base + self.ahead.len()
    }
}

/// Searches for a valid order of all operations with a known outcome, and any writes with an
/// unknown outcome. The key starts with the value `initial`. The search reduces `budget` by the
/// size of each new configuration, and is aborted when the budget is used up.
pub(super) fn search(calls: &Calls, initial: State, budget: &mut usize) -> SearchResult {
    let duplicates = previous_duplicates(calls);
    let mut seen = HashSet::with_hasher(FxBuildHasher);
    let mut waiting = vec![Configuration::start(initial, calls)];
    let mut stuck = DeadEnd { state: initial, next: Vec::new() };
    let mut placed_max = None;
    let certain = |position| match position {
        Position::Certain(index) => Some(index),
        Position::Unknown(_) => None,
    };
    // The search is depth-first and follows the revisions. So it rarely needs to backtrack if the
    // history is linearizable.
    while let Some(mut configuration) = waiting.pop() {
        let (next, until) = add_read_only(&mut configuration, calls);
        if configuration.base == calls.certain.len() {
            return SearchResult::Linearizable;
        }
        if placed_max.is_none_or(|max| configuration.placed() > max) {
            placed_max = Some(configuration.placed());
            let needed: Vec<usize> = configuration.needed_by(calls).filter_map(certain).collect();
            let next = if needed.is_empty() { &next } else { &needed };
            let events = next.iter().map(|index| calls.certain[*index].event).collect();
            stuck = DeadEnd { state: configuration.state, next: events };
        }
        if seen.contains(&configuration) {
            continue;
        }
        for successor in successors(&configuration, calls, &duplicates, &next, until) {
            let Some(left) = budget.checked_sub(successor.bytes()) else {
                return SearchResult::Undecided;
            };
            *budget = left;
            waiting.push(successor);
        }
        seen.insert(configuration);
    }
    SearchResult::Impossible(stuck)
}

/// Returns the configurations after one more operation. The search visits the last one first.
///
/// The last one contains the write with the lowest revision. The order of the revisions is usually valid,
/// so the search rarely needs to backtrack. But the result of the search does not depend on the
/// revisions.
fn successors(
    configuration: &Configuration,
    calls: &Calls,
    duplicates: &[Option<usize>],
    next: &[usize],
    until: u64,
) -> impl Iterator<Item = Configuration> {
    let mut successors = Vec::new();
    let may_come_next = |position| configuration.needed_by(calls).all(|needed| needed == position);
    for write in useful_unknown_writes(configuration, calls, duplicates, next, until) {
        if !may_come_next(Position::Unknown(write.index)) {
            continue;
        }
        let mut successor = Configuration { state: write.state, ..configuration.clone() };
        successor.place_unknown(write.index);
        successors.push((write.revision, false, successor));
    }
    for &index in next.iter().filter(|index| may_come_next(Position::Certain(**index))) {
        let call = &calls.certain[index];
        if let Some(state) = call.effect.step(configuration.state) {
            let mut successor = Configuration { state, ..configuration.clone() };
            successor.place_certain(index);
            successors.push((call.revision.unwrap_or(u64::MAX), true, successor));
        }
    }
    successors.sort_by_key(|&(revision, is_certain, _)| Reverse((revision, is_certain)));
    successors.into_iter().map(|(_, _, successor)| successor)
}

/// Adds all read-only operations to the order whose responses are possible now. Returns the
/// operations with a known outcome that may come next, and the time of their first response. An
/// operation that was requested after this time cannot come next.
fn add_read_only(configuration: &mut Configuration, calls: &Calls) -> (Vec<usize>, u64) {
    loop {
        let mut next = Vec::new();
        let mut until = u64::MAX;
        let mut ahead = configuration.ahead.iter().peekable();
        for (index, call) in calls.certain.iter().enumerate().skip(configuration.base) {
            if call.call_at > until {
                break;
            }
            if ahead.next_if(|placed| **placed == index).is_some() {
                continue;
            }
            until = until.min(call.return_at);
            next.push(index);
        }
        let before = next.len();
        next.retain(|index| {
            let effect = calls.certain[*index].effect;
            let fits = effect.is_read_only() && effect.step(configuration.state).is_some();
            if fits {
                configuration.place_certain(*index);
            }
            !fits
        });
        if next.len() == before {
            return (next, until);
        }
    }
}

/// A write with an unknown outcome that the search must try as the next step.
struct UsefulWrite {
    index: usize,
    /// The value of the key after the write.
    state: State,
    /// The revision of the write. If it is not known, the lowest revision of the operations that the
    /// write makes possible.
    revision: u64,
}

/// Returns the writes with an unknown outcome that the search must try as the next step.
///
/// A write with an unknown outcome is useful only if it makes another operation possible: one with a known outcome, or
/// a compare-and-set with an unknown outcome. Otherwise the write can be moved to a later position or omitted without
/// changing any response.
fn useful_unknown_writes(
    configuration: &Configuration,
    calls: &Calls,
    duplicates: &[Option<usize>],
    next: &[usize],
    until: u64,
) -> Vec<UsefulWrite> {
    let before = configuration.state;
    let is_possible =
        |index: usize| calls.unknown[index].call_at <= until && !configuration.has_unknown(index);
    let enabled_revision = |after: State| {
        let certain = next.iter().map(|index| &calls.certain[*index]);
        let is_enabled =
            |call: &&Call| call.effect.step(before).is_none() && call.effect.step(after).is_some();
        certain.filter(is_enabled).map(|call| call.revision.unwrap_or(u64::MAX)).min()
    };
    let exchange_revision = |after: State| {
        let exchanges = calls.unknown.iter().enumerate();
        let is_enabled =
            |&(index, call): &(usize, &Call)| call.effect.expects(after) && is_possible(index);
        exchanges.filter(is_enabled).map(|(_, call)| call.revision.unwrap_or(u64::MAX)).min()
    };
    let mut useful = Vec::new();
    for (index, call) in calls.unknown.iter().enumerate() {
        // If several writes with an unknown outcome have the same effect, the search uses the first
        // one.
        let duplicate_is_unused =
            duplicates[index].is_some_and(|duplicate| !configuration.has_unknown(duplicate));
        if !is_possible(index) || duplicate_is_unused {
            continue;
        }
        if let Some(state) = call.effect.step(before).filter(|after| *after != before)
            && let Some(enabled) =
                enabled_revision(state).into_iter().chain(exchange_revision(state)).min()
        {
            let revision = call.revision.unwrap_or(enabled);
            useful.push(UsefulWrite { index, state, revision });
        }
    }
    useful
}

/// Returns the previous write with the same effect, for each write with an unknown outcome. The search tries equal
/// writes only in this order.
fn previous_duplicates(calls: &Calls) -> Vec<Option<usize>> {
    let unknown = &calls.unknown;
    let duplicate =
        |index: usize| (0..index).rev().find(|i| unknown[*i].effect == unknown[index].effect);
    (0..unknown.len()).map(duplicate).collect()
}
