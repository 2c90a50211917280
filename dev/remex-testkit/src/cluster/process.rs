//! A child process whose output is written to files.

use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::signals::with_default_signals;
use crate::wait::{Deadline, Observation, TEST_TIMEOUT};

/// Number of bytes of each log that an error message contains.
const LOG_BYTES_SHOWN: usize = 8 * 1024;

/// A node fills two log segments with zeros when it starts. With the default size, tests would mostly wait for the disk.
const SEGMENT_BYTES: (&str, &str) = ("REMEX_SEGMENT_BYTES", "4MiB");

/// Like [`Command::new`], but the process inherits no `REMEX_*` variable, and no ignored or blocked signal.
///
/// Nodes and commands of `remex` give each request [`TEST_TIMEOUT`]. A test of a timeout passes `--request-timeout` or
/// `--timeout`.
pub fn new_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = with_default_signals(program);
    command.env("REMEX_REQUEST_TIMEOUT", format!("{}s", TEST_TIMEOUT.as_secs()));
    remove_inherited_settings(&mut command);
    command
}

fn remove_inherited_settings(command: &mut Command) {
    for (name, _) in std::env::vars_os() {
        let is_set = command.get_envs().any(|(other, _)| other == name);
        if !is_set && name.to_string_lossy().starts_with("REMEX_") {
            command.env_remove(name);
        }
    }
}

/// A child process and its log files. Dropping it kills the process.
#[derive(Debug)]
pub struct Process {
    child: Child,
    exited: Option<ExitStatus>,
    is_paused: AtomicBool,
    logs: Logs,
}

/// The log files `NAME.stdout` and `NAME.stderr`. Each run appends its output.
#[derive(Clone, Debug)]
pub struct Logs {
    stem: PathBuf,
}

impl Process {
    /// Starts a program without the `REMEX_*` variables of the current environment.
    ///
    /// # Errors
    /// Fails if the process cannot be started, or a log file cannot be opened.
    pub fn start<A: AsRef<OsStr>>(
        program: &Path,
        arguments: &[A],
        logs: &Logs,
    ) -> anyhow::Result<Self> {
        let mut command = new_command(program);
        command.args(arguments).stdin(Stdio::null());
        Self::launch(command, logs)
    }

    /// Starts a command of [`new_command`]. Removes all `REMEX_*` variables that the command does not set. A node gets
    /// small log segments unless the command chooses their size.
    ///
    /// # Errors
    /// See [`Process::start`].
    pub fn launch(mut command: Command, logs: &Logs) -> anyhow::Result<Self> {
        if command.get_envs().all(|(name, _)| name != SEGMENT_BYTES.0) {
            command.env(SEGMENT_BYTES.0, SEGMENT_BYTES.1);
        }
        remove_inherited_settings(&mut command);
        command.stdout(logs.open("stdout")?).stderr(logs.open("stderr")?);
        let program = command.get_program().to_string_lossy().into_owned();
        let child = command.spawn().with_context(|| format!("starting {program}"))?;
        Ok(Self { child, exited: None, is_paused: AtomicBool::new(false), logs: logs.clone() })
    }

    /// Returns the standard input if the command has created a pipe for it. Returns `None` for
    /// later calls.
    pub fn take_input(&mut self) -> Option<ChildStdin> {
        self.child.stdin.take()
    }

    /// Returns the log files.
    pub fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Kills the process with SIGKILL, if it runs.
    ///
    /// # Errors
    /// Fails if the process cannot be killed.
    pub fn kill(&mut self) -> anyhow::Result<()> {
        self.child.kill().context("sending SIGKILL")?;
        self.child.wait().context("reaping a killed process").map(drop)
    }

