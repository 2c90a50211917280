//! [`Candidate`]: decides in which format a value is read, and whether it passes its rule.

use remex_document::Format;
use remex_document::schema::{Refusal, Schema, WORK_MAX};
use remex_model::value_rules::{StoredSchema, ValueFormat, ValueRule, ValueRules};
use remex_model::{Key, Value};
use serde_json::Value as Document;

use super::{Lane, schemas};
use crate::import::entry::quoted;
use crate::side_effects::is_marker;

// The limits of the quick lane allow a few milliseconds.
const QUICK_BYTES_MAX: usize = 64 * 1024;
const QUICK_WORK_MAX: usize = WORK_MAX / 64;

/// A value to which a rule applies.
#[derive(Debug)]
pub struct Candidate {
    pub(super) key: Key,
    value: Value,
    rule: ValueRule,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Valid,
    /// The reason continues the words "the value".
    Invalid(String),
    NeedsSlowLane,
}

impl Candidate {
    /// Returns `None` if the key can have any value.
    pub fn new(rules: &ValueRules, key: &Key, value: &Value, lease: u64) -> Option<Self> {
        if is_marker(key.as_bytes(), &value.bytes) {
            return None;
        }
        let rule = rules.find(key, lease)?;
        let candidate = Self { key: key.clone(), value: value.clone(), rule };
        let needs_check = candidate.rule.schema.is_some() || candidate.format().is_some();
        needs_check.then_some(candidate)
    }

    pub(super) fn check(&self, lane: Lane) -> Verdict {
        if lane == Lane::Quick && self.value.bytes.len() > QUICK_BYTES_MAX {
            return Verdict::NeedsSlowLane;
        }
        let parsed = self.parse(self.format().unwrap_or(Format::Json));
        let Some(stored) = &self.rule.schema else {
            return parsed.map_or_else(Verdict::Invalid, |_| Verdict::Valid);
        };
        if lane == Lane::Quick && schemas::find(&stored.text).is_none() {
            return Verdict::NeedsSlowLane;
        }
        let schema = match schemas::compiled(&stored.text) {
            Ok(schema) => schema,
            Err(reason) => {
                return Verdict::Invalid(format!(
                    "has a schema that this node cannot use: {reason}"
                ));
            }
        };
        let validate = |document| validate(&document, &schema, stored, lane);
        let Some(text) = self.as_string(&schema) else {
            return parsed.map_or_else(Verdict::Invalid, validate);
        };
        // Clients of etcd store JSON as text, and `import --split` stores strings as text. So the text `1.10` can mean both.
        match parsed.map(validate) {
            Ok(Verdict::Invalid(_)) | Err(_) => validate(text.into()),
            Ok(verdict) => verdict,
        }
    }

    /// Returns the format that the setting or the name of the key requires.
    fn format(&self) -> Option<Format> {
        let of_name = || Format::of_name(&String::from_utf8_lossy(self.key.as_bytes()));
        match self.rule.format {
            ValueFormat::Json => Some(Format::Json),
            ValueFormat::Yaml => Some(Format::Yaml),
            ValueFormat::Toml => Some(Format::Toml),
            ValueFormat::ByExtension => of_name(),
            // There is only a schema. A key such as `app.env` is then more likely one property than a whole file.
            ValueFormat::Any => {
                of_name().filter(|format| !matches!(format, Format::Env | Format::Properties))
            }
        }
    }

    /// Returns the text of the value if it can stand for a string without quotes.
    fn as_string(&self, schema: &Schema) -> Option<&str> {
        if self.value.json || self.format().is_some() || !schema.describes_strings() {
            return None;
        }
        str::from_utf8(&self.value.bytes).ok()
    }

    fn parse(&self, format: Format) -> Result<Document, String> {
        let bytes = &self.value.bytes;
        let invalid = |cause: String| {
            let setting = match (&self.rule.schema, self.rule.format) {
                (Some(stored), ValueFormat::Any | ValueFormat::ByExtension) => {
                    format!("value-schema of {}", describe_keys(stored))
                }
                _ => "value-format".to_owned(),
            };
            format!("is not valid {format}, which the setting {setting} requires: {cause}")
        };
        // YAML and TOML allow this, but it is the typical output of a command that has failed.
        if bytes.trim_ascii().is_empty() {
            return Err(invalid("it is empty".to_owned()));
        }
        remex_document::parse(format, bytes).map_err(|error| match error.hint() {
            Some(hint) => invalid(format!("{error}; {hint}")),
            None => invalid(error.to_string()),
        })
    }
}

