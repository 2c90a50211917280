//! The `remex` binary: server, command line, benchmark.
//!
//! `main` parses the command line, runs the command and turns its result into an exit code.
//!
//! - A failure prints one line `error: …` and at most one line `hint: …`.
//! - Standard output contains only data. Messages go to standard error.
//! - Every command exits with a code of [`terminal::exit::Exit`] and never panics.
//!
//! A module imports only modules of later rows:
//!
//! | modules | purpose |
//! |---|---|
//! | [`cli`] | parses the command line |
//! | [`commands`] | one file or folder for each command |
//! | [`process`] | runs a node of [`remex_daemon`], and prints its banner and its log |
//! | [`s3`] | backups in S3, for nodes and for commands |
//! | [`requester`] | the HTTP client of a command |
//! | [`options`], [`runtime`], [`stop`] | the options of all commands, threads, and signals |
//! | [`fatal_signals`] | removes temporary files before a signal ends the process |
//! | [`terminal`] | output, messages and exit codes |
//! | [`version`] | the version and the commit of the program |

mod cli;
mod commands;
mod fatal_signals;
mod options;
mod process;
mod requester;
mod runtime;
mod s3;
mod stop;
mod terminal;
mod version;

use std::process::ExitCode;

use remex_input::temporary;

use crate::terminal::output::{self, Label};

/// The allocator of the binary. The libraries leave this choice to the program that embeds them.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    if let Some(commit) = version::COMMIT {
        remex::set_program_commit(commit);
    }
    let cli = match cli::parse(std::env::args_os()) {
        Ok(cli) => cli,
        Err(code) => return code,
    };
    let color = cli.globals.color;
    temporary::prepare_with(fatal_signals::listen);
    let result = commands::run(cli);
    // Other threads of an interrupted command may still have files.
    temporary::remove_all(|| ());
    let Err(failure) = result else { return ExitCode::SUCCESS };
    if !failure.message.is_empty() {
        Label::new("error:", Label::RED, color).note(&failure.message);
        if let Some(hint) = &failure.hint {
            output::note(&format!("hint: {hint}"));
        }
    }
    failure.exit.into()
}
