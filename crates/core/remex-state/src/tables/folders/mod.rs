//! [`Folders`]: the prefixes that have a history of their own, and share the size limit of the store (decision 020).
//!
//! The folders are the prefixes with history settings, the resources below each [root](roots), and the rest. A key belongs
//! to its longest prefix, and has a longer history than the store only in a [`lasting`] folder. Its oldest readable revision
//! never falls, because a new folder begins with that of the folder around it.
//!
//! The history is *shared* while the empty prefix has a folder. Then a change counts only for its folder, and the store
//! counts what remains of dropped changes. Only a node with [`ExpendableKeys`] or a lasting folder begins to share. Until
//! then, each change also counts for the store.
//!
//! A write visits its own folder, and a log entry those with settings. Only a *sweep* visits all: once per second, and
//! when a limit is exceeded.

mod folder;
mod lasting;
mod limits;
mod prefix_map;
mod roots;
mod share;
mod view;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use remex_model::expendable::ExpendableKeys;
use remex_model::{ClusterVersion, Revision};

use self::folder::Folder;
pub(crate) use self::limits::PrefixLimits;
use self::prefix_map::PrefixMap;
use self::roots::{Kind, Roots};
use super::history::History;
use super::meta::Meta;
use crate::options::Retention;

/// With this many folders, further resources stay in the folder of their root.
const FOLDERS_MAX: usize = 2048;

#[derive(Debug, Default)]
pub(crate) struct Folders {
    map: PrefixMap<Folder>,
    roots: Roots,
    /// Whether a root still lacks its folders.
    has_new_root: bool,
    is_shared: bool,
    has_lasting: bool,
    /// The age limit of the store, with which those of the folders were compared.
    store_age_ms: u64,
    /// The positions of the folders that have settings, or had them.
    configured: Vec<usize>,
    /// The positions of the folders that the current log entry has changed.
    touched: Vec<usize>,
    /// The size of the readable history that counts only for folders.
    kept_bytes: u64,
    /// The size of the shared history that was added or dropped since the store was opened.
    turnover_bytes: u64,
    /// The last revision that has changed a folder with the whole history of the store.
    last_unshortened: Revision,
    /// The second, by the times in the log, of the last removal of unneeded folders.
    tidied_second: Option<u64>,
    /// The prefixes that have lost their folders since the last flush.
    removed: BTreeSet<Bytes>,
}

impl Folders {
    /// Creates the table from its rows when the store is opened at a revision.
    pub(super) fn open(
        histories: BTreeMap<Bytes, History>,
        limits_of: impl Fn(&Bytes) -> Option<Retention>,
        keys: Option<&'static ExpendableKeys>,
        changed: Revision,
    ) -> Self {
        let roots = Roots::find(keys, &histories.keys().collect());
        let mut folders = Self { roots, ..Self::default() };
        let is_foreign = keys.is_none() && histories.contains_key(&Bytes::new());
        for (prefix, history) in histories {
            let limits = limits_of(&prefix);
            let kind =
                if is_foreign && limits.is_none() { Kind::Unknown } else { Kind::Configured };
            folders
                .map
                .insert(prefix, Folder { history, kind, limits, changed, ..Folder::default() });
        }
        folders.classify();
        folders
    }

    /// Adds the folders that sharing needs: the rest, and those of the roots. A store without any folder needs none.
    fn complete(&mut self, meta: &Meta) {
        for root in self.roots.prefixes.clone() {
            self.add(&root, meta);
            for prefix in self.roots.expendable_below(&root) {
                self.add(&prefix, meta);
            }
        }
        self.choose_keepers(&meta.history);
        let may_share = self.roots.keys.is_some() || self.has_lasting;
        if !self.is_shared && may_share && !self.map.entries.is_empty() {
            // The store has counted these changes too.
            for entry in &mut self.map.entries {
                if !matches!(entry.value.kind, Kind::Expendable(_)) {
                    entry.value.history = entry.value.history.without_sizes();
                }
            }
            self.add(b"", meta);
        }
        self.classify();
    }

