//! Parses the command line, and explains usage errors.

mod etcdctl;
mod mistake;
mod paths;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{ArgMatches, CommandFactory, FromArgMatches};

use crate::commands::Cli;
use crate::options::message;
use crate::terminal::exit::Exit;
use crate::terminal::{help, output, shell, width};

/// Parses the command line. If there is no command to run, prints the help, the version or the usage error, and
/// returns the exit code as an error.
pub(crate) fn parse(args: impl IntoIterator<Item = OsString>) -> Result<Cli, ExitCode> {
    let mut args: Vec<OsString> = args.into_iter().collect();
    if let Some(system) =
        args.first().and_then(|program| shell::imitated_system(Path::new(program)))
    {
        args.splice(1..1, ["as", system].map(OsString::from));
    }
    // `remex help COMMAND` is the same as `remex COMMAND --help`.
    if args.get(1).is_some_and(|first| first == "help") {
        args.remove(1);
        args.push("--help".into());
    }
    let mut command = paths::with_home(Cli::command());
    if width::for_help().is_some() {
        // `help::fitted` breaks the lines.
        command = command.term_width(0);
    }
    let matches = command.try_get_matches_from(&args);
    matches.and_then(|matches| convert(&matches)).map_err(|error| match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            let written = output::write(help::fitted(&error.render().to_string()).as_bytes());
            written.map_or_else(|failure| failure.exit.into(), |()| ExitCode::SUCCESS)
        }
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            output::note(help::fitted(&error.render().to_string()).trim_end());
            Exit::Usage.into()
        }
        _ => {
            mistake::lines(&error, &args).iter().for_each(|line| output::note_line(line));
            Exit::Usage.into()
        }
    })
}

fn convert(matches: &ArgMatches) -> Result<Cli, clap::Error> {
    let mut cli = Cli::from_arg_matches(matches)?;
    cli.globals.message = message::find(matches);
    Ok(cli)
}
