//! The settings of the cluster, and the histories of prefixes that have their own limits.
//!
//! The store keeps the changes of all keys as long as its own limits allow. The limits of a prefix can only
//! shorten the history of its keys. The longest matching prefix applies. [`Expendable`] folders have a history without any
//! setting.
//!
//! Row values, after the version byte: `u64 value` for a setting, and the encoded [`History`] for a prefix.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Engine, EngineError, RowSink};
use remex_model::expendable::ExpendableKeys;
use remex_model::quota::Quotas;
use remex_model::{ClusterSettings, KeyRange, Revision, Setting, SettingChange, SettingId};

use super::expendable::Expendable;
use super::history::History;
use super::meta::Meta;
use crate::error::Fatal;
use crate::layers::rows;
use crate::options::Retention;

pub(crate) type PrefixLimits = BTreeMap<Bytes, PrefixLimit>;

#[derive(Clone, Copy, Debug)]
pub(crate) struct PrefixLimit {
    /// The oldest readable revision of the keys with the prefix.
    pub(super) oldest: Revision,
    pub(super) is_expendable: bool,
}

pub(super) fn limit_of_key<'a>(limits: &'a PrefixLimits, key: &[u8]) -> Option<&'a PrefixLimit> {
    limits.iter().rev().find(|(prefix, _)| key.starts_with(prefix)).map(|(_, limit)| limit)
}

/// Returns the oldest readable revision of a key, if one of its prefixes has a limit.
pub(crate) fn oldest_of_key(limits: &PrefixLimits, key: &[u8]) -> Option<Revision> {
    limit_of_key(limits, key).map(|limit| limit.oldest)
}

fn has_limits(settings: &ClusterSettings, prefix: &Bytes) -> bool {
    SettingId::ALL.iter().any(|it| it.is_history() && settings.stored(*it, prefix).is_some())
}

#[derive(Debug, Default)]
pub(crate) struct StoredSettings {
    pub(crate) current: Arc<ClusterSettings>,
    /// The result of [`remex_model::Settings::audits_keys`], which every command needs.
    pub(crate) audits_keys: bool,
    /// The history of each prefix with its own limits.
    prefixes: BTreeMap<Bytes, History>,
    pub(crate) expendable: Expendable,
    /// Settings that have changed since the last flush.
    unwritten: BTreeSet<(Bytes, SettingId)>,
    /// Prefixes that have lost their limits since the last flush.
    removed: BTreeSet<Bytes>,
}

impl StoredSettings {
    /// Reads all settings when the store is opened at a revision.
    pub(crate) fn read(
        engine: &impl Engine,
        expendable: Option<&'static ExpendableKeys>,
        revision: Revision,
    ) -> Result<Self, Fatal> {
        let (mut settings, mut prefixes) = (ClusterSettings::default(), BTreeMap::new());
        for row in rows::scan(engine, rows::SETTINGS..=rows::PREFIXES) {
            let (key, value) = row?;
            if key[0] == rows::PREFIXES {
                let history = rows::decode_value("prefixes", value, History::decode)?;
                prefixes.insert(key.slice(1..), history);
            } else {
                let (setting, prefix, value) = decode(&key, value)?;
                settings.set(setting, prefix, Some(value));
            }
        }
        let settings = Arc::new(settings);
        Ok(Self {
            audits_keys: settings.audits_keys(),
            current: settings,
            expendable: Expendable::find(expendable, &prefixes, revision),
            prefixes,
            ..Self::default()
        })
    }

    /// Changes a setting. `None` removes its value.
    pub(crate) fn set(&mut self, change: SettingChange, meta: &mut Meta) {
        let SettingChange { setting, prefix, value, .. } = change;
        meta.digest.setting(setting, &prefix, value);
        let settings = Arc::make_mut(&mut self.current);
        // The key is copied, because it stays in memory longer than its log entry.
        let id = (Bytes::copy_from_slice(&prefix), setting);
        settings.set(setting, id.0.clone(), value);
        self.unwritten.insert(id.clone());
        self.audits_keys = settings.audits_keys();
        let prefix = id.0;
        if setting.is_history() && value.is_some() && !prefix.is_empty() {
            self.add_prefix(prefix, meta);
        }
    }

