//! A model of the store at every revision.
//!
//! Only the watches show what became of a write without a response. So the timeline takes the keys and values of each
//! revision from the first watch that has it, and the checks compare them with the calls and with all other watches.
//! The model itself computes versions, creation revisions and previous records.

use std::collections::BTreeMap;
use std::ops::Range;

use remex_etcd::proto::{Event, KeyValue, event_type};

use super::recording::{Recording, revision_of};
use super::request::{KEYS, Key, Keys, Request, Write, value_of};

#[derive(Default)]
pub(super) struct Timeline {
    /// The writes of each revision, in the order of their request.
    pub(super) writes: BTreeMap<i64, Vec<Write>>,
    /// The record after each write, or `None` after a delete.
    records: BTreeMap<(Key, i64), Option<KeyValue>>,
}

impl Timeline {
    pub(super) fn of(recording: &Recording) -> Self {
        let mut writes = BTreeMap::<i64, Vec<Write>>::new();
        for watch in recording.watches.iter().filter(|watch| watch.keys == KEYS) {
            let events: Vec<&Event> = watch.events().collect();
            for group in events.chunk_by(|left, right| revision_of(left) == revision_of(right)) {
                let entry = writes.entry(revision_of(group[0]));
                entry.or_insert_with(|| group.iter().copied().map(write_of).collect());
            }
        }
        let mut timeline = Self::default();
        for (revision, writes) in &writes {
            writes.iter().for_each(|write| timeline.apply(*revision, write.clone()));
        }
        Self { writes, ..timeline }
    }

    fn apply(&mut self, revision: i64, (key, value): Write) {
        let previous = self.record(key, revision - 1);
        let record = value.map(|value| KeyValue {
            key: key.into(),
            value: value.into(),
            create_revision: previous.map_or(revision, |it| it.create_revision),
            mod_revision: revision,
            version: previous.map_or(1, |it| it.version + 1),
            lease: 0,
        });
        self.records.insert((key, revision), record);
    }

    pub(super) fn record(&self, key: Key, revision: i64) -> Option<&KeyValue> {
        self.records.range((key, i64::MIN)..=(key, revision)).next_back()?.1.as_ref()
    }

    pub(super) fn records(&self, keys: &[Key], revision: i64) -> Vec<KeyValue> {
        keys.iter().filter_map(|key| self.record(key, revision)).cloned().collect()
    }

    /// Returns what a request changes if it is applied to the store at this revision.
    pub(super) fn effect(&self, request: &Request, revision: i64) -> Vec<Write> {
        if let Request::Txn { expected, writes } = request
            && self.record(writes[0].0, revision).map(value_of) != *expected
        {
            return Vec::new();
        }
        let changes =
            |(key, value): &Write| value.is_some() || self.record(key, revision).is_some();
        request.writes().into_iter().filter(changes).collect()
    }

    /// Returns the events that a watch must get, without `prev_kv`.
    pub(super) fn events(&self, keys: Keys, revisions: Range<i64>) -> Vec<Event> {
        let mut events = Vec::new();
        for mod_revision in revisions {
            let writes = self.writes.get(&mod_revision).into_iter().flatten();
            for &(key, _) in writes.filter(|(key, _)| keys.contains(key)) {
                let deleted = KeyValue { key: key.into(), mod_revision, ..KeyValue::default() };
                let (kind, kv) = match self.record(key, mod_revision) {
                    Some(record) => (event_type::PUT, record.clone()),
                    None => (event_type::DELETE, deleted),
                };
                events.push(Event { kind, kv: Some(kv), prev_kv: None });
            }
        }
        events
    }
}

pub(super) fn write_of(event: &Event) -> Write {
    let record = event.kv.as_ref().unwrap();
    let key = KEYS.iter().find(|key| record.key == **key).expect("clients write no other keys");
    (*key, (event.kind == event_type::PUT).then(|| value_of(record)))
}
