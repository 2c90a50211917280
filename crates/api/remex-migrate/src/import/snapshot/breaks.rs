//! [`Breaks`]: finds the revision with which the adopted history begins.
//!
//! An adoption copies the keys of one revision, and repeats each later revision as a write. A *break* is a revision that
//! Remex cannot repeat in this way, so the copy must be at the last break. etcd's database has one row for each change
//! of a key, and a `Place` describes the row of a put: its revisions, its version and its size. These revisions are breaks:
//!
//! - A revision for which etcd has no rows, after a compaction or a restore.
//! - One with a row that does not follow from the previous row of its key, because a compaction has removed some.
//! - A revision that is too large for Remex.

use remex_model::{Key, Limits};

use super::Place;

/// A watcher gets a whole revision at once, so an adopted one must not be much larger than those of Remex.
const REVISION_BYTES_MAX: usize = 32 << 20;

/// An estimate for the memory of a change apart from its key and its values.
const CHANGE_BYTES: usize = 256;

/// Gets all changes of a database in order, and keeps the last break.
#[derive(Debug)]
pub(super) struct Breaks {
    /// The revision of the previous change.
    revision: i64,
    /// The size of the changes of that revision so far, with the values that they replace.
    bytes: usize,
    /// The last break. Without one, it is the revision 1, which is the empty store.
    pub(super) last: i64,
}

impl Breaks {
    pub(super) fn new() -> Self {
        Self { revision: 1, bytes: 0, last: 1 }
    }

    /// Notes a change of a key. `old` and `new` are `None` if the key does not exist before or after it. The revisions must
    /// not fall.
    pub(super) fn note(
        &mut self,
        revision: i64,
        key: &[u8],
        old: Option<&Place>,
        new: Option<&Place>,
    ) {
        if revision != self.revision {
            self.begin_revision(revision);
        }
        let old_bytes = old.map_or(0, |place| place.value_bytes);
        let new_bytes = new.map_or(0, |place| place.value_bytes);
        self.bytes += CHANGE_BYTES + key.len() + old_bytes + new_bytes;
        // No API of Remex expects a value above the highest possible limit, so the history begins with the change that replaces it.
        let replaces_huge_value = old_bytes > Limits::HUGE_VALUE_BYTES_MAX;
        let is_too_large =
            self.bytes > REVISION_BYTES_MAX || is_too_long(key) || replaces_huge_value;
        if is_too_large || !is_successor(revision, old, new) {
            self.last = revision;
        }
    }

    fn begin_revision(&mut self, revision: i64) {
        // Each revision of etcd changes a key. So if the one before had no change, its rows are gone.
        let previous = revision - 1;
        if previous > self.revision {
            self.last = previous;
        }
        self.revision = revision;
        self.bytes = 0;
    }
}

/// Returns whether a key exceeds the highest limit that Remex can be configured with, which counts characters.
fn is_too_long(key: &[u8]) -> bool {
    // No key has more characters than bytes, so most keys need no count.
    key.len() > Limits::KEY_CHARS_CEILING
        && Key::new(key.to_vec()).chars() > Limits::KEY_CHARS_CEILING
}

/// Returns whether a put or a delete at this revision turns `old` into `new`.
fn is_successor(revision: i64, old: Option<&Place>, new: Option<&Place>) -> bool {
    match (old, new) {
        // Deleting a missing key would create no revision.
        (None, None) => false,
        (Some(_), None) => true,
        // Remex computes the version and the revision of creation itself, and must get the same as etcd.
        (None, Some(new)) => new.version == 1 && new.create_revision == revision,
        (Some(old), Some(new)) => {
            new.version - 1 == old.version && new.create_revision == old.create_revision
        }
    }
}
