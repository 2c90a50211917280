//! The values of etcd's options.

use std::collections::BTreeMap;

use super::table::{self, Row, Support};

/// The options that have a value.
#[derive(Debug, Default)]
pub(super) struct Given {
    pub(super) values: BTreeMap<&'static str, String>,
    /// Notes for the user.
    pub(super) remarks: Vec<String>,
}

impl Given {
    pub(super) fn set(&mut self, name: &'static str, row: &Row, value: &str) -> Result<(), String> {
        self.values.insert(name, row.kind.normalize(name, value)?);
        Ok(())
    }

    /// Fails for a refused option, and adds one note for all ignored options.
    pub(super) fn check_support(&mut self) -> Result<(), String> {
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
