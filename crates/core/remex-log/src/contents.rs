//! Finds log entries on disk: the position of each group of entries that was written together. Also
//! keeps the terms of all entries and the hard state in memory.

use std::collections::VecDeque;

use crate::format::Record;
use crate::{HardState, Position};

/// Position on disk of entries that were written together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupLocation {
    /// Number of the segment file.
    pub(crate) sequence: u64,
    pub(crate) offset: u64,
    /// Size without padding.
    pub(crate) bytes: usize,
}

/// Consecutive entries that were written together. They end before the `first_index` of the next
/// group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) first_index: u64,
    pub(crate) location: GroupLocation,
}

/// The positions and terms of all valid entries. Recovery and appends use the same functions to
/// update it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Contents {
    /// Index and term of the entry before the first entry of the log.
    base: Position,
    last_index: u64,
    /// First entry of each term, in ascending order.
    terms: VecDeque<Position>,
    /// All entries, as the groups in which they were written. Ordered by index and without gaps.
    groups: VecDeque<Group>,
    pub(crate) hard_state: HardState,
}

impl Contents {
    /// Creates the index of an empty log. The next entry follows `base`.
    pub(crate) fn new(base: Position, hard_state: HardState) -> Self {
        let (terms, groups) = (VecDeque::new(), VecDeque::new());
        Self { base, last_index: base.index, terms, groups, hard_state }
    }

    pub(crate) fn first_index(&self) -> u64 {
        self.base.index + 1
    }

    /// Returns the last entry, or the entry before the first one if the log is empty.
    pub(crate) fn last(&self) -> Position {
        match self.terms.back() {
            Some(run) => Position { index: self.last_index, term: run.term },
            None => self.base,
        }
    }

