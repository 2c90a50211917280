//! Large revisions that watchers have read from the history. Watchers of the same keys share one copy.

use std::sync::{Arc, Weak};

use remex_model::RevisionChanges;

/// Maximum size of all large revisions that watchers keep in memory.
const BYTES_MAX: usize = 256 << 20;

/// The large revisions in memory, with their sizes.
#[derive(Debug, Default)]
pub(super) struct LargeRevisions(Vec<(Weak<RevisionChanges>, usize)>);

impl LargeRevisions {
    /// Replaces `changes` by an equal copy that is in memory already. Returns false if no such copy exists, and
    /// other revisions use all memory.
    pub(super) fn share(&mut self, changes: &mut Arc<RevisionChanges>, bytes: usize) -> bool {
        self.0.retain(|(known, _)| known.strong_count() > 0);
        let mut known = self.0.iter().filter_map(|(known, _)| known.upgrade());
        if let Some(equal) = known.find(|known| known == changes) {
            *changes = equal;
            return true;
        }
        let has_memory = self.0.iter().map(|(_, bytes)| bytes).sum::<usize>() < BYTES_MAX;
        if has_memory {
            self.0.push((Arc::downgrade(changes), bytes));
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
        let create =
            |number| Arc::new(RevisionChanges { revision: Revision(number), changes: Vec::new() });
        let (mut large, [mut first, mut equal, mut other]) =
            (LargeRevisions::default(), [2, 2, 3].map(create));
        assert!(large.share(&mut first, BYTES_MAX) && large.share(&mut equal, BYTES_MAX));
        assert!(Arc::ptr_eq(&first, &equal));
        assert!(!large.share(&mut other, 1));
        drop((first, equal));
        assert!(large.share(&mut other, 1));
    }
}
