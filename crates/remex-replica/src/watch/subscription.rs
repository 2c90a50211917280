//! The buffer with the changes that wait for one watcher. Its size is limited.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use remex_model::{Key, KeyRange, Revision, RevisionChanges};

use super::{Options, Signal, lock};
use crate::Bug;

/// Estimated memory of a change without its key and value.
const CHANGE_BYTES: usize = 128;

#[derive(Debug)]
pub(super) struct Subscription<S> {
    pub(super) id: u64,
    pub(super) ranges: Vec<KeyRange>,
    buffer: Mutex<Buffer>,
    /// Signalled when the buffer is no longer empty, or when the watcher must read the stored history again.
    pub(super) changed: S,
}

#[derive(Debug, Default)]
struct Buffer {
    revisions: VecDeque<Arc<RevisionChanges>>,
    bytes: usize,
    /// Whether new changes are added to the buffer. Otherwise, the watcher reads the stored history.
    is_live: bool,
    /// The watcher needs no further changes up to this revision: they are in the buffer, were returned
    /// before, or belong to other watchers.
    through: Revision,
}

/// Result of reading the buffer of a watcher.
#[derive(Debug)]
pub enum Next {
    /// The changes of the next revision.
    Changes(Arc<RevisionChanges>),
    /// The buffer of the watcher is empty. [`super::Cursor::signal`] reports the next change.
    Wait,
    /// The buffer of the watcher is empty, and gets no new changes. The watcher must read the stored history
    /// after this revision.
    ReadAfter(Revision),
}

impl<S: Signal> Subscription<S> {
    pub(super) fn new(id: u64, ranges: Vec<KeyRange>, after: Revision) -> Self {
        let buffer = Buffer { through: after, ..Buffer::default() };
        Self { id, ranges, buffer: Mutex::new(buffer), changed: S::default() }
    }

    pub(super) fn is_live(&self) -> bool {
        lock(&self.buffer).is_live
    }

    pub(super) fn concerns(&self, key: &Key) -> bool {
        self.ranges.iter().any(|range| range.contains(key.as_bytes()))
    }

    /// Adds the changes of one revision to the buffer. Some of them may belong to other watchers.
    /// `distributed` is the last revision whose changes were passed to the watchers before.
    pub(super) fn push(
        &self,
        changes: &Arc<RevisionChanges>,
        distributed: Revision,
        options: &Options,
    ) {
        let mut buffer = lock(&self.buffer);
        let is_known =
            changes.revision <= buffer.through && !options.has_bug(Bug::WatchRepeatsChanges);
        if !buffer.is_live || is_known {
            return;
        }
        let bytes = bytes(changes);
        let was_empty = buffer.revisions.is_empty();
        if buffer.bytes + bytes > options.buffer_bytes_max {
            buffer.is_live = options.has_bug(Bug::WatchOverflowIgnored);
            buffer.through = buffer.through.max(distributed);
        } else {
            assert!(
                buffer.revisions.back().is_none_or(|last| last.revision < changes.revision),
                "a watcher gets each revision once and in order"
            );
            buffer.revisions.push_back(Arc::clone(changes));
            buffer.bytes += bytes;
            buffer.through = changes.revision;
        }
        drop(buffer);
        if was_empty && !options.has_bug(Bug::WatcherNotWoken) {
            self.changed.notify();
        }
    }

    /// Makes the watcher read the changes after `distributed` up to `missed` from the stored history, because
    /// they were not added to its buffer.
    pub(super) fn miss(&self, distributed: Revision, missed: Revision) {
        let mut buffer = lock(&self.buffer);
        if !buffer.is_live || buffer.through >= missed {
            return;
        }
        buffer.is_live = false;
        buffer.through = buffer.through.max(distributed);
        drop(buffer);
        self.changed.notify();
    }

    /// Lets the buffer of the watcher receive all changes after this revision.
    pub(super) fn go_live(&self, after: Revision) {
        let mut buffer = lock(&self.buffer);
        assert!(
            !buffer.is_live && buffer.revisions.is_empty(),
            "a watcher reads the history only after it has emptied its buffer"
        );
        buffer.is_live = true;
        buffer.through = after;
    }

    /// Removes the next revision from the buffer.
    pub(super) fn take(&self) -> Next {
        let mut buffer = lock(&self.buffer);
        match buffer.revisions.pop_front() {
            Some(changes) => {
                buffer.bytes -= bytes(&changes);
                assert!(
                    !buffer.revisions.is_empty() || buffer.bytes == 0,
                    "an empty buffer has no bytes"
                );
                Next::Changes(changes)
            }
            None if buffer.is_live => Next::Wait,
            None => Next::ReadAfter(buffer.through),
        }
    }

    /// Returns the last revision up to which the watcher has returned all changes. `distributed` is the last
    /// revision whose changes were passed to the watchers.
    pub(super) fn position(&self, distributed: Revision) -> Revision {
        let buffer = lock(&self.buffer);
        match buffer.revisions.front() {
            Some(next) => Revision(next.revision.get() - 1),
            None if buffer.is_live => buffer.through.max(distributed),
            None => buffer.through,
        }
    }
}

pub(super) fn bytes(changes: &RevisionChanges) -> usize {
    let value = |change: &remex_model::Change| {
        change.record.as_ref().map_or(0, |record| record.value.bytes.len())
    };
    let one = |change| CHANGE_BYTES + value(change) + change.key.as_bytes().len();
    changes.changes.iter().map(one).sum()
}
