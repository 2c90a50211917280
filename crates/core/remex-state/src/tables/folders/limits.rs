//! [`PrefixLimits`]: a copy of the oldest readable revisions, for work that runs without a lock on the state.

use bytes::Bytes;
use remex_model::Revision;

use super::prefix_map::PrefixMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct PrefixLimits {
    oldest: PrefixMap<Revision>,
    /// Only the rows of `changes` before this revision can expire with the folders of their keys.
    pub(crate) drops_changes_before: Revision,
    /// Whether some folder outlasts the store. Then all folders are listed.
    pub(crate) has_lasting: bool,
}

impl PrefixLimits {
    pub(super) fn insert(&mut self, prefix: Bytes, oldest: Revision) {
        self.oldest.insert(prefix, oldest);
    }

    /// Returns whether all keys have the history of the store.
    pub(crate) fn is_empty(&self) -> bool {
        self.oldest.entries.is_empty()
    }

    /// Returns the prefix of the folder of a key.
    pub(crate) fn prefix_of(&self, key: &[u8]) -> &[u8] {
        self.oldest.find(key).map_or(&[], |position| &self.oldest.entries[position].prefix)
    }

    /// Returns the oldest readable revision of a key, or 0 if only the store limits it.
    pub(crate) fn oldest_of(&self, key: &[u8]) -> Revision {
        self.oldest.find(key).map_or(Revision(0), |position| self.oldest[position])
    }
}
