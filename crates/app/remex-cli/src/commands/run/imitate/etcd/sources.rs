//! Reads etcd's options from the command line, `ETCD_*` variables, or the configuration file.

use std::path::Path;

use remex_dialects::parse_go_flags;

use super::given::Given;
use super::{config_file, table};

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
}
