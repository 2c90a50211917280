//! The buffer with the changes that wait for one watcher. Its size is limited.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use remex_model::{ExtendedChanges, Key, KeyRange, Revision};

use super::{Options, Signal, lock};
use crate::Bug;

/// The changes of one revision, as the hub passes them to the buffers.
#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) changes: ExtendedChanges,
    /// The space that the changes take in a buffer.
    pub(super) bytes: usize,
    /// Whether the changes count as one of the large revisions of the node.
    pub(super) is_large: bool,
}

#[derive(Debug)]
pub(super) struct Subscription<S> {
    pub(super) id: u64,
    pub(super) ranges: Vec<KeyRange>,
    /// Whether the changes contain the replaced records.
    pub(super) has_previous: AtomicBool,
    buffer: Mutex<Buffer>,
    /// Signalled when the buffer is no longer empty, or when the watcher must read the stored history again.
    pub(super) changed: S,
}

#[derive(Debug, Default)]
struct Buffer {
    /// The changes, and the space that they take.
    revisions: VecDeque<(ExtendedChanges, usize)>,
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
    Changes(ExtendedChanges),
    /// The buffer of the watcher is empty. [`super::Cursor::signal`] reports the next change.
    Wait,
    /// The buffer of the watcher is empty, and gets no new changes. The watcher must read the stored history
    /// after this revision.
    ReadAfter(Revision),
}

impl<S: Signal> Subscription<S> {
    pub(super) fn new(id: u64, ranges: Vec<KeyRange>, after: Revision) -> Self {
        let buffer = Buffer { through: after, ..Buffer::default() };
        let has_previous = AtomicBool::new(false);
        Self { id, ranges, has_previous, buffer: Mutex::new(buffer), changed: S::default() }
    }

    pub(super) fn has_previous(&self) -> bool {
        self.has_previous.load(Ordering::Relaxed)
    }

    pub(super) fn is_live(&self) -> bool {
        lock(&self.buffer).is_live
    }

    pub(super) fn concerns(&self, key: &Key) -> bool {
        self.ranges.iter().any(|range| range.contains(key.as_bytes()))
    }

    pub(super) fn concerns_all(&self, changes: &ExtendedChanges) -> bool {
        changes.released.changes.iter().all(|change| self.concerns(&change.key))
    }

    /// Adds the changes of one revision to the buffer. Some of them may belong to other watchers.
    /// `distributed` is the last revision whose changes were passed to the watchers before.
    pub(super) fn push(
        &self,
        Delivery { changes, bytes, is_large }: &Delivery,
        distributed: Revision,
        options: &Options,
    ) {
        let mut buffer = lock(&self.buffer);
        let is_known =
            changes.revision() <= buffer.through && !options.has_bug(Bug::WatchRepeatsChanges);
        if !buffer.is_live || is_known {
            return;
        }
        let was_empty = buffer.revisions.is_empty();
        // A copy of some of the changes would keep large values in memory that nothing counts.
        if buffer.bytes + bytes > options.buffer_bytes_max
            || (*is_large && !self.concerns_all(changes))
        {
            buffer.is_live = options.has_bug(Bug::WatchOverflowIgnored);
            buffer.through = buffer.through.max(distributed);
        } else {
            assert!(
                buffer
                    .revisions
                    .back()
                    .is_none_or(|(last, _)| last.revision() < changes.revision()),
                "a watcher gets each revision once and in order"
            );
            buffer.revisions.push_back((changes.clone(), *bytes));
            buffer.bytes += bytes;
            buffer.through = changes.revision();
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
            Some((changes, bytes)) => {
                buffer.bytes -= bytes;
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
            Some((next, _)) => Revision(next.revision().get() - 1),
            None if buffer.is_live => buffer.through.max(distributed),
            None => buffer.through,
        }
    }
}