    /// Replaces the history settings of a prefix.
    pub(super) fn set_limits(&mut self, prefix: &Bytes, limits: Option<Retention>, meta: &Meta) {
        // Members can get another owner, and must not get back what the former one has dropped.
        self.follow(&meta.history);
        let outer = self.map.find(prefix).map(|position| &self.map[position]);
        let lacks_times =
            outer.is_some_and(|it| it.kind != Kind::Configured && it.limits.is_none());
        if limits.is_some() && self.map.position(prefix).is_none() {
            let history = outer.map_or(&meta.history, |it| &it.history).without_sizes();
            self.map.insert(prefix.clone(), Folder { history, ..Folder::default() });
        }
        let Some(position) = self.map.position(prefix) else { return };
        if lacks_times && limits.is_some() {
            self.map[position].history.add_marks_of(&meta.history);
        }
        self.map[position].limits = limits;
        self.tidied_second = None;
        self.complete(meta);
    }

    /// Gives a prefix a folder without settings, unless it has a folder.
    fn add(&mut self, prefix: &[u8], meta: &Meta) {
        if self.map.position(prefix).is_some() {
            return;
        }
        let outer = self.map.find(prefix).map_or(&meta.history, |it| &self.map[it].history);
        let history = outer.without_marks();
        let root_length = self.roots.root_length(prefix);
        let kind = self.roots.kind_of(prefix, root_length);
        let folder = Folder { history, kind, root_length, ..Folder::default() };
        self.map.insert(Bytes::copy_from_slice(prefix), folder);
    }

    /// Updates what follows from the roots.
    fn classify(&mut self) {
        for entry in self.map.entries.iter_mut().filter(|it| it.value.kind != Kind::Unknown) {
            entry.value.root_length = self.roots.root_length(&entry.prefix);
            entry.value.kind = self.roots.kind_of(&entry.prefix, entry.value.root_length);
        }
        self.link();
    }

    /// Updates all positions after folders were added or removed.
    fn link(&mut self) {
        self.is_shared = self.map.position(b"").is_some();
        self.configured.clear();
        for position in 0..self.map.entries.len() {
            let owner = self.map.entries[position].parent.and_then(|parent| {
                let outer = &self.map[parent];
                if outer.limits.is_some() { Some(parent) } else { outer.owner }
            });
            self.map[position].keeper = self.find_keeper(position);
            let folder = &mut self.map[position];
            folder.owner = owner.filter(|_| self.is_shared && folder.limits.is_none());
            if folder.limits.is_some() || folder.kind == Kind::Configured {
                self.configured.push(position);
            }
        }
        if !self.touched.is_empty() {
            self.touched = (0..self.map.entries.len()).collect();
        }
    }

    /// Adds the size of a change at the revision of the store to the history of its key.
    pub(super) fn record(&mut self, key: &[u8], bytes: usize, meta: &mut Meta) {
        let mut found = self.map.find(key);
        while self.discover(key, found, meta) {
            found = self.map.find(key);
        }
        if !self.is_shared {
            meta.history.add(bytes);
        }
        let Some(position) = found else { return };
        let folder = &mut self.map[position];
        folder.history.add(bytes);
        folder.changed = meta.revision;
        if !self.is_shared {
            return;
        }
        if folder.history.oldest() <= meta.history.oldest() {
            self.last_unshortened = meta.revision;
        }
        if let Some(owner) = folder.owner {
            self.map[owner].member_bytes =
                self.map[owner].member_bytes.saturating_add(bytes as u64);
        }
        self.kept_bytes = self.kept_bytes.saturating_add(bytes as u64);
        self.turnover_bytes = self.turnover_bytes.saturating_add(bytes as u64);
        if self.touched.last() != Some(&position) {
            self.touched.push(position);
        }
    }

