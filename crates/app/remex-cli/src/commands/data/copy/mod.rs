//! `remex cp` and `remex mv`: copy or move a key or a prefix.

mod report;

use std::ffi::OsString;
use std::io::{self, IsTerminal};

use clap::Args;
use remex_client::{Copied, CopyKeys, Response};

use self::report::{Report, describe, loses_value};
use crate::commands::dry_run::DryRun;
use crate::commands::history::subject::Subject;
use crate::commands::transfer::counted;
use crate::commands::warnings::Warnings;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

const RULES: &str = "\
All keys change in one revision, or none does. They keep their types and their leases, so a
copy expires with its source. Locks and elections are skipped. A warning names such keys.
If TO ends with a slash, a single key goes into that folder.

The command shows the differences and asks before it replaces a key that is not equal. Without a
terminal, that needs --yes. Afterwards, it prints the command that takes the write back.
--prefix app/dev also takes app/devices/1: the command asks on a terminal, and otherwise warns.

Exit code 3 if FROM does not exist, 4 if a key has changed meanwhile, 9 without a confirmation.
It is also 9 if FROM has only locks, or if a new name belongs to a lock.
Output formats: value (default), json (the object of the API).";

/// Copy a key, or all keys under a prefix
#[derive(Debug, Args)]
#[command(after_help = format!("\
By default, one command copies up to 1,024 keys and 2 MiB.
{RULES}

Examples:
  remex cp app/config app/config.old
  remex cp --prefix staging/ production/ --dry-run
  remex cp --prefix staging/ production/ --yes"))]
pub(crate) struct Cp {
    #[command(flatten)]
    keys: Keys,
}

impl Cp {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        self.keys.run(false, globals).await
    }
}

/// Rename a key, or all keys under a prefix
#[derive(Debug, Args)]
#[command(after_help = format!("\
By default, one command moves up to 512 keys and 2 MiB. The history stays with the old names.
{RULES}

Examples:
  remex mv app/conf app/config
  remex mv app/config archive/
  remex mv --prefix app/ shop/ --dry-run"))]
pub(crate) struct Mv {
    #[command(flatten)]
    keys: Keys,
}

impl Mv {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        self.keys.run(true, globals).await
    }
}

#[derive(Debug, Args)]
struct Keys {
    /// The existing key or prefix
    from: String,
    /// The new key or prefix
    to: String,
    /// Take all keys that start with FROM, and replace this start with TO
    #[arg(long)]
    prefix: bool,
    #[command(flatten)]
    dry_run: DryRun,
    /// Show the values of Secrets of Kubernetes
    #[arg(long)]
    show_secrets: bool,
}

impl Keys {
    async fn run(self, is_move: bool, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let (verb, done) = if is_move { ("move", "moved") } else { ("copy", "copied") };
        let mut request = CopyKeys::new(&self.from, self.destination());
        request.prefix = self.prefix;
        request.delete_source = is_move;
        request.show_secrets = self.show_secrets;
        let report = Report { verb, request: &request, format, globals };
        let mut warnings = Warnings::default();
        let mut is_shown = false;
        let mut write = request.clone();
        if self.dry_run.is_on || !globals.yes {
            let mut dry_run = request.clone();
            dry_run.dry_run = true;
            let response = send(&dry_run, globals).await?;
            let preview: Copied = response.json()?;
            warnings.print_new(preview.warnings.clone());
            if self.dry_run.is_on {
                return report.print_dry_run(&preview, &response);
            }
            if let Some(action) = self.surprise(verb, &preview) {
                report.print_preview(&preview)?;
                is_shown = true;
                let action = output::on_a_line(&action, 600);
                output::require_terminal(&action, verb)?;
                let question = format!("This will {action}. Continue? [y/N] ");
                output::confirm(&question, &["y", "yes"], &format!("nothing was {done}")).await?;
            }
            write.if_revision = Some(preview.revision);
        }
        let response = send(&write, globals).await?;
        let copied: Copied = response.json()?;
        warnings.print_new(copied.warnings.clone());
        if format == Format::Json {
            output::document(&response.body)?;
        } else {
            if !is_shown && !globals.quiet {
                report.print_replaced(&copied)?;
            }
            let count = counted(copied.count, "key");
            output::line(&format!("{done} {count} at revision {}", copied.revision))?;
        }
        note_undo(&request, &copied, globals).await
    }

