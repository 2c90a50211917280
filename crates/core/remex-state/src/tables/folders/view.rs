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
            outer: entry.parent.filter(|_| self.is_shared).map(|it| &self.map[it].history),
            member_bytes: entry.value.member_bytes,
        }
    }

    /// Returns the owner if its history ends that of a folder. A member itself follows only with the next sweep.
    fn limiting(&self, position: usize) -> usize {
        let folder = &self.map[position];
        let is_limiting =
            |owner: &usize| self.map[*owner].history.oldest() >= folder.history.oldest();
        folder.owner.filter(is_limiting).unwrap_or(position)
    }

    pub(super) fn oldest_at(&self, position: usize) -> Revision {
        self.map[self.limiting(position)].history.oldest()
    }

    /// Returns the folder that limits the history of a range most.
    pub(crate) fn shortest_in(&self, range: &KeyRange) -> Option<FolderView<'_>> {
        let shortest = self.map.overlapping(range).max_by_key(|it| self.oldest_at(*it))?;
        Some(self.view(self.limiting(shortest)))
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

    /// Returns the limits that apply in addition to the oldest revision of the store.
    pub(crate) fn limits(&self, store: Revision) -> PrefixLimits {
        let oldest_at = |position| self.oldest_at(position).max(store);
        let mut limits = PrefixLimits::default();
        for (position, entry) in self.map.entries.iter().enumerate() {
            let oldest = oldest_at(position);
            // Flushes and compactions look up every row, and most folders make no difference for them.
            if oldest == entry.parent.map_or(store, oldest_at) {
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
        self.is_shared && self.last_lasting != newest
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
    pub(crate) fn end_of_oldest(&self, meta: &Meta, part: u64) -> Option<Revision> {
        let mut steps: Vec<_> = meta.history.steps().collect();
        if self.is_shared {
            steps.extend(self.map.entries.iter().flat_map(|entry| entry.value.history.steps()));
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