    /// Gives a prefix its own history. It starts with the history of a shorter prefix, or with that of all keys.
    pub(super) fn add_prefix(&mut self, prefix: Bytes, meta: &Meta) {
        if !self.prefixes.contains_key(&prefix) {
            let outer = self.prefixes.iter().rev().find(|(outer, _)| prefix.starts_with(outer));
            let history = outer.map_or(&meta.history, |(_, history)| history).without_sizes();
            self.prefixes.insert(prefix, history);
        }
    }

    /// Publishes the quotas with the settings. Their row is that of `usage`.
    pub(super) fn set_quotas(&mut self, quotas: Quotas) {
        Arc::make_mut(&mut self.current).set_quotas(Arc::new(quotas));
    }

    /// Forgets the prefixes that no longer have limits. Their history was shortened, so each prefix stays until
    /// the store has no older revisions than `oldest`.
    pub(crate) fn forget_prefixes(&mut self, oldest: Revision) {
        let Self { current: settings, prefixes, expendable, removed, .. } = self;
        prefixes.retain(|prefix, history| {
            let is_limited = expendable.is_folder(prefix) || has_limits(settings, prefix);
            let is_kept = is_limited || history.oldest() > oldest;
            if !is_kept {
                removed.insert(prefix.clone());
            }
            is_kept
        });
    }

    /// Returns the limits of the history for a prefix, or for all keys if the prefix is empty.
    pub(crate) fn retention(&self, prefix: &Bytes, own: Retention) -> Retention {
        if self.current.values.is_empty() {
            return own;
        }
        let value = |setting| self.current.values.get(&(prefix.clone(), setting)).copied();
        Retention {
            history_bytes_max: value(Setting::HistoryBytes).unwrap_or(own.history_bytes_max),
            history_age_ms: value(Setting::HistoryAge).unwrap_or(own.history_age_ms),
            revisions_max: value(Setting::HistoryRevisions).unwrap_or(own.revisions_max),
        }
    }

    /// Adds the size of a change to the history of the longest matching prefix.
    pub(crate) fn add(&mut self, key: &[u8], bytes: usize) {
        let mut prefixes = self.prefixes.iter_mut().rev();
        if let Some((_, history)) = prefixes.find(|(prefix, _)| key.starts_with(prefix)) {
            history.add(bytes);
        }
    }

    /// Applies `change` to the history of each prefix, with its limits. `bytes_max` is the size limit of the store.
    pub(crate) fn update(
        &mut self,
        bytes_max: u64,
        mut change: impl FnMut(&mut History, &Retention),
    ) {
        let mut prefixes = std::mem::take(&mut self.prefixes);
        for (prefix, history) in &mut prefixes {
            change(history, &self.retention_of_prefix(prefix, bytes_max).1);
        }
        self.prefixes = prefixes;
    }

