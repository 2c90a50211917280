//! Checks that no acknowledged put is lost, even if a later put has replaced it.
//!
//! Each attempt to put has a value of its own, and three rules connect it with the final state:
//!
//! 1. The watcher of all keys sees each acknowledged put, with its revision and value.
//! 2. Each watcher sees rising revisions, and the versions of a key without a gap or a repetition. A store that forgets a
//!    put after its event gives the same version to the next put of the key.
//! 3. In the end, each node has the last event of each key.
//!
//! A read must also be as new as the puts that were acknowledged before it. A put that has failed may take effect or not.

use std::collections::BTreeSet;
use std::ops::Range;

const FINDINGS_MAX: usize = 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Write {
    pub(super) revision: u64,
    pub(super) key: usize,
    /// Determines the value.
    pub(super) id: u64,
}

/// A key as the store reports it. The default stands for a missing key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) write: Write,
    pub(super) version: u64,
}

/// What one watcher has seen.
#[derive(Debug)]
pub(super) struct View {
    pub(super) keys: Range<usize>,
    pub(super) revision: u64,
    entries: Vec<Entry>,
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The first view has all keys.
    pub(super) views: Vec<View>,
    pub(super) findings: Vec<String>,
    /// The highest acknowledged revision of each key.
    acknowledged: Vec<u64>,
    without_event: BTreeSet<Write>,
    without_response: BTreeSet<Write>,
}

impl Ledger {
    pub(super) fn new(keys: usize, watched: impl IntoIterator<Item = Range<usize>>) -> Self {
        let ranges = std::iter::once(0..keys).chain(watched);
        let views = ranges.map(|keys| View { entries: arrange(&keys, &[]), keys, revision: 0 });
        Self { views: views.collect(), acknowledged: vec![0; keys], ..Self::default() }
    }

    pub(super) fn report(&mut self, finding: String) {
        if self.findings.len() < FINDINGS_MAX && !self.findings.contains(&finding) {
            self.findings.push(finding);
        }
    }

    pub(super) fn acknowledge(&mut self, write: Write) {
        self.acknowledged[write.key] = self.acknowledged[write.key].max(write.revision);
        if !self.without_response.remove(&write) {
            self.without_event.insert(write);
        }
    }

    pub(super) fn add_event(&mut self, watcher: usize, event: Entry) {
        let (view, write) = (&mut self.views[watcher], event.write);
        if !view.keys.contains(&write.key) || write.revision <= view.revision {
            return self.report(format!("watcher {watcher} has an unexpected event: {event:?}"));
        }
        view.revision = write.revision;
        let last = std::mem::replace(&mut view.entries[write.key - view.keys.start], event);
        if event.version != last.version + 1 {
            self.report(format!(
                "watcher {watcher} has no consecutive versions: {last:?}, then {event:?}"
            ));
        }
        if watcher == 0 && !self.without_event.remove(&write) {
            self.without_response.insert(write);
        }
    }

    /// Returns the lowest revisions that a read may return if it begins now.
    pub(super) fn begin_read(&self, keys: &Range<usize>) -> Vec<u64> {
        self.acknowledged[keys.clone()].to_vec()
    }

    pub(super) fn check_read(&mut self, keys: &Range<usize>, lowest: &[u64], read: &[Entry]) {
        let mut all = keys.clone().zip(lowest).zip(arrange(keys, read));
        if let Some(((key, lowest), entry)) = all.find(|((_, low), it)| it.write.revision < **low) {
            self.report(format!(
                "a read of key {key} lacks the put of revision {lowest}: {entry:?}"
            ));
        }
    }

    pub(super) fn have_watchers_caught_up(&self) -> bool {
        self.views
            .iter()
            .all(|view| self.begin_read(&view.keys).iter().all(|it| *it <= view.revision))
    }

    /// Checks all keys of a node, after the puts have ended and the watchers have caught up.
    pub(super) fn check_end(&mut self, node: &str, stored: &[Entry]) {
        if let Some(first) = self.without_event.first() {
            let count = self.without_event.len();
            self.report(format!("{count} acknowledged puts have no event, the first is {first:?}"));
        }
        for watcher in 0..self.views.len() {
            let View { keys, entries, .. } = &self.views[watcher];
            let mut pairs = arrange(keys, stored).into_iter().zip(entries);
            if let Some((stored, seen)) = pairs.find(|(stored, seen)| stored != *seen) {
                self.report(format!(
                    "{node} ends with {stored:?}, but watcher {watcher} with {seen:?}"
                ));
            }
        }
    }
}

/// Returns one entry for each key of the range.
fn arrange(keys: &Range<usize>, entries: &[Entry]) -> Vec<Entry> {
    let mut all = vec![Entry::default(); keys.len()];
    for entry in entries.iter().filter(|entry| keys.contains(&entry.write.key)) {
        all[entry.write.key - keys.start] = *entry;
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(revision: u64, version: u64) -> Entry {
        Entry { write: Write { revision, key: 1, id: revision }, version }
    }

    /// The put of revision 2 is acknowledged before the events, and that of revision 4 after them.
    fn judge(events: &[Entry], stored: &[Entry]) -> String {
        let mut ledger = Ledger::new(2, []);
        ledger.acknowledge(put(2, 0).write);
        events.iter().for_each(|event| ledger.add_event(0, *event));
        ledger.acknowledge(put(4, 0).write);
        ledger.check_end("n1", stored);
        ledger.findings.join("\n")
    }

    #[test]
    fn a_failed_put_may_take_effect_or_not() {
        assert_eq!(judge(&[put(2, 1), put(4, 2)], &[put(4, 2)]), "");
        assert_eq!(judge(&[put(2, 1), put(3, 2), put(4, 3)], &[put(4, 3)]), "");
    }

    #[test]
    fn a_lost_put_is_found_although_it_was_replaced() {
        assert!(judge(&[put(4, 1)], &[put(4, 1)]).contains("1 acknowledged puts have no event"));
        assert!(judge(&[put(2, 1), put(4, 1)], &[put(4, 1)]).contains("no consecutive versions"));
        let mut other = put(2, 1);
        other.write.id = 9;
        assert!(judge(&[other, put(4, 2)], &[put(4, 2)]).contains("have no event"));
    }

    #[test]
    fn a_node_without_the_last_put_is_found() {
        for stored in [&[put(2, 1)][..], &[]] {
            assert!(judge(&[put(2, 1), put(4, 2)], stored).contains("n1 ends with"));
        }
    }

    #[test]
    fn missed_and_repeated_events_are_found() {
        assert!(judge(&[put(2, 1), put(4, 3)], &[put(4, 3)]).contains("no consecutive versions"));
        assert!(judge(&[put(2, 1), put(2, 1), put(4, 2)], &[put(4, 2)]).contains("unexpected"));
    }

    #[test]
    fn a_read_must_have_only_the_puts_before_its_begin() {
        let (mut ledger, keys) = (Ledger::new(2, []), 1..2);
        let before = ledger.begin_read(&keys);
        ledger.acknowledge(put(4, 2).write);
        ledger.check_read(&keys, &before, &[put(2, 1)]);
        assert!(ledger.findings.is_empty());
        ledger.check_read(&keys, &ledger.begin_read(&keys), &[put(2, 1)]);
        assert_eq!(ledger.findings.len(), 1);
    }
}
