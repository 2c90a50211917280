//! `remex cp` and `remex mv`: copy or move a key or a prefix.

use std::io::{self, IsTerminal};

use clap::Args;
use remex_client::{Copied, CopiedKey, CopyKeys, Response};

use crate::commands::dry_run::{self, DryRun};
use crate::commands::transfer::counted;
use crate::commands::warnings::Warnings;
use crate::options::Globals;
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

const RULES: &str = "\
All keys change in one revision, or none does. They keep their types and their leases, so a
copy expires with its source. Locks and elections are skipped. A warning names such keys.
If TO ends with a slash, a single key goes into that folder.

The command asks before it replaces a key. Without a terminal, that needs --yes.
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
}

impl Keys {
    async fn run(self, is_move: bool, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let (verb, done) = if is_move { ("move", "moved") } else { ("copy", "copied") };
        let mut request = CopyKeys::new(&self.from, self.destination());
        (request.prefix, request.delete_source) = (self.prefix, is_move);
        let mut warnings = Warnings::default();
        if self.dry_run.is_on || !globals.yes {
            request.dry_run = true;
            let response = send(&request, globals).await?;
            let preview: Copied = response.json()?;
            warnings.print_new(preview.warnings.clone());
            if self.dry_run.is_on {
                let actions: Vec<_> = preview.keys.iter().map(|key| describe(verb, key)).collect();
                return dry_run::print_with(globals, &actions, response.json()?);
            }
            if let Some(action) = self.surprise(verb, &preview) {
                let action = output::on_a_line(&action, 600);
                output::require_terminal(&action, verb)?;
                let question = format!("This will {action}. Continue? [y/N] ");
                output::confirm(&question, &["y", "yes"], &format!("nothing was {done}")).await?;
            }
            (request.dry_run, request.if_revision) = (false, Some(preview.revision));
        }
        let response = send(&request, globals).await?;
        let Copied { count, revision, warnings: latest, .. } = response.json()?;
        warnings.print_new(latest);
        if format == Format::Json {
            return output::document(&response.body);
        }
        output::line(&format!("{done} {} at revision {revision}", counted(count, "key")))
    }

    fn destination(&self) -> String {
        let name = self.from.rsplit('/').next().filter(|_| !self.prefix && self.to.ends_with('/'));
        [&self.to, name.unwrap_or_default()].concat()
    }

    /// Returns an action that needs a confirmation: it replaces keys, or a slash seems to be missing.
    fn surprise(&self, verb: &str, preview: &Copied) -> Option<String> {
        let is_folder = |prefix: &str| prefix.is_empty() || prefix.ends_with('/');
        let replaced: Vec<_> = preview.keys.iter().filter(|key| key.replaces).collect();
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

fn describe(verb: &str, CopiedKey { from, to, replaces, .. }: &CopiedKey) -> String {
    format!("{verb} '{from}' to '{to}'{}", if *replaces { ", and replace its value" } else { "" })
}

/// Uses a new client, because the time that the user needs to confirm must not count for `--timeout`.
async fn send(request: &CopyKeys, globals: &Globals) -> Result<Response, Failure> {
    Session::open(globals)?.send(&request.call()).await.map_err(|error| {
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
