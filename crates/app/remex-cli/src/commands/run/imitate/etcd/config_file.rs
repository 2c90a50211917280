//! Reads the YAML file of `--config-file`.

use std::path::Path;

use remex_dialects::GoFlagKind;
use remex_input::text::{self, explain_syntax};
use yaml_rust2::Yaml;

use super::given::Given;
use super::{table, yaml};

const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The sections of the file, each with the prefix of its options.
const SECTIONS: [(&str, &str); 2] =
    [("client-transport-security", ""), ("peer-transport-security", "peer-")];

/// Reads the file. As in etcd, an unknown key is no error, and letter case does not matter.
pub(super) fn read(path: &Path) -> Result<Given, String> {
    let text =
        text::read(path, FILE_BYTES_MAX).map_err(|error| format!("--config-file: {error}"))?;
    parse(&text).map_err(|why| format!("--config-file: {}: {why}", path.display()))
}

fn parse(text: &str) -> Result<Given, String> {
    let document = yaml::load(text)
        .map_err(|error| format!("{error}{}", explain_syntax(text, error.marker().line())))?;
    let (mut given, mut unknown) = (Given::default(), Vec::new());
    for (key, value) in entries(&document)? {
        let Some((section, prefix)) = SECTIONS.into_iter().find(|(name, _)| *name == key) else {
            if value.is_hash() && table::find(&key).is_none() && key.contains("secur") {
                given.remarks.push(describe_ignored(&key));
            } else if !set(&mut given, &key, value)? {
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
                // etcd has this key only in the file, and restricts the clients with it.
                if key == "allowed-cn" {
                    return Err(format!(
                        "Remex does not support {key} in {section}; use allowed-hostname"
                    ));
                }
                given.remarks.push(describe_ignored(&format!("{key} in {section}")));
            }
        }
    }
    if !unknown.is_empty() {
        let keys = unknown.join(", ");
        given.remarks.push(format!("the configuration file has unknown keys: {keys}"));
    }
    Ok(given)
}

/// Returns the warning for an unknown key that was meant to protect the node.
fn describe_ignored(key: &str) -> String {
    format!("the key {key} is unknown and protects nothing; etcd ignores it too")
}

fn entries(yaml: &Yaml) -> Result<Vec<(String, &Yaml)>, String> {
    let entries = match yaml {
        Yaml::Null => Some(Vec::new()),
        Yaml::Hash(map) => {
            map.iter().map(|(key, value)| Some((key.as_str()?.to_lowercase(), value))).collect()
        }
        _ => None,
    };
    entries.ok_or_else(|| "expected lines such as `name: value`".to_owned())
}

/// Stores a value. Returns false if the option is unknown.
fn set(given: &mut Given, name: &str, value: &Yaml) -> Result<bool, String> {
    let Some((name, row)) = table::find(name) else { return Ok(false) };
    // Programs that generate the file write a time as nanoseconds, and Helm gives large numbers an exponent.
    let unit = if name == "watch-progress-notify-interval" { "ns" } else { "" };
    let is_numeric = row.kind != GoFlagKind::Text || !unit.is_empty();
    let text = match (value, value.as_f64()) {
        (Yaml::Null, _) => return Ok(true),
        (Yaml::Integer(number), _) => format!("{number}{unit}"),
        (_, Some(number)) if is_numeric => format!("{number}{unit}"),
        _ => scalar(value)
            .ok_or_else(|| format!("the value of {name} is no text, number or list"))?,
    };
    // The parser of etcd follows YAML 1.1, which has more words for a switch.
    let text = match &*text.to_lowercase() {
        "yes" | "on" if row.kind == GoFlagKind::Switch => "true",
        "no" | "off" if row.kind == GoFlagKind::Switch => "false",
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
    fn values_are_those_that_etcd_uses() {
        let twice = "peer-transport-security: {auto-tls: true}\npeer-transport-security: {}";
        let merged =
            "a: &a {cert-file: a, key-file: a}\npeer-transport-security: {<<: *a, key-file: b}";
        for (text, name, value) in [
            ("", "name", None),
            ("quota-backend-bytes: 8.589934592e+09", "quota-backend-bytes", Some("8589934592")),
            (
                "watch-progress-notify-interval: 5e+09",
                "watch-progress-notify-interval",
                Some("5000000000ns"),
            ),
            ("name: 1e3", "name", Some("1e3")),
            ("snapshot-count: 1000\nsnapshot-count: 5000", "snapshot-count", Some("5000")),
            ("client-transport-security: {Trusted-CA-File: a}", "trusted-ca-file", Some("a")),
            (twice, "peer-auto-tls", None),
            (merged, "peer-cert-file", Some("a")),
            (merged, "peer-key-file", Some("b")),
        ] {
            assert_eq!(parse(text).unwrap().get(name), value, "{text}");
        }
    }

    #[test]
    fn unknown_keys_for_security_cause_a_warning() {
        for text in [
            "peer-transport-security: {peer-client-cert-auth: true}",
            "client-transport-security: {ca-file: ca.crt}",
            "client_transport_security: {client-cert-auth: true}",
        ] {
            let Given { values, remarks } = parse(text).unwrap();
            assert!(values.is_empty() && remarks[0].ends_with("etcd ignores it too"), "{text}");
        }
    }

    #[test]
    fn mistakes_are_errors() {
        for text in [
            "name",
            "name: [",
            "name: {a: b}",
            "max-txn-ops: many",
            "max-txn-ops: 1.5",
            "client-transport-security: {allowed-cn: [a]}",
            &format!("a:\n{}", "- ".repeat(100)),
            &format!("a: &a {}\nb: [{}]", "a".repeat(10_000), "*a, ".repeat(500)),
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
