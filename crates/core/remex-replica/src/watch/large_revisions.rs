//! Large revisions that watchers keep in memory. Watchers of the same keys share one copy.

use std::sync::{Arc, Weak};

use remex_model::{ExtendedChanges, KeyRange, Record, Revision, RevisionChanges};

/// The large revisions in memory, with their sizes.
#[derive(Debug, Default)]
pub(super) struct LargeRevisions(Vec<Known>);

#[derive(Debug)]
struct Known {
    released: Weak<RevisionChanges>,
    previous: Option<Weak<[Option<Record>]>>,
    bytes: usize,
    /// The watched ranges that have selected the changes. Empty if they are those of several watchers.
    ranges: Vec<KeyRange>,
}

impl Known {
    fn upgrade(&self) -> Option<ExtendedChanges> {
        let previous = self.previous.as_ref().and_then(Weak::upgrade);
        Some(ExtendedChanges::new(self.released.upgrade()?, previous))
    }
}

impl LargeRevisions {
    /// Returns a revision that another watcher of the same ranges has read.
    pub(super) fn find(
        &self,
        revision: Revision,
        ranges: &[KeyRange],
        has_previous: bool,
    ) -> Option<ExtendedChanges> {
        let mut known =
            self.0.iter().filter(|known| known.ranges == ranges).filter_map(Known::upgrade);
        known.find(|it| it.revision() == revision && it.previous.is_some() == has_previous)
    }

    /// Replaces `changes` by an equal copy that is in memory already. Returns false if no such copy exists, and
    /// other revisions use all memory.
    pub(super) fn share(
        &mut self,
        changes: &mut ExtendedChanges,
        bytes: usize,
        ranges: &[KeyRange],
        bytes_max: usize,
    ) -> bool {
        self.0.retain(|known| known.released.strong_count() > 0);
        let mut known = self.0.iter_mut().filter_map(|known| Some((known.upgrade()?, known)));
        if let Some((equal, known)) = known.find(|(equal, _)| equal == changes) {
            (*changes, known.ranges) = (equal, ranges.to_vec());
            return true;
        }
        let has_memory = self.0.iter().map(|known| known.bytes).sum::<usize>() < bytes_max;
        if has_memory {
            let previous = changes.previous.as_ref().map(Arc::downgrade);
            self.0.push(Known {
                released: Arc::downgrade(&changes.released),
                previous,
                bytes,
                ranges: ranges.to_vec(),
            });
        }
        has_memory
    }
}

#[cfg(test)]
mod tests {
    use remex_model::Revision;

    use super::*;

    #[test]
    fn equal_revisions_are_shared_and_others_need_free_memory() {
        let create = |number| {
            let released = RevisionChanges { revision: Revision(number), changes: Vec::new() };
            ExtendedChanges::new(Arc::new(released), None)
        };
        let (mut large, [mut first, mut equal, mut other]) =
            (LargeRevisions::default(), [2, 2, 3].map(create));
        assert!(large.share(&mut first, 9, &[], 9) && large.share(&mut equal, 9, &[], 9));
        assert!(Arc::ptr_eq(&first.released, &equal.released));
        assert!(!large.share(&mut other, 1, &[], 9));
        drop((first, equal));
        assert!(large.share(&mut other, 1, &[], 9));
    }
}
