//! The stored values of all settings of the cluster.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;

use super::cluster::{Setting, Settings};
use super::definitions::SettingId;
use super::preferred_leaders::PreferredLeaders;
use super::quota::Quotas;
use super::value_rules::{StoredSchema, ValueFormat, ValueRules};
use crate::SettingChange;

/// The settings that the cluster has stored. It is the successor of [`Settings`], to which it dereferences, and also
/// has the settings that are not a [`Setting`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterSettings {
    released: Arc<Settings>,
    later: BTreeMap<(Bytes, SettingId), u64>,
    value_rules: Arc<ValueRules>,
    preferred_leaders: Arc<PreferredLeaders>,
}

impl ClusterSettings {
    /// Returns the stored value for all keys, or else the default. The settings that are also in the configuration
    /// of a node can differ from their default before the cluster has stored them.
    pub fn value(&self, setting: SettingId) -> u64 {
        self.stored(setting, &Bytes::new()).unwrap_or(setting.default_value())
    }

    /// Returns the value that is stored for exactly this prefix. The empty prefix stands for all keys.
    pub fn stored(&self, setting: SettingId, prefix: &Bytes) -> Option<u64> {
        match Setting::from_id(setting) {
            Some(released) => self.released.values.get(&(prefix.clone(), released)).copied(),
            None => self.later.get(&(prefix.clone(), setting)).copied(),
        }
    }

    /// Returns all stored values with their prefixes.
    pub fn all(&self) -> impl Iterator<Item = (&Bytes, SettingId, u64)> {
        let released =
            self.released.values.iter().map(|((prefix, it), value)| (prefix, it.id(), *value));
        released.chain(self.later.iter().map(|((prefix, it), value)| (prefix, *it, *value)))
    }

    /// Stores a value. `None` removes it.
    pub fn set(&mut self, setting: SettingId, prefix: Bytes, value: Option<u64>) {
        self.change(&SettingChange::new(setting, prefix, value));
    }

    /// Like [`ClusterSettings::set`], but also stores the text of the change.
    #[doc(hidden)]
    pub fn change(&mut self, change: &SettingChange) {
        let SettingChange { setting, value, .. } = *change;
        // The bytes are copied, because they stay in memory longer than their log entry.
        let prefix = Bytes::copy_from_slice(&change.prefix);
        if setting == SettingId::VALUE_FORMAT {
            let format = value.map(ValueFormat::from_number);
            set(&mut Arc::make_mut(&mut self.value_rules).formats, prefix.clone(), format);
        } else if setting == SettingId::VALUE_SCHEMA {
            let text = Bytes::copy_from_slice(&change.text);
            let schema = value.map(|hash| StoredSchema { prefix: prefix.clone(), text, hash });
            set(&mut Arc::make_mut(&mut self.value_rules).schemas, prefix.clone(), schema);
        } else if setting == SettingId::PREFERRED_LEADERS {
            self.preferred_leaders = Arc::new(PreferredLeaders::from_stored(&change.text));
        }
        match Setting::from_id(setting) {
            Some(it) => set(&mut Arc::make_mut(&mut self.released).values, (prefix, it), value),
            None => set(&mut self.later, (prefix, setting), value),
        }
    }

    /// Returns the settings `value-format` and `value-schema`.
    #[doc(hidden)]
    pub fn value_rules(&self) -> &Arc<ValueRules> {
        &self.value_rules
    }

    /// Returns the setting `preferred-leaders`.
    #[doc(hidden)]
    pub fn preferred_leaders(&self) -> &Arc<PreferredLeaders> {
        &self.preferred_leaders
    }

    /// Like [`ClusterSettings::stored`], for a setting whose value [is a text](SettingId::is_text).
    pub fn text(&self, setting: SettingId, prefix: &Bytes) -> Option<Bytes> {
        self.stored(setting, prefix)?;
        match setting {
            SettingId::VALUE_SCHEMA => self.value_rules.schema_text(prefix).cloned(),
            SettingId::PREFERRED_LEADERS => Some(self.preferred_leaders.as_str().to_owned().into()),
            _ => None,
        }
    }

    /// Replaces the quotas.
    pub fn set_quotas(&mut self, quotas: Arc<Quotas>) {
        Arc::make_mut(&mut self.released).quotas = quotas;
    }

    /// Returns the quotas, and the values of each [`Setting`].
    pub fn released(&self) -> Arc<Settings> {
        Arc::clone(&self.released)
    }
}

fn set<K: Ord, V>(values: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => values.insert(key, value),
        None => values.remove(&key),
    };
}

impl Deref for ClusterSettings {
    type Target = Settings;

    fn deref(&self) -> &Settings {
        &self.released
    }
}

impl From<Arc<Settings>> for ClusterSettings {
    fn from(released: Arc<Settings>) -> Self {
        Self { released, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_has_its_default_until_a_value_is_stored() {
        for &setting in SettingId::ALL {
            let (mut settings, all_keys) = (ClusterSettings::default(), Bytes::new());
            settings.set(setting, "a/".into(), Some(8));
            assert_eq!(settings.value(setting), setting.default_value());
            settings.set(setting, all_keys.clone(), Some(7));
            assert_eq!(settings.value(setting), 7);
            assert!(settings.all().eq([(&all_keys, setting, 7), (&"a/".into(), setting, 8)]));
            if let Some(released) = Setting::from_id(setting) {
                assert_eq!(settings.released().get(released), Some(7));
            }
            settings.set(setting, all_keys.clone(), None);
            assert_eq!(settings.stored(setting, &all_keys), None);
        }
    }
}
