//! `remex del`: deletes a key, or all keys under a prefix.

use std::time::Duration;

use clap::Args;
use remex_client::{Call, Delete, DeletePrefix, Deleted, Response};
use serde_json::json;

use crate::commands::dry_run::{self, DryRun};
use crate::commands::selection::{self, Selection};
use crate::commands::transfer::counted;
use crate::commands::warnings::{self, Warnings};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Time limit for deleting a prefix or revoking a lease, if `--timeout` is not given. A million keys take many seconds.
const PREFIX_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of retries of these requests.
const PREFIX_RETRIES_MAX: u32 = 2;

/// Delete a key, or all keys under a prefix
#[derive(Debug, Args)]
#[command(after_help = "\
Deleting a key that does not exist succeeds and prints: deleted 0

--prefix counts the keys, asks for confirmation, and deletes the keys that exist at that time. Keys
that are written during the deletion are kept. Above 10,000 keys or 20 MiB, the keys are deleted in
steps. Without a terminal, --yes is required. The time limit is 10 minutes, or --timeout.
Warnings name locks, keys with leases, and keys such as app/devices/1 for the prefix app/dev.

Exit code 4 if the condition is not met, 9 if the deletion of a prefix was not confirmed.
Output formats: value (default), json (the object of the API).

Examples:
  remex del app/config
  remex del app/config --if-rev 42
  remex del --prefix app/
  remex del --prefix app/ --dry-run
  remex del tmp/ --prefix --yes
  remex del --prefix '' --yes")]
pub(crate) struct Del {
    /// The key
    #[arg(required_unless_present = "prefix")]
    key: Option<String>,
    /// Delete only if the last write of the key has this revision
    #[arg(long, value_name = "R", value_parser = crate::options::revision, conflicts_with = "prefix")]
    if_rev: Option<u64>,
    /// Delete all keys that start with P; '' deletes all keys
    #[arg(long, value_name = "P", num_args = 0..=1, default_missing_value = selection::NO_VALUE)]
    prefix: Option<String>,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Del {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let selection = Selection::new(self.key, self.prefix)?;
        let requester = Requester::open(globals)?;
        let delete = Delete { if_revision: self.if_rev, idempotency_key: None };
        if self.dry_run.is_on {
            return preview(&requester, &selection, delete).await;
        }
        let response = match &selection {
            Selection::Prefix(prefix) => delete_prefix(&requester, prefix).await?,
            Selection::Key(key) => requester.send(&delete.call(key)?).await?,
        };
        let Deleted { deleted, .. } = response.json()?;
        match format {
            Format::Json => output::document(&response.body)?,
            _ => output::line(&format!("deleted {deleted}"))?,
        }
        if deleted == 0 {
            note_no_keys(&selection, &requester).await;
        }
        Ok(())
    }
}

async fn preview(
    requester: &Requester<'_>,
    selection: &Selection,
    delete: Delete,
) -> Result<(), Failure> {
    match selection {
        Selection::Prefix(prefix) => {
            let deleted = count(requester, prefix, &mut Warnings::default()).await?;
            let action = format!("delete {}", describe(deleted, prefix));
            dry_run::print_with(requester.globals, &[action], json!({ "deleted": deleted }))
        }
        Selection::Key(key) => {
            let answer = dry_run::ask(requester, delete.call(key)?, Failure::from).await?;
            if answer.fields["deleted"] == 0 {
                note_no_keys(selection, requester).await;
            }
            answer.print(requester.globals, &["deleted"])
        }
    }
}

/// Prints a note if the user has probably meant other keys.
async fn note_no_keys(selection: &Selection, requester: &Requester<'_>) {
    let globals = requester.globals;
    match selection {
        Selection::Key(key) => {
            if let Some(command) =
                selection::command_for_folder(key, "del --prefix", requester).await
            {
                globals.note(&format!(
                    "there is no key with this name; to delete all keys under it: {command}"
                ));
            }
        }
        // Without `--yes`, the note has preceded the question.
        Selection::Prefix(_) if !globals.yes => {}
        Selection::Prefix(prefix) => selection::note_wildcard(prefix, "del --prefix", globals),
    }
}

async fn delete_prefix(requester: &Requester<'_>, prefix: &str) -> Result<Response, Failure> {
    let delete = DeletePrefix { all: prefix.is_empty(), ..DeletePrefix::default() };
    let mut warnings = Warnings::default();
    if !requester.globals.yes {
        confirm(&describe(count(requester, prefix, &mut warnings).await?, prefix)).await?;
    }
    // The time that the user needs to confirm must not count for `--timeout`, so this uses a new client.
    let response = send_large_delete(requester.globals, &delete.call(prefix)).await?;
    warnings.print_new(warnings::of(&response)?);
    Ok(response)
}

/// Counts the keys with a prefix, and checks the permission to delete them.
async fn count(
    requester: &Requester<'_>,
    prefix: &str,
    warnings: &mut Warnings,
) -> Result<u64, Failure> {
    let response = requester.send(&dry_run_call(prefix)).await?;
    warnings.print_new(warnings::of(&response)?);
    let Deleted { deleted, .. } = response.json()?;
    if deleted == 0 {
        selection::note_wildcard(prefix, "del --prefix", requester.globals);
    }
    Ok(deleted)
}

/// Returns the request that previews the delete of a prefix.
pub(super) fn dry_run_call(prefix: &str) -> Call {
    DeletePrefix { all: prefix.is_empty(), dry_run: true, ..DeletePrefix::default() }.call(prefix)
}

fn describe(count: u64, prefix: &str) -> String {
    let keys = counted(count, "key");
    match prefix {
        "" => format!("all {keys} of the store"),
        prefix => format!("{keys} under '{}'", output::on_a_line(prefix, 200)),
    }
}

/// Sends a request that can delete any number of keys.
pub(super) async fn send_large_delete(globals: &Globals, call: &Call) -> Result<Response, Failure> {
    // Without a quorum, the default number of retries would take a minute, because every attempt waits for a leader.
    let mut globals = globals.clone();
    globals.retries = globals.retries.min(PREFIX_RETRIES_MAX);
    let requester = Requester::open(&globals)?;
    Ok(requester.send_within(call, PREFIX_TIMEOUT).await?)
}

/// Asks for confirmation on the terminal. Returns an error without a terminal.
async fn confirm(what: &str) -> Result<(), Failure> {
    output::require_terminal(&format!("delete {what}"), "delete the keys")?;
    output::confirm(&format!("Delete {what}? [y/N] "), &["y", "yes"], "nothing was deleted").await
}
