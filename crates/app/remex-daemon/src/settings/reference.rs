//! Writes the tables of settings in the reference. The tests fail if a table is outdated, and `cargo golden` rewrites it.

use std::ops::RangeInclusive;

use remex_model::{SettingId, Unit};
use remex_testkit::generated_table::check;

use super::definitions::ALL;
use super::setting::{Group, Setting};

#[test]
fn table_of_node_settings_is_current() {
    let listed = ALL.iter().copied().filter(|setting| setting.group != Group::Hidden);
    check("cli.md", ["setting", "default", "values", "meaning"], listed.map(node_row));
}

#[test]
fn table_of_cluster_settings_is_current() {
    let rows = SettingId::ALL.iter().copied().map(cluster_row);
    check("http-api.md", ["setting", "default", "values", "for a prefix", "meaning"], rows);
}

fn node_row(setting: &Setting) -> [String; 4] {
    let default = match setting.default_text() {
        Some(text) => format!("`{text}`"),
        None if setting.is_switch() => "off".to_owned(),
        None => with_code(&setting.shown_default().unwrap_or_default()),
    };
    let values = match (setting.parser.range(), setting.parser.placeholder()) {
        (Some(range), _) => bounds(range, |number| setting.parser.format(number)),
        (None, Some(placeholder)) => format!("`{placeholder}`"),
        (None, None) => "switch".to_owned(),
    };
    let help = with_code(&setting.help());
    let meaning = match setting.details {
        "" => format!("{help}."),
        details => format!("{help}. {details}."),
    };
    [format!("`{}`", setting.name), default, values, meaning]
}

fn cluster_row(setting: SettingId) -> [String; 5] {
    let format = |value| {
        if setting.is_value_rule() { setting.format(value) } else { setting.unit().describe(value) }
    };
    let default = match setting.default_value() {
        u64::MAX if setting.is_text() => "none".to_owned(),
        u64::MAX => "no limit".to_owned(),
        value => format!("`{}`", format(value)),
    };
    let values = match setting.unit() {
        _ if setting.is_value_rule() => {
            "see the [guide](../how-to/refuse-bad-values.md)".to_owned()
        }
        _ if setting == SettingId::PREFERRED_LEADERS => {
            "see the [guide](../how-to/tuning.md#preferred-leaders)".to_owned()
        }
        Unit::Switch => "`on`, `off`".to_owned(),
        Unit::Count | Unit::Bytes | Unit::Milliseconds => bounds(&setting.range(), format),
    };
    let for_prefix = if setting.allows_prefix() { "yes" } else { "no" }.to_owned();
    [format!("`{}`", setting.name()), default, values, for_prefix, setting.description().to_owned()]
}

fn bounds(range: &RangeInclusive<u64>, format: impl Fn(u64) -> String) -> String {
    match (format(*range.start()), *range.end()) {
        (min, u64::MAX) => format!("`{min}` or more"),
        (min, max) => format!("`{min}` to `{}`", format(max)),
    }
}

/// Formats the options, variables and URLs in a help text as code.
fn with_code(help: &str) -> String {
    let word = |word: &str| {
        let (code, punctuation) = word.split_at(word.trim_end_matches([',', ':', ';', ')']).len());
        let is_code = code.starts_with("--") || code.contains(['=', '_', '/']);
        if is_code { format!("`{code}`{punctuation}") } else { word.to_owned() }
    };
    help.split(' ').map(word).collect::<Vec<_>>().join(" ")
}
