//! Gaps in the sequence of revisions.
//!
//! A cluster that is created from a snapshot skips the revisions that the former cluster may have used after the
//! snapshot. The revision after such a gap has no changes, so it has the same keys as the revision before the gap. An
//! import skips the revisions that its source may have used in the same way.

use remex_engine::Engine;
use remex_model::{ClusterVersion, Revision};

use crate::error::{Fatal, ReadError};
use crate::state::State;

/// A client may wait for a future revision. In a store with a gap, a revision that is further ahead than this comes from
/// a former cluster that was restored with a faster clock.
const AHEAD_MAX: u64 = 1 << 20;

impl<E: Engine> State<E> {
    /// Makes `next` the revision of the store, and writes the state to the engine. The numbers of audit records
    /// continue after `next` too. No log entry describes this change, so the state must not have other replicas.
    ///
    /// # Errors
    /// Returns an error if the engine cannot be written.
    ///
    /// # Panics
    /// Panics if `next` is not after the revision of the store, or if a flush is running.
    pub fn skip_revisions(&mut self, next: Revision) -> Result<(), Fatal> {
        self.add_revision_gap(next);
        // Releases with a lower cluster version cannot read the table of the audit log.
        if self.meta.membership.version() >= ClusterVersion::LEASES {
            self.audit.skip_to(next.get());
        }
        self.flush()
    }

    /// Makes `next` the revision of the store.
    pub(crate) fn add_revision_gap(&mut self, next: Revision) {
        let (last, time_ms) = (self.meta.revision, self.meta.time_ms);
        assert!(last < next, "revisions only increase");
        self.meta.revision = next;
        self.meta.history.skip(last, next, time_ms);
        self.settings.update(|history, _| history.skip(last, next, time_ms));
    }

    /// Returns the revision of the last write. Listings report it, so that until the first write after a restore, they
    /// equal those of the snapshot.
    pub(crate) fn written_revision(&self) -> Revision {
        self.meta.history.before(self.revision(), 0)
    }

    /// Checks that a client which has seen all changes up to `position` can continue with the changes of this store.
    /// The state must not lag far behind the cluster.
    ///
    /// # Errors
    /// Returns [`ReadError::RolledBack`] if the position comes from a former cluster.
    pub fn check_position(&self, position: Revision) -> Result<(), ReadError> {
        let current = self.revision();
        if self.meta.history.has_gaps() && position.get().saturating_sub(current.get()) > AHEAD_MAX
        {
            return Err(ReadError::RolledBack { revision: position, next: current });
        }
        self.check_changes_after(position)
    }

    /// Checks that the changes after a revision do not begin in a gap.
    pub(crate) fn check_changes_after(&self, position: Revision) -> Result<(), ReadError> {
        match self.check_not_skipped(position) {
            // A watch may start with the first revision after the gap.
            Err(ReadError::RolledBack { next, .. }) if next == position.next() => Ok(()),
            checked => checked,
        }
    }

    /// Checks that a revision is not in a gap.
    pub(crate) fn check_not_skipped(&self, revision: Revision) -> Result<(), ReadError> {
        match self.meta.history.end_of_gap(revision) {
            Some(next) => Err(ReadError::RolledBack { revision, next }),
            None => Ok(()),
        }
    }
}
