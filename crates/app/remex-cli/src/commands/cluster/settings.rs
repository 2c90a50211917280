//! `remex settings`: shows and changes the settings of the cluster.

use clap::Args;
use remex_client::{Call, Error, SettingAction};
use remex_document::schema::Schema;
use remex_model::SettingId;
use remex_model::value_rules::SCHEMA_BYTES_MAX;
use remex_ops::side_effects::ends_within_name;
use serde_json::Value;

use super::violations::Violations;
use crate::commands::data::patch;
use crate::commands::dry_run::{self, DryRun};
use crate::commands::{selection, warnings};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Show or change settings that are equal on all nodes
#[derive(Debug, Args)]
#[command(after_help = help())]
pub(crate) struct Settings {
    /// Name of a setting
    #[arg(id = "setting", value_name = "NAME")]
    name: Option<String>,
    /// New value; a schema can also be @FILE, or - for standard input
    #[arg(conflicts_with = "unset")]
    value: Option<String>,
    /// Change the setting only for the keys with this prefix
    #[arg(long, value_name = "PREFIX", requires = "setting")]
    prefix: Option<String>,
    /// Restore the default, or remove the value for --prefix
    #[arg(long, requires = "setting")]
    unset: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Settings {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let Some(name) = self.name else {
            let response = Requester::open(globals)?.send(&Call::settings()).await?;
            return match format {
                Format::Json => output::document(&response.body),
                _ => output::write(table(&response.json()?).as_bytes()),
            };
        };
        let is_schema = name == SettingId::VALUE_SCHEMA.name();
        let action = match self.value {
            Some(value) if is_schema => SettingAction::Set(read_schema(&value).await?),
            Some(value) => SettingAction::Set(value),
            None if self.unset => SettingAction::Unset,
            None => SettingAction::Show,
        };
        let requester = Requester::open(globals)?;
        let is_shown = action != SettingAction::Unset;
        let is_dry_run = self.dry_run.is_on && action != SettingAction::Show;
        let call = Call::setting(&name, self.prefix.as_deref(), action);
        let explain = |error: Error| {
            // The node checks the name, because a newer node can have more settings than this program.
            let is_unknown = error.status == Some(404) && SettingId::from_name(&name).is_err();
            match is_unknown || error.status == Some(400) {
                true => Failure { exit: Exit::Usage, ..error.into() },
                false => error.into(),
            }
        };
        let note = || {
            if is_shown {
                note_prefix(&name, self.prefix.as_deref(), globals);
            }
        };
        if is_dry_run {
            let mut answer = dry_run::ask(&requester, call.clone(), explain).await?;
            note();
            let Some(violations) = Violations::complete(&mut answer.fields, &call, globals).await
            else {
                return answer.print(globals, &[]);
            };
            violations.print(globals);
            return answer.print(globals, &["violations"]);
        }
        let response = requester.send(&call).await.map_err(explain)?;
        note();
        if !is_shown {
            return Ok(());
        }
        let mut body: Value = response.json()?;
        let violations = Violations::complete(&mut body, &call, globals).await;
        match format {
            Format::Json => output::json(&body)?,
            _ => output::line(&describe(&name, &body["value"]))?,
        }
        if let Some(violations) = violations {
            violations.print(globals);
        }
        Ok(())
    }
}

fn help() -> String {
    format!(
        "\
Without a value, prints the settings. A new value applies to all nodes at once, without a restart.
The cluster stores the limits of its leader, usually when it is created. After that, nodes ignore
options such as --max-value-bytes.

{}
With --prefix, a history setting applies to the keys with this prefix. Their history-age can be
longer than that of the store, whose history-bytes still applies.

Setting value-format or value-schema lists the keys that already violate it. With --dry-run, it
only lists them.

Output formats: table (default on a terminal), json.

Examples:
  remex settings
  remex settings max-value-bytes 1MiB
  remex settings preferred-leaders n1,n2
  remex settings history-age 90d --prefix app/
  remex settings history-age 1h --prefix log/
  remex settings history-age --prefix log/ --unset
  remex settings value-format by-extension --prefix prod/
  remex settings value-schema @schema.json --prefix prod/app.json",
        help_of_settings()
    )
}

/// Lists the settings. Neighbors with the same help share an entry.
fn help_of_settings() -> String {
    const NAME_CHARS: usize = 19;
    let entry = |settings: &[SettingId]| {
        let names: Vec<&str> = settings.iter().map(|setting| setting.name()).collect();
        let (names, help) = (names.join(", "), settings[0].help());
        match names.len() < NAME_CHARS {
            true => format!("  {names:NAME_CHARS$} {help}\n"),
            false => format!("  {names}\n  {:NAME_CHARS$} {help}\n", ""),
        }
    };
    SettingId::ALL.chunk_by(|a, b| a.help() == b.help()).map(entry).collect()
}

fn table(all: &Value) -> String {
    let mut lines = String::new();
    let mut add = |prefix: &str, values: &Value| {
        for (name, value) in values.as_object().into_iter().flatten() {
            let value = summarize(name, value);
            let line = match prefix {
                "" => format!("{name:<18} {value}"),
                prefix => format!("{name:<18} {value:<10} for keys with the prefix {prefix}"),
            };
            lines.push_str(&output::on_a_line(&line, usize::MAX));
            lines.push('\n');
        }
    };
    add("", &all["settings"]);
    for (prefix, values) in all["prefixes"].as_object().into_iter().flatten() {
        add(prefix, values);
    }
    lines
}

/// Reads the argument for `value-schema`, and warns about its typos. The node reports an invalid schema.
async fn read_schema(argument: &str) -> Result<String, Failure> {
    let text = patch::read(argument).await?;
    if text.len() <= SCHEMA_BYTES_MAX
        && let Ok(document) = serde_json::from_str(&text)
        && let Ok(schema) = Schema::compile(document)
    {
        for keyword in schema.unknown_keywords() {
            warnings::print(&[format!(
                "`{keyword}` is no keyword of JSON Schema, so it checks nothing"
            )]);
        }
    }
    Ok(text)
}

fn note_prefix(name: &str, prefix: Option<&str>, globals: &Globals) {
    let is_value_rule = SettingId::from_name(name).is_ok_and(SettingId::is_value_rule);
    match prefix {
        // Such a rule is usually meant for one key, which the usual advice to add a slash would leave unchecked.
        Some(key) if is_value_rule && !key.contains('*') && ends_within_name(key.as_bytes()) => {
            globals.note(&format!("the rule also applies to longer keys, such as '{key}2'"));
        }
        _ => selection::note_prefix_of_rule(prefix, globals),
    }
}

/// Like [`describe`], but fits on a line.
fn summarize(name: &str, value: &Value) -> String {
    let text = describe(name, value);
    if name == SettingId::VALUE_SCHEMA.name() && text.contains('{') {
        return format!("{} bytes", text.len());
    }
    text
}

/// Returns the value of a setting for a person. The node sends long times in hours.
fn describe(name: &str, value: &Value) -> String {
    let Some(text) = value.as_str() else { return value.to_string() };
    // A newer node can have settings that this program does not know.
    let Ok(setting) = SettingId::from_name(name) else { return text.to_owned() };
    if setting.is_text() {
        return text.to_owned();
    }
    match setting.unit().parse(text) {
        Ok(number) => setting.unit().describe(number),
        Err(_unknown_form) => text.to_owned(),
    }
}
