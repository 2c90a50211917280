//! Watches: streams of the changes in ranges of keys.

use std::fmt;
use std::sync::Arc;

use crate::{Key, KeyRange, Record, ResultFuture, Revision};

/// A request to watch ranges of keys.
#[derive(Clone, Debug)]
pub struct Watch {
    /// The watched ranges, none of them empty. Ranges may overlap; each change is reported once.
    pub ranges: Vec<KeyRange>,
    /// The first revision to report, in the past or in the future. `None` reports every write that begins
    /// after the watch was opened.
    pub from: Option<Revision>,
}

/// An open watch. Drop it to end the watch.
pub trait Watcher: fmt::Debug + Send {
    /// Waits for the next revision that changed a watched key. Returns each such revision exactly once and
    /// in order, also across changes of the leader. The caller may drop the future and call again: no
    /// revision is lost.
    ///
    /// # Errors
    /// Every error ends the watch.
    /// - [`crate::ErrorCode::Compacted`]: the next changes are no longer stored. A new watch can start from
    ///   [`Error::revision`](crate::Error::revision).
    /// - [`crate::ErrorCode::Draining`]: the node is shutting down. A watch on another node can continue
    ///   after [`Watcher::position`].
    fn next(&mut self) -> ResultFuture<'_, Arc<RevisionChanges>>;

    /// Returns the progress of the watch: [`Watcher::next`] has returned all changes up to this revision.
    /// The progress also increases while no watched key changes.
    fn position(&self) -> Revision;
}

/// The changes of watched keys at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevisionChanges {
    /// The revision.
    pub revision: Revision,
    /// The changes in the order of the writes. Each key occurs once.
    pub changes: Vec<Change>,
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub key: Key,
    /// The new record. `None` if the key was deleted.
    pub record: Option<Record>,
    /// Whether the key was deleted because its lease expired.
    pub is_expired: bool,
}
