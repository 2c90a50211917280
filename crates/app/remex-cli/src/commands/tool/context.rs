//! `remex context`: stores the nodes and credentials of clusters under names.

use std::path::Path;

use clap::{Args, Subcommand};
use remex_input::lookup;
use remex_input::variable::variable;
use serde_json::{Value, json};

use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::options::contexts::{self, Context as Stored, Contexts, Nodes};
use crate::options::credentials::read_token;
use crate::options::target::{default_context, endpoints_variable};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

const NAME_CHARS_MAX: usize = 64;

/// Store clusters under names, and switch between them
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
A context has the URLs of a cluster, and the paths of a token file and of TLS files. The contexts
are stored in ~/.config/remex/config.toml, or below XDG_CONFIG_HOME.

A command takes each value from the first of these sources that has it:
  1. its option: --endpoint, --token-file, --cacert, --cert, --key
  2. the context of --context
  3. its variable: REMEX_ENDPOINTS, REMEX_TOKEN, REMEX_CACERT and so on
  4. the context of REMEX_CONTEXT, or else the current context
If an earlier source names other nodes, the whole context is ignored, so that they do not get its
credentials. While REMEX_ENDPOINTS is set, --context ignores the variables.

Examples:
  remex context add prod -e https://10.0.0.1:7480 --cacert ca.crt --token-file ada.token
  remex status --context prod
  remex context use prod
  remex context ls"
)]
pub(crate) struct Context {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Store the options for a cluster under a name
    #[command(after_help = "\
Stores --endpoint, and the absolute paths of --token-file, --cacert, --cert and --key. The command
checks these files, but contacts no node. It ignores variables such as REMEX_TOKEN.

Exit code 9 if the context exists.

Examples:
  remex context add local -e http://127.0.0.1:7480
  remex context add prod -e https://10.0.0.1:7480 --cacert ca.crt --token-file ada.token
  remex context add local -e http://127.0.0.1:7490 --replace")]
    Add {
        /// Name of the new context
        #[arg(value_parser = new_name)]
        name: String,
        /// Replace all values of an existing context
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Select the context of all later commands
    #[command(after_help = "\
This affects all shells and scripts of this user. For one shell, set REMEX_CONTEXT instead.

Examples:
  remex context use prod
  remex context use --none")]
    Use {
        /// Name of the context
        #[arg(value_name = "CONTEXT", required_unless_present = "none")]
        name: Option<String>,
        /// Use no context, so that commands contact this machine
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// List the contexts
    #[command(
        alias = "list",
        after_help = "\
A * marks the context that commands without options use in this shell.

Output formats: table (default on a terminal), json (default otherwise), value (the names).

Examples:
  remex context ls
  remex context ls -o value"
    )]
    Ls,
    /// Remove a context, and keep the files that it names
    #[command(aliases = ["rm", "del", "delete"], after_help = "\
Exit code 3 if the context does not exist.

Examples:
  remex context remove prod")]
    Remove {
        /// Name of the context
        #[arg(value_name = "CONTEXT")]
        name: String,
        #[command(flatten)]
        dry_run: DryRun,
    },
}

fn new_name(text: &str) -> Result<String, String> {
    let is_valid = text.len() <= NAME_CHARS_MAX
        && text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    is_valid.then(|| text.to_owned()).ok_or_else(|| {
        format!(
            "a name starts with a letter or a digit, and has at most {NAME_CHARS_MAX} letters, digits, '-', '_' and '.'"
        )
    })
}

impl Context {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        match self.command {
            Command::Add { name, replace, dry_run } => add(&name, replace, dry_run, globals),
            Command::Use { name, none: _ } => select(name.as_deref(), globals),
            Command::Ls => list(globals),
            Command::Remove { name, dry_run } => remove(&name, dry_run, globals),
        }
    }
}

/// Changes the file, or in a dry run only a copy in memory.
fn update<T>(
    dry_run: DryRun,
    change: impl Fn(&mut Contexts) -> Result<T, Failure>,
) -> Result<T, Failure> {
    if dry_run.is_on { change(&mut Contexts::read()?) } else { Contexts::update(change) }
}

fn add(name: &str, replace: bool, dry_run: DryRun, globals: &Globals) -> Result<(), Failure> {
    let context = of_options(name, globals)?;
    let earlier =
        update(dry_run, |contexts| match contexts.all.insert(name.to_owned(), context.clone()) {
            Some(_) if !replace => {
                Err(Failure::new(Exit::Protected, format!("the context '{name}' already exists"))
                    .hint("add --replace to replace all its values"))
            }
            earlier => Ok(earlier),
        })?;
    let urls = context.urls().join(",");
    if dry_run.is_on {
        let verb = if earlier.is_some() { "replace" } else { "add" };
        return dry_run::print(globals, &[format!("{verb} the context {name}, for {urls}")]);
    }
    let file = contexts::path().unwrap_or_default();
    globals.note(&format!("stored the context {name} for {urls} in {}", file.display()));
    globals.note(&format!("To try it: remex --context {name} status"));
    globals.note(&format!("To use it for all commands: remex context use {name}"));
    Ok(())
}

