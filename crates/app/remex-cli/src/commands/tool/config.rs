//! `remex config`: checks and shows the configuration of a node.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use remex_daemon::check;
use remex_daemon::settings::{Flags, Layers, LogFormat, Server, shown};
use serde_json::json;

use crate::commands::transfer::counted;
use crate::options::Globals;
use crate::process::logs::Logs;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Check or show the configuration of a node
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
Both commands read the same options, variables and files as `remex serve`. They start nothing and
change no file, so they also work while the node runs. The limits that are equal on all nodes are
stored in the cluster: see remex settings.

Examples:
  remex config check --config /etc/remex/remex.toml
  remex config show --config /etc/remex/remex.toml"
)]
pub(crate) struct Config {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Find what would stop `remex serve` with the same options
    #[command(after_help = "\
Checks the settings, the directories, the ports, the certificates and the secrets. Also compares them
with the name and the protections that the data directory has stored. It contacts no other node, and
does not check the data. Run it as the user of the node.

Exit code 8 if the node would not start. Warnings do not change the exit code.
Output formats: value (default): one line for each problem; json.

Examples:
  remex config check --config remex.toml
  remex config check --data-dir /var/lib/remex/data --tls /etc/remex/tls")]
    Check(Sources),
    /// Print the value and the source of each setting
    #[command(after_help = "\
A source is an option, a variable, a file or the default. The command prints the paths of secrets,
but never a secret.

Output formats: table (default on a terminal), json (default otherwise).

Examples:
  remex config show --config remex.toml
  remex config show -o table | grep -v 'default$'")]
    Show(Sources),
}

#[derive(Debug, Args)]
struct Sources {
    #[command(flatten)]
    flags: Flags,
    /// Settings file (TOML) [env: REMEX_CONFIG]
    #[arg(long, value_name = "FILE", env = "REMEX_CONFIG", hide_env = true, help_heading = "Node")]
    config: Option<PathBuf>,
    /// The same as --config
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

impl Config {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        match self.command {
            Command::Check(sources) => sources.check(globals),
            Command::Show(sources) => sources.show(globals),
        }
    }
}

impl Sources {
    fn check(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let level = if globals.quiet { "error" } else { "warn" };
        let level = level.parse().map_err(Failure::usage)?;
        let logs = Logs::start(&level, LogFormat::Text, output::is_colored(globals.color));
        let file = self.file.or(self.config);
        if file.is_none() {
            globals.note("checking options and variables only; to check a file, name it");
        }
        let problems = match Layers::read(self.flags, file.as_deref()) {
            Ok(layers) => {
                let problems = check::run(&layers, None, None).problems;
                problems
                    .iter()
                    .map(|it| Failure::from(shown::redacted(&layers, it)).message)
                    .collect()
            }
            Err(failure) => vec![Failure::from(failure).message],
        };
        if let Ok((_, queue)) = logs {
            queue.flush();
        }
        match format {
            Format::Json => {
                output::json(&json!({ "valid": problems.is_empty(), "problems": problems }))?
            }
            _ if problems.is_empty() => output::line("the configuration is valid")?,
            _ => problems.iter().try_for_each(|problem| output::line(problem))?,
        }
        if problems.is_empty() {
            return Ok(());
        }
        let problems = counted(problems.len() as u64, "problem");
        Err(Failure::new(Exit::CheckFailed, format!("the node would not start: {problems}")))
    }

    fn show(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let layers = Layers::read(self.flags, self.file.or(self.config).as_deref())?;
        let server = Server::from_layers(&layers);
        let settings = shown::all(&layers, server.as_ref().ok());
        if format == Format::Json {
            output::json(&json!({ "settings": settings }))?;
        } else {
            let row = |it: shown::Shown| {
                vec![it.name.to_owned(), it.value.unwrap_or("-".to_owned()), it.source]
            };
            let rows = settings.into_iter().map(row).collect();
            output::write(output::table(&["SETTING", "VALUE", "SOURCE"], rows).as_bytes())?;
        }
        layers.warnings().iter().for_each(|warning| globals.note(warning));
        server.map(drop).map_err(|it| Failure::from(shown::redacted(&layers, &it)))
    }
}
