//! [`Roots`]: the prefixes below which each resource gets a folder, such as `/registry/`.
//!
//! Roots are not stored. Each has all of its expendable folders, by whose rows a restarted node finds it again.

use std::collections::BTreeSet;

use bytes::Bytes;
use remex_model::expendable::{ExpendableFolder, ExpendableKeys};

/// With this many roots, only the default one is still added.
const ROOTS_MAX: usize = 16;

/// A longer prefix becomes neither a root nor a resource, because every flush writes it.
const PREFIX_BYTES_MAX: usize = 512;

/// Why a folder exists, apart from its settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Kind {
    /// It has history settings, or had them.
    #[default]
    Configured,
    /// The empty prefix, or a root. It has the keys that are in no other folder.
    Rest,
    Resource,
    Expendable(&'static ExpendableFolder),
    /// Without [`ExpendableKeys`], as in a restore, the state keeps the folders for a node that has them.
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct Roots {
    pub(super) keys: Option<&'static ExpendableKeys>,
    pub(super) prefixes: BTreeSet<Bytes>,
}

impl Roots {
    /// Finds the roots among the prefixes of the stored folders.
    pub(super) fn find(keys: Option<&'static ExpendableKeys>, stored: &BTreeSet<&Bytes>) -> Self {
        let mut found = Self { keys, prefixes: BTreeSet::new() };
        let Some(folder) = keys.and_then(|keys| keys.folders.first()) else { return found };
        for root in stored.iter().filter_map(|it| it.strip_suffix(folder.name.as_bytes())) {
            if found.expendable_below(root).iter().all(|prefix| stored.contains(prefix)) {
                found.prefixes.insert(Bytes::copy_from_slice(root));
            }
        }
        found
    }

    pub(super) fn is_full(&self) -> bool {
        self.prefixes.len() >= ROOTS_MAX
    }

    pub(super) fn expendable_below(&self, root: &[u8]) -> Vec<Bytes> {
        let folders = self.keys.iter().flat_map(|keys| keys.folders);
        folders.map(|folder| [root, folder.name.as_bytes()].concat().into()).collect()
    }

    /// Returns the length of the longest root of a prefix, or 0.
    pub(super) fn root_length(&self, prefix: &[u8]) -> usize {
        self.prefixes.iter().rfind(|root| prefix.starts_with(root)).map_or(0, Bytes::len)
    }

    /// Returns the new root that a key reveals. `known_length` is the length of its longest known root.
    pub(super) fn revealed_by<'a>(&self, key: &'a [u8], known_length: usize) -> Option<&'a [u8]> {
        let (Some(keys), [b'/', ..]) = (self.keys, key) else { return None };
        let default_root = keys.default_root.as_bytes();
        if known_length < default_root.len() && key.starts_with(default_root) {
            return Some(default_root);
        }
        let parent = &key[..=key.iter().rposition(|byte| *byte == b'/')?];
        let marker = keys.markers.iter().find(|marker| parent.ends_with(marker.as_bytes()))?;
        let root = &parent[..parent.len() - marker.len()];
        let is_new = root.len() > known_length && root.ends_with(b"/");
        (is_new && root.len() <= PREFIX_BYTES_MAX && !self.is_full()).then_some(root)
    }

    /// Returns the prefix of the resource of a key.
    pub(super) fn resource_of<'a>(&self, key: &'a [u8], root_length: usize) -> Option<&'a [u8]> {
        if root_length == 0 {
            return None;
        }
        let mut names = key[root_length..].split_inclusive(|byte| *byte == b'/');
        let first = names.next()?;
        let mut length = root_length + first.len();
        if first.contains(&b'.') || self.keys?.groups.iter().any(|it| it.as_bytes() == first) {
            length += names.next()?.len();
        }
        let resource = &key[..length];
        (resource.ends_with(b"/") && length <= PREFIX_BYTES_MAX).then_some(resource)
    }

    pub(super) fn kind_of(&self, prefix: &[u8], root_length: usize) -> Kind {
        if prefix.len() == root_length {
            return Kind::Rest;
        }
        let mut expendable = self.keys.iter().flat_map(|keys| keys.folders);
        match expendable.find(|it| it.name.as_bytes() == &prefix[root_length..]) {
            Some(folder) if root_length > 0 => Kind::Expendable(folder),
            _ if self.resource_of(prefix, root_length) == Some(prefix) => Kind::Resource,
            _ => Kind::Configured,
        }
    }
}