    /// Adds the root or the resource of a key, and returns whether it was new. `found` is the folder that has the key now.
    fn discover(&mut self, key: &[u8], found: Option<usize>, meta: &Meta) -> bool {
        let entry = found.map(|position| &self.map.entries[position]);
        let root_length = entry.map_or(0, |it| it.value.root_length);
        if let Some(root) = self.roots.revealed_by(key, root_length) {
            self.has_new_root |= self.roots.prefixes.insert(Bytes::copy_from_slice(root));
        }
        // Releases with a lower cluster version could not read the rows of folders. The first writes of a new cluster can
        // come before its version is raised.
        if self.has_new_root && meta.membership.version() >= ClusterVersion::LEASES {
            self.has_new_root = false;
            self.follow(&meta.history);
            self.complete(meta);
            return true;
        }
        if let Some(entry) = entry
            && matches!(entry.value.kind, Kind::Rest | Kind::Configured)
            && self.map.entries.len() < FOLDERS_MAX
            && let Some(resource) = self.roots.resource_of(key, root_length)
            && resource.len() > entry.prefix.len()
        {
            self.add(resource, meta);
            self.link();
            return true;
        }
        false
    }

    /// See [`History::adapt_marks`]. `jumped` has the limits of the store if its marks have moved.
    pub(super) fn adapt_marks(&mut self, before_ms: u64, now_ms: u64, jumped: Option<&Retention>) {
        for position in &self.configured {
            let Folder { history, limits, .. } = &mut self.map[*position];
            history.adapt_marks(before_ms, now_ms, &limits.unwrap_or(Retention::UNLIMITED));
        }
        let Some(retention) = jumped else { return };
        for (position, entry) in self.map.entries.iter_mut().enumerate() {
            if self.configured.binary_search(&position).is_err() {
                entry.value.history.adapt_marks(before_ms, now_ms, retention);
            }
        }
    }

    /// See [`History::skip`].
    pub(super) fn skip(&mut self, last: Revision, next: Revision, time_ms: u64) {
        for entry in &mut self.map.entries {
            entry.value.history.skip(last, next, time_ms);
        }
    }

    /// Applies the limits after a log entry. `bytes_max` is the size limit of the store.
    pub(super) fn expire(&mut self, meta: &mut Meta, bytes_max: u64) {
        if self.map.entries.is_empty() {
            return;
        }
        while let Some(position) = self.touched.pop() {
            self.map[position].history.mark_size(meta.revision, meta.time_ms, bytes_max);
        }
        let has_full_owner = self.advance_configured(meta);
        let second = Some(meta.time_ms / 1000);
        let is_due = !self.is_shared || self.tidied_second != second;
        // An idle cluster makes no further entry after its history has expired.
        let has_expired = self.kept_bytes > 0 && meta.history.oldest() == meta.revision;
        if self.is_shared
            && (is_due || has_expired || has_full_owner || self.total_bytes(meta) > bytes_max)
        {
            self.sweep(meta, bytes_max);
        }
        if is_due {
            self.tidied_second = second;
            if self.has_lasting && self.choose_keepers(&meta.history) {
                self.link();
            }
            self.forget_idle_roots(&meta.history);
            self.remove_unneeded(&meta.history);
        }
    }

    /// Applies the settings of prefixes. Returns whether one exceeds its size limit together with its members.
    fn advance_configured(&mut self, meta: &Meta) -> bool {
        let mut has_full_owner = false;
        let mut freed_bytes = 0_u64;
        for position in &self.configured {
            let folder = &mut self.map[*position];
            let Some(limits) = folder.limits else { continue };
            let before_bytes = folder.bytes();
            folder.history.advance(meta.revision, meta.time_ms, &limits);
            freed_bytes = freed_bytes.saturating_add(before_bytes.saturating_sub(folder.bytes()));
            has_full_owner |= folder.exceeded_limit().is_some();
        }
        self.set_kept_bytes(self.kept_bytes.saturating_sub(freed_bytes));
        has_full_owner
    }

    /// Shortens the largest folders until all size limits hold.
    fn sweep(&mut self, meta: &mut Meta, bytes_max: u64) {
        self.follow(&meta.history);
        for owner in self.configured.clone() {
            if let Some(limit) = self.map[owner].exceeded_limit() {
                share::fit(&mut self.map, Some(owner), limit, meta);
                self.follow(&meta.history);
            }
        }
        if self.total_bytes(meta) > bytes_max {
            share::fit(&mut self.map, None, bytes_max, meta);
            self.follow(&meta.history);
        }
        // The store needs no revision at which no key is readable.
        let histories = self.map.entries.iter().map(|entry| &entry.value.history);
        if let Some(longest) = histories.min_by_key(|history| history.oldest()) {
            meta.history.displace_like(longest);
        }
    }

