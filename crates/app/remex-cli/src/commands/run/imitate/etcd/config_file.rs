//! Reads the YAML file of `--config-file`.

use std::path::Path;

use remex_dialects::GoFlagKind;
use remex_input::text::{self, explain_syntax};
use yaml_rust2::Yaml;

use super::given::{CLIENT_NAMES, DISCOVERY_SECTION, Given};
use super::table::Support;
use super::yaml::Lines;
use super::{table, yaml};

const FILE_BYTES_MAX: u64 = 1024 * 1024;

const SECTIONS: [&str; 2] = ["client-transport-security", "peer-transport-security"];

/// The keys of the two sections, with the option for each section. Outside of the sections, etcd ignores these options.
const SECTION_KEYS: [(&str, [&str; 2]); 9] = [
    ("cert-file", ["cert-file", "peer-cert-file"]),
    ("key-file", ["key-file", "peer-key-file"]),
    ("client-cert-file", ["client-cert-file", "peer-client-cert-file"]),
    ("client-key-file", ["client-key-file", "peer-client-key-file"]),
    ("client-cert-auth", ["client-cert-auth", "peer-client-cert-auth"]),
    ("trusted-ca-file", ["trusted-ca-file", "peer-trusted-ca-file"]),
    ("auto-tls", ["auto-tls", "peer-auto-tls"]),
    ("allowed-cn", [CLIENT_NAMES, "peer-cert-allowed-cn"]),
    ("allowed-hostname", ["client-cert-allowed-hostname", "peer-cert-allowed-hostname"]),
];

/// The sections that have the names of etcd's inner fields, with the option for their key `CRLFile`. The file has no other place
/// for a revocation list.
const REVOCATION_SECTIONS: [(&str, &str); 2] =
    [("clienttlsinfo", "client-crl-file"), ("peertlsinfo", "peer-crl-file")];

/// Reads the file. As in etcd, an unknown key is no error, and letter case does not matter.
pub(super) fn read(path: &Path) -> Result<Given, String> {
    let text =
        text::read(path, FILE_BYTES_MAX).map_err(|error| format!("--config-file: {error}"))?;
    let place = format!("--config-file: {}", path.display());
    match parse(&text) {
        Ok(given) => Ok(Given { file: place, ..given }),
        Err(why) => Err(format!("{place}: {why}")),
    }
}

fn parse(text: &str) -> Result<Given, String> {
    let (document, lines) = yaml::load(text)
        .map_err(|error| format!("{error}{}", explain_syntax(text, error.marker().line())))?;
    let (mut given, mut unknown) = (Given::default(), Vec::new());
    for (key, value) in entries(&document).map_err(|why| at_line(lines.of(&[]), &why))? {
        let line = lines.of(&[&key]);
        if let Some(side) = SECTIONS.iter().position(|section| *section == key) {
            read_section(&mut given, side, value, &lines)?;
        } else if let Some((_, name)) = REVOCATION_SECTIONS.iter().find(|it| it.0 == key) {
            for (field, value) in section_entries(&key, value, &lines)? {
                if field == "crlfile" {
                    set(&mut given, name, value, lines.of(&[&key, &field]))?;
                } else {
                    unknown.push(format!("{key}.{field}"));
                }
            }
        } else if key == DISCOVERY_SECTION {
            given.lines.insert(DISCOVERY_SECTION, line);
            given
                .values
                .extend(uses_discovery(value).then(|| (DISCOVERY_SECTION, "true".to_owned())));
        } else if is_misplaced(&key, value) {
            given.remarks.extend(is_set(value).then(|| describe_ignored(&key)));
        } else if matches!(&*key, "version" | "check" | "prepare")
            || !set(&mut given, &key, value, line)?
        {
            unknown.push(key);
        }
    }
    if !unknown.is_empty() {
        let keys = unknown.join(", ");
        given.remarks.push(format!("the configuration file has unknown keys: {keys}"));
    }
    Ok(given)
}

/// Reads the section at the position `side` of [`SECTIONS`].
fn read_section(
    given: &mut Given,
    side: usize,
    section: &Yaml,
    lines: &Lines,
) -> Result<(), String> {
    let entries = section_entries(SECTIONS[side], section, lines)?;
    for (key, value) in entries.into_iter().filter(|(_, value)| is_set(value)) {
        let line = lines.of(&[SECTIONS[side], &key]);
        match SECTION_KEYS.iter().find(|(known, _)| *known == key).map(|(_, names)| names[side]) {
            Some(CLIENT_NAMES) => {
                let names = scalar(value)
                    .ok_or_else(|| at_line(line, "the value of allowed-cn is no list"))?;
                given.lines.insert(CLIENT_NAMES, line);
                given.values.insert(CLIENT_NAMES, names);
            }
            Some(name) => _ = set(given, name, value, line)?,
            None if key == "skip-client-san-verification" && SECTIONS[side].starts_with("peer") => {
                set(given, "peer-skip-client-san-verification", value, line)?;
            }
            // As in etcd, the addresses of clients are never verified.
            None if key == "skip-client-san-verification" => {}
            None => given.remarks.push(describe_ignored(&format!("{key} in {}", SECTIONS[side]))),
        }
    }
    Ok(())
}

/// Returns whether a key outside of the sections is meant to protect the node, although etcd does not read it there.
fn is_misplaced(key: &str, value: &Yaml) -> bool {
    SECTION_KEYS.iter().any(|(_, names)| names.contains(&key))
        || key.ends_with("crl-file")
        || value.is_hash() && key.contains("secur")
}