    /// Returns the limits of a prefix with its own history, and the prefix for which they are stored. An expendable folder
    /// inherits those of a shorter prefix, and has at most the size limit of the store.
    pub(crate) fn retention_of_prefix<'a>(
        &'a self,
        prefix: &'a Bytes,
        bytes_max: u64,
    ) -> (Option<&'a Bytes>, Retention) {
        if self.expendable.folder_of(prefix).is_none() {
            return (Some(prefix), self.retention(prefix, Retention::UNLIMITED));
        }
        let outer = self.current.prefixes().filter(|outer| prefix.starts_with(outer));
        let source = outer.filter(|outer| has_limits(&self.current, outer)).last();
        let mut limits =
            source.map_or(Retention::UNLIMITED, |it| self.retention(it, Retention::UNLIMITED));
        limits.history_bytes_max = limits.history_bytes_max.min(bytes_max);
        (source, limits)
    }

    /// See [`Expendable::fit`].
    pub(super) fn fit_expendable(&mut self, store: &History, bytes_max: u64) {
        self.expendable.fit(&mut self.prefixes, store, bytes_max);
    }

    /// Returns the prefixes that have their own history because of a setting.
    pub(crate) fn limited_prefixes(&self) -> impl Iterator<Item = &Bytes> {
        self.prefixes.keys().filter(|prefix| !self.expendable.is_folder(prefix))
    }

    /// Returns the prefixes that have their own history.
    pub(crate) fn histories(&self) -> impl Iterator<Item = (&Bytes, &History)> {
        self.prefixes.iter()
    }

    /// Returns the oldest readable revision of each prefix.
    pub(crate) fn limits(&self) -> PrefixLimits {
        let limit = |(prefix, history): (&Bytes, &History)| {
            let is_expendable = self.expendable.folder_of(prefix).is_some();
            (prefix.clone(), PrefixLimit { oldest: history.oldest(), is_expendable })
        };
        self.prefixes.iter().map(limit).collect()
    }

    /// Returns the oldest revision at which all keys of a range are readable, if a prefix limits it.
    pub(crate) fn oldest_in(&self, range: &KeyRange) -> Option<Revision> {
        self.shortest_history_in(range).map(|(_, history)| history.oldest())
    }

    /// Returns the prefix that limits the history of a range most.
    pub(crate) fn shortest_history_in(&self, range: &KeyRange) -> Option<(&Bytes, &History)> {
        let overlaps = |prefix: &Bytes| {
            let other = KeyRange::prefix(prefix.clone());
            let is_before =
                |a: &KeyRange, b: &KeyRange| a.end.as_ref().is_some_and(|end| *end <= b.start);
            !is_before(range, &other) && !is_before(&other, range)
        };
        let covers = |prefix: &&Bytes| {
            let ends_within = |end| range.end.as_ref().is_some_and(|own| *own <= end);
            range.start.starts_with(prefix)
                && KeyRange::prefix((*prefix).clone()).end.is_none_or(ends_within)
        };
        // If a prefix contains the whole range, the limits of shorter prefixes apply to none of its keys.
        let length_min = self.prefixes.keys().rfind(covers).map_or(0, Bytes::len);
        let prefixes = self
            .prefixes
            .iter()
            .filter(|(prefix, _)| prefix.len() >= length_min && overlaps(prefix));
        prefixes.max_by_key(|(_, history)| history.oldest())
    }

    /// Returns the rows that the next flush must write.
    pub(super) fn take_unwritten(&mut self) -> SettingRows {
        let changed = std::mem::take(&mut self.unwritten).into_iter();
        let values = changed.map(|(prefix, setting)| {
            let key = [&[rows::SETTINGS, setting.number()], &prefix[..]].concat();
            (key, self.current.stored(setting, &prefix))
        });
        let values = values.collect();
        let removed = std::mem::take(&mut self.removed).into_iter().map(|prefix| (prefix, None));
        let histories = self.prefixes.iter();
        let histories = histories.map(|(prefix, history)| (prefix.clone(), Some(history.clone())));
        SettingRows { values, prefixes: removed.chain(histories).collect() }
    }
}

/// Returns the setting, the prefix and the value in a row of `settings`.
pub(crate) fn decode(key: &Bytes, row: Bytes) -> Result<(SettingId, Bytes, u64), Fatal> {
    let setting = SettingId::from_number(*key.get(1).ok_or_else(|| rows::bad_key("settings"))?);
    let setting = setting.map_err(|source| Fatal::Row { table: "settings", source })?;
    Ok((setting, key.slice(2..), rows::decode_value("settings", row, |row| row.u64("setting"))?))
}

/// The rows that a flush must write. `None` deletes the row.
#[derive(Debug)]
pub(super) struct SettingRows {
    /// The values by their row keys.
    values: BTreeMap<Vec<u8>, Option<u64>>,
    prefixes: BTreeMap<Bytes, Option<History>>,
}

impl SettingRows {
    pub(super) fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let values = self.values.iter().map(|(key, value)| (key, *value));
        rows::fill(values, |value, encoder| encoder.u64(value), sink)?;
        let key = |prefix: &[u8]| [&[rows::PREFIXES], prefix].concat();
        let histories = self.prefixes.iter().map(|(prefix, it)| (key(prefix), it.as_ref()));
        rows::fill(histories, History::encode, sink)
    }
}
