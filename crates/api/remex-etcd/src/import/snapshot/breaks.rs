//! [`Breaks`]: finds the last revision that Remex cannot repeat as a write. The adopted history begins with it.

use remex_model::{Key, Limits};

use super::Place;

/// A watcher gets a whole revision at once, so an adopted one must not be much larger than those of Remex.
const REVISION_BYTES_MAX: usize = 32 << 20;

/// The memory of a change apart from its key and its values.
const CHANGE_BYTES: usize = 256;

#[derive(Debug)]
pub(super) struct Breaks {
    /// The revision of the previous change.
    revision: i64,
    /// The size of its changes so far, with the values that they replace.
    bytes: usize,
    /// The last revision that cannot be repeated. The revision 1 is the empty store.
    pub(super) last: i64,
}

impl Breaks {
    pub(super) fn new() -> Self {
        Self { revision: 1, bytes: 0, last: 1 }
    }

    /// Notes that the store has reached a revision. A compaction or a restore has removed those that had no change.
    fn skip_to(&mut self, revision: i64) {
        if revision > self.revision {
            self.revision = revision;
            self.last = revision;
        }
    }

    /// Notes a change of a key. The revisions must not fall.
    pub(super) fn note(
        &mut self,
        revision: i64,
        key: &[u8],
        old: Option<&Place>,
        new: Option<&Place>,
    ) {
        if revision != self.revision {
            self.skip_to(revision - 1);
            self.revision = revision;
            self.bytes = 0;
        }
        let value_bytes = |place: Option<&Place>| place.map_or(0, |place| place.value_bytes);
        self.bytes += CHANGE_BYTES + key.len() + value_bytes(old) + value_bytes(new);
        // No API of Remex expects a longer value, so the history begins after its replacement.
        let is_too_large = self.bytes > REVISION_BYTES_MAX
            || is_too_long(key)
            || value_bytes(old) > Limits::HUGE_VALUE_BYTES_MAX;
        if is_too_large || !is_successor(revision, old, new) {
            self.last = revision;
        }
    }
}

fn is_too_long(key: &[u8]) -> bool {
    // No key has more characters than bytes, so most keys need no count.
    key.len() > Limits::KEY_CHARS_CEILING
        && Key::new(key.to_vec()).chars() > Limits::KEY_CHARS_CEILING
}

/// Returns whether a put or a delete at this revision turns `old` into `new`.
fn is_successor(revision: i64, old: Option<&Place>, new: Option<&Place>) -> bool {
    match (old, new) {
        (None, None) => false,
        (Some(_), None) => true,
        (None, Some(new)) => new.version == 1 && new.create_revision == revision,
        (Some(old), Some(new)) => {
            new.version - 1 == old.version && new.create_revision == old.create_revision
        }
    }
}
