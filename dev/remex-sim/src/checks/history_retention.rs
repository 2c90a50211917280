//! Check: every node has the settings that the log contains. History stays readable within the limits
//! of these settings, whatever the clocks of the leaders show. Only an import may remove
//! history earlier.
//!
//! The check does not compute sizes. So any history may be removed while its size is limited.

use std::collections::BTreeMap;

use bytes::Bytes;
use remex_command::{Index, KeyRange, NodeId, Revision, SettingChange, SettingId};
use remex_consensus::Entry;
use remex_engine::Engine;
use remex_state::{Retention, State};

use super::timeline::Timeline;
use crate::violation::CheckResult;

const NAME: &str = "history_retention";

/// The replicated clock can run at twice the speed of real time, and each entry after a clock jump
/// adds a small step. So history may be removed after this fraction of its retention time.
const AGE_PART: u64 = 4;

#[derive(Debug, Default)]
pub(crate) struct HistoryRetention {
    /// The limits that apply without a setting.
    options: Retention,
    settings: Timeline<BTreeMap<(Bytes, SettingId), u64>>,
    /// Revisions in ascending order. Each has the time in microseconds at which its entry was
    /// proposed, or an earlier time.
    reached: Vec<(Revision, u64)>,
    /// The time in microseconds at which the first node appended an entry with each index.
    appended: Vec<u64>,
    /// For each prefix that has ever had a limit, the revision before which history may be removed.
    removable: BTreeMap<Bytes, Revision>,
    /// The same revision for all keys.
    removable_in_store: Revision,
}

impl HistoryRetention {
    pub(crate) fn new(options: Retention) -> Self {
        Self { options, removable_in_store: Revision(1), ..Self::default() }
    }

    /// Records that a node appends entries to its log.
    pub(crate) fn appended(&mut self, entries: &[Entry], now_us: u64) {
        let length = entries.last().map_or(0, |entry| position(entry.index) + 1);
        self.appended.resize(length.max(self.appended.len()), now_us);
    }

    /// Records that an import or a full disk has removed the history. Other nodes may receive this
    /// state as a snapshot.
    pub(crate) fn dropped(&mut self, revision: Revision) {
        self.allow(&Bytes::new(), revision);
    }

    /// Records the changed settings of an entry when the first node has applied the entry.
    pub(super) fn applied(
        &mut self,
        index: Index,
        revision: Revision,
        changes: &[SettingChange],
        now_us: u64,
    ) {
        self.reached.push((revision, self.appended[position(index)]));
        for SettingChange { setting, prefix, value, .. } in changes {
            let age_ms = self.limits(prefix).history_age_ms;
            self.allow(prefix, self.inherited(prefix));
            let settings = self.settings.change(index);
            match value {
                Some(value) => settings.insert((prefix.clone(), *setting), *value),
                None => settings.remove(&(prefix.clone(), *setting)),
            };
            // Under the higher limit, a clock jump may have added more than the new limit to all ages.
            if self.limits(prefix).history_age_ms < age_ms {
                self.allow(prefix, revision);
            }
        }
        let prefixes: Vec<_> = self.removable.keys().cloned().collect();
        for prefix in prefixes.iter().chain([&Bytes::new()]) {
            self.allow(prefix, self.expired(&self.limits(prefix), revision, now_us));
            self.allow(prefix, self.inherited(prefix));
        }
    }

    fn allow(&mut self, prefix: &Bytes, revision: Revision) {
        let removable = match prefix.is_empty() {
            true => &mut self.removable_in_store,
            false => self.removable.entry(prefix.clone()).or_default(),
        };
        *removable = revision.max(*removable);
    }

    /// Returns the removable history of the next shorter prefix, unless this prefix has its own limits.
    fn inherited(&self, prefix: &Bytes) -> Revision {
        let has_limits = self.settings.latest().keys().any(|(other, _)| other == prefix);
        match prefix.split_last() {
            Some((_, shorter)) if !has_limits => self.removable_of(shorter),
            _ => Revision(0),
        }
    }

    fn removable_of(&self, key: &[u8]) -> Revision {
        let longest = self.removable.iter().rfind(|(prefix, _)| key.starts_with(prefix));
        longest.map_or(Revision(0), |(_, revision)| *revision).max(self.removable_in_store)
    }

    /// Returns the revision before which the history of some keys in a range may be removed. The range
    /// must not continue after the end of the prefix in which it starts.
    pub(super) fn removable_in(&self, range: &KeyRange) -> Revision {
        let inner = self.removable.iter().filter(|(prefix, _)| range.contains(prefix));
        inner.map(|(_, revision)| *revision).fold(self.removable_of(&range.start), Revision::max)
    }

    fn limits(&self, prefix: &Bytes) -> Retention {
        let unset = if prefix.is_empty() { self.options } else { Retention::UNLIMITED };
        let values = self.settings.latest();
        let get = |setting, unset| *values.get(&(prefix.clone(), setting)).unwrap_or(&unset);
        Retention {
            history_bytes_max: get(SettingId::HISTORY_BYTES, unset.history_bytes_max),
            history_age_ms: get(SettingId::HISTORY_AGE, unset.history_age_ms),
            revisions_max: get(SettingId::HISTORY_REVISIONS, unset.revisions_max),
        }
    }

    /// Returns the revision before which the history may be outside of these limits.
    fn expired(&self, limits: &Retention, newest: Revision, now_us: u64) -> Revision {
        if limits.history_bytes_max != u64::MAX {
            return newest;
        }
        let age_ms = limits.history_age_ms / AGE_PART;
        let old = self.reached.partition_point(|(_, at_us)| (now_us - at_us) / 1000 >= age_ms);
        let by_age = self.reached[..old].last().map_or(Revision(0), |(revision, _)| *revision);
        by_age.max(Revision(newest.next().get().saturating_sub(limits.revisions_max)))
    }

    /// Checks the settings of a node, and the oldest revision that the node can read.
    pub(crate) fn check<E: Engine>(&self, node: NodeId, state: &State<E>) -> CheckResult {
        let (settings, expected) = (state.settings(), self.settings.at(state.applied()));
        let is_equal = settings.all().count() == expected.len()
            && expected
                .iter()
                .all(|((prefix, it), value)| settings.stored(*it, prefix) == Some(*value));
        ensure!(is_equal, NAME, "node {node} has {settings:?} instead of {expected:?}");
        let (oldest, limit) = (state.oldest_revision(), self.removable_in_store);
        ensure!(
            oldest <= limit,
            NAME,
            "node {node} keeps revisions from {oldest}, not from {limit}"
        );
        Ok(())
    }
}

fn position(index: Index) -> usize {
    usize::try_from(index.get()).unwrap_or(usize::MAX)
}
