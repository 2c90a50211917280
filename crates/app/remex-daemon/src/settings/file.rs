//! The settings file: TOML with the option names as keys.

use std::collections::BTreeMap;

use remex_input::suggest::closest;
use remex_input::text::explain_syntax;
use toml::{Table, Value};

use super::definitions::{ALL, find};
use super::setting::Setting;

/// Maximum size of a settings file or a cluster file.
pub(super) const BYTES_MAX: u64 = 1024 * 1024;

/// Parses a settings file. Returns each value as the text that the option would have.
///
/// # Errors
/// Returns an error message in one line, without the name of the file.
pub(crate) fn parse(text: &str) -> Result<BTreeMap<String, String>, String> {
    let table: Table = text.parse().map_err(|error: toml::de::Error| {
        let line = error
            .span()
            .map(|span| 1 + text.bytes().take(span.start).filter(|byte| *byte == b'\n').count());
        let place = line.map(|line| format!("line {line}: ")).unwrap_or_default();
        let cause = line.map(|line| explain_syntax(text, line)).unwrap_or_default();
        format!("{place}{}{cause}", error.message())
    })?;
    table.into_iter().map(|(key, value)| setting(key, value)).collect()
}

fn setting(key: String, value: Value) -> Result<(String, String), String> {
    let Some(setting) = find(&key) else {
        return Err(match similar(&key) {
            Some(Setting { name, .. }) => {
                format!("unknown setting '{key}'; did you mean '{name}'?")
            }
            None => format!("unknown setting '{key}'"),
        });
    };
    let text = match value {
        Value::String(text) => text,
        Value::Integer(number) => number.to_string(),
        Value::Float(number) if setting.parser.range().is_some() => number.to_string(),
        Value::Boolean(is_on) if setting.is_switch() => is_on.to_string(),
        Value::Array(items) => {
            let texts = items.into_iter().map(|item| match item {
                Value::String(text) => Ok(text),
                other => Err(format!(
                    "the setting '{key}' contains a value of type {}, not a string",
                    other.type_str()
                )),
            });
            texts.collect::<Result<Vec<_>, _>>()?.join(",")
        }
        other => {
            return Err(format!(
                "the setting '{key}' cannot have a value of type {}",
                other.type_str()
            ));
        }
    };
    Ok((key, text))
}

/// Returns the setting with the most similar name.
pub(crate) fn similar(text: &str) -> Option<&'static Setting> {
    closest(text, ALL.iter().map(|setting| (setting.name, setting.name))).and_then(find)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_returns_values_as_option_texts() {
        let file =
            parse("listen = \"0.0.0.0:80\"\nexpect = 3\njoin = [\"a:1\", \"b:1\"]\n").unwrap();
        assert_eq!(file["listen"], "0.0.0.0:80");
        assert_eq!(file["expect"], "3");
        assert_eq!(file["join"], "a:1,b:1");
        assert_eq!(parse("wait = true").unwrap()["wait"], "true");
    }

    #[test]
    fn parse_suggests_similar_setting_for_unknown_key() {
        for (text, want) in [
            ("data_dir = 'x'", "unknown setting 'data_dir'; did you mean 'data-dir'?"),
            ("lissten = 'x'", "unknown setting 'lissten'; did you mean 'listen'?"),
            ("max-values-byte = 1", "did you mean 'max-value-bytes'?"),
            ("zzzzzzzz = 1", "unknown setting 'zzzzzzzz'"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.ends_with(want), "{error}");
        }
    }

    #[test]
    fn parse_names_line_of_syntax_error_and_checks_types() {
        assert!(parse("expect = 3\nname = \n").unwrap_err().starts_with("line 2: "));
        assert!(parse("expect = 3\n“name” = 1").unwrap_err().starts_with("line 2: "));
        assert!(parse("name = “n1”").unwrap_err().contains("typographic quote “"));
        assert_eq!(
            parse("expect = true").unwrap_err(),
            "the setting 'expect' cannot have a value of type boolean"
        );
        assert_eq!(
            parse("join = [1]").unwrap_err(),
            "the setting 'join' contains a value of type integer, not a string"
        );
    }
}
