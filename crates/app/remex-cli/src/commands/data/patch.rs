//! `remex patch`: changes a part of a JSON value.

use std::path::Path;

use clap::Args;
use remex_client::{Error, Get, Patch as PatchOptions, PatchResult};
use remex_input::path::expand_home;
use remex_input::text;
use remex_model::{Limits, Value};
use remex_ops::{diff, json};
use serde::de::IgnoredAny;

use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::diff::Printer;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

const BYTES_MAX: u64 = Limits::HUGE_VALUE_BYTES_MAX as u64;

/// Change a part of a JSON value
#[derive(Debug, Args)]
#[command(
    after_help = r#"An object is a merge patch (RFC 7396): it sets the fields that it names, and null removes a field.
An array is a JSON patch (RFC 6902): a list of add, remove, replace, move, copy and test.

A patch is atomic, and concurrent patches do not overwrite each other. The key keeps its lease, and
the rest of the value keeps its digits, its order and its indentation.

Prints the new revision on standard error. Exit code 3 if the key does not exist, 4 if --if-rev is
not met or the patch does not fit the value.
Output formats: value (default, prints nothing on standard output), json (the object of the API).

Examples:
  remex patch app/config '{"replicas": 5, "debug": null}'
  remex patch app/config '[{"op": "add", "path": "/hosts/-", "value": "db3"}]'
  remex patch app/config @change.json --if-rev 42"#
)]
pub(crate) struct Patch {
    /// The key
    key: String,
    /// The patch, or @FILE to read a file, or - to read standard input
    patch: String,
    /// Write only if the last write of the key has this revision
    #[arg(long, value_name = "R", value_parser = crate::options::revision)]
    if_rev: Option<u64>,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Patch {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let text = read(&self.patch).await?;
        let mut patch = parse(text.clone())?;
        if is_operation(&text) {
            globals.note(
                "an object is a merge patch, so this one sets the fields `op` and `path`; for a JSON patch, put it in [ ]",
            );
        }
        if let Some(revision) = self.if_rev {
            patch = patch.if_revision(revision);
        }
        if self.dry_run.is_on {
            let requester = Requester::open(globals)?;
            let key = &self.key;
            dry_run::ask(&requester, patch.call(key)?, |error| explain(error, key, globals))
                .await?;
            return self.show_difference(text, format, &requester).await;
        }
        let result = send(&self.key, &patch, format, globals).await?;
        if format == Format::Value {
            globals.note(&format!("revision {}", result.written.revision));
        }
        Ok(())
    }

    /// Prints the effect of a patch that the node would accept.
    async fn show_difference(
        &self,
        text: String,
        format: Format,
        requester: &Requester<'_>,
    ) -> Result<(), Failure> {
        let globals = requester.globals;
        let key = &self.key;
        let old = requester.send(&Get::default().call(key)?).await?.body;
        let patch = match text.trim_start().starts_with('[') {
            true => json::Patch::Operations(text.into()),
            false => json::Patch::Merge(text.into()),
        };
        // This fails only if another client has changed the value since the check.
        let new = patch
            .preview(&old, Limits::HUGE_VALUE_BYTES_MAX)
            .map_err(|it| Failure::new(Exit::ConditionFailed, it.error.detail))?;
        let (old, new) = (Value::json(old), Value::json(new));
        let difference = diff::between(Some(&old), Some(&new));
        if format == Format::Value {
            Printer::new(globals.color).print_local(key, &difference)?;
        }
        dry_run::print(globals, &[format!("patch '{key}': {}", difference.summary)])
    }
}

/// Returns whether a patch is one operation of a JSON patch without its list.
fn is_operation(patch: &str) -> bool {
    let patch: serde_json::Value = serde_json::from_str(patch).unwrap_or_default();
    patch["op"].is_string() && patch["path"].as_str().is_some_and(|path| path.starts_with('/'))
}

/// Sends a patch or an increment. In the format `json`, also prints the response.
pub(super) async fn send(
    key: &str,
    patch: &PatchOptions,
    format: Format,
    globals: &Globals,
) -> Result<PatchResult, Failure> {
    let sent = Requester::open(globals)?.send(&patch.call(key)?).await;
    let response = sent.map_err(|error| explain(error, key, globals))?;
    if format == Format::Json {
        output::document(&response.body)?;
    }
    Ok(PatchResult::from_response(&response)?)
}

fn explain(error: Error, key: &str, globals: &Globals) -> Failure {
    let key = shell::quoted(key);
    let hint = match error.code.as_str() {
        "patch_failed" => format!("see the value: {}", globals.suggest(&format!("get {key}"))),
        "key_not_found" => {
            format!("create the key first: {}", globals.suggest(&format!("put {key} '{{}}'")))
        }
        _ => return error.into(),
    };
    Failure::from(error).hint(hint)
}

/// Returns the argument itself, the text in `@FILE`, or standard input for `-`. A separate thread reads that, so that Ctrl-C works.
pub(crate) async fn read(argument: &str) -> Result<String, Failure> {
    if let Some(path) = argument.strip_prefix('@') {
        return Ok(text::read(&expand_home(Path::new(path)).map_err(Failure::usage)?, BYTES_MAX)?);
    }
    if argument != "-" {
        return Ok(argument.to_owned());
    }
    let read = tokio::task::spawn_blocking(|| text::take_text(std::io::stdin().lock(), BYTES_MAX));
    Ok(read.await.expect("reading does not panic").map_err(|cause| cause.of("standard input"))?)
}

fn parse(patch: String) -> Result<PatchOptions, Failure> {
    let hint = r#"write JSON in single quotes, such as '{"replicas": 3}', or @FILE for a file"#;
    if let Err(error) = serde_json::from_str::<IgnoredAny>(&patch) {
        let cause = text::explain_syntax(&patch, error.line());
        return Err(Failure::usage(format!("the patch is not JSON: {error}{cause}")).hint(hint));
    }
    match patch.trim_start().chars().next() {
        Some('{') => Ok(PatchOptions::merge(patch)),
        Some('[') => Ok(PatchOptions::operations(patch)),
        _ => Err(Failure::usage("the patch is neither an object nor an array")
            .hint("to replace the whole value, use: remex put KEY VALUE")),
    }
}
