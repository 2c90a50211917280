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

    /// Waits like [`Watcher::next`]. With `through`, it returns no later revision, but `None` as soon as the
    /// position has reached this revision. The default notices this only if it does not have to wait.
    ///
    /// # Errors
    /// See [`Watcher::next`].
    fn next_extended(
        &mut self,
        through: Option<Revision>,
    ) -> ResultFuture<'_, Option<ExtendedChanges>> {
        Box::pin(async move {
            if through.is_some_and(|through| self.position() >= through) {
                return Ok(None);
            }
            Ok(Some(ExtendedChanges::new(self.next().await?, None)))
        })
    }

    /// Requests [`ExtendedChanges::previous`]. Call it before the first change is read. The default does nothing.
    fn include_previous(&mut self) {}

    /// Lets the watch continue after the login of its caller has ended, as long as the user may read the keys. The
    /// default does nothing.
    fn outlive_login(&mut self) {}
}

/// The successor of [`RevisionChanges`]. Clones share their memory.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExtendedChanges {
    /// The revision and its changes.
    pub released: Arc<RevisionChanges>,
    /// For each change, the record of its key in the revision before. `None` without
    /// [`Watcher::include_previous`].
    pub previous: Option<Arc<[Option<Record>]>>,
}

impl ExtendedChanges {
    /// Combines changes with the records that they have replaced.
    pub fn new(released: Arc<RevisionChanges>, previous: Option<Arc<[Option<Record>]>>) -> Self {
        Self { released, previous }
    }

    /// Returns the revision of the changes.
    pub fn revision(&self) -> Revision {
        self.released.revision
    }

    /// Returns each change with the record that it has replaced, if that exists and was requested.
    pub fn iter(&self) -> impl Iterator<Item = (&Change, Option<&Record>)> {
        let previous = |index: usize| self.previous.as_ref()?.get(index)?.as_ref();
        self.released.changes.iter().enumerate().map(move |(index, it)| (it, previous(index)))
    }

    /// Returns the estimated memory of the changes.
    pub fn bytes(&self) -> usize {
        /// Estimated memory of a record without its key and value.
        const RECORD_BYTES: usize = 128;
        let value = |record: &Record| record.value.bytes.len();
        let one = |(change, previous): (&Change, Option<&Record>)| {
            let previous = previous.map_or(0, |record| RECORD_BYTES + value(record));
            let key = change.key.as_bytes().len();
            RECORD_BYTES + key + change.record.as_ref().map_or(0, value) + previous
        };
        self.iter().map(one).sum()
    }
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