    /// Drops what the store and the owners have dropped, and counts the sizes again.
    pub(super) fn follow(&mut self, store: &History) {
        if !self.is_shared {
            return;
        }
        let mut kept_bytes = 0_u64;
        // An owner comes before its members.
        for position in 0..self.map.entries.len() {
            let owner = self.map[position].owner;
            let oldest = self.oldest_at(position, store);
            let folder = &mut self.map[position];
            folder.follow(oldest);
            folder.member_bytes = 0;
            let bytes = folder.bytes();
            kept_bytes = kept_bytes.saturating_add(bytes);
            if let Some(owner) = owner {
                self.map[owner].member_bytes = self.map[owner].member_bytes.saturating_add(bytes);
            }
        }
        self.set_kept_bytes(kept_bytes);
    }

    fn set_kept_bytes(&mut self, bytes: u64) {
        let freed_bytes = self.kept_bytes.saturating_sub(bytes);
        self.turnover_bytes = self.turnover_bytes.saturating_add(freed_bytes);
        self.kept_bytes = bytes;
    }

    /// Makes space for new roots.
    fn forget_idle_roots(&mut self, store: &History) {
        if !self.roots.is_full() {
            return;
        }
        let busy = self.map.entries.iter().filter(|entry| !entry.value.is_idle(store));
        let used: BTreeSet<_> = busy.map(|it| &it.prefix[..it.value.root_length]).collect();
        let count = self.roots.prefixes.len();
        self.roots.prefixes.retain(|root| used.contains(&root[..]));
        if self.roots.prefixes.len() < count {
            self.classify();
        }
    }

    /// Gives the keys and the size of each unneeded folder to the folder around it.
    fn remove_unneeded(&mut self, store: &History) {
        let mut unneeded = BTreeSet::new();
        for position in (0..self.map.entries.len()).rev() {
            if self.is_needed(position, store) {
                continue;
            }
            let entry = &self.map.entries[position];
            unneeded.insert(entry.prefix.clone());
            if let Some(parent) = entry.parent.filter(|_| self.is_shared) {
                let bytes = usize::try_from(entry.value.bytes()).unwrap_or(usize::MAX);
                let changed = entry.value.changed;
                let outer = &mut self.map[parent];
                outer.history.add(bytes);
                outer.changed = outer.changed.max(changed);
            }
        }
        if !unneeded.is_empty() {
            self.map.retain(|entry| !unneeded.contains(&entry.prefix));
            self.removed.append(&mut unneeded);
            self.link();
        }
    }

    fn is_needed(&self, position: usize, store: &History) -> bool {
        let is_shortened =
            |position: usize| self.map[position].history.oldest() > self.bound_at(position, store);
        let folder = &self.map[position];
        // Without its folder, the dropped revisions of a prefix would look readable.
        if folder.limits.is_some() || is_shortened(position) {
            return true;
        }
        let count = self.map.entries.len();
        let would_lose = self.map.entries[position].parent.is_some_and(is_shortened);
        let is_useful = folder.bytes() > 0 || would_lose && count < FOLDERS_MAX;
        match folder.kind {
            Kind::Expendable(_) | Kind::Unknown => true,
            Kind::Rest => is_useful || count > 1,
            Kind::Resource => is_useful,
            Kind::Configured => false,
        }
    }

    /// Returns the rows that the next flush must write. `None` deletes a row.
    pub(super) fn take_unwritten(&mut self, store: &History) -> BTreeMap<Bytes, Option<History>> {
        let removed = std::mem::take(&mut self.removed);
        let mut rows: BTreeMap<_, _> = removed.into_iter().map(|prefix| (prefix, None)).collect();
        for (position, entry) in self.map.entries.iter().enumerate() {
            let mut history = entry.value.history.clone();
            // Earlier releases know no owners, so each row must have the limit of its keys.
            history.drop_before(self.map[self.limiting(position, store)].history.oldest());
            if self.has_lasting {
                // The row of the store has only the floor.
                history.drop_before(self.bound_at(position, store));
            }
            rows.insert(entry.prefix.clone(), Some(history));
        }
        rows
    }
}
