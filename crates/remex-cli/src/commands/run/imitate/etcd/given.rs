//! The values of etcd's options, from the command line, `ETCD_*` variables, or the configuration file.

use std::collections::BTreeMap;
use std::path::Path;

use remex_dialects::parse_go_flags;

use super::config_file;
use super::table::{self, Row, Support};

/// The options that have a value.
#[derive(Debug, Default)]
pub(super) struct Given {
    values: BTreeMap<&'static str, String>,
    /// Notes for the user.
    pub(super) remarks: Vec<String>,
}

impl Given {
    pub(super) fn read(
        words: &[String],
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        let find = |name: &str| table::find(name).map(|(name, row)| (name, row.kind));
        let (values, rest) = parse_go_flags(words, find)?;
        if let Some(word) = rest.first() {
            return Err(format!(
                "'{word}' is not a valid flag; a switch is written as --NAME=false"
            ));
        }
        let mut given = Self { values, remarks: Vec::new() };
        given.add_variables(variables)?;
        if given.is_on("version") {
            return Ok(given);
        }
        if let Some(path) = given.get("config-file").map(str::to_owned) {
            let has_others = given.values.len() > 1;
            given = config_file::read(Path::new(&path))?;
            if has_others {
                given
                    .remarks
                    .push(format!("{path} replaces all other options and variables of etcd"));
            }
            given.values.insert("config-file", path);
        }
        given.check_support()?;
        Ok(given)
    }

    fn add_variables(
        &mut self,
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<(), String> {
        let mut ignored = Vec::new();
        for (variable, value) in variables.filter(|(_, value)| !value.is_empty()) {
            let Some(name) = variable.strip_prefix("ETCD_") else { continue };
            // Container images use `ETCD_VERSION` for the number of their version.
            match table::find(&name.to_lowercase().replace('_', "-")) {
                Some((name, row)) if name != "version" && !self.values.contains_key(name) => {
                    let value = remex_input::variable::unquoted(&value);
                    self.set(name, row, value).map_err(|why| format!("{variable}: {why}"))?;
                }
                _ => ignored.push(variable),
            }
        }
        if !ignored.is_empty() {
            ignored.sort_unstable();
            let names = ignored.join(", ");
            self.remarks
                .push(format!("these variables are unknown, or an option replaces them: {names}"));
        }
        Ok(())
    }

    pub(super) fn set(&mut self, name: &'static str, row: &Row, value: &str) -> Result<(), String> {
        self.values.insert(name, row.kind.normalize(name, value)?);
        Ok(())
    }

    /// Fails for a refused option, and adds one note for all ignored options.
    fn check_support(&mut self) -> Result<(), String> {
        let mut ignored = Vec::new();
        for (name, value) in self.values.iter().filter(|(_, value)| !value.is_empty()) {
            let name = match table::find(name) {
                Some(_) => (*name).to_owned(),
                None => format!("experimental-{name}"),
            };
            let Some((_, Row { support, text, .. })) = table::find(&name) else { continue };
            match support {
                Support::Refused if !matches!(&**value, "false" | "off") => {
                    return Err(format!("Remex does not support --{name}. {text}"));
                }
                Support::Ignored => ignored.push(format!("--{name}")),
                Support::Same | Support::Differs | Support::Refused => {}
            }
        }
        if !ignored.is_empty() {
            let names = ignored.join(", ");
            self.remarks
                .push(format!("Remex ignores {names}; to see why, run: remex as etcd --help"));
        }
        Ok(())
    }

    /// Returns the value of an option, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        debug_assert!(table::find(name).is_some(), "the table has the option {name}");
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
