//! The values of etcd's options.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use super::table::{self, Row, Support};

/// The common names that clients may have. Only the configuration file has this value.
pub(super) const CLIENT_NAMES: &str = "client-cert-allowed-cn";

/// The section of the configuration file for discovery. It has a value if it turns discovery on.
pub(super) const DISCOVERY_SECTION: &str = "discovery-config";

/// The options that have a value.
#[derive(Debug, Default)]
pub(super) struct Given {
    pub(super) values: BTreeMap<&'static str, String>,
    /// Notes for the user.
    pub(super) remarks: Vec<String>,
    /// The configuration file, as errors name it. Empty without one.
    pub(super) file: String,
    /// The line of each option that is from the configuration file.
    pub(super) lines: BTreeMap<&'static str, usize>,
}

impl Given {
    pub(super) fn set(&mut self, name: &'static str, row: &Row, value: &str) -> Result<(), String> {
        self.values.insert(name, row.kind.normalize(name, value)?);
        Ok(())
    }

    /// Begins a mistake with the lines of the configuration file that have these options, if there are any.
    pub(super) fn locate(&self, options: &[&str], mistake: impl Display) -> String {
        let mut lines = BTreeSet::new();
        for option in options {
            // The table has one name for the experimental and the final form of an option.
            let name = table::find(option).map_or(*option, |(name, _)| name);
            lines.extend(self.lines.get(name).copied());
        }
        let lines: Vec<String> = lines.iter().map(|line| format!("line {line}")).collect();
        if lines.is_empty() {
            return mistake.to_string();
        }
        format!("{}: {}: {mistake}", self.file, lines.join(" and "))
    }

    /// Returns the given options with this kind of support, as `--name`.
    pub(super) fn options(&self, support: Support) -> impl Iterator<Item = (String, &'static Row)> {
        self.values.iter().filter_map(move |(name, value)| {
            let names = [(*name).to_owned(), format!("experimental-{name}")];
            let (row, name) = names.iter().find_map(|name| Some((table::find(name)?.1, name)))?;
            let is_off = support == Support::Refused && matches!(&**value, "false" | "off");
            (row.support == support && !value.is_empty() && !is_off)
                .then(|| (format!("--{name}"), row))
        })
    }

    /// Returns an error message for each refused option.
    pub(super) fn refusals(&self) -> impl Iterator<Item = String> {
        let refused = self.options(Support::Refused);
        refused.map(|(name, row)| {
            let refusal = format!("Remex does not support {name}. {}", row.text);
            self.locate(&[name.trim_start_matches('-')], refusal)
        })
    }

    /// Returns one note for all ignored options.
    pub(super) fn describe_ignored(&self) -> Option<String> {
        let names: Vec<String> = self.options(Support::Ignored).map(|(name, _)| name).collect();
        (!names.is_empty()).then(|| {
            format!("Remex ignores {}; to see why, run: remex as etcd --help", names.join(", "))
        })
    }

    /// Returns the value of an option, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        debug_assert!(
            table::find(name).is_some() || [CLIENT_NAMES, DISCOVERY_SECTION].contains(&name),
            "the table has the option {name}"
        );
        self.values.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.get(name) == Some("true")
    }

    /// Returns the value of a numeric option, unless it is negative.
    pub(super) fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.parse().ok()
    }

    /// Returns the parts of a value that commas separate.
    pub(super) fn list(&self, name: &str) -> impl Iterator<Item = &str> + use<'_> {
        let parts = self.get(name).unwrap_or_default().split(',');
        parts.map(str::trim).filter(|part| !part.is_empty())
    }
}
