//! The definition of each setting of the cluster. [`SettingId`] explains how to add one.

use std::fmt;
use std::ops::RangeInclusive;

use super::unit::Unit;
use super::value_rules::ValueFormat;
use crate::{DecodeError, Error, ErrorCode};

/// A setting of the cluster: a value that is part of the replicated state, so it is equal on all nodes.
///
/// The enum [`Setting`](crate::Setting) has only the first twelve settings, and converts to this type.
///
/// # Adding a setting
///
/// Add one definition to the end of the list in this file, with the next number:
///
/// ```text
/// /// Maximum number of open watches on a node.
/// WATCHES = Definition {
///     number: 15,
///     since: 9,
///     name: "max-watches",
///     help: "open watches on a node",
///     group: Group::General,
///     allows_prefix: false,
///     unit: Unit::Count,
///     range: 1..=1_000_000,
///     default: 10_000,
/// };
/// ```
///
/// `remex settings`, its help and `/v1/settings` follow from it, and `cargo golden` copies it into
/// `docs/reference/http-api.md`. Code reads the value with
/// [`ClusterSettings::value`](crate::ClusterSettings::value).
///
/// A released node cannot decode a new setting, so `since` must be a cluster version that no release supports.
/// This program then supports that version, and a cluster stores the setting only after all members are upgraded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SettingId(pub(super) u8);

