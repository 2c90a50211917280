//! Returns the changes since a revision. A lagging watcher catches up with them.

use std::ops::{Bound, Deref};

use remex_engine::{Direction, Engine};
use remex_model::{Key, KeyRange, Revision};

use crate::apply::Change;
use crate::buffer::{Buffer, ChangeKind, ChangeLine};
use crate::error::{Fatal, ReadError};
use crate::rows;
use crate::state::State;

/// A page ends after values of this size, in bytes. Each watcher holds a page in memory.
const PAGE_BYTES_MAX: usize = 64 * 1024;

/// Number of changes whose records are read with one access to the state, while writes are locked out.
const ACCESS_CHANGES_MAX: usize = 256;

/// A revision with more watched changes than this is long. It has a page of its own, which watchers can share.
const LONG_CHANGES_MIN: usize = 1024;

/// A page of changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangePage {
    /// The changes of the requested keys, in order. All changes of a revision are on the same page.
    pub changes: Vec<Change>,
    /// The last revision of this page. The next page starts after it.
    pub through: Revision,
}

/// The changed keys of a page, before their records are read.
#[derive(Debug)]
pub struct ChangedKeys {
    lines: Vec<ChangeLine>,
    through: Revision,
}

impl ChangedKeys {
    pub(super) fn count(&self) -> usize {
        self.lines.len()
    }

    /// Returns whether the page is one revision that takes long to read.
    pub fn is_long(&self) -> bool {
        self.lines.get(LONG_CHANGES_MIN).is_some_and(|line| line.revision == self.lines[0].revision)
    }

    /// Reads the records, and [`Change::previous`] only with `has_previous`. `state` gives access to the state, for example
    /// by locking it. Writes can be applied between two accesses.
    ///
    /// # Errors
    /// Returns an error if the changes are no longer available, or if the engine fails.
    pub fn read<E: Engine, S: Deref<Target = State<E>>>(
        self,
        state: impl Fn() -> S,
        has_previous: bool,
    ) -> Result<ChangePage, ReadError> {
        let (mut changes, mut bytes) = (Vec::<Change>::new(), 0);
        for lines in self.lines.chunks(ACCESS_CHANGES_MAX) {
            let state = state();
            for line in lines {
                let (key, at) = (Key::new(line.key.clone()), line.revision);
                let before = Revision(at.get() - 1);
                if bytes > PAGE_BYTES_MAX && changes.last().is_some_and(|last| last.revision < at) {
                    return Ok(ChangePage { changes, through: before });
                }
                let record = match line.kind {
                    ChangeKind::Put => state.get(&key, Some(at))?.record,
                    ChangeKind::Deleted | ChangeKind::Expired => None,
                };
                let previous =
                    if has_previous { state.get(&key, Some(before))?.record } else { None };
                bytes +=
                    record.iter().chain(&previous).map(|it| it.value.bytes.len()).sum::<usize>();
                let is_expired = line.kind == ChangeKind::Expired;
                changes.push(Change { revision: at, key, record, previous, is_expired });
            }
        }
        Ok(ChangePage { changes, through: self.through })
    }
}

impl<E: Engine> State<E> {
    /// Returns the changes after a revision for the keys in some ranges. The page ends after the
    /// revision in which it has compared `changes_max` (at least 1) changes of any keys, or found
    /// about 64 KiB of values. Only returned records are read, and [`Change::previous`] only with
    /// `has_previous`.
    ///
    /// # Errors
    /// Returns an error if the changes after the revision are no longer available, or if the engine
    /// fails.
    pub fn changes_within(
        &self,
        ranges: &[KeyRange],
        after: Revision,
        changes_max: usize,
        has_previous: bool,
    ) -> Result<ChangePage, ReadError> {
        self.changed_keys(ranges, after, changes_max)?.read(|| self, has_previous)
    }

    /// The first half of [`State::changes_within`].
    ///
    /// # Errors
    /// See [`State::changes_within`].
    pub fn changed_keys(
        &self,
        ranges: &[KeyRange],
        after: Revision,
        changes_max: usize,
    ) -> Result<ChangedKeys, ReadError> {
        let mut lines = self.lines(ranges, after, changes_max)?;
        let mut through = lines.last().map_or(after, |line| line.revision);
        if lines.len() < changes_max {
            through = through.max(self.revision());
        }
        lines.retain(|line| ranges.iter().any(|range| range.contains(&line.key)));
        let long =
            lines.chunk_by(|a, b| a.revision == b.revision).find(|it| it.len() > LONG_CHANGES_MIN);
        if let Some(long) = long.map(|lines| lines[0].revision) {
            through = if long == after.next() { long } else { Revision(long.get() - 1) };
            lines.truncate(lines.partition_point(|line| line.revision <= through));
        }
        Ok(ChangedKeys { lines, through })
    }

    /// Checks that the changes of some ranges after a revision are stored.
    ///
    /// # Errors
    /// Returns why they are not available.
    pub fn check_changes_in(&self, ranges: &[KeyRange], after: Revision) -> Result<(), ReadError> {
        if let Some(shortest) = ranges.iter().max_by_key(|range| self.oldest_in(range)) {
            self.check_retained(shortest, after)?;
        }
        self.check_changes_after(after)
    }

    /// Returns the keys that were changed after a revision. Stops after the revision that reaches
    /// `changes_max`.
    fn lines(
        &self,
        ranges: &[KeyRange],
        after: Revision,
        changes_max: usize,
    ) -> Result<Vec<ChangeLine>, ReadError> {
        self.check_changes_in(ranges, after)?;
        let mut lines = self.stored_lines(after, changes_max)?;
        for buffer in [self.lower.frozen.as_deref(), Some(&self.active)].into_iter().flatten() {
            let start = buffer.log.partition_point(|line| line.revision <= after);
            for revision in buffer.log[start..].chunk_by(|a, b| a.revision == b.revision) {
                if lines.len() >= changes_max {
                    break;
                }
                lines.extend_from_slice(revision);
            }
        }
        Ok(lines)
    }

    /// Returns lines of the change log from the engine. Leaves out the lines that a buffer in memory
    /// still contains.
    fn stored_lines(&self, after: Revision, changes_max: usize) -> Result<Vec<ChangeLine>, Fatal> {
        let mut lines = Vec::new();
        let first = |buffer: &Buffer| buffer.log.first().map(|line| line.revision);
        let buffered = self.lower.frozen.as_deref().and_then(first).or(first(&self.active));
        // The buffers contain all requested changes, so the disk is not read.
        if buffered.is_some_and(|revision| revision <= after.next()) {
            return Ok(lines);
        }
        let start = rows::numbered_key(rows::CHANGES, after.get());
        let end = rows::numbered_key(rows::CHANGES, buffered.map_or(u64::MAX, Revision::get));
        let (start, end) = (Bound::Excluded(&start[..]), Bound::Excluded(&end[..]));
        for row in self.lower.engine.scan(start, end, Direction::Forward) {
            if lines.len() >= changes_max {
                break;
            }
            let (row_key, value) = row?;
            let revision = Revision(rows::number(&row_key).unwrap_or_default());
            let keys = rows::decode_changes(value)?.into_iter();
            lines.extend(keys.map(|(key, kind)| ChangeLine { revision, key, kind }));
        }
        Ok(lines)
    }
}
