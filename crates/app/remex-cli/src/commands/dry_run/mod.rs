//! `--dry-run`: a command checks what it can, prints what it would do, and changes nothing.
//!
//! A dry run sends only reads, so it is also safe with a node of an earlier release. It passes the rules and settings that
//! it has read to the checks of [`remex_model`], which the nodes use too. It does not check quotas and disk space.

pub(super) mod keys;
pub(super) mod rules;

use clap::Args;
use remex_client::Call;
use remex_model::ErrorCode;
use serde_json::{Value, json};

use crate::options::Globals;
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::target;

// Clap would print a doc comment as the description of the command.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct DryRun {
    /// Check the command and print what it would do, but change nothing
    #[arg(id = "dry-run", long = "dry-run")]
    pub(super) is_on: bool,
}

/// Prints the result of a dry run. Each action continues the word "would".
pub(super) fn print(globals: &Globals, actions: &[String]) -> Result<(), Failure> {
    print_with(globals, actions, json!({}))
}

/// Like [`print`], with more fields for the JSON output.
pub(super) fn print_with(
    globals: &Globals,
    actions: &[String],
    mut fields: Value,
) -> Result<(), Failure> {
    let offered = [Format::Value, Format::Table, Format::Json, Format::Ndjson];
    if let Format::Json | Format::Ndjson = output::choose(globals.output, &offered)? {
        fields["dry_run"] = true.into();
        fields["would"] = actions.into();
        return output::json(&fields);
    }
    for action in actions {
        output::line(&format!("would {}", output::on_a_line(action, usize::MAX)))?;
    }
    globals.note(&format!("dry run{}: nothing was changed", target::place()));
    Ok(())
}

/// Reads a JSON document.
pub(super) async fn read(session: &Session<'_>, path: &str) -> Result<Value, Failure> {
    Ok(session.send(&Call::read(path)).await?.json()?)
}

/// Returns the items of a JSON array, or none for another value.
pub(super) fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the failure that a command has if a node responds with this error.
pub(super) fn refused(error: remex_model::Error) -> Failure {
    let exit = match error.code {
        ErrorCode::Denied | ErrorCode::Unauthenticated => Exit::Denied,
        ErrorCode::NotFound => Exit::NotFound,
        ErrorCode::BadRequest => Exit::Usage,
        _ => Exit::Failure,
    };
    error.hint.into_iter().fold(Failure::new(exit, error.detail), Failure::hint)
}
