//! Turns the changes of one watch into the events of its responses.

use prost::Message;
use remex_model::{Change, ExtendedChanges, Record, Revision};

use crate::convert::{key_value, signed};
use crate::proto::{Event, KeyValue, WatchCreateRequest, event_type, watch_filter};

/// Size at which a response is split if the client allows it. etcd uses its largest request plus 512 KiB.
const FRAGMENT_BYTES: usize = 2 << 20;

/// A watch with more waiting revisions than this is lagging.
const SINGLE_REVISIONS_MAX: usize = 8;

/// Returns the revisions of each response. As in etcd, a watch that keeps up gets one response for each revision, and a watch
/// that catches up gets several revisions at once.
pub(super) fn groups(
    revisions: &[ExtendedChanges],
    created: Revision,
) -> impl Iterator<Item = &[ExtendedChanges]> {
    let is_past = revisions.first().is_some_and(|first| first.revision() <= created);
    let is_lagging = is_past || revisions.len() > SINGLE_REVISIONS_MAX;
    revisions.chunk_by(move |_, _| is_lagging)
}

/// Which events a watch gets, and in which form.
#[derive(Debug)]
pub(super) struct Selection {
    has_puts: bool,
    has_deletes: bool,
    allows_fragments: bool,
    /// The compaction mark when the watch was created. Earlier records are no longer visible.
    mark: Revision,
}

impl Selection {
    pub(super) fn new(request: &WatchCreateRequest, mark: Revision) -> Self {
        Self {
            has_puts: !request.filters.contains(&watch_filter::NOPUT),
            has_deletes: !request.filters.contains(&watch_filter::NODELETE),
            allows_fragments: request.fragment,
            mark,
        }
    }

    /// Returns the events of one response, or of its fragments. Returns nothing if the filters remove all events.
    pub(super) fn fragments(&self, revisions: &[ExtendedChanges]) -> Vec<Vec<Event>> {
        let (mut fragments, mut events, mut bytes) =
            (Vec::new(), Vec::with_capacity(revisions.len()), 0);
        for changes in revisions {
            for event in changes.iter().filter_map(|it| self.event(changes.revision(), it)) {
                let event_bytes = if self.allows_fragments { event.encoded_len() } else { 0 };
                bytes += event_bytes;
                if bytes >= FRAGMENT_BYTES && !events.is_empty() {
                    fragments.push(std::mem::take(&mut events));
                    bytes = event_bytes;
                }
                events.push(event);
            }
        }
        fragments.extend((!events.is_empty()).then_some(events));
        fragments
    }

    fn event(
        &self,
        revision: Revision,
        (change, previous): (&Change, Option<&Record>),
    ) -> Option<Event> {
        let key = &change.key;
        let (kind, kv) = match &change.record {
            Some(record) if self.has_puts => (event_type::PUT, key_value(key, record)),
            None if self.has_deletes => {
                let (key, mod_revision) = (key.bytes().clone(), signed(revision.get()));
                (event_type::DELETE, KeyValue { key, mod_revision, ..KeyValue::default() })
            }
            Some(_) | None => return None,
        };
        let is_creation = kv.create_revision == kv.mod_revision;
        let previous = previous.filter(|_| !is_creation && revision > self.mark);
        Some(Event { kind, kv: Some(kv), prev_kv: previous.map(|record| key_value(key, record)) })
    }
}