    /// Sends a signal. After SIGSTOP, waits until all threads have stopped.
    ///
    /// # Errors
    /// Fails if the process has exited.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        if let Some(status) = self.exited {
            bail!("the process has exited ({status})\n{}", self.logs.tail());
        }
        if signal == Signal::STOP || signal == Signal::CONT {
            self.is_paused.store(signal == Signal::STOP, Ordering::Relaxed);
        }
        kill_process(Pid::from_child(&self.child), signal)
            .with_context(|| format!("sending {signal:?}"))?;
        if signal == Signal::STOP { self.wait_stopped() } else { Ok(()) }
    }

    /// Only one thread gets the signal. On a busy machine, the others can serve whole requests before it stops them.
    fn wait_stopped(&self) -> anyhow::Result<()> {
        let events = WaitIdOptions::STOPPED | WaitIdOptions::EXITED;
        // `NOWAIT` leaves the exit status for `Child`.
        let options = events | WaitIdOptions::NOWAIT | WaitIdOptions::NOHANG;
        let pid = Pid::from_child(&self.child);
        let has_stopped =
            || -> anyhow::Result<bool> { Ok(waitid(WaitId::Pid(pid), options)?.is_some()) };
        Deadline::default().until("the stop", has_stopped)
    }

    pub(super) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    /// Returns the exit status, or `None` if the process is still running.
    ///
    /// # Errors
    /// Fails if the system does not report the status.
    pub fn exit_status(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        if self.exited.is_none() {
            self.exited = self.child.try_wait().context("asking for the exit status")?;
        }
        Ok(self.exited)
    }

    /// Waits until the process has exited.
    ///
    /// # Errors
    /// Fails if the process is still running after `limit`. It then keeps running. The error
    /// contains its output.
    pub fn wait_exit(&mut self, limit: Duration) -> anyhow::Result<ExitStatus> {
        let exit = Deadline::after(limit).until("the exit", || self.exit_status());
        exit.with_context(|| format!("the process still runs\n{}", self.logs.tail()))
    }

    /// Repeats a probe until it succeeds.
    ///
    /// # Errors
    /// Fails if the process exits first, or the time limit passes. The error contains its output.
    pub fn wait_until<O: Observation>(
        &mut self,
        what: &str,
        mut probe: impl FnMut(&Logs) -> O,
    ) -> anyhow::Result<O::Value> {
        let result = Deadline::default().until(what, || {
            match (self.exit_status()?, probe(&self.logs).into_result()) {
                (Some(status), Err(seen)) => {
                    bail!("the process exited ({status}) before {what}\n{seen}")
                }
                (_, observation) => Ok(observation),
            }
        });
        result.map_err(|error| anyhow!("{error}\n{}", self.logs.tail()))
    }

    /// Sends SIGTERM, and waits for the exit.
    ///
    /// # Errors
    /// Fails unless the process exits with code 0 within the time limit. The error contains its output.
    pub fn stop(&mut self) -> anyhow::Result<()> {
        self.signal(Signal::TERM)?;
        let status = self.wait_exit(TEST_TIMEOUT)?;
        ensure!(status.success(), "{status}\n{}", self.logs.tail());
        Ok(())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // An error means that the process has already exited.
        self.kill().ok();
    }
}

impl Logs {
    /// Returns the log files for a process with this name. Does not create them.
    pub fn new(directory: &Path, name: &str) -> Self {
        Self { stem: directory.join(name) }
    }

    fn path(&self, stream: &str) -> PathBuf {
        self.stem.with_added_extension(stream)
    }

    fn open(&self, stream: &str) -> anyhow::Result<File> {
        let path = self.path(stream);
        let mut options = OpenOptions::new();
        let file = options.create(true).append(true).open(&path);
        file.with_context(|| format!("opening {}", path.display()))
    }

    fn read(&self, stream: &str) -> anyhow::Result<String> {
        let path = self.path(stream);
        let bytes = fs::read(&path).with_context(|| format!("reading {}", path.display()))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns the standard output of all runs.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn stdout(&self) -> anyhow::Result<String> {
        self.read("stdout")
    }

    /// Returns the standard error output of all runs.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn stderr(&self) -> anyhow::Result<String> {
        self.read("stderr")
    }

    /// Returns the last part of the standard output and of the standard error output.
    pub fn tail(&self) -> String {
        let mut text = String::new();
        for stream in ["stdout", "stderr"] {
            let path = self.path(stream);
            let bytes = fs::read(&path).unwrap_or_default();
            let shown = &bytes[bytes.len().saturating_sub(LOG_BYTES_SHOWN)..];
            let shown = String::from_utf8_lossy(shown);
            text.push_str(&format!("--- {} ---\n{shown}\n", path.display()));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> (tempfile::TempDir, Logs, Process) {
        let directory = tempfile::tempdir().unwrap();
        let logs = Logs::new(directory.path(), "sh.1");
        let process = Process::start(Path::new("/bin/sh"), &["-c", script], &logs).unwrap();
        (directory, logs, process)
    }

    #[test]
    fn outputs_and_exit_status_are_available() {
        let (_directory, logs, mut process) = shell("echo out; echo err >&2; exit 3");
        let status = process.wait_exit(TEST_TIMEOUT).unwrap();
        assert_eq!(status.code(), Some(3));
        assert_eq!(
            (logs.stdout().unwrap().as_str(), logs.stderr().unwrap().as_str()),
            ("out\n", "err\n")
        );
        assert!(process.signal(Signal::TERM).unwrap_err().to_string().contains("exit"));
    }

    #[test]
    fn running_process_is_killed() {
        let (_directory, _logs, mut process) = shell("while :; do sleep 60; done");
        assert!(process.wait_exit(Duration::ZERO).unwrap_err().to_string().contains("still runs"));
        process.signal(Signal::STOP).unwrap();
        process.kill().unwrap();
        assert!(!process.exit_status().unwrap().unwrap().success());
    }
}
