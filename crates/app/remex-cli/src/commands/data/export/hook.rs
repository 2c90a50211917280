//! Runs the shell commands of `--check` and `--exec` with a time limit.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::pin::pin;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process_group, wait};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::process::Command;
use tokio::time::timeout;

use crate::commands::data::lock::process::cannot_start;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;

/// Time between SIGTERM and SIGKILL for a command that hangs.
const GRACE: Duration = Duration::from_secs(2);
/// Only this much of the end of a check's output is kept.
const OUTPUT_BYTES_MAX: usize = 16 * 1024;
/// Time for the rest of the output after a check has exited. A process that it has left behind can keep the pipe open.
const OUTPUT_WAIT: Duration = Duration::from_millis(100);
/// The error, which also goes into the report, has this much of the end of the output.
const REASON_CHARS_MAX: usize = 500;

/// Runs the command of `--check` for the files in `preview`.
pub(super) async fn check(script: &str, preview: &Path, limit: Duration) -> Result<(), Failure> {
    let (reader, writer) = io::pipe().map_err(cannot_start)?;
    let mut reader = Receiver::from_owned_fd(OwnedFd::from(reader)).map_err(cannot_start)?;
    let mut command = shell(script);
    command.env("REMEX_NEW_DIR", preview);
    command.stdout(writer.try_clone().map_err(cannot_start)?).stderr(writer);
    let mut printed = Vec::new();
    let mut running = pin!(run(command, limit));
    let result = tokio::select! {
        result = &mut running => result,
        () = read_end(&mut reader, &mut printed) => running.await,
    };
    timeout(OUTPUT_WAIT, read_end(&mut reader, &mut printed)).await.ok();

    // The preview has a new name each time, and is gone when the user reads this.
    let printed =
        String::from_utf8_lossy(&printed).replace(&*preview.to_string_lossy(), "$REMEX_NEW_DIR");
    let printed = printed.trim();
    let reason_start =
        printed.char_indices().nth_back(REASON_CHARS_MAX).map_or(0, |(start, _)| start);
    if result.is_ok() || reason_start > 0 {
        printed.lines().for_each(output::note_line);
    }
    result.map_err(|cause| {
        let separator = if printed.is_empty() { "" } else { ": " };
        let message = format!(
            "--check {cause}, so the old files stay{separator}{}",
            &printed[reason_start..]
        );
        Failure::new(Exit::CheckFailed, message)
    })
}

/// Runs the command of `--exec`. It gets no pipe, because it may start a service that outlives this process.
pub(super) async fn reload(script: &str, limit: Duration) -> Result<(), Failure> {
    let result = run(shell(script), limit).await;
    result.map_err(|cause| {
        Failure::new(Exit::Failure, format!("the files are in place, but --exec {cause}"))
    })
}

fn shell(script: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).stdin(Stdio::null()).process_group(0);
    command
}

/// Reads a pipe until it closes, and keeps the end.
async fn read_end(reader: &mut Receiver, end: &mut Vec<u8>) {
    while let Ok(1..) = reader.read_buf(end).await {
        end.drain(..end.len().saturating_sub(OUTPUT_BYTES_MAX));
        end.reserve(OUTPUT_BYTES_MAX);
    }
}

/// Waits for a command. The error continues a sentence about it.
async fn run(mut command: Command, limit: Duration) -> Result<(), String> {
    let cannot_run = |error| format!("cannot run: {error}");
    let mut child = command.spawn().map_err(cannot_run)?;
    // The command still has the pipe for the output, which could not close otherwise.
    drop(command);
    let mut group = Group(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let Ok(status) = timeout(limit, child.wait()).await else {
        group.send(Signal::TERM);
        timeout(GRACE, child.wait()).await.ok();
        return Err(format!(
            "was ended after the {} of --command-timeout",
            remex_input::time::format(limit)
        ));
    };
    // A command that finishes by itself may have started a service on purpose.
    group.0 = None;
    // The first process of a container inherits what earlier commands have left behind.
    while getpid().is_init() && matches!(wait(WaitOptions::NOHANG), Ok(Some(_))) {}
    let status = status.map_err(cannot_run)?;
    if status.success() { Ok(()) } else { Err(format!("failed ({status})")) }
}

/// The processes of a command. Dropping this value kills them.
struct Group(Option<Pid>);

impl Group {
    fn send(&self, signal: Signal) {
        if let Some(group) = self.0 {
            // An error means that all have exited.
            kill_process_group(group, signal).ok();
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.send(Signal::KILL);
    }
}