/// Returns the context that the options describe, after checking its files.
fn of_options(name: &str, globals: &Globals) -> Result<Stored, Failure> {
    let endpoints = remex_client::Endpoint::parse_list(&globals.endpoint.join(","));
    let endpoints = endpoints.map_err(|error| {
        let failure = match globals.endpoint.is_empty() {
            true => Failure::usage("a context needs the URL of at least one node"),
            false => Failure::usage(error),
        };
        failure.hint(format!("run: remex context add {name} -e http://HOST:PORT"))
    })?;
    let token_file = absolute(globals.token_file.as_deref(), "--token-file")?;
    if let Some(file) = &token_file {
        read_token(file, "--token-file")?;
    }
    let cacert = absolute(globals.tls.cacert.as_deref(), "--cacert")?;
    let cert = absolute(globals.tls.cert.as_deref(), "--cert")?;
    let key = absolute(globals.tls.key_file.as_deref(), "--key")?;
    let tls = globals.tls.load()?;
    let endpoints = endpoints.into_iter().map(|it| it.with_optional_tls(tls.clone())).collect();
    Ok(Stored { endpoints: Nodes(endpoints), token_file, cacert, cert, key })
}

/// Returns the absolute path of a regular file. Links stay, because they may lead to another file later. The error omits
/// the path, which may be a secret by mistake.
fn absolute(file: Option<&str>, option: &str) -> Result<Option<String>, Failure> {
    let Some(file) = file else { return Ok(None) };
    let is_file = match lookup::is_file(Path::new(file)) {
        // This error names only a folder that exists.
        Err(error) if error.is_denied() => return Err(error.into()),
        result => result.unwrap_or(false),
    };
    let path = std::path::absolute(file).ok().filter(|_| is_file);
    path.and_then(|path| path.into_os_string().into_string().ok()).map(Some).ok_or_else(|| {
        Failure::usage(format!("{option} does not name an existing regular file"))
            .hint("a context stores only the path, so save the contents in a permanent file")
    })
}

fn select(name: Option<&str>, globals: &Globals) -> Result<(), Failure> {
    let context = Contexts::update(|contexts| {
        contexts.current = name.map(str::to_owned);
        name.map(|name| contexts.find(name)).transpose()
    })?;
    globals.note(&match name.zip(context) {
        Some((name, it)) => format!("commands now use the context {name}: {}", it.urls().join(",")),
        None => format!("commands now use no context, and contact {}", shell::DEFAULT_ENDPOINT),
    });
    note_variables(globals);
    Ok(())
}

/// Prints a note for each variable that overrides the current context.
fn note_variables(globals: &Globals) {
    let names = ["CONTEXT", "TOKEN", "TOKEN_FILE", "CACERT", "CERT", "KEY"];
    let names = names.map(|name| format!("REMEX_{name}")).into_iter();
    let endpoints = endpoints_variable().map(|_| "REMEX_ENDPOINTS".to_owned());
    for name in endpoints.into_iter().chain(names.filter(|name| variable(name).is_some())) {
        globals.note(&format!(
            "in this shell, {name} has priority over the current context; to end that: unset {name}"
        ));
    }
}

fn list(globals: &Globals) -> Result<(), Failure> {
    let format = output::choose(globals.output, &[Format::Table, Format::Json, Format::Value])?;
    let (contexts, current) = (Contexts::read()?, default_context()?);
    let is_current = |name: &String| current.as_ref() == Some(name);
    match format {
        Format::Json => {
            let object = |(name, it): (&String, &Stored)| {
                json!({
                    "name": name, "current": is_current(name), "endpoints": it.urls(),
                    "token_file": it.token_file, "cacert": it.cacert, "cert": it.cert, "key": it.key,
                })
            };
            output::json(&contexts.all.iter().map(object).collect::<Value>())
        }
        Format::Value | Format::Ndjson | Format::Yaml | Format::Name => {
            contexts.all.keys().try_for_each(|name| output::write(&output::record(name.as_bytes())))
        }
        Format::Table if contexts.all.is_empty() => {
            globals.note("no context exists; to add one: remex context add NAME -e URL");
            Ok(())
        }
        Format::Table => {
            let row = |(name, it): (&String, &Stored)| {
                let files: Vec<&str> = it.files().map(|(name, _)| name).collect();
                let mark = if is_current(name) { "*" } else { "" };
                vec![mark.to_owned(), name.clone(), it.urls().join(","), files.join(", ")]
            };
            let rows = contexts.all.iter().map(row).collect();
            output::write(output::table(&["", "NAME", "ENDPOINTS", "FILES"], rows).as_bytes())?;
            note_variables(globals);
            Ok(())
        }
    }
}

fn remove(name: &str, dry_run: DryRun, globals: &Globals) -> Result<(), Failure> {
    let was_current = update(dry_run, |contexts| {
        contexts.find(name)?;
        contexts.all.remove(name);
        Ok(contexts.current.take_if(|current| current == name).is_some())
    })?;
    let mut what = format!("the context {name}");
    if was_current {
        what += &format!(", so that commands contact {}", shell::DEFAULT_ENDPOINT);
    }
    if dry_run.is_on {
        return dry_run::print(globals, &[format!("remove {what}")]);
    }
    globals.note(&format!("removed {what}"));
    Ok(())
}
