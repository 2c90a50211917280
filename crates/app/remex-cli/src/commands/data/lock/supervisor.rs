//! The process between `remex lock` and its command. It stops all processes of the command, also after `remex lock` is killed.
//!
//! On Linux, the supervisor adopts each process whose parent exits. So no process can leave the tree.

use std::ffi::OsString;
use std::fs;
use std::time::Duration;

use rustix::process::{
    Pid, Signal, WaitOptions, getpgid, getpid, getppid, kill_process, kill_process_group, wait,
};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep};

use super::process::{cannot_start, exit_code, has_terminal, helper};
use super::signals::Signals;
use crate::terminal::exit::Failure;

/// The signal that makes the supervisor kill all processes of the command.
pub(super) const KILL_ALL: Signal = Signal::ALARM;

/// Time between two checks of the parent process.
const CHECK_PAUSE: Duration = Duration::from_millis(50);

/// Time in which the remaining processes can exit after an interrupted command has exited.
const GRACE: Duration = Duration::from_secs(5);

/// Runs a command for the process `parent`, and returns the exit code of the command.
pub(super) async fn run(parent: i32, lock: &str, command: &[OsString]) -> Result<u8, Failure> {
    let mut signals = Signals::listen()?;
    let mut kill_all = signal(SignalKind::from_raw(KILL_ALL.as_raw())).map_err(cannot_start)?;
    let mut exits = signal(SignalKind::child()).map_err(cannot_start)?;
    // A process that was started as `/proc/self/exe` would have the name `exe` in `ps` and `top`.
    #[cfg(target_os = "linux")]
    fs::write("/proc/self/comm", "remex").ok();
    #[cfg(target_os = "linux")]
    rustix::process::set_child_subreaper(Some(getpid())).map_err(cannot_start)?;
    let child = helper(lock, "--exit-with-parent", command)?.spawn().map_err(cannot_start)?;
    let mut tree =
        Tree { command: Pid::from_child(&child), has_terminal: has_terminal(), exit: None };
    let (mut is_interrupted, mut must_kill) = (false, false);
    loop {
        tokio::select! {
            biased;
            _ = kill_all.recv() => must_kill = true,
            signal = signals.next() => {
                is_interrupted |= !matches!(signal, Signal::USR1 | Signal::USR2);
                tree.send(signal);
            }
            _ = exits.recv() => {}
            () = sleep(CHECK_PAUSE) => {}
        }
        must_kill |= getppid().map(Pid::as_raw_pid) != Some(parent)
            || tree.exit.is_some_and(|(_, time)| time.elapsed() >= GRACE);
        if must_kill {
            // The loop repeats this signal, because a process can start another process in the meantime.
            tree.send(Signal::KILL);
        }
        let is_empty = tree.reap();
        if let Some((code, _)) = tree.exit {
            // A command that finishes by itself may have started a service on purpose.
            let has_finished = !is_interrupted && !must_kill && code <= 128;
            if is_empty || has_finished {
                return Ok(code);
            }
        }
    }
}

/// A command and all processes that it has started.
#[derive(Debug)]
struct Tree {
    command: Pid,
    /// Whether the command shares the terminal with this process. Otherwise it has its own process group.
    has_terminal: bool,
    /// The exit code of the command, and the time of its exit.
    exit: Option<(u8, Instant)>,
}

impl Tree {
    /// Sends a signal to the command or its process group. SIGTERM and SIGKILL also reach all other processes. Errors are
    /// ignored, because a process can exit at any time.
    fn send(&self, signal: Signal) {
        let is_for_all = matches!(signal, Signal::TERM | Signal::KILL);
        let mut others = if is_for_all { descendants() } else { Vec::new() };
        if !self.has_terminal {
            others.retain(|process| getpgid(Some(*process)) != Ok(self.command));
            kill_process_group(self.command, signal).ok();
        } else if self.exit.is_none() && !matches!(signal, Signal::INT | Signal::QUIT) {
            // The terminal itself sends SIGINT and SIGQUIT to the command.
            others.retain(|process| *process != self.command);
            kill_process(self.command, signal).ok();
        }
        for process in others {
            kill_process(process, signal).ok();
        }
    }

    /// Collects the child processes that have exited. Returns whether no child process remains.
    fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((process, status))) if process == self.command => {
                    let code = exit_code(status.exit_status(), status.terminating_signal());
                    self.exit = Some((code, Instant::now()));
                }
                Ok(Some(_adopted)) => {}
                Ok(None) => return false,
                Err(_no_child) => return true,
            }
        }
    }
}

/// Returns all processes below this process, parents first. Works only on Linux.
fn descendants() -> Vec<Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes =
        entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
    let mut others: Vec<_> = processes.map(|process| (process, parent_of(process))).collect();
    let (mut found, mut next) = (vec![getpid()], 0);
    while let Some(&current) = found.get(next) {
        let children = others.extract_if(.., |(_, parent)| *parent == Some(current));
        found.extend(children.map(|(child, _)| child));
        next += 1;
    }
    found.split_off(1)
}

fn parent_of(process: Pid) -> Option<Pid> {
    // The format is `PID (NAME) STATE PARENT …`. The name can contain any bytes.
    let stat = fs::read(format!("/proc/{process}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    Pid::from_raw(stat.rsplit_once(')')?.1.split_whitespace().nth(1)?.parse().ok()?)
}
