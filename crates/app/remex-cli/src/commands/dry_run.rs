//! `--dry-run`: a command checks what it can, prints what it would do, and changes nothing.
//!
//! A command sends its real request with the parameter `dry_run`, so the node decides and describes the result. A node
//! of an earlier release refuses this parameter like any unknown one.

use clap::Args;
use remex_client::{Call, Error};
use remex_model::ErrorCode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::options::Globals;
use crate::requester::Requester;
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

/// The response of a node to a dry run.
#[derive(Debug, Deserialize)]
pub(super) struct Answer {
    would: Vec<String>,
    #[serde(flatten)]
    pub(super) fields: Value,
}

impl Answer {
    /// Prints the actions. The JSON output also gets the fields with these names.
    pub(super) fn print(&self, globals: &Globals, names: &[&str]) -> Result<(), Failure> {
        let fields = names.iter().map(|name| (*name, self.fields[name].clone()));
        print_with(globals, &self.would, fields.collect())
    }
}

/// Asks the node what a call would do. `explain` converts an error as the real command does.
pub(super) async fn ask(
    requester: &Requester<'_>,
    call: Call,
    explain: impl FnOnce(Error) -> Failure,
) -> Result<Answer, Failure> {
    check_query_arrives(requester).await?;
    match requester.send(&call.dry_run()).await {
        Ok(response) => Ok(response.json()?),
        Err(error) if error.code == "unknown_parameter" => {
            let node = &error.problem.endpoint;
            let message =
                format!("the node at {node} is too old for this dry run; nothing was changed");
            Err(Failure::new(Exit::Failure, message).hint(
                "use a node of release 0.4 or later, or the program `remex` of this node's release",
            ))
        }
        Err(error) => Err(explain(error)),
    }
}

/// Checks that the endpoint refuses an unknown parameter. A proxy that drops the query, or the port of a dialect, would
/// take a dry run for a write.
async fn check_query_arrives(requester: &Requester<'_>) -> Result<(), Failure> {
    match requester.send(&Call::read("/v1/node").query("query_check", "")).await {
        Err(error) if error.code == "unknown_parameter" => Ok(()),
        Err(error) => Err(error.into()),
        Ok(response) => {
            let message =
                format!("{} ignores query parameters, so a dry run is not safe", response.endpoint);
            Err(Failure::new(Exit::Failure, message)
                .hint("connect to the client port of a node directly"))
        }
    }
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
    note_end(globals);
    Ok(())
}

/// Prints the last line of a dry run for people.
pub(super) fn note_end(globals: &Globals) {
    globals.note(&format!("dry run{}: nothing was changed", target::place()));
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
