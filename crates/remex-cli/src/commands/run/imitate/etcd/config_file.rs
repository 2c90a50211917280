//! Reads the YAML file of `--config-file`.

use std::path::Path;

use remex_input::text::{self, explain_syntax};
use yaml_rust2::{Yaml, YamlLoader};

use super::given::Given;
use super::table;

const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The sections of the file, each with the prefix of its options.
const SECTIONS: [(&str, &str); 2] =
    [("client-transport-security", ""), ("peer-transport-security", "peer-")];

/// Reads the file. As in etcd, an unknown key is no error, unless it is in a section for security.
pub(super) fn read(path: &Path) -> Result<Given, String> {
    let text =
        text::read(path, FILE_BYTES_MAX).map_err(|error| format!("--config-file: {error}"))?;
    parse(&text).map_err(|why| format!("--config-file: {}: {why}", path.display()))
}

fn parse(text: &str) -> Result<Given, String> {
    let documents = YamlLoader::load_from_str(text)
        .map_err(|error| format!("{error}{}", explain_syntax(text, error.marker().line())))?;
    let (mut given, mut unknown) = (Given::default(), Vec::new());
    for (key, value) in entries(documents.first().unwrap_or(&Yaml::Null))? {
        let Some((section, prefix)) = SECTIONS.into_iter().find(|(name, _)| *name == key) else {
            // With a misspelled section, the node would start without the protection.
            if value.is_hash() && table::find(key).is_none() && key.contains("secur") {
                return Err(format!("the section {key} is unknown"));
            }
            if !set(&mut given, key, value)? {
                unknown.push(key);
            }
            continue;
        };
        for (key, value) in entries(value).map_err(|why| format!("{section}: {why}"))? {
            let name = match (prefix, key.starts_with("allowed-")) {
                ("", true) => format!("client-cert-{key}"),
                (_, true) => format!("{prefix}cert-{key}"),
                (_, false) => format!("{prefix}{key}"),
            };
            let is_off = matches!(&*scalar(value).unwrap_or_default(), "" | "false");
            if !set(&mut given, &name, value)? && !is_off {
                return Err(format!("{section} has the unknown key {key}"));
            }
        }
    }
    if !unknown.is_empty() {
        let keys = unknown.join(", ");
        given.remarks.push(format!("the configuration file has unknown keys: {keys}"));
    }
    Ok(given)
}

fn entries(yaml: &Yaml) -> Result<Vec<(&str, &Yaml)>, String> {
    let entries = match yaml {
        Yaml::Null => Some(Vec::new()),
        Yaml::Hash(map) => map.iter().map(|(key, value)| Some((key.as_str()?, value))).collect(),
        _ => None,
    };
    entries.ok_or_else(|| "expected lines such as `name: value`".to_owned())
}

/// Stores a value. Returns false if the option is unknown.
fn set(given: &mut Given, name: &str, value: &Yaml) -> Result<bool, String> {
    let Some((name, row)) = table::find(name) else { return Ok(false) };
    let text = match value {
        Yaml::Null => return Ok(true),
        // Programs that generate the file write a time as nanoseconds.
        Yaml::Integer(ns) if name == "watch-progress-notify-interval" => format!("{ns}ns"),
        _ => scalar(value)
            .ok_or_else(|| format!("the value of {name} is no text, number or list"))?,
    };
    // The parser of etcd follows YAML 1.1, which has more words for a switch.
    let text = match &*text.to_lowercase() {
        "yes" | "on" if row.kind == remex_dialects::GoFlagKind::Switch => "true",
        "no" | "off" if row.kind == remex_dialects::GoFlagKind::Switch => "false",
        _ => &text,
    };
    given.set(name, row, text).map(|()| true)
}

/// Returns a value as the command line has it.
fn scalar(value: &Yaml) -> Option<String> {
    match value {
        Yaml::String(text) | Yaml::Real(text) => Some(text.clone()),
        Yaml::Integer(number) => Some(number.to_string()),
        Yaml::Boolean(is_on) => Some(is_on.to_string()),
        Yaml::Array(items) => Some(items.iter().map(scalar).collect::<Option<Vec<_>>>()?.join(",")),
        Yaml::Hash(_) | Yaml::Alias(_) | Yaml::Null | Yaml::BadValue => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_lists_and_times_become_options() {
        let text = "name: one\nwal-dir:\nlog-outputs: [stderr, a]\nnew-key: 1\n\
            experimental-watch-progress-notify-interval: 2000000000\n\
            client-transport-security:\n  client-cert-auth: yes\n  allowed-hostname: [c]\n\
            peer-transport-security:\n  cert-file: p.crt\n  allowed-cn: [a, b]\n";
        let given = parse(text).unwrap();
        for (name, value) in [
            ("name", "one"),
            ("log-outputs", "stderr,a"),
            ("watch-progress-notify-interval", "2000000000ns"),
            ("client-cert-auth", "true"),
            ("client-cert-allowed-hostname", "c"),
            ("peer-cert-file", "p.crt"),
            ("peer-cert-allowed-cn", "a,b"),
        ] {
            assert_eq!(given.get(name), Some(value));
        }
        assert_eq!(given.remarks, ["the configuration file has unknown keys: new-key"]);
    }

    #[test]
    fn mistakes_are_errors() {
        for text in [
            "name",
            "name: [",
            "name: {a: b}",
            "max-txn-ops: many",
            "peer-transport-security: {trusted-ca: ca.crt}",
            "client_transport_security: {client-cert-auth: true}",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
