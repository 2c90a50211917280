//! Settings of the cluster: rules that must be equal on all nodes, so they are part of the replicated state.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::definitions::SettingId;
use super::unit::Unit;
use crate::quota::Quotas;
use crate::{DecodeError, Error, Limits};

/// A setting of the cluster. The limits are also options of `remex serve`, which give the first values.
///
/// This enum gets no further variants. [`SettingId`] has all settings, with their definitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Setting {
    /// See [`Limits::key_chars_max`].
    KeyChars,
    /// See [`Limits::value_bytes_max`].
    ValueBytes,
    /// See [`Limits::request_bytes_max`].
    RequestBytes,
    /// See [`Limits::batch_writes_max`].
    BatchWrites,
    /// See [`Limits::transaction_operations_max`].
    TransactionOperations,
    /// Time for which the previous values of changed keys stay readable, in milliseconds.
    HistoryAge,
    /// Maximum size of the previous values of all keys.
    HistoryBytes,
    /// Number of revisions that stay readable.
    HistoryRevisions,
    /// Whether the audit log records changes of keys.
    AuditKeys,
    /// Whether the audit records of keys contain the new values.
    AuditValues,
    /// Time for which audit records are kept, in milliseconds.
    AuditAge,
    /// Maximum size of each class of audit records.
    AuditBytes,
}

impl Setting {
    /// All settings, in the order in which they are shown.
    pub const ALL: [Self; 12] = [
        Self::KeyChars,
        Self::ValueBytes,
        Self::RequestBytes,
        Self::BatchWrites,
        Self::TransactionOperations,
        Self::HistoryAge,
        Self::HistoryBytes,
        Self::HistoryRevisions,
        Self::AuditKeys,
        Self::AuditValues,
        Self::AuditAge,
        Self::AuditBytes,
    ];

    /// Returns the setting as one of all settings. The variants are in the order of their numbers.
    pub const fn id(self) -> SettingId {
        SettingId(self as u8)
    }

    /// Returns the variant for a setting, if it has one.
    pub fn from_id(id: SettingId) -> Option<Self> {
        Self::ALL.get(usize::from(id.number())).copied()
    }

    /// Returns the number of the setting in the log format.
    pub fn number(self) -> u8 {
        self.id().number()
    }

    /// Returns the name of the setting.
    pub fn name(self) -> &'static str {
        self.id().name()
    }

    /// Returns the unit of the value.
    pub fn unit(self) -> Unit {
        self.id().unit()
    }

    /// Returns whether the setting can have a value for a prefix.
    pub fn allows_prefix(self) -> bool {
        self.id().allows_prefix()
    }

    /// Returns whether the setting controls the audit log.
    pub fn is_audit(self) -> bool {
        self.id().is_audit()
    }

    /// Returns whether the setting limits the history.
    pub fn is_history(self) -> bool {
        self.id().is_history()
    }

    /// Returns the setting with this number in the log format.
    ///
    /// # Errors
    /// Returns an error if the number is unknown.
    pub fn from_number(number: u8) -> Result<Self, DecodeError> {
        let found = Self::ALL.get(usize::from(number)).copied();
        found.ok_or_else(|| DecodeError::unknown("setting", number))
    }

    /// Returns the setting with this name.
    ///
    /// # Errors
    /// The error lists all names.
    pub fn from_name(name: &str) -> Result<Self, Error> {
        let id = SettingId::find(&Self::ALL.map(Self::id), name)?;
        Ok(Self::ALL[usize::from(id.number())])
    }

    /// Checks a new value.
    ///
    /// # Errors
    /// The error has the value and the allowed values.
    pub fn check(self, value: u64) -> Result<(), Error> {
        self.id().check(value)
    }
}

impl From<Setting> for SettingId {
    fn from(setting: Setting) -> Self {
        setting.id()
    }
}

/// The settings that the cluster has stored. For settings without a stored value, each node uses
/// its own options.
///
/// [`ClusterSettings`](crate::ClusterSettings) also has the settings that are not a [`Setting`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The value of each setting for the keys with a prefix. The empty prefix stands for all keys.
    pub values: BTreeMap<(Bytes, Setting), u64>,
    /// The quotas.
    pub quotas: Arc<Quotas>,
}

impl Settings {
    /// Returns the value for all keys.
    pub fn get(&self, setting: Setting) -> Option<u64> {
        self.values.get(&(Bytes::new(), setting)).copied()
    }

    /// Returns whether a switch is on for a key. The longest prefix with a value decides.
    pub fn is_on(&self, setting: Setting, key: &[u8]) -> bool {
        let found =
            self.values.iter().rfind(|((prefix, it), _)| *it == setting && key.starts_with(prefix));
        found.is_some_and(|(_, value)| *value != 0)
    }

