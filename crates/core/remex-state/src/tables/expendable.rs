//! [`Expendable`]: the folders whose history a node drops first, so that heartbeats do not push other changes out.
//!
//! Each folder has the history of a prefix, and its changes count only there. The folders may use all space that the other
//! keys leave, so they lose nothing until the history is full. They never reach further back than the store.
//!
//! Like all retention, this concerns only one node. It stores only the rows of the prefixes, by which a restarted node finds
//! the roots again.

use std::collections::BTreeMap;

use bytes::Bytes;
use remex_model::Revision;
use remex_model::expendable::{ExpendableFolder, ExpendableKeys};

use super::history::History;
use crate::options::Retention;

/// The folders may always take this fraction of the history (1/4), because watches and paged reads need recent revisions.
const RESERVED_PART: u64 = 4;

/// A mixed folder may be this many times as large as each other one.
const MIXED_WEIGHT: u64 = 4;

/// With this many roots, only the default one is still added. Each costs some time for every log entry.
const ROOTS_MAX: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Expendable {
    keys: Option<&'static ExpendableKeys>,
    /// Each root, with the last revision that may have changed its folders.
    roots: Vec<(Bytes, Revision)>,
    /// The size of the readable history of all folders.
    pub(super) kept_bytes: u64,
    /// Whether a folder has a shorter history than the store.
    pub(super) is_shortened: bool,
}

impl Expendable {
    /// Finds the roots whose folders all have a stored history.
    pub(super) fn find(
        keys: Option<&'static ExpendableKeys>,
        histories: &BTreeMap<Bytes, History>,
        revision: Revision,
    ) -> Self {
        let mut found = Self { keys, ..Self::default() };
        let Some(folder) = keys.and_then(|keys| keys.folders.first()) else { return found };
        for root in histories.keys().filter_map(|it| it.strip_suffix(folder.name.as_bytes())) {
            if found.prefixes_below(root).iter().all(|prefix| histories.contains_key(prefix)) {
                found.roots.push((Bytes::copy_from_slice(root), revision));
            }
        }
        found
    }

    fn prefixes_below(&self, root: &[u8]) -> Vec<Bytes> {
        let folders = self.keys.iter().flat_map(|keys| keys.folders);
        folders.map(|folder| [root, folder.name.as_bytes()].concat().into()).collect()
    }

    /// Returns the folder that contains a key or a prefix.
    pub(super) fn folder_of(&self, key: &[u8]) -> Option<&'static ExpendableFolder> {
        self.roots.iter().find_map(|(root, _)| find_folder(self.keys?, root, key))
    }

    /// Returns whether a prefix is a whole folder.
    pub(super) fn is_folder(&self, prefix: &[u8]) -> bool {
        self.roots.iter().any(|(root, _)| {
            let folder = self.keys.and_then(|keys| find_folder(keys, root, prefix));
            folder.is_some_and(|folder| root.len() + folder.name.len() == prefix.len())
        })
    }

    /// Like [`Self::folder_of`], for a key that has changed. Its root stays as long as the store has this revision.
    pub(super) fn record_change(
        &mut self,
        key: &[u8],
        revision: Revision,
    ) -> Option<&'static ExpendableFolder> {
        let keys = self.keys?;
        self.roots.iter_mut().find_map(|(root, changed)| {
            find_folder(keys, root, key).inspect(|_| *changed = revision)
        })
    }

    /// Adds the root that a key reveals, if it is new. Returns its folders, which need a history.
    pub(super) fn add_root_of(&mut self, key: &[u8], revision: Revision) -> Option<Vec<Bytes>> {
        let keys = self.keys.filter(|_| key.starts_with(b"/") && self.folder_of(key).is_none())?;
        let mut root = keys.default_root.as_bytes();
        if find_folder(keys, root, key).is_none() {
            let parent = &key[..=key.iter().rposition(|byte| *byte == b'/')?];
            let marked = keys.markers.iter().find_map(|it| parent.strip_suffix(it.as_bytes()));
            root = marked.filter(|it| it.ends_with(b"/") && self.roots.len() < ROOTS_MAX)?;
        }
        self.roots.push((Bytes::copy_from_slice(root), revision));
        Some(self.prefixes_below(root))
    }

    pub(super) fn has_roots(&self) -> bool {
        !self.roots.is_empty()
    }

    /// Returns the limits that remain for all other keys.
    pub(super) fn remainder_of(&self, mut all: Retention) -> Retention {
        all.history_bytes_max -= self.kept_bytes.min(all.history_bytes_max / RESERVED_PART);
        all
    }

    /// Shortens the largest folders until they fit into a size limit together with the history of the store.
    pub(super) fn fit(
        &mut self,
        histories: &mut BTreeMap<Bytes, History>,
        store: &History,
        bytes_max: u64,
    ) {
        self.roots.retain(|(_, changed)| *changed > store.oldest());
        let mut folders = Vec::new();
        for (prefix, history) in histories {
            let Some(folder) = self.folder_of(prefix) else { continue };
            history.drop_before(store.oldest());
            folders.push((history, if folder.is_mixed { MIXED_WEIGHT } else { 1 }));
        }
        let free_bytes = bytes_max.saturating_sub(store.sizes().0).max(bytes_max / RESERVED_PART);
        loop {
            self.kept_bytes = folders.iter().map(|(history, _)| history.sizes().0).sum();
            let largest = folders.iter_mut().max_by_key(|(it, weight)| it.sizes().0 / *weight);
            if self.kept_bytes <= free_bytes || !largest.is_some_and(|(it, _)| it.shrink()) {
                break;
            }
        }
        self.is_shortened = folders.iter().any(|(history, _)| history.oldest() > store.oldest());
    }
}

fn find_folder(
    keys: &'static ExpendableKeys,
    root: &[u8],
    key: &[u8],
) -> Option<&'static ExpendableFolder> {
    let below = key.strip_prefix(root)?;
    keys.folders.iter().find(|folder| below.starts_with(folder.name.as_bytes()))
}
