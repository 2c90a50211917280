//! `remex forget`: erases the earlier values of a key.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

use clap::Args;
use remex_client::{Call, Forgotten};
use serde_json::Value;

use super::subject::Subject;
use crate::commands::dry_run::{self, DryRun};
use crate::commands::transfer::counted;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Erase the earlier values of a key, such as a secret that was written by mistake
#[derive(Debug, Args)]
#[command(after_help = "\
The current value stays, so replace or delete it first. Afterwards no node returns an earlier value,
and new snapshots do not contain them. This cannot be undone. It needs the permission admin for the
key, is recorded in the audit log, and raises the cluster version to 5.

The bytes stay in the files of the nodes for some time, and in earlier backups, so also revoke the
secret. docs/how-to/forget.md describes how to remove them at once.

Without a terminal, --yes is required. Exit code 9 if the command was not confirmed.
Output formats: value (default), json (the object of the API).

Examples:
  remex forget app/password --dry-run
  remex forget app/password")]
pub(crate) struct Forget {
    /// The key, which may have been deleted
    key: OsString,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Forget {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        if self.key.is_empty() {
            return Err(Failure::usage("the key is empty").hint("name a key: remex forget KEY"));
        }
        let (subject, asks) = (Subject::new(Some(self.key.clone()), None)?, !globals.yes);
        if self.dry_run.is_on || asks {
            let call = Call::forget(self.key.as_bytes(), true);
            let response = Requester::open(globals)?.send(&call).await?;
            let preview: Forgotten = response.json()?;
            let action = format!("erase {}", self.describe(&preview));
            note_current_value(&subject, &preview, globals);
            if self.dry_run.is_on {
                return dry_run::print_with(globals, &[action], response.json::<Value>()?);
            }
            confirm(&self.describe(&preview)).await?;
        }
        // The time that the user needs to confirm must not count for `--timeout`, so this uses a new client.
        let call = Call::forget(self.key.as_bytes(), false);
        let response = Requester::open(globals)?.send(&call).await?;
        let forgotten: Forgotten = response.json()?;
        match format {
            Format::Json => output::document(&response.body)?,
            _ => output::line(&format!("erased {}", self.describe(&forgotten)))?,
        }
        // The disks can also have values that have already left the history.
        globals.note("the bytes stay on the disks for some time, so also revoke a leaked secret");
        if !asks || forgotten.exists {
            note_current_value(&subject, &forgotten, globals);
        }
        Ok(())
    }

    fn describe(&self, forgotten: &Forgotten) -> String {
        let bound = if forgotten.more { "at least " } else { "" };
        let values = counted(forgotten.values, "earlier value");
        format!("{bound}{values} of '{}'", output::on_a_line(&self.key.to_string_lossy(), 200))
    }
}

/// Prints a note if the secret may still be the current value, or if the key is probably misspelled.
fn note_current_value(subject: &Subject, forgotten: &Forgotten, globals: &Globals) {
    if forgotten.exists {
        let [delete, forget] = ["del", "forget"].map(|name| subject.command(name, globals));
        output::note_line(&format!(
            "warning: the current value stays readable; if it is the secret: {delete} && {forget}"
        ));
    } else if forgotten.values == 0 {
        let list = globals.suggest("history --prefix ''");
        globals.note(&format!("the key has no stored value; to check its name: {list}"));
    }
}

/// Asks for confirmation on the terminal. Returns an error without a terminal.
async fn confirm(what: &str) -> Result<(), Failure> {
    output::require_terminal(&format!("erase {what}"), "erase the values")?;
    let question = format!("Erase {what} permanently? [y/N] ");
    output::confirm(&question, &["y", "yes"], "nothing was erased").await
}
