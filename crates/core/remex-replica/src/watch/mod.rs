//! Watching the store: every change of some keys, in order, from any revision that is still stored.
//!
//! - [`Hub`], one for each node: takes the changes that the driver has applied, and finds the watchers of
//!   their keys in an interval tree (`index`). A write without watchers costs nothing.
//! - `subscription`: the buffer between the hub and one watcher. It has a maximum size in bytes.
//! - [`Cursor`], one for each watcher: first reads the stored history, and then the changes in the buffer. If
//!   the buffer overflows, or the node replaces its state, the cursor reads the history again.
//!
//! A watcher misses no change between history and buffer. It subscribes before it reads the history, and the
//! driver publishes every revision while there is a subscription. A watcher also gets no change twice,
//! because the buffer accepts only revisions after the last revision that the watcher has read.
//!
//! To report progress, the host calls [`Cursor::take_through`] with a revision that the node has applied. Only
//! then does the hub wake a watcher for changes of other keys.
//!
//! This module never waits. The host runs the hub and the cursors, and a [`Signal`] reports that they have work.

mod cursor;
mod history;
mod hub;
mod index;
mod large_revisions;
mod subscription;
#[cfg(test)]
mod tests;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use self::cursor::{Accepted, Cursor};
pub use self::hub::Hub;
pub use self::subscription::Next;
use crate::Bug;
pub use history::{HistoryPage, HistoryReader};

/// Wakes the task that runs a [`Hub`] or a [`Cursor`].
pub trait Signal: Default {
    /// Wakes the task. If the task is not waiting, its next wait must end immediately.
    fn notify(&self);
}

/// Limits of the watches of one node.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Maximum size of the changes that wait to be passed to the watchers. If there are more, the watchers
    /// read them from the stored history.
    pub queue_bytes_max: usize,
    /// Maximum size of the changes that wait for one watcher. A watcher that reads too slowly continues with
    /// the stored history. A larger revision is shared by all watchers, and counts as half of this size.
    pub buffer_bytes_max: usize,
    /// Maximum size of all larger revisions that watchers keep in memory.
    pub large_bytes_max: usize,
    /// Number of changes that a watcher reads from the history at a time. Writes wait during the read.
    pub page_changes: usize,
    /// A random number that clients do not know. It keeps the tree of the watched ranges balanced.
    pub seed: u64,
    /// A deliberate bug. Only the simulator sets this field.
    pub bug: Option<Bug>,
}

impl Options {
    /// Returns the limits of a real node.
    pub fn new(seed: u64) -> Self {
        Self {
            queue_bytes_max: 16 << 20,
            buffer_bytes_max: 64 << 10,
            large_bytes_max: 256 << 20,
            page_changes: 64,
            seed,
            bug: None,
        }
    }

    fn has_bug(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }
}

/// Ignores poisoning, because the guarded values stay valid if a thread panics.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
