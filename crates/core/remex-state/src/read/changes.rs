//! Returns the changes since a revision. A lagging watcher catches up with them.

use std::ops::Deref;

use remex_engine::Engine;
use remex_model::{Key, KeyRange, Record, Revision};

use crate::error::{Fatal, ReadError};
use crate::layers::buffer::{ChangeKind, ChangeLine};
use crate::state::State;
use crate::tables::change_log::ChangeLog;

/// A page ends after values of this size, in bytes. Each watcher holds a page in memory.
const PAGE_BYTES_MAX: usize = 64 * 1024;

/// Number of changes whose records are read with one access to the state, while writes are locked out.
const ACCESS_CHANGES_MAX: usize = 256;

/// A revision with more watched changes than this is long. It has a page of its own, which watchers can share.
const LONG_CHANGES_MIN: usize = 1024;

/// The change of one key at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The revision.
    pub revision: Revision,
    /// The key. Key and record share the memory of the whole log entry. Copy changes that are kept
    /// for long.
    pub key: Key,
    /// The new record, or `None` if the key was deleted.
    pub record: Option<Record>,
    /// The record of the key in the revision before, or `None` if the key did not exist. See also [`State::set_needs_previous`].
    pub previous: Option<Record>,
    /// Whether the key was deleted because the time of its lease had passed.
    pub is_expired: bool,
}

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
    /// Finds the page after a revision. It has no revision after `newest`.
    pub(super) fn find(
        log: &ChangeLog<'_, impl Engine>,
        ranges: &[KeyRange],
        after: Revision,
        newest: Revision,
        changes_max: usize,
    ) -> Result<Self, Fatal> {
        let mut lines = log.lines(after, changes_max)?;
        lines.truncate(lines.partition_point(|line| line.revision <= newest));
        let mut through = lines.last().map_or(after, |line| line.revision);
        if lines.len() < changes_max {
            through = through.max(newest);
        }
        lines.retain(|line| ranges.iter().any(|range| range.contains(&line.key)));
        let long =
            lines.chunk_by(|a, b| a.revision == b.revision).find(|it| it.len() > LONG_CHANGES_MIN);
        if let Some(long) = long.map(|lines| lines[0].revision) {
            through = if long == after.next() { long } else { Revision(long.get() - 1) };
            lines.truncate(lines.partition_point(|line| line.revision <= through));
        }
        Ok(Self { lines, through })
    }

    /// Finds the page that has only this revision. Returns `None` if the log has no change of it.
    pub(super) fn find_at(
        log: &ChangeLog<'_, impl Engine>,
        ranges: &[KeyRange],
        revision: Revision,
    ) -> Result<Option<Self>, Fatal> {
        let mut lines = log.lines_at(revision)?;
        if lines.is_empty() {
            return Ok(None);
        }
        lines.retain(|line| ranges.iter().any(|range| range.contains(&line.key)));
        Ok(Some(Self { lines, through: revision }))
    }

    /// Returns the page of a revision without changes.
    pub(super) fn none(revision: Revision) -> Self {
        Self { lines: Vec::new(), through: revision }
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
