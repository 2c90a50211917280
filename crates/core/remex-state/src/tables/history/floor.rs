//! The *floor* of the store's history: the oldest revision at which any key is readable.
//!
//! It is below the oldest revision of the store only while a [lasting folder](crate::tables::folders) needs that. The stored
//! history begins at the floor, and the row of each folder has its own end. So releases that know no floor read the same
//! revisions, and their limits raise the floor.

use remex_model::Revision;

use super::{Cause, History, Mark};

impl History {
    /// Returns the oldest revision at which any key is readable.
    pub(crate) fn floor(&self) -> Revision {
        self.floor.map_or(self.oldest(), |floor| floor.min(self.oldest()))
    }

    /// Sets the oldest revision that lasting folders need, if there are any. The floor never falls.
    pub(crate) fn hold_floor(&mut self, needed: Option<Revision>) {
        self.floor = needed.map(|revision| revision.max(self.floor()));
    }

    /// Like [`Self::drop_before`], but also for lasting folders.
    pub(crate) fn drop_all_before(&mut self, revision: Revision) {
        self.raise_floor(revision);
        self.drop_before(revision);
    }

    pub(super) fn raise_floor(&mut self, revision: Revision) {
        self.floor = self.floor.map(|floor| floor.max(revision));
    }

    /// Moves the oldest revision of a decoded history from the floor back to its place.
    pub(crate) fn resume_at(&mut self, oldest: Revision) {
        self.drop_for(Cause::Unknown, oldest);
    }

    /// Returns the marks that store the floor, the gaps after it, and the oldest revision. There is at least one.
    pub(super) fn marks_from_floor(&self) -> Vec<Mark> {
        let mut revisions = vec![self.floor()];
        for &(last, next) in &self.gaps {
            if next <= self.floor() || next > self.oldest() {
                continue;
            }
            // Two marks with the same revision would end a gap.
            if revisions.last() < Some(&last) {
                revisions.push(last);
            }
            revisions.extend([next; 2]);
        }
        if revisions.last() < Some(&self.oldest()) {
            revisions.push(self.oldest());
        }
        revisions.into_iter().map(|revision| Mark { revision, ..self.oldest }).collect()
    }
}
