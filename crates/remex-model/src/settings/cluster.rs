//! Settings of the cluster: rules that must be equal on all nodes, so they are part of the replicated state.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::quota::Quotas;
use crate::units;
use crate::{DecodeError, Error, ErrorCode, Limits};

/// A setting of the cluster. The limits are also options of `remex serve`, which give the first values.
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

/// The unit of a [`Setting`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A number.
    Count,
    /// A number of bytes.
    Bytes,
    /// A number of milliseconds.
    Milliseconds,
    /// 1 for `on`, 0 for `off`.
    Switch,
}

impl Unit {
    /// Parses a value.
    ///
    /// # Errors
    /// Returns the reason why the text is not a value with this unit.
    pub fn parse(self, text: &str) -> Result<u64, String> {
        match self {
            Self::Switch => match text {
                "on" | "true" | "1" => Ok(1),
                "off" | "false" | "0" => Ok(0),
                _ => Err("it must be `on` or `off`".to_owned()),
            },
            Self::Count => text.parse().map_err(|_invalid| "it must be a number".to_owned()),
            Self::Bytes => units::size(text).map(|bytes| bytes as u64),
            Self::Milliseconds => {
                let ms = units::duration(text)?.as_millis();
                u64::try_from(ms).map_err(|_too_large| "the time is too long".to_owned())
            }
        }
    }

    /// Returns a value as text, with the largest unit that divides it.
    pub fn format(self, value: u64) -> String {
        let units: &[(u64, &str)] = match self {
            Self::Switch => return if value == 0 { "off" } else { "on" }.to_owned(),
            Self::Count => &[],
            Self::Bytes => &[(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")],
            Self::Milliseconds => &[(3_600_000, "h"), (60_000, "m"), (1000, "s"), (1, "ms")],
        };
        let unit = units.iter().find(|(size, _)| value > 0 && value.is_multiple_of(*size));
        unit.map_or_else(|| value.to_string(), |(size, name)| format!("{}{name}", value / size))
    }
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

    /// Returns the number in the log format, the name, the unit and the largest value.
    fn properties(self) -> (u8, &'static str, Unit, u64) {
        use Unit::{Bytes, Count, Milliseconds, Switch};
        let limit = |limit: usize| limit as u64;
        match self {
            Self::KeyChars => (0, "max-key-chars", Count, limit(Limits::KEY_CHARS_CEILING)),
            Self::ValueBytes => (1, "max-value-bytes", Bytes, limit(Limits::VALUE_BYTES_CEILING)),
            Self::RequestBytes => {
                (2, "max-request-bytes", Bytes, limit(Limits::REQUEST_BYTES_CEILING))
            }
            Self::BatchWrites => (3, "max-batch-ops", Count, limit(Limits::BATCH_WRITES_CEILING)),
            Self::TransactionOperations => {
                (4, "max-txn-ops", Count, limit(Limits::BATCH_WRITES_CEILING))
            }
            Self::HistoryAge => (5, "history-age", Milliseconds, u64::MAX),
            Self::HistoryBytes => (6, "history-bytes", Bytes, u64::MAX),
            Self::HistoryRevisions => (7, "history-revisions", Count, u64::MAX),
            Self::AuditKeys => (8, "audit-keys", Switch, 1),
            Self::AuditValues => (9, "audit-values", Switch, 1),
            Self::AuditAge => (10, "audit-age", Milliseconds, u64::MAX),
            Self::AuditBytes => (11, "audit-bytes", Bytes, u64::MAX),
        }
    }

    /// Returns the number of the setting in the log format.
    pub fn number(self) -> u8 {
        self.properties().0
    }

    /// Returns the name of the setting.
    pub fn name(self) -> &'static str {
        self.properties().1
    }

    /// Returns the unit of the value.
    pub fn unit(self) -> Unit {
        self.properties().2
    }

    /// Returns whether the setting can have a value for a prefix.
    pub fn allows_prefix(self) -> bool {
        self.is_history() || self.unit() == Unit::Switch
    }

    /// Returns whether the setting controls the audit log.
    pub fn is_audit(self) -> bool {
        matches!(self, Self::AuditKeys | Self::AuditValues | Self::AuditAge | Self::AuditBytes)
    }

    /// Returns whether the setting limits the history.
    pub fn is_history(self) -> bool {
        matches!(self, Self::HistoryAge | Self::HistoryBytes | Self::HistoryRevisions)
    }

    /// Returns the setting with this number in the log format.
    ///
    /// # Errors
    /// Returns an error if the number is unknown.
    pub fn from_number(number: u8) -> Result<Self, DecodeError> {
        let found = Self::ALL.into_iter().find(|setting| setting.number() == number);
        found.ok_or_else(|| DecodeError::unknown("setting", number))
    }

    /// Returns the setting with this name.
    ///
    /// # Errors
    /// The error lists all names.
    pub fn from_name(name: &str) -> Result<Self, Error> {
        Self::ALL.into_iter().find(|setting| setting.name() == name).ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            let detail = format!("the setting `{name}` does not exist");
            Error::new(ErrorCode::NotFound, detail).hint(format!("the settings are: {names}"))
        })
    }

    /// Checks a new value.
    ///
    /// # Errors
    /// The error has the value and the allowed values.
    pub fn check(self, value: u64) -> Result<(), Error> {
        let (_, name, _, max) = self.properties();
        let min = match self {
            // A number without its unit must not erase the audit log, including the record of this change.
            Self::AuditBytes => 4096,
            Self::AuditAge => 1000,
            _ => u64::from(!self.is_history() && self.unit() != Unit::Switch),
        };
        if (min..=max).contains(&value) {
            return Ok(());
        }
        let detail = format!("the value {value} of `{name}` is out of range");
        Err(Error::new(ErrorCode::BadRequest, detail)
            .hint(format!("use a value from {min} to {max}")))
    }
}

/// The settings that the cluster has stored. For settings without a stored value, each node uses
/// its own options.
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
    /// stored.
    pub fn limits(&self, own: &Limits) -> Limits {
        let limit = |setting, own: usize| {
            self.get(setting).and_then(|value| usize::try_from(value).ok()).unwrap_or(own)
        };
        let value_bytes_max = limit(Setting::ValueBytes, own.value_bytes_max);
        let request_bytes_max = limit(Setting::RequestBytes, own.request_bytes_max);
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
    fn parse_returns_formatted_value() {
        for unit in [Unit::Count, Unit::Bytes, Unit::Milliseconds] {
            for value in [0, 1, 1000, 1024, 90_000, 3 << 20, 86_400_000] {
                assert_eq!(unit.parse(&unit.format(value)), Ok(value), "{unit:?} {value}");
            }
        }
        assert_eq!(Unit::Milliseconds.format(86_400_000), "24h");
        assert_eq!(Unit::Bytes.format(16_384), "16KiB");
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
}