/// Generated files have the section for discovery also without a token and endpoints.
fn uses_discovery(section: &Yaml) -> bool {
    let Ok(entries) = entries(section) else { return is_set(section) };
    entries.iter().any(|(key, value)| match value {
        Yaml::Hash(_) => uses_discovery(value),
        _ => (key.ends_with("token") || key.ends_with("endpoints")) && is_set(value),
    })
}

fn is_set(value: &Yaml) -> bool {
    !value.is_null() && !matches!(scalar(value).as_deref(), Some("" | "false"))
}

/// Returns the warning for an unknown key that was meant to protect the node.
fn describe_ignored(key: &str) -> String {
    format!("the key {key} is unknown in this place and protects nothing; etcd ignores it too")
}

fn at_line(line: usize, mistake: &str) -> String {
    format!("line {line}: {mistake}")
}

fn section_entries<'a>(
    name: &str,
    section: &'a Yaml,
    lines: &Lines,
) -> Result<Vec<(String, &'a Yaml)>, String> {
    entries(section).map_err(|why| at_line(lines.of(&[name]), &format!("{name}: {why}")))
}

fn entries(yaml: &Yaml) -> Result<Vec<(String, &Yaml)>, String> {
    let entries = match yaml {
        Yaml::Null => Some(Vec::new()),
        Yaml::Hash(map) => {
            map.iter().map(|(key, value)| Some((scalar(key)?.to_lowercase(), value))).collect()
        }
        _ => None,
    };
    entries.ok_or_else(|| "expected lines such as `name: value`".to_owned())
}

/// Stores a value. Returns false if the option is unknown.
fn set(given: &mut Given, name: &str, value: &Yaml, line: usize) -> Result<bool, String> {
    let Some((name, row)) = table::find(name) else { return Ok(false) };
    // Programs that generate the file write a time as nanoseconds, and Helm gives large numbers an exponent.
    let unit = if name == "watch-progress-notify-interval" { "ns" } else { "" };
    let is_numeric = row.kind != GoFlagKind::Text || !unit.is_empty();
    let text = match (value, value.as_f64()) {
        (Yaml::Null, _) => return Ok(true),
        (Yaml::Hash(_), _) if row.support == Support::Ignored => return Ok(true),
        (Yaml::Integer(number), _) => format!("{number}{unit}"),
        (_, Some(number)) if is_numeric => format!("{number}{unit}"),
        _ => scalar(value).ok_or_else(|| {
            at_line(line, &format!("the value of {name} is no text, number or list"))
        })?,
    };
    // The parser of etcd follows YAML 1.1, which has more words for a switch.
    let text = match &*text.to_lowercase() {
        "y" | "yes" | "on" if row.kind == GoFlagKind::Switch => "true",
        "n" | "no" | "off" if row.kind == GoFlagKind::Switch => "false",
        _ => &text,
    };
    given.set(name, row, text).map_err(|why| at_line(line, &why))?;
    given.lines.insert(name, line);
    Ok(true)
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
            ("client-transport-security: {allowed-cn: [a, b]}", CLIENT_NAMES, Some("a,b")),
            ("name: a\nclient-transport-security: {name: b}", "name", Some("a")),
            ("version: 3.5\n1: a\ncors: {}\nwal-dir: NULL", "wal-dir", None),
            ("max-txn-ops: 1_000", "max-txn-ops", Some("1000")),
            ("max-txn-ops: 010", "max-txn-ops", Some("8")),
            ("discovery-config: {client: {endpoints: [a]}}", DISCOVERY_SECTION, Some("true")),
            ("discovery-config: {token: '', client: {dial-timeout: 2}}", DISCOVERY_SECTION, None),
            (twice, "peer-auto-tls", None),
            (merged, "peer-cert-file", Some("a")),
            (merged, "peer-key-file", Some("b")),
        ] {
            assert_eq!(parse(text).unwrap().get(name), value, "{text}");
        }
    }

    #[test]
    fn check_of_addresses_is_skipped_only_by_the_keys_for_peers() {
        let skips = |text| parse(text).unwrap().is_on("peer-skip-client-san-verification");
        assert!(skips("peer-transport-security: {skip-client-san-verification: true}"));
        assert!(skips("experimental-peer-skip-client-san-verification: true"));
        assert!(!skips("client-transport-security: {skip-client-san-verification: true}"));
    }

    #[test]
    fn revocation_lists_have_the_names_of_inner_fields() {
        let given = parse("ClientTLSInfo: {CRLFile: a}\npeerTLSInfo: {crlFile: b}").unwrap();
        assert_eq!(given.get("client-crl-file"), Some("a"));
        assert_eq!(given.get("peer-crl-file"), Some("b"));
    }

    #[test]
    fn unknown_keys_for_security_cause_a_warning() {
        for text in [
            "peer-transport-security: {peer-client-cert-auth: true}",
            "client-transport-security: {ca-file: ca.crt}",
            "trusted-ca-file: ca.crt",
            "peer-transport-security: {crl-file: a}",
            "client_transport_security: {client-cert-auth: true}",
        ] {
            let Given { values, remarks, .. } = parse(text).unwrap();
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
            "client-transport-security: {allowed-cn: {a: b}}",
            &format!("a:\n{}", "- ".repeat(100)),
            &format!("a: &a {}\nb: [{}]", "a".repeat(10_000), "*a, ".repeat(500)),
        ] {
            assert!(parse(text).unwrap_err().contains("line "), "{text}");
        }
    }
}
