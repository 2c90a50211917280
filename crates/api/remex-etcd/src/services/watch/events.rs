//! Turns the changes of one watch into the events of its responses.

use remex_model::{Change, ExtendedChanges, Record, Revision};

use crate::convert::{key_value, signed};
use crate::proto::{Event, KeyValue, WatchCreateRequest, event_type, watch_filter};

/// Size at which a response is split if the client allows it. etcd uses its largest request plus 512 KiB.
const FRAGMENT_BYTES: usize = 2 << 20;

/// Upper bound for the encoding of a record without its key and its value, in bytes.
const RECORD_BYTES: usize = 64;

/// A watch with more waiting revisions than this is lagging.
const SINGLE_REVISIONS_MAX: usize = 8;

/// Returns the revisions of each response. As in etcd, a watch that keeps up gets one response for each revision, and a watch
/// that catches up gets several revisions at once.
pub(super) fn groups(
    revisions: &[ExtendedChanges],
    created: Revision,
) -> impl Iterator<Item = &[ExtendedChanges]> {
    let is_lagging = is_past(revisions, created) || revisions.len() > SINGLE_REVISIONS_MAX;
    revisions.chunk_by(move |_, _| is_lagging)
}

/// Returns whether these revisions begin before the creation of their watch.
pub(super) fn is_past(revisions: &[ExtendedChanges], created: Revision) -> bool {
    revisions.first().is_some_and(|first| first.revision() <= created)
}

/// The events of one response. They are created only when the response has memory.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Fragment {
    /// Number of events in the earlier fragments.
    start: usize,
    count: usize,
    /// Upper bound for the size of the events in gRPC.
    pub(super) bytes: usize,
    pub(super) is_last: bool,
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

    /// Returns the fragment after `previous`, whose default precedes the first one. Returns `None` if no events are left.
    pub(super) fn next_fragment(
        &self,
        revisions: &[ExtendedChanges],
        previous: Fragment,
    ) -> Option<Fragment> {
        let mut next =
            Fragment { start: previous.start + previous.count, count: 0, bytes: 0, is_last: true };
        for (_, change, previous) in self.select(revisions).skip(next.start) {
            let bytes = |record: Option<&Record>| {
                RECORD_BYTES
                    + change.key.as_bytes().len()
                    + record.map_or(0, |it| it.value.bytes.len())
            };
            let bytes = next.bytes
                + bytes(change.record.as_ref())
                + previous.map_or(0, |it| bytes(Some(it)));
            if self.allows_fragments && bytes >= FRAGMENT_BYTES && next.count > 0 {
                return Some(Fragment { is_last: false, ..next });
            }
            (next.count, next.bytes) = (next.count + 1, bytes);
        }
        (next.count > 0).then_some(next)
    }

    pub(super) fn events(&self, revisions: &[ExtendedChanges], fragment: Fragment) -> Vec<Event> {
        let mut events = Vec::with_capacity(fragment.count);
        events.extend(self.select(revisions).skip(fragment.start).take(fragment.count).map(event));
        events
    }

    /// Returns the changes that pass the filters, with their revisions and their visible previous records.
    fn select<'a>(
        &self,
        revisions: &'a [ExtendedChanges],
    ) -> impl Iterator<Item = (Revision, &'a Change, Option<&'a Record>)> {
        revisions.iter().flat_map(move |changes| {
            changes.iter().filter_map(move |(change, previous)| {
                let (revision, record) = (changes.revision(), change.record.as_ref());
                let is_creation = record.is_some_and(|it| it.create_revision == it.mod_revision);
                let previous = previous.filter(|_| !is_creation && revision > self.mark);
                let is_wanted = if record.is_some() { self.has_puts } else { self.has_deletes };
                is_wanted.then_some((revision, change, previous))
            })
        })
    }
}

fn event((revision, change, previous): (Revision, &Change, Option<&Record>)) -> Event {
    let key = &change.key;
    let (kind, kv) = match &change.record {
        Some(record) => (event_type::PUT, key_value(key, record)),
        None => {
            let (key, mod_revision) = (key.bytes().clone(), signed(revision.get()));
            (event_type::DELETE, KeyValue { key, mod_revision, ..KeyValue::default() })
        }
    };
    Event { kind, kv: Some(kv), prev_kv: previous.map(|record| key_value(key, record)) }
}