    /// Returns the term of an entry, or of the entry before the first one.
    pub(crate) fn term(&self, index: u64) -> Option<u64> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        if index > self.last_index || index < self.base.index {
            return None;
        }
        let run = self.terms.partition_point(|run| run.index <= index).checked_sub(1)?;
        self.terms.get(run).map(|run| run.term)
    }

    /// Adds an entry. Returns false and changes nothing if its index does not follow the last one.
    pub(crate) fn push(&mut self, position: Position, location: GroupLocation) -> bool {
        if position.index != self.last_index + 1 {
            return false;
        }
        if self.terms.back().is_none_or(|run| run.term != position.term) {
            self.terms.push_back(position);
        }
        if self.groups.back().is_none_or(|group| group.location != location) {
            self.groups.push_back(Group { first_index: position.index, location });
        }
        self.last_index = position.index;
        self.assert_complete();
        true
    }

    /// Applies a record that is not an entry.
    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::HardState(hard_state) => self.hard_state = *hard_state,
            Record::Truncate(last) => self.truncate(*last),
            Record::Start(base) => self.start(*base),
            Record::Entry(_) | Record::Seal(_) => {}
        }
    }

    /// Removes all entries after `last`. During recovery, the log can start after `last`, if the
    /// segments with the removed entries were already deleted. Then the log becomes empty, and the
    /// next entry follows `last`.
    pub(crate) fn truncate(&mut self, last: Position) {
        if last.index <= self.base.index {
            self.start(last);
            return;
        }
        while self.terms.pop_back_if(|run| run.index > last.index).is_some() {}
        while self.groups.pop_back_if(|group| group.first_index > last.index).is_some() {}
        self.last_index = self.last_index.min(last.index);
        self.assert_complete();
    }

    /// Removes all entries. The next entry follows `base`.
    pub(crate) fn start(&mut self, base: Position) {
        *self = Self::new(base, self.hard_state);
    }

    /// Returns the first valid entry after segment `sequence`, or the next index if no entry follows.
    pub(crate) fn first_index_after(&self, sequence: u64) -> u64 {
        let position = self.groups.partition_point(|group| group.location.sequence <= sequence);
        self.groups.get(position).map_or(self.last_index + 1, |group| group.first_index)
    }

    /// Removes the entries of segment `sequence` and of all earlier segments.
    pub(crate) fn release(&mut self, sequence: u64) {
        let first_index = self.first_index_after(sequence);
        assert!(
            first_index >= self.first_index(),
            "releasing a segment never lowers the first index"
        );
        let before = first_index - 1;
        let term = self.term(before).expect("the log still has the released entries");
        while self.groups.pop_front_if(|group| group.location.sequence <= sequence).is_some() {}
        if first_index > self.last_index {
            self.terms.clear();
        }
        while self.terms.get(1).is_some_and(|run| run.index <= first_index) {
            self.terms.pop_front();
        }
        if let Some(run) = self.terms.front_mut() {
            run.index = run.index.max(first_index);
        }
        self.base = Position { index: before, term };
        self.assert_complete();
    }

    /// Asserts that the terms and the groups cover exactly the entries of the log. This holds for any
    /// sequence of records, so a damaged file cannot break it.
    fn assert_complete(&self) {
        let first = (self.last_index > self.base.index).then(|| self.first_index());
        let (run, group) = (self.terms.front(), self.groups.front());
        assert_eq!(run.map(|run| run.index), first, "the terms start with the first entry");
        assert_eq!(
            group.map(|group| group.first_index),
            first,
            "the groups start with the first entry"
        );
        assert!(
            self.groups.back().is_none_or(|group| group.first_index <= self.last_index),
            "no group starts after the last entry"
        );
    }

    /// Returns the group that contains the entry `index`, and the end of its valid entries
    /// (exclusive).
    pub(crate) fn group(&self, index: u64) -> Option<(Group, u64)> {
        let following = self.groups.partition_point(|group| group.first_index <= index);
        let group = self.groups.get(following.checked_sub(1)?)?;
        let end = self.groups.get(following).map_or(self.last_index + 1, |next| next.first_index);
        (index < end).then_some((*group, end))
    }

    /// Updates the positions after recovery has copied the end of segment `from` to segment `to`.
    /// The copied part started at `offset`, and starts at `new_offset` now.
    pub(crate) fn relocate(&mut self, from: u64, offset: u64, to: u64, new_offset: u64) {
        for group in &mut self.groups {
            let location = &mut group.location;
            if location.sequence == from && location.offset >= offset {
                location.sequence = to;
                location.offset = location.offset - offset + new_offset;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(index: u64, term: u64) -> Position {
        Position { index, term }
    }

    fn location(sequence: u64) -> GroupLocation {
        GroupLocation { sequence, offset: 4096, bytes: 100 }
    }

    fn sample() -> Contents {
        let mut contents = Contents::new(at(0, 0), HardState::default());
        for index in 1..=9 {
            // Each of the three segments has three entries. The term changes at entries 2, 5 and 8.
            assert!(contents.push(at(index, (index + 1) / 3), location(index.div_ceil(3))));
        }
        contents
    }

    #[test]
    fn term_is_known_for_all_entries_and_base() {
        let mut contents = sample();
        for index in 1..=9 {
            assert_eq!(contents.term(index), Some((index + 1) / 3));
        }
        assert_eq!((contents.term(0), contents.term(10)), (Some(0), None));
        contents.release(1);
        assert_eq!(contents.first_index(), 4);
        assert_eq!(
            (contents.term(2), contents.term(3), contents.term(4)),
            (None, Some(1), Some(1))
        );
        contents.release(3);
        assert_eq!((contents.first_index(), contents.last()), (10, at(9, 3)));
        assert_eq!((contents.term(9), contents.group(9)), (Some(3), None));
    }

    #[test]
    fn truncation_keeps_partly_valid_group() {
        let mut contents = sample();
        contents.truncate(at(5, 2));
        assert_eq!(contents.last(), at(5, 2));
        assert!(!contents.push(at(7, 4), location(3)), "an entry must follow the last one");
        assert!(contents.push(at(6, 4), location(3)));
        let (group, end) = contents.group(5).unwrap();
        assert_eq!((group.first_index, group.location, end), (4, location(2), 6));
        assert_eq!(contents.group(6).unwrap().0.location, location(3));
        assert_eq!(contents.term(6), Some(4));
    }

    #[test]
    fn truncation_may_be_before_released_entries() {
        let mut contents = Contents::new(at(9, 3), HardState::default());
        contents.truncate(at(5, 2));
        assert_eq!((contents.first_index(), contents.last()), (6, at(5, 2)));
    }
}
