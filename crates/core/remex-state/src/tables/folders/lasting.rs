//! *Lasting* folders: those whose `history-age` is longer than that of the store.
//!
//! The age, the number of revisions and the compactions of the store do not shorten them, but its size limit does. A folder
//! without an age of its own lasts if the folder around it does. The folder with the age is the *keeper* of both.

use remex_model::Revision;

use super::Folders;
use crate::tables::history::History;
use crate::tables::meta::Meta;

impl Folders {
    /// Finds the lasting folders when the store is opened, whose stored history begins at the floor.
    pub(crate) fn resume(&mut self, meta: &mut Meta, store_age_ms: u64) {
        self.store_age_ms = store_age_ms;
        self.complete(meta);
        self.protect_lasting(meta, store_age_ms);
        let ordinary = self.map.entries.iter().filter(|entry| entry.value.keeper.is_none());
        if self.has_lasting
            && let Some(oldest) = ordinary.map(|entry| entry.value.history.oldest()).min()
        {
            meta.history.resume_at(oldest);
        }
    }

    /// Sets the floor of the store, which must precede the expiry of its history.
    pub(crate) fn protect_lasting(&mut self, meta: &mut Meta, store_age_ms: u64) {
        if self.store_age_ms != store_age_ms {
            self.store_age_ms = store_age_ms;
            // A folder that begins to last must not get back what the store has dropped.
            self.follow(&meta.history);
            self.complete(meta);
        }
        let configured = self.configured.iter().map(|position| &self.map[*position]);
        let keepers = configured.filter(|folder| folder.is_keeper);
        meta.history.hold_floor(keepers.map(|folder| folder.history.oldest()).min());
    }

    /// Decides which folders are keepers, and returns whether that has changed. All folders must have followed the store.
    pub(super) fn choose_keepers(&mut self, store: &History) -> bool {
        let mut has_changed = false;
        self.has_lasting = false;
        for entry in &mut self.map.entries {
            let folder = &mut entry.value;
            // If the store gets a still longer age, the folder must keep what it has until the store has caught up.
            let is_longer = folder.history.oldest().max(store.floor()) < store.oldest();
            let is_keeper = folder.age_ms().is_some_and(|age| age > self.store_age_ms || is_longer);
            has_changed |= folder.is_keeper != is_keeper;
            folder.is_keeper = is_keeper;
            self.has_lasting |= is_keeper;
        }
        has_changed
    }

    /// Returns the position of the keeper of a folder. The folders around it must have theirs.
    pub(super) fn find_keeper(&self, position: usize) -> Option<usize> {
        let entry = &self.map.entries[position];
        match entry.value.age_ms() {
            Some(_) => entry.value.is_keeper.then_some(position),
            None => self.map[entry.parent?].keeper,
        }
    }

    /// Returns the oldest revision that the store or the keeper leaves to a folder.
    pub(super) fn bound_at(&self, position: usize, store: &History) -> Revision {
        match self.map[position].keeper {
            // A keeper only extends the history. Its other limits do not apply to an inner prefix with settings of its own.
            Some(keeper) => {
                self.map[keeper].history.oldest().min(store.oldest()).max(store.floor())
            }
            None => store.oldest(),
        }
    }

    pub(crate) fn is_lasting(&self, key: &[u8]) -> bool {
        self.map.find(key).is_some_and(|position| self.map[position].keeper.is_some())
    }

    /// Returns the size of the history of all lasting folders.
    pub(crate) fn lasting_bytes(&self) -> u64 {
        let lasting = self.map.entries.iter().filter(|entry| entry.value.keeper.is_some());
        lasting.map(|entry| entry.value.bytes()).fold(0, u64::saturating_add)
    }
}
