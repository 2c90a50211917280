//! Reads the configuration file of the imitated key/value store `raft`, a JSON object with the options of its command
//! line.

use std::path::Path;

use remex_input::text::explain_syntax;
use serde_json::{Map, Value};

use super::flags::PROGRAM;
use super::read_file;
use crate::command_line::go_flags::Arguments;
use crate::command_line::{Plan, UsageError, usage_error};

/// Reads the configuration file. Unknown keys cause a note for the user, not an error.
pub(super) fn read(path: &str, plan: &mut Plan) -> Result<Arguments, UsageError> {
    let invalid = |why: String| usage_error(format!("--config-file: {path}: {why}"));
    let text = read_file(Path::new(path), "--config-file")?;
    let object: Map<String, Value> = serde_json::from_str(&text)
        .map_err(|error| invalid(format!("{error}{}", explain_syntax(&text, error.line()))))?;
    let mut flags = Vec::new();
    for (key, value) in object {
        let value = match value {
            Value::String(text) => text,
            Value::Number(number) => number.to_string(),
            Value::Null => continue,
            Value::Bool(_) | Value::Array(_) | Value::Object(_) => {
                return Err(invalid(format!("the value of {key} is neither a text nor a number")));
            }
        };
        match flag(&key) {
            Some(name) => flags.push(format!("-{name}={value}")),
            None => plan.remarks.push(format!("raft ignores the key {key} in {path}")),
        }
    }
    PROGRAM.parse(&flags).map_err(invalid)
}

/// Returns the command line option for a key of the configuration file. Accepts the keys of the imitated store `raft`
/// in any letter case, and the names of options with `_` instead of `-`.
fn flag(key: &str) -> Option<&'static str> {
    let key = key.to_ascii_lowercase();
    let key = key.strip_prefix("write_ahead_").unwrap_or(&key);
    let key = key.strip_suffix("_in_millis").unwrap_or(key);
    let mut flags =
        PROGRAM.flags.iter().map(|flag| flag.name).filter(|name| *name != "config-file");
    flags.find(|name| self::key(name) == key || name.replace('-', "_") == key)
}

/// Returns the key in the configuration file for a command line option.
pub(super) fn key(flag: &str) -> String {
    match flag {
        "id" => "node_id".to_owned(),
        "join-mode" => "cluster_mode".to_owned(),
        other => other.replace('-', "_"),
    }
}