    fn destination(&self) -> String {
        let name = self.from.rsplit('/').next().filter(|_| !self.prefix && self.to.ends_with('/'));
        [&self.to, name.unwrap_or_default()].concat()
    }

    /// Returns an action that needs a confirmation: it replaces keys, or a slash seems to be missing.
    fn surprise(&self, verb: &str, preview: &Copied) -> Option<String> {
        let is_folder = |prefix: &str| prefix.is_empty() || prefix.ends_with('/');
        let replaced: Vec<_> = preview.keys.iter().filter(|key| loses_value(key)).collect();
        match replaced[..] {
            [] if self.prefix && is_folder(&self.from) != is_folder(&self.to) => {
                Some(describe(verb, preview.keys.first()?) + " (only one prefix ends with a slash)")
            }
            // A script may select its keys by the start of their names on purpose.
            [] if preview.siblings > 0 && is_interactive() => {
                let keys = counted(preview.siblings, "key");
                Some(format!("{verb} {keys} from outside the folder '{}/'", self.from))
            }
            [] => None,
            [key] => Some(format!("replace the key '{}'", key.to)),
            [key, ..] => Some(format!("replace {} keys, such as '{}'", replaced.len(), key.to)),
        }
    }
}

/// A script that discards its errors still has the terminal as its input, but a question would be invisible.
fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Prints the command that takes the write back.
async fn note_undo(request: &CopyKeys, copied: &Copied, globals: &Globals) -> Result<(), Failure> {
    // The response to a retry has no keys.
    let are_all_equal = !copied.keys.is_empty() && copied.keys.iter().all(|key| key.equal);
    if globals.quiet || (are_all_equal && !request.delete_source) {
        return Ok(());
    }
    // The source returns first, so that no value is missing between the two writes of the undo.
    let mut names = Vec::new();
    if request.delete_source {
        names.push(OsString::from(&request.from));
    }
    names.push(OsString::from(&request.to));
    let subjects = match request.prefix {
        true => Subject::several(Vec::new(), names)?,
        false => Subject::several(names, Vec::new())?,
    };
    let before = copied.revision.saturating_sub(1);
    // A revert checks all keys of its prefix and writes the old values, so it can exceed a limit that the copy has not.
    let requester = Requester::open(globals)?;
    let mut steps = "";
    for subject in &subjects {
        let dry_run = subject.revert(before.into()).dry_run();
        match requester.client.revert(&dry_run).await {
            Err(error) if error.code == "request_too_large" => steps = " --steps",
            Err(error) if error.code == "compacted" => {
                globals.note(
                    "this cannot be undone, because the history no longer has the earlier state",
                );
                return Ok(());
            }
            // The keys are written, so a failed check must not fail the command.
            Ok(_) | Err(_) => {}
        }
    }
    let options = format!(" --to {before}{steps}");
    let undo = Subject::command_for_all(&subjects, "revert", &options, globals);
    globals.note(&format!("to undo this: {undo}"));
    Ok(())
}

/// Uses a new client, because the time that the user needs to confirm must not count for `--timeout`.
async fn send(request: &CopyKeys, globals: &Globals) -> Result<Response, Failure> {
    Requester::open(globals)?.send(&request.call()).await.map_err(|error| {
        let hint = match error.code.as_str() {
            "key_not_found" if request.from.contains('*') => {
                "`*` is no wildcard: give the start of the keys, with --prefix"
            }
            "key_not_found" if !request.prefix => {
                "for all keys that start with this text, add --prefix"
            }
            "revision_mismatch" => "repeat the command; with --yes, it takes the current keys",
            "conflict" => return Failure { exit: Exit::Protected, ..Failure::from(error) },
            _ => return error.into(),
        };
        Failure::from(error).hint(hint)
    })
}
