//! The `remex` binary: server, command line, benchmark.
//!
//! `main` parses the command line, runs the command and turns its result into an exit code.
//!
//! - A failure prints one line `error: …` and at most one line `hint: …`.
//! - Standard output contains only data. Messages go to standard error.
//! - Every command exits with a code of [`exit::Exit`] and never panics.

mod bench;
mod cli;
mod client_tls;
mod commands;
mod credentials;
mod exit;
mod hints;
mod log_queue;
mod logs;
mod mistake;
mod notify;
mod output;
mod session;
mod settings;
mod shell;
mod stop;
mod suggest;

use std::process::ExitCode;

/// The allocator of the binary. The libraries leave this choice to the program that embeds them.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = match cli::parse(std::env::args_os()) {
        Ok(cli) => cli,
        Err(code) => return code,
    };
    let color = cli.globals.color;
    let Err(failure) = commands::run(cli) else { return ExitCode::SUCCESS };
    if !failure.message.is_empty() {
        let error = output::colored("error:", output::RED, color);
        output::note(&format!("{error} {}", failure.message));
        if let Some(hint) = &failure.hint {
            output::note(&format!("hint: {hint}"));
        }
    }
    failure.exit.into()
}
