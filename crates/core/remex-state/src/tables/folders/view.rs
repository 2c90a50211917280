//! What readers need to know about the folders.

use bytes::Bytes;
use remex_model::{KeyRange, Revision};

use super::roots::Kind;
use super::{Folders, PrefixLimits};
use crate::options::Retention;
use crate::tables::history::History;
use crate::tables::meta::Meta;

/// The history of one folder.
pub(crate) struct FolderView<'a> {
    pub(crate) prefix: &'a Bytes,
    pub(crate) history: &'a History,
    /// The prefix whose settings apply.
    pub(crate) source: &'a Bytes,
    pub(crate) limits: Retention,
    /// Whether the size limit of the store has ended the history.
    pub(crate) is_displaced: bool,
    pub(crate) is_lasting: bool,
    outer: Option<&'a History>,
    member_bytes: u64,
}

impl FolderView<'_> {
    /// See [`History::turnover_bytes`].
    pub(crate) fn turnover_bytes(&self, store: &History) -> u64 {
        // A folder knows no sizes from before it existed, but the store or the folder around it does.
        let earlier = self.outer.into_iter().chain([store]);
        let earlier_bytes = earlier.map(|it| it.bytes_through(self.history.oldest()));
        earlier_bytes.fold(self.history.turnover_bytes(), u64::saturating_add)
    }

    /// Estimates the size of the readable history to which the settings of this folder apply.
    pub(crate) fn bytes_max(&self, store: &History) -> u64 {
        // The changes from before the folder existed have counted for the store, or for the folder around it.
        let in_outer = self.outer.map_or(0, |outer| self.history.prefix_bytes_max(outer));
        self.history.prefix_bytes_max(store).max(in_outer).saturating_add(self.member_bytes)
    }
}

impl Folders {
    fn view(&self, position: usize) -> FolderView<'_> {
        let entry = &self.map.entries[position];
        let source = &self.map.entries[entry.value.owner.unwrap_or(position)];
        FolderView {
            prefix: &entry.prefix,
            history: &entry.value.history,
            source: &source.prefix,
            limits: source.value.limits.unwrap_or(Retention::UNLIMITED),
            is_displaced: entry.value.is_displaced(),
            is_lasting: entry.value.keeper.is_some(),
            outer: entry.parent.filter(|_| self.is_shared).map(|it| &self.map[it].history),
            member_bytes: entry.value.member_bytes,
        }
    }

    /// Returns the keeper or the owner if its history ends that of a folder. A member itself follows only with the next sweep.
    pub(super) fn limiting(&self, position: usize, store: &History) -> usize {
        let folder = &self.map[position];
        let keeper = folder.keeper.filter(|it| self.map[*it].history.oldest() <= store.oldest());
        // Of equal candidates, the last one wins.
        let candidates = [position].into_iter().chain(folder.owner).chain(keeper);
        candidates.max_by_key(|it| self.map[*it].history.oldest()).unwrap_or(position)
    }

    pub(super) fn oldest_at(&self, position: usize, store: &History) -> Revision {
        self.map[self.limiting(position, store)]
            .history
            .oldest()
            .max(self.bound_at(position, store))
    }

    /// Returns the oldest revision at which all keys of a range are readable.
    pub(crate) fn oldest_in(&self, range: &KeyRange, store: &History) -> Revision {
        let ends = self.map.overlapping(range).map(|position| self.oldest_at(position, store));
        ends.max().unwrap_or(store.oldest())
    }

    /// Returns the oldest revision of the store, or of a lasting folder in a range if that is earlier.
    pub(crate) fn floor_in(&self, range: &KeyRange, store: &History) -> Revision {
        let ends = self.map.overlapping(range).map(|position| self.oldest_at(position, store));
        ends.fold(store.oldest(), Ord::min)
    }

    /// Returns the folder that limits the history of a range most, unless the store limits it.
    pub(crate) fn shortest_in(&self, range: &KeyRange, store: &History) -> Option<FolderView<'_>> {
        let shortest = self.map.overlapping(range).max_by_key(|it| self.oldest_at(*it, store))?;
        let folder = self.view(self.limiting(shortest, store));
        let is_limiting = match folder.is_lasting {
            true => folder.history.oldest() >= store.floor(),
            false => folder.history.oldest() > store.oldest(),
        };
        is_limiting.then_some(folder)
    }

    /// Returns the folder that has lost most to the size limit of the store. For expendable folders, that is normal.
    pub(crate) fn most_displaced(&self, store: &History) -> Option<FolderView<'_>> {
        (0..self.map.entries.len())
            .filter(|position| !matches!(self.map[*position].kind, Kind::Expendable(_)))
            .map(|position| self.view(position))
            .filter(|folder| folder.is_displaced && folder.history.oldest() > store.oldest())
            .max_by_key(|folder| folder.history.oldest())
    }

    /// Returns the folders that have settings, or recently had them.
    pub(crate) fn configured(&self) -> impl Iterator<Item = FolderView<'_>> {
        self.configured.iter().map(|position| self.view(*position))
    }

    /// Returns the limits that apply in addition to the floor of the store.
    pub(crate) fn limits(&self, store: &History) -> PrefixLimits {
        let oldest_at = |position| self.oldest_at(position, store);
        let mut limits = PrefixLimits::default();
        limits.has_lasting = self.has_lasting;
        for (position, entry) in self.map.entries.iter().enumerate() {
            let oldest = oldest_at(position);
            // Flushes and compactions look up every row, and most folders make no difference for them.
            if !self.has_lasting && oldest == entry.parent.map_or(store.floor(), oldest_at) {
                continue;
            }
            limits.insert(entry.prefix.clone(), oldest);
            if self.is_shared || self.roots.keys.is_some() {
                limits.drops_changes_before = limits.drops_changes_before.max(oldest);
            }
        }
        limits
    }

    /// Returns whether the newest revision has changed only folders with a shorter history than the store.
    pub(crate) fn is_short_lived(&self, newest: Revision) -> bool {
        self.is_shared && self.last_unshortened != newest
    }

    /// Returns the size of the whole readable history.
    pub(crate) fn total_bytes(&self, meta: &Meta) -> u64 {
        meta.history.sizes().0.saturating_add(self.kept_bytes)
    }

    /// Like [`History::turnover_bytes`], for the changes that the store does not count.
    pub(crate) fn turnover_bytes(&self) -> u64 {
        self.turnover_bytes
    }

    /// Returns the first marked revision before which at least the fraction `1 / part` of the whole history lies.
    pub(crate) fn end_of_oldest(
        &self,
        meta: &Meta,
        part: u64,
        spares_lasting: bool,
    ) -> Option<Revision> {
        let mut steps: Vec<_> = meta.history.steps().collect();
        if self.is_shared {
            let folders = self.map.entries.iter().map(|entry| &entry.value);
            let affected = folders.filter(|folder| !spares_lasting || folder.keeper.is_none());
            steps.extend(affected.flat_map(|folder| folder.history.steps()));
        }
        steps.sort_by_key(|step| step.end);
        let mut missing_bytes = self.total_bytes(meta).div_ceil(part.max(1));
        for step in steps {
            missing_bytes = missing_bytes.saturating_sub(step.bytes);
            if missing_bytes == 0 {
                return Some(step.end);
            }
        }
        None
    }
}
