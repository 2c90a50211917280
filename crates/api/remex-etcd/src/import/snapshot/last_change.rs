//! [`LastChange`]: the keys that the last write to etcd has changed.

use bytes::Bytes;
use remex_model::{Import, Key, Limits};

#[derive(Debug, Default)]
pub(super) struct LastChange {
    revision: i64,
    keys: Vec<Key>,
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
        if self.revision < newest {
            return Some(&[]);
        }
        if self.is_incomplete { None } else { Some(&self.keys) }
    }
}
