//! Tests of the command line: arguments, output, exit codes and help. Commands that need a server use a scripted server or
//! a single real node.

mod cluster;
mod completions;
mod config;
mod contexts;
mod damaged_files;
mod data;
mod help;
mod inputs;
mod long_commands;
mod manual;
mod node;
mod notify;
mod refused_starts;
mod scripted_server;
mod watch;

use std::io::Write;
use std::process::{Command, Output, Stdio};

use remex_testkit::cluster::new_command;

fn binary() -> &'static str {
    env!("CARGO_BIN_EXE_remex")
}

/// Returns a command for the program `remex` without the `REMEX_` variables of the environment.
fn remex_command(arguments: &[&str]) -> Command {
    let mut command = new_command(binary());
    command.args(arguments).stdin(Stdio::null()).env_remove("NO_COLOR");
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("REMEX_")) {
        command.env_remove(name);
    }
    command
}

#[derive(Debug)]
struct CommandOutput {
    code: Option<i32>,
    stdout: Vec<u8>,
    stderr: String,
}

impl CommandOutput {
    fn stdout(&self) -> &str {
        std::str::from_utf8(&self.stdout).unwrap()
    }

    /// Checks the exit code and the standard output.
    #[track_caller]
    fn expect(&self, code: i32, stdout: &str) -> &Self {
        assert_eq!((self.code, self.stdout()), (Some(code), stdout), "{self:?}");
        self
    }
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: output.stdout,
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

fn run(arguments: &[&str]) -> CommandOutput {
    remex_command(arguments).output().unwrap().into()
}

/// Runs the program `remex` with this standard input.
fn run_with_input(arguments: &[&str], input: &[u8]) -> CommandOutput {
    let mut command = remex_command(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).unwrap();
    child.wait_with_output().unwrap().into()
}
