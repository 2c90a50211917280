//! The settings of the cluster, and the rows of the [`Folders`], to which the history settings of prefixes apply.
//!
//! Row values, after the version byte: `u64 value` for a setting, and the encoded [`History`] for a prefix. The value of
//! `value-schema` or `preferred-leaders` is a hash, and `bytes text` follows it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Engine, EngineError, RowSink};
use remex_model::expendable::ExpendableKeys;
use remex_model::quota::Quotas;
use remex_model::{ClusterSettings, Encoder, Revision, Setting, SettingChange, SettingId};

use super::folders::Folders;
use super::history::History;
use super::meta::Meta;
use crate::error::Fatal;
use crate::layers::rows;
use crate::options::Retention;

/// Returns the history settings of a prefix. Those of the empty prefix apply to the store, and not to a folder.
fn limits_of(settings: &ClusterSettings, prefix: &Bytes) -> Option<Retention> {
    let has_limits =
        SettingId::ALL.iter().any(|it| it.is_history() && settings.stored(*it, prefix).is_some());
    if !has_limits || prefix.is_empty() {
        return None;
    }
    let mut limits = retention_of(settings, prefix, Retention::UNLIMITED);
    if settings.stored(SettingId::HISTORY_AGE, prefix) == Some(u64::MAX) {
        // The highest number means that the prefix has no age of its own.
        limits.history_age_ms -= 1;
    }
    Some(limits)
}

fn retention_of(settings: &ClusterSettings, prefix: &Bytes, unset: Retention) -> Retention {
    let value = |setting| settings.values.get(&(prefix.clone(), setting)).copied();
    Retention {
        history_bytes_max: value(Setting::HistoryBytes).unwrap_or(unset.history_bytes_max),
        history_age_ms: value(Setting::HistoryAge).unwrap_or(unset.history_age_ms),
        revisions_max: value(Setting::HistoryRevisions).unwrap_or(unset.revisions_max),
    }
}

#[derive(Debug, Default)]
pub(crate) struct StoredSettings {
    pub(crate) current: Arc<ClusterSettings>,
    /// The result of [`remex_model::Settings::audits_keys`], which every command needs.
    pub(crate) audits_keys: bool,
    pub(crate) folders: Folders,
    /// Settings that have changed since the last flush.
    unwritten: BTreeSet<(Bytes, SettingId)>,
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
                settings.change(&decode(&key, value)?);
            }
        }
        let settings = Arc::new(settings);
        Ok(Self {
            audits_keys: settings.audits_keys(),
            folders: Folders::open(prefixes, |it| limits_of(&settings, it), expendable, revision),
            current: settings,
            ..Self::default()
        })
    }

    /// Changes a setting. `None` removes its value.
    pub(crate) fn set(&mut self, change: SettingChange, meta: &mut Meta) {
        let SettingChange { setting, prefix, value, .. } = change.clone();
        meta.digest.setting(setting, &prefix, value);
        let settings = Arc::make_mut(&mut self.current);
        // The key is copied, because it stays in memory longer than its log entry.
        let id = (Bytes::copy_from_slice(&prefix), setting);
        settings.change(&change);
        self.unwritten.insert(id.clone());
        self.audits_keys = settings.audits_keys();
        let prefix = id.0;
        if setting.is_history() && !prefix.is_empty() {
            self.folders.set_limits(&prefix, limits_of(settings, &prefix), meta);
        }
    }

    /// Publishes the quotas with the settings. Their row is that of `usage`.
    pub(super) fn set_quotas(&mut self, quotas: Quotas) {
        Arc::make_mut(&mut self.current).set_quotas(Arc::new(quotas));
    }

    /// Returns the limits of the history of the store. `own` has those for which the cluster has no setting.
    pub(crate) fn retention(&self, own: Retention) -> Retention {
        if self.current.values.is_empty() {
            return own;
        }
        retention_of(&self.current, &Bytes::new(), own)
    }

    /// Returns the rows that the next flush must write.
    pub(super) fn take_unwritten(&mut self, store: &History) -> SettingRows {
        let changed = std::mem::take(&mut self.unwritten).into_iter();
        let values = changed.map(|(prefix, setting)| {
            let key = [&[rows::SETTINGS, setting.number()], &prefix[..]].concat();
            let text = self.current.text(setting, &prefix);
            (key, self.current.stored(setting, &prefix).map(|value| SettingRow { value, text }))
        });
        let values = values.collect();
        SettingRows { values, prefixes: self.folders.take_unwritten(store) }
    }
}

/// Returns the setting, the prefix and the value in a row of `settings`.
pub(crate) fn decode(key: &Bytes, row: Bytes) -> Result<SettingChange, Fatal> {
    let setting = SettingId::from_number(*key.get(1).ok_or_else(|| rows::bad_key("settings"))?);
    let setting = setting.map_err(|source| Fatal::Row { table: "settings", source })?;
    rows::decode_value("settings", row, |row| {
        let mut change = SettingChange::new(setting, key.slice(2..), Some(row.u64("setting")?));
        if change.has_text() {
            change.text = row.bytes("text of the setting")?;
        }
        Ok(change)
    })
}

#[derive(Debug)]
struct SettingRow {
    value: u64,
    text: Option<Bytes>,
}

impl SettingRow {
    fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.value);
        if let Some(text) = &self.text {
            encoder.bytes(text);
        }
    }
}

/// The rows that a flush must write. `None` deletes the row.
#[derive(Debug)]
pub(super) struct SettingRows {
    /// The values by their row keys.
    values: BTreeMap<Vec<u8>, Option<SettingRow>>,
    prefixes: BTreeMap<Bytes, Option<History>>,
}

impl SettingRows {
    pub(super) fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        let values = self.values.iter().map(|(key, value)| (key, value.as_ref()));
        rows::fill(values, SettingRow::encode, sink)?;
        let key = |prefix: &[u8]| [&[rows::PREFIXES], prefix].concat();
        let histories = self.prefixes.iter().map(|(prefix, it)| (key(prefix), it.as_ref()));
        rows::fill(histories, History::encode, sink)
    }
}
