//! [`LastChange`]: the keys that the last write to etcd has changed.
//!
//! A copy of the keys has no history, but a client may start a watch at the revision of the copy, and expects its
//! changes. So an import writes them in a step of their own, if they fit into one. The current keys would show the puts
//! of that revision, but not its deletes.

use bytes::Bytes;
use remex_model::{Import, Key, Limits};

/// Gets all changes of a database in order, and keeps those of the last revision.
#[derive(Debug, Default)]
pub(super) struct LastChange {
    revision: i64,
    keys: Vec<Key>,
    /// Whether `keys` lacks a key of the revision.
    is_incomplete: bool,
}

impl LastChange {
    /// Notes a put or a delete. The revisions must not fall.
    pub(super) fn note(&mut self, revision: i64, key: Bytes, is_deleted: bool) {
        if revision != self.revision {
            *self = Self { revision, ..Self::default() };
        }
        // In a snapshot from Remex, such a delete only carries a revision without changes.
        if key.is_empty() {
            return;
        }
        let key = Key::new(key);
        // The operator should not have to raise a limit for a key that no longer exists.
        let is_too_long = is_deleted && key.chars() > Limits::default().key_chars_max;
        if is_too_long || self.keys.len() == Import::ITEMS_MAX {
            self.is_incomplete = true;
        } else {
            self.keys.push(key);
        }
    }

    /// Returns the keys that the newest revision of the store has changed, or `None` if one step cannot import them.
    pub(super) fn keys_at(&self, newest: i64) -> Option<&[Key]> {
        // The store can be ahead of its last row, for example after a compaction.
        if self.revision < newest {
            return Some(&[]);
        }
        if self.is_incomplete {
            return None;
        }
        Some(&self.keys)
    }
}