    /// Returns whether the audit log records the changes of any key.
    pub fn audits_keys(&self) -> bool {
        self.values.iter().any(|((_, it), value)| *it == Setting::AuditKeys && *value != 0)
    }

    /// Returns the prefixes with their own values.
    pub fn prefixes(&self) -> impl Iterator<Item = &Bytes> {
        let mut last = None;
        let prefixes = self.values.keys().map(|(prefix, _)| prefix);
        prefixes.filter(move |prefix| !prefix.is_empty() && last.replace(*prefix) != Some(*prefix))
    }

    /// Returns the limits of a node. `own` contains its options, which apply to limits that are not
    /// stored. An option for [huge values](crate::ClusterVersion::HUGE_VALUES) also applies while the stored limit for values
    /// is the default.
    pub fn limits(&self, own: &Limits) -> Limits {
        let limit = |setting, own: usize| {
            self.get(setting).and_then(|value| usize::try_from(value).ok()).unwrap_or(own)
        };
        let mut value_bytes_max = limit(Setting::ValueBytes, own.value_bytes_max);
        let mut request_bytes_max = limit(Setting::RequestBytes, own.request_bytes_max);
        // Users of etcd add the option to a running cluster. Storing it would raise the cluster version before a value needs that.
        if value_bytes_max == Limits::VALUE_BYTES_CEILING && own.value_bytes_max > value_bytes_max {
            value_bytes_max = own.value_bytes_max;
            request_bytes_max = request_bytes_max.max(own.request_bytes_max);
        }
        Limits {
            key_chars_max: limit(Setting::KeyChars, own.key_chars_max),
            value_bytes_max,
            request_bytes_max: request_bytes_max.max(value_bytes_max),
            batch_writes_max: limit(Setting::BatchWrites, own.batch_writes_max),
            transaction_operations_max: limit(
                Setting::TransactionOperations,
                own.transaction_operations_max,
            ),
            ..own.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_names_are_unique() {
        for setting in Setting::ALL {
            assert_eq!(Setting::from_number(setting.number()), Ok(setting));
            assert_eq!(Setting::from_name(setting.name()), Ok(setting));
        }
        assert!(Setting::from_number(99).is_err() && Setting::from_name("x").is_err());
    }

    #[test]
    fn variants_keep_their_numbers_and_names() {
        let released = [
            (Setting::KeyChars, "max-key-chars"),
            (Setting::ValueBytes, "max-value-bytes"),
            (Setting::RequestBytes, "max-request-bytes"),
            (Setting::BatchWrites, "max-batch-ops"),
            (Setting::TransactionOperations, "max-txn-ops"),
            (Setting::HistoryAge, "history-age"),
            (Setting::HistoryBytes, "history-bytes"),
            (Setting::HistoryRevisions, "history-revisions"),
            (Setting::AuditKeys, "audit-keys"),
            (Setting::AuditValues, "audit-values"),
            (Setting::AuditAge, "audit-age"),
            (Setting::AuditBytes, "audit-bytes"),
        ];
        for (number, (setting, name)) in (0..).zip(released) {
            assert_eq!((setting.number(), setting.name()), (number, name));
        }
    }

    #[test]
    fn stored_limits_replace_those_of_the_node() {
        let values = [(Setting::ValueBytes, 4_000_000), (Setting::KeyChars, 10)];
        let values = values.map(|(setting, value)| ((Bytes::new(), setting), value));
        let own = Limits::default();
        let limits = Settings { values: values.into(), ..Settings::default() }.limits(&own);
        assert_eq!((limits.key_chars_max, limits.value_bytes_max), (10, 4_000_000));
        assert_eq!(limits.request_bytes_max, 4_000_000, "a request must hold the largest value");
        assert_eq!(limits.batch_writes_max, own.batch_writes_max);
    }

    #[test]
    fn option_for_huge_values_replaces_only_the_stored_default() {
        let own =
            Limits { value_bytes_max: 10 << 20, request_bytes_max: 11 << 20, ..Limits::default() };
        let limits = |stored| {
            let values = [(Setting::ValueBytes, stored), (Setting::RequestBytes, 4 << 20)];
            let values = values.map(|(setting, value)| ((Bytes::new(), setting), value)).into();
            let limits = Settings { values, ..Settings::default() }.limits(&own);
            (limits.value_bytes_max, limits.request_bytes_max)
        };
        assert_eq!(limits(1536 << 10), (10 << 20, 11 << 20));
        assert_eq!(limits(1 << 20), (1 << 20, 4 << 20));
        assert_eq!(limits(3 << 20), (3 << 20, 4 << 20));
    }
}
