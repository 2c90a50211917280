//! Starts the command of `remex lock`, below a [supervisor](super::supervisor).

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::Command;

use remex_client::LockGuard;
#[cfg(target_os = "linux")]
use rustix::process::Signal;
use rustix::process::{Pid, getpgrp, getpid, getppid};
use rustix::termios::tcgetpgrp;
use tokio::process::Child;

use crate::terminal::exit::{Exit, Failure};

/// The supervisor of a running command.
#[derive(Debug)]
pub(super) struct Process {
    child: Child,
    pub(super) id: Pid,
}

impl Process {
    /// Starts the supervisor, which starts the command.
    pub(super) fn start(
        lock: &str,
        command: &[OsString],
        guard: &LockGuard,
    ) -> Result<Self, Failure> {
        let child = tokio::process::Command::from(helper(lock, "--supervise-for", command)?)
            .env("REMEX_LOCK_KEY", guard.key())
            .env("REMEX_LOCK_REVISION", guard.revision().to_string())
            .spawn()
            .map_err(cannot_start)?;
        let id = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        Ok(Self { child, id: id.expect("a new process has an id") })
    }

    /// Waits until the command has exited. Returns its [`exit_code`].
    pub(super) async fn wait(&mut self) -> Result<u8, Failure> {
        let status = self.child.wait().await.map_err(|error| {
            Failure::new(Exit::Failure, format!("cannot wait for the command: {error}"))
        })?;
        Ok(exit_code(status.code(), status.signal()))
    }
}

/// Returns the exit code of a process, or 128 and the number of the signal that has ended it.
pub(super) fn exit_code(code: Option<i32>, signal: Option<i32>) -> u8 {
    let code = code.or_else(|| Some(128 + signal?));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}

/// Prepares another process of this program. The hidden `option` gets the id of this process.
pub(crate) fn helper(lock: &str, option: &str, command: &[OsString]) -> Result<Command, Failure> {
    // After an upgrade, the path of this program names another version or no file. Linux still has the running file.
    let program = match cfg!(target_os = "linux") {
        true => "/proc/self/exe".into(),
        false => std::env::current_exe().map_err(cannot_start)?,
    };
    let mut process = Command::new(program);
    process.arg0(std::env::args_os().next().unwrap_or_default());
    process.args(["lock", lock, option, &getpid().to_string(), "--"]).args(command);
    // Only the foreground process group can read from a terminal.
    if !has_terminal() {
        process.process_group(0);
    }
    Ok(process)
}

/// Returns whether this process runs in the foreground of a terminal.
pub(super) fn has_terminal() -> bool {
    let stdin = io::stdin();
    stdin.is_terminal() && tcgetpgrp(&stdin).is_ok_and(|group| group == getpgrp())
}

pub(crate) fn cannot_start(error: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Failure, format!("cannot start a process: {error}"))
}

/// Replaces this process with a command that is killed when the process `parent` exits. Returns only after an
/// error.
pub(super) fn replace(parent: i32, command: &[OsString]) -> Failure {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::set_parent_process_death_signal(Some(Signal::KILL)) {
        return Failure::new(
            Exit::Failure,
            format!("cannot connect to the parent process: {error}"),
        );
    }
    if getppid().map(Pid::as_raw_pid) != Some(parent) {
        return Failure::new(Exit::Failure, "the parent process has exited");
    }
    let (program, arguments) = command.split_first().expect("clap requires a command");
    let error = std::process::Command::new(program).args(arguments).exec();
    Failure::cannot_run(program, &error)
}