fn validate(document: &Document, schema: &Schema, stored: &StoredSchema, lane: Lane) -> Verdict {
    let work_max = if lane == Lane::Quick { QUICK_WORK_MAX } else { WORK_MAX };
    let Err(refusal) = schema.check(document, work_max) else { return Verdict::Valid };
    let keys = describe_keys(stored);
    Verdict::Invalid(match refusal {
        Refusal::TooMuchWork if lane == Lane::Quick => return Verdict::NeedsSlowLane,
        Refusal::TooMuchWork => {
            format!(
                "is too much work for the value-schema of {keys}: split the value, or simplify the schema"
            )
        }
        Refusal::TooDeep => format!("is nested too deeply for the value-schema of {keys}"),
        Refusal::Mismatch(places) => format!("does not match the value-schema of {keys}: {places}"),
    })
}

fn describe_keys(stored: &StoredSchema) -> String {
    if stored.prefix.is_empty() {
        "all keys".to_owned()
    } else {
        quoted(&Key::new(stored.prefix.clone()))
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{ClusterSettings, SettingChange, SettingId};

    use super::*;

    /// `rule` is a schema, or the name of a format.
    fn check(rule: &str, key: &str, value: &Value) -> Verdict {
        let setting =
            if rule.starts_with('{') { SettingId::VALUE_SCHEMA } else { SettingId::VALUE_FORMAT };
        let mut settings = ClusterSettings::default();
        settings.change(&SettingChange::parse(setting, "".into(), rule).unwrap());
        // The quick lane compiles no schema.
        schemas::compiled(&rule.to_owned().into()).ok();
        let candidate = Candidate::new(settings.value_rules(), &key.into(), value, 0);
        candidate.map_or(Verdict::Valid, |candidate| candidate.check(Lane::Quick))
    }

    #[test]
    fn text_is_read_in_the_format_of_its_rule_or_key() {
        let object = r#"{"properties":{"n":{"type":"integer"}}}"#;
        for (rule, key, good, bad) in [
            ("json", "a", "[1]", "[1,]"),
            ("json", "a", "{}", "\u{feff}{}"),
            ("json", "a", "123456789012345678901234567890", r#"{"a":1,"a":2}"#),
            ("yaml", "a", "a: 1", "a: [1"),
            ("toml", "a", "a = 1", " \n"),
            ("by-extension", "a.yml", "a: 1", "a: 1\na: 2"),
            (object, "a.yaml", "n: 1", "n: many"),
            (object, "a.toml", "n = 1", "n = '1'"),
            (object, "a", r#"{"n":1}"#, "<html>"),
            (r#"{"maximum":5}"#, "a", "5", "6"),
            (r#"{"enum":["test"]}"#, "app.env", "test", "tset"),
            (r#"{"type":"string","minLength":1}"#, "a", "1.10", ""),
        ] {
            assert_eq!(check(rule, key, &good.into()), Verdict::Valid, "{rule}");
            assert!(matches!(check(rule, key, &bad.into()), Verdict::Invalid(_)), "{rule}: {bad}");
        }
        assert_eq!(check("by-extension", "a.pem", &"{".into()), Verdict::Valid);
        assert_eq!(check("json", "a/", &"".into()), Verdict::Valid);
        assert_eq!(check("{}", "a", &"{".into()), Verdict::Valid);
        assert_ne!(check(r#"{"type":"string"}"#, "a", &Value::json("1.10")), Verdict::Valid);
    }

    #[test]
    fn syntax_error_names_the_setting_that_requires_the_format() {
        let mut settings = ClusterSettings::default();
        for (setting, rule, named) in [
            (SettingId::VALUE_SCHEMA, "{}", "db/pool"),
            (SettingId::VALUE_FORMAT, "json", "value-format"),
        ] {
            settings.change(&SettingChange::parse(setting, "db/pool".into(), rule).unwrap());
            let candidate =
                Candidate::new(settings.value_rules(), &"db/pool_mode".into(), &"{".into(), 0);
            let reason = candidate.unwrap().parse(Format::Json).unwrap_err();
            assert!(reason.contains(named), "{reason}");
        }
    }

    #[test]
    fn expensive_values_leave_the_quick_lane() {
        assert_eq!(check("json", "a", &" ".repeat(70_000).into()), Verdict::NeedsSlowLane);
        assert_eq!(
            check(r#"{"pattern":"a{5000}"}"#, "a", &"a".repeat(1000).into()),
            Verdict::NeedsSlowLane
        );
    }
}
