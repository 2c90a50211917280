//! Finds the settings `value-format` and `value-schema` that apply to a key. Parsing and validation are in `remex-ops`.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use crate::{Key, lock_key};

/// Maximum size of a schema. Every node keeps the schemas of all prefixes in memory.
pub const SCHEMA_BYTES_MAX: usize = 128 * 1024;

/// A value of the setting `value-format`, with its number in the log.
// Exhaustive: programs cannot see this module, and each format needs a decision in the check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ValueFormat {
    /// Exempts a prefix from the format of a shorter one.
    #[default]
    Any = 0,
    /// Strict JSON.
    Json = 1,
    /// One document of YAML.
    Yaml = 2,
    /// A table of TOML.
    Toml = 3,
    /// The end of the key names the format. Keys without a known extension can have any value.
    ByExtension = 4,
}

impl ValueFormat {
    /// All formats, in the order of their numbers.
    pub const ALL: [Self; 5] = [Self::Any, Self::Json, Self::Yaml, Self::Toml, Self::ByExtension];

    /// Returns the name that users write.
    pub fn name(self) -> &'static str {
        match self {
            Self::Any => "any",
            Self::Json => "json",
            Self::Yaml => "yaml",
            Self::Toml => "toml",
            Self::ByExtension => "by-extension",
        }
    }

    pub(crate) fn from_number(number: u64) -> Self {
        Self::ALL.into_iter().find(|format| *format as u64 == number).unwrap_or_default()
    }

    pub(crate) fn from_name(name: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|format| format.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| "this format is unknown".to_owned())
    }
}

/// A value of the setting `value-schema`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredSchema {
    /// The keys with this prefix must match the schema.
    pub prefix: Bytes,
    /// The JSON, as the user has written it.
    pub text: Bytes,
    pub(crate) hash: u64,
}

/// What the value of one key must be.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ValueRule {
    /// The format of the longest prefix that has one.
    pub format: ValueFormat,
    /// The schema of the longest prefix that has one.
    pub schema: Option<StoredSchema>,
}

/// The formats and schemas by their prefixes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValueRules {
    pub(super) formats: BTreeMap<Bytes, ValueFormat>,
    pub(super) schemas: BTreeMap<Bytes, StoredSchema>,
}

impl ValueRules {
    /// Returns whether no prefix has a rule.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.formats.is_empty() && self.schemas.is_empty()
    }

    /// Returns the text of the schema for exactly this prefix.
    pub fn schema_text(&self, prefix: &[u8]) -> Option<&Bytes> {
        self.schemas.get(prefix).map(|schema| &schema.text)
    }

    /// Returns the rule for a key with this lease, or `None` if it can have any value. `apply` uses the result, so it is part
    /// of the log format.
    pub fn find(&self, key: &Key, lease: u64) -> Option<ValueRule> {
        let format = of_longest_prefix(&self.formats, key.as_bytes()).copied().unwrap_or_default();
        let schema = of_longest_prefix(&self.schemas, key.as_bytes());
        if format == ValueFormat::Any && schema.is_none() {
            return None;
        }
        // Client libraries choose the values of locks and elections, so a rule would make them unusable.
        if lease != 0 && key.as_bytes().ends_with(lock_key("", lease).as_bytes()) {
            return None;
        }
        Some(ValueRule { format, schema: schema.cloned() })
    }
}

/// Returns the entry of the longest prefix of a key. Every put asks, so this searches the tree instead of trying all prefixes.
fn of_longest_prefix<'a, T>(entries: &'a BTreeMap<Bytes, T>, mut key: &[u8]) -> Option<&'a T> {
    loop {
        let mut up_to_key = entries.range::<[u8], _>((Bound::Unbounded, Bound::Included(key)));
        let (nearest, entry) = up_to_key.next_back()?;
        if key.starts_with(nearest) {
            return Some(entry);
        }
        // A prefix that is longer than the common part would lie between `nearest` and the key.
        let common = nearest.iter().zip(key).take_while(|(left, right)| left == right).count();
        key = &key[..common];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_finds_the_longest_prefix() {
        let prefixes = ["a/", "a/b/", "a/b/c", "a/d", "b"];
        let entries = prefixes.map(|prefix| (Bytes::from(prefix), prefix)).into();
        for key in ["", "a", "a/", "a/a", "a/b/c1", "a/b/d", "a/c", "a/e", "a0", "bb", "c"] {
            let expected = prefixes.iter().rfind(|prefix| key.starts_with(**prefix));
            assert_eq!(of_longest_prefix(&entries, key.as_bytes()), expected, "{key}");
        }
    }
}
