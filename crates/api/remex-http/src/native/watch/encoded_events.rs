//! A cache of encoded events. If several watches send the same event, the node encodes the event only once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use remex_model::Revision;

use super::request::Selection;

/// Maximum memory for encoded events.
const BYTES_MAX: usize = 8 * 1024 * 1024;

/// Estimated memory of an entry without its events.
const ENTRY_BYTES: usize = 128;

/// A revision, and the position of the first change in one part of its events.
type PartId = (Revision, usize);

/// The events of the newest revisions, for each selection of a watch.
#[derive(Debug, Default)]
pub(crate) struct EncodedEvents(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    events: BTreeMap<(PartId, SelectionName), Bytes>,
    bytes: usize,
}

/// Identifies a [`Selection`]. Equal selections have equal names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SelectionName(Arc<str>);

impl From<&Selection> for SelectionName {
    fn from(selection: &Selection) -> Self {
        Self(format!("{selection:?}").into())
    }
}

impl EncodedEvents {
    pub(super) fn get(&self, part: PartId, selection: &SelectionName) -> Option<Bytes> {
        self.entries().events.get(&(part, selection.clone())).cloned()
    }

    /// Stores the events of a part. Removes the events of the oldest revisions if there are too many.
    pub(super) fn insert(&self, part: PartId, selection: &SelectionName, events: &Bytes) {
        let mut entries = self.entries();
        let replaced = entries.events.insert((part, selection.clone()), events.clone());
        entries.bytes += size(selection, events);
        entries.bytes -= replaced.map_or(0, |replaced| size(selection, &replaced));
        while entries.bytes > BYTES_MAX
            && let Some(((_, selection), removed)) = entries.events.pop_first()
        {
            entries.bytes -= size(&selection, &removed);
        }
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the estimated memory of an entry.
fn size(SelectionName(selection): &SelectionName, events: &Bytes) -> usize {
    ENTRY_BYTES + selection.len() + events.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_revisions_are_removed_first() {
        let (cache, a, b) =
            (EncodedEvents::default(), SelectionName("a".into()), SelectionName("b".into()));
        let events = Bytes::from(vec![b'x'; BYTES_MAX / 10]);
        for revision in (1..=100).map(Revision) {
            cache.insert((revision, 0), &a, &events);
            cache.insert((revision, 0), &a, &events.slice(1..));
        }
        assert_eq!(cache.get((Revision(100), 0), &a), Some(events.slice(1..)));
        assert_eq!(
            (cache.get((Revision(100), 0), &b), cache.get((Revision(91), 0), &a)),
            (None, None)
        );
        let entries = cache.entries();
        assert_eq!(entries.events.len(), 9);
        assert_eq!(entries.bytes, 9 * (ENTRY_BYTES + "a".len() + events.len() - 1));
    }
}
