//! Tests of the command line: arguments, output, exit codes and help. Commands that need a server use a scripted server or
//! a single real node.

mod cluster;
mod completions;
mod config;
mod contexts;
mod damaged_files;
mod data;
mod data_directories;
mod help;
mod hints;
mod inputs;
mod layers;
mod long_commands;
mod manual;
mod node;
mod notify;
mod refused_starts;
mod watch;

use std::path::Path;
use std::process::{Command, Stdio};

use remex_testkit::cluster::{CommandOutput, Logs, Process, new_command};
use tempfile::TempDir;

use crate::binary;

/// Returns a command for the program `remex` without the `REMEX_` variables of the environment.
fn remex_command(arguments: &[&str]) -> Command {
    let mut command = new_command(binary());
    command.args(arguments).stdin(Stdio::null()).env_remove("NO_COLOR");
    command
}

fn run(arguments: &[&str]) -> CommandOutput {
    remex_command(arguments).output().unwrap().into()
}

/// Runs the program `remex` with this standard input.
fn run_with_input(arguments: &[&str], input: &[u8]) -> CommandOutput {
    CommandOutput::with_input(&mut remex_command(arguments), input)
}

/// Starts `remex` in the background. The directory has its output.
fn launch(command: Command) -> (Process, TempDir) {
    let logs = tempfile::tempdir().unwrap();
    (Process::launch(command, &Logs::new(logs.path(), "remex")).unwrap(), logs)
}

/// Starts a node on free ports, with this working directory.
fn launch_node(
    directory: &Path,
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> (Process, TempDir) {
    let mut command =
        remex_command(&["serve", "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0"]);
    command.args(arguments).current_dir(directory).envs(variables.iter().copied());
    launch(command)
}
