//! Reads etcd's options from the command line, `ETCD_*` variables, or the configuration file.

use std::path::Path;

use remex_dialects::parse_go_flags;

use super::given::Given;
use super::{config_file, table};

/// The variables that count beside a configuration file.
const VARIABLES_BESIDE_FILE: [&str; 4] =
    ["ETCD_CONFIG_FILE", "ETCD_ADOPT", "REMEX_ADOPT", "ETCD_ACCEPT_ACCOUNT_LOSS"];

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
        let mut given = Self { values, ..Self::default() };
        if given.is_on("version") {
            return Ok(given);
        }
        let (first, others): (Vec<_>, Vec<_>) =
            variables.partition(|(name, _)| VARIABLES_BESIDE_FILE.contains(&name.as_str()));
        given.add_variables(first)?;
        let Some(path) = given.get("config-file").map(str::to_owned) else {
            return given.add_variables(others).map(|()| given);
        };
        let mut file = config_file::read(Path::new(&path))?;
        let kept = ["config-file", "adopt", "accept-account-loss", "check", "prepare"];
        file.values.extend(kept.into_iter().filter_map(|name| given.values.remove_entry(name)));
        if !given.values.is_empty() || others.iter().any(|(name, _)| name.starts_with("ETCD_")) {
            file.remarks.push(format!("{path} replaces all other options and variables of etcd"));
        }
        Ok(file)
    }

    fn add_variables(&mut self, variables: Vec<(String, String)>) -> Result<(), String> {
        let mut ignored = Vec::new();
        for (variable, value) in variables.into_iter().filter(|(_, value)| !value.is_empty()) {
            let own = (variable == "REMEX_ADOPT").then_some("ADOPT");
            let Some(name) = variable.strip_prefix("ETCD_").or(own) else { continue };
            // Container images use `ETCD_VERSION` for the number of their version.
            match table::find(&name.to_lowercase().replace('_', "-")) {
                Some((name, row))
                    if !matches!(name, "version" | "check" | "prepare")
                        && !self.values.contains_key(name) =>
                {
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
}