struct Definition {
    /// The number in log entries and stored rows, which is also the position in the list.
    number: u8,
    /// The first cluster version with this setting.
    since: u32,
    name: &'static str,
    /// The text in `remex settings --help`. Neighbors with the same text share a line.
    help: &'static str,
    group: Group,
    allows_prefix: bool,
    unit: Unit,
    range: RangeInclusive<u64>,
    default: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Group {
    General,
    /// A value for a prefix gives this prefix its own history.
    History,
    /// Only root may change the value, so that the admin of a prefix cannot hide changes.
    Audit,
    /// A rule for the values of keys. Its number is no quantity: it stands for a format, or is the hash of a schema.
    Values,
}

/// Defines a constant for each setting, and the lists of all of them. The reference shows the doc comments.
macro_rules! settings {
    ($($(#[doc = $line:literal])+ $constant:ident = $definition:expr;)+) => {
        impl SettingId {
            $($(#[doc = $line])+ pub const $constant: Self = Self($definition.number);)+

            /// All settings, in the order of their numbers.
            pub const ALL: &[Self] = &[$(Self::$constant),+];
        }

        const DEFINITIONS: &[Definition] = &[$($definition),+];
        const DESCRIPTIONS: &[&str] = &[$(concat!($($line),+)),+];
    };
}

const MIB: u64 = 1 << 20;
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

settings! {
    /// Maximum length of a key, in characters.
    KEY_CHARS = Definition {
        number: 0,
        since: 3,
        name: "max-key-chars",
        help: "limits for requests",
        group: Group::General,
        allows_prefix: false,
        unit: Unit::Count,
        range: 1..=4096,
        default: 4096,
    };

    /// Maximum size of a value. More than the default needs cluster version 8.
    VALUE_BYTES = Definition {
        number: 1,
        since: 3,
        name: "max-value-bytes",
        help: "limits for requests",
        group: Group::General,
        allows_prefix: false,
        unit: Unit::Bytes,
        // These are the default of etcd for requests, and the highest limit that it recommends.
        range: 1..=10 * MIB,
        default: 3 * MIB / 2,
    };

    /// Maximum size of a batch or a transaction. A value below `max-value-bytes` counts as that limit. More than 8 MiB needs cluster version 8.
    REQUEST_BYTES = Definition {
        number: 2,
        since: 3,
        name: "max-request-bytes",
        help: "limits for requests",
        group: Group::General,
        allows_prefix: false,
        unit: Unit::Bytes,
        // A request becomes one log entry, and one message to each peer, which can have 16 MiB.
        range: 1..=12 * MIB,
        default: 2 * MIB,
    };

    /// Maximum number of operations in a batch.
    BATCH_WRITES = Definition {
        number: 3,
        since: 3,
        name: "max-batch-ops",
        help: "limits for requests",
        group: Group::General,
        allows_prefix: false,
        unit: Unit::Count,
        range: 1..=65_536,
        default: 1024,
    };

    /// Maximum number of conditions in a transaction, and of operations in each of its branches.
    TRANSACTION_OPERATIONS = Definition {
        number: 4,
        since: 3,
        name: "max-txn-ops",
        help: "limits for requests",
        group: Group::General,
        allows_prefix: false,
        unit: Unit::Count,
        range: 1..=65_536,
        default: 128,
    };

    /// Time for which the previous values of changed keys stay readable.
    HISTORY_AGE = Definition {
        number: 5,
        since: 3,
        name: "history-age",
        help: "how long previous values stay readable, such as 24h",
        group: Group::History,
        allows_prefix: true,
        unit: Unit::Milliseconds,
        range: 0..=u64::MAX,
        default: DAY_MS,
    };

    /// Maximum size of all previous values.
    HISTORY_BYTES = Definition {
        number: 6,
        since: 3,
        name: "history-bytes",
        help: "maximum size of all previous values, such as 1GiB",
        group: Group::History,
        allows_prefix: true,
        unit: Unit::Bytes,
        range: 0..=u64::MAX,
        default: 1024 * MIB,
    };

    /// Number of revisions that stay readable.
    HISTORY_REVISIONS = Definition {
        number: 7,
        since: 3,
        name: "history-revisions",
        help: "number of readable revisions",
        group: Group::History,
        allows_prefix: true,
        unit: Unit::Count,
        range: 0..=u64::MAX,
        default: u64::MAX,
    };

    /// Whether the audit log records changes of keys.
    AUDIT_KEYS = Definition {
        number: 8,
        since: 3,
        name: "audit-keys",
        help: "on: remex audit records changes of keys; also with --prefix",
        group: Group::Audit,
        allows_prefix: true,
        unit: Unit::Switch,
        range: 0..=1,
        default: 0,
    };

    /// Whether the audit records of keys contain the new values.
    AUDIT_VALUES = Definition {
        number: 9,
        since: 3,
        name: "audit-values",
        help: "on: these records contain the new values; also with --prefix",
        group: Group::Audit,
        allows_prefix: true,
        unit: Unit::Switch,
        range: 0..=1,
        default: 0,
    };

    /// Time for which audit records are kept.
    AUDIT_AGE = Definition {
        number: 10,
        since: 3,
        name: "audit-age",
        help: "how long audit records are kept; 90 days by default",
        group: Group::Audit,
        allows_prefix: false,
        unit: Unit::Milliseconds,
        // A number without its unit must not erase the audit log, including the record of this change.
        range: 1000..=u64::MAX,
        // All nodes must keep the same records, so this default is part of the log format.
        default: 90 * DAY_MS,
    };

    /// Maximum size of each class of audit records.
    AUDIT_BYTES = Definition {
        number: 11,
        since: 3,
        name: "audit-bytes",
        help: "maximum size of each class of audit records; 64MiB by default",
        group: Group::Audit,
        allows_prefix: false,
        unit: Unit::Bytes,
        range: 4096..=u64::MAX,
        // All nodes must keep the same records, so this default is part of the log format.
        default: 64 * MIB,
    };

    /// The format that new values must have: `json`, `yaml`, `toml`, `by-extension` of the key, or `any`.
    VALUE_FORMAT = Definition {
        number: 12,
        since: 9,
        name: "value-format",
        help: "refuse values in other formats: json, yaml, toml, by-extension or any",
        group: Group::Values,
        allows_prefix: true,
        unit: Unit::Count,
        range: 0..=ValueFormat::ALL.len() as u64 - 1,
        default: ValueFormat::Any as u64,
    };

    /// A JSON Schema that new values must match.
    VALUE_SCHEMA = Definition {
        number: 13,
        since: 9,
        name: "value-schema",
        help: "refuse values that do not match a JSON Schema, such as @schema.json",
        group: Group::Values,
        allows_prefix: true,
        unit: Unit::Count,
        range: 0..=u64::MAX,
        default: u64::MAX,
    };

    /// The voters that should lead, separated by commas. The leadership returns to one of them once it has been healthy for 10 s.
    PREFERRED_LEADERS = Definition {
        number: 14,
        since: 9,
        name: "preferred-leaders",
        help: "the voters that lead while they are healthy, such as n1,n2",
        group: Group::General,
        allows_prefix: false,
        unit: Unit::Count,
        range: 0..=u64::MAX,
        default: u64::MAX,
    };
}

/// The newest cluster version that a setting needs. Computing it also checks the definitions.
pub(crate) const NEWEST_VERSION: u32 = {
    let (mut newest, mut position) = (0, 0);
    while position < DEFINITIONS.len() {
        let Definition { number, since, range, default, .. } = &DEFINITIONS[position];
        assert!(*number as usize == position, "a setting has the next free number");
        assert!(position < 12 || *since > 3, "the nodes of version 3 know only twelve settings");
        assert!(*since >= newest, "a later setting cannot have an older version");
        assert!(
            *range.start() <= *default && *default <= *range.end(),
            "a default is in its range"
        );
        (newest, position) = (*since, position + 1);
    }
    newest
};

impl SettingId {
    const fn definition(self) -> &'static Definition {
        &DEFINITIONS[self.0 as usize]
    }

    /// Returns the number of the setting in the log format.
    pub const fn number(self) -> u8 {
        self.0
    }

    /// Returns the name of the setting.
    pub const fn name(self) -> &'static str {
        self.definition().name
    }

    /// Returns a few words on the setting, for a help text.
    pub const fn help(self) -> &'static str {
        self.definition().help
    }

    /// Returns the meaning of the setting in whole sentences.
    pub fn description(self) -> &'static str {
        DESCRIPTIONS[usize::from(self.0)].trim_start()
    }

    /// Returns the unit of the value.
    pub const fn unit(self) -> Unit {
        self.definition().unit
    }

    /// Returns the allowed values.
    pub const fn range(self) -> RangeInclusive<u64> {
        let range = &self.definition().range;
        *range.start()..=*range.end()
    }

    /// Returns the value in a cluster whose operator has not chosen one.
    pub const fn default_value(self) -> u64 {
        self.definition().default
    }

    /// Returns the default of the releases before etcd's API. A node that such a release has created keeps it.
    pub const fn earlier_default(self) -> u64 {
        match self {
            Self::KEY_CHARS => 128,
            Self::VALUE_BYTES => 16 * 1024,
            _ => self.default_value(),
        }
    }

    /// Returns whether the setting can have a value for a prefix.
    pub const fn allows_prefix(self) -> bool {
        self.definition().allows_prefix
    }

    /// Returns whether the setting controls the audit log.
    pub fn is_audit(self) -> bool {
        self.definition().group == Group::Audit
    }

    /// Returns whether the setting limits the history.
    pub fn is_history(self) -> bool {
        self.definition().group == Group::History
    }

    /// Returns whether the setting is a rule for the values of keys.
    pub fn is_value_rule(self) -> bool {
        self.definition().group == Group::Values
    }

    /// Returns whether the value is a [text](crate::SettingChange::text). Its number is then only a hash.
    pub fn is_text(self) -> bool {
        matches!(self, Self::VALUE_SCHEMA | Self::PREFERRED_LEADERS)
    }

    /// Returns a value as text. Audit records contain this text, so it must be the same in all releases.
    pub fn format(self, value: u64) -> String {
        match self {
            Self::VALUE_FORMAT => ValueFormat::from_number(value).name().to_owned(),
            Self::VALUE_SCHEMA => format!("the schema {value:016x}"),
            _ => self.unit().format(value),
        }
    }

    /// Returns the first cluster version with this setting.
    pub(crate) const fn since(self) -> u32 {
        self.definition().since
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
        Self::find(Self::ALL, name)
    }

    pub(super) fn find(settings: &[Self], name: &str) -> Result<Self, Error> {
        settings.iter().copied().find(|setting| setting.name() == name).ok_or_else(|| {
            let names: Vec<&str> = settings.iter().map(|setting| setting.name()).collect();
            let detail = format!("the setting `{name}` does not exist");
            Error::new(ErrorCode::NotFound, detail)
                .hint(format!("the settings are: {}", names.join(", ")))
        })
    }

    /// Checks a new value.
    ///
    /// # Errors
    /// The error has the value and the allowed values.
    pub fn check(self, value: u64) -> Result<(), Error> {
        let Definition { name, range, .. } = self.definition();
        if range.contains(&value) {
            return Ok(());
        }
        let detail = format!("the value {value} of `{name}` is out of range");
        Err(Error::new(ErrorCode::BadRequest, detail).hint(format!(
            "use a value from {} to {}",
            range.start(),
            range.end()
        )))
    }
}

impl fmt::Debug for SettingId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_names_are_unique() {
        for &setting in SettingId::ALL {
            assert_eq!(SettingId::from_number(setting.number()), Ok(setting));
            assert_eq!(SettingId::from_name(setting.name()), Ok(setting));
        }
        assert!(SettingId::from_number(255).is_err() && SettingId::from_name("x").is_err());
    }

    #[test]
    fn check_accepts_exactly_the_range_that_its_error_names() {
        for &setting in SettingId::ALL {
            let (min, max) = setting.range().into_inner();
            assert_eq!((setting.check(min), setting.check(max)), (Ok(()), Ok(())));
            for outside in min.checked_sub(1).into_iter().chain(max.checked_add(1)) {
                let hint = setting.check(outside).unwrap_err().hint.unwrap();
                assert_eq!(hint, format!("use a value from {min} to {max}"));
            }
        }
    }
}
