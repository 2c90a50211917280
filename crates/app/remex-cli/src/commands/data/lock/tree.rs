//! [`Tree`]: the processes of the command of `remex lock` or `remex run --follow`.
//!
//! On Linux, this process adopts each process whose parent exits. So no process can leave the tree.

use std::ffi::{OsStr, OsString};
use std::fs;

use rustix::process::{
    Pid, Signal, WaitOptions, getpgid, getpid, kill_process, kill_process_group, wait,
};
use tokio::time::Instant;

use super::process::{cannot_start, exit_code, has_terminal, helper};
use crate::terminal::exit::Failure;

/// A command and all processes that it has started.
#[derive(Debug)]
pub(crate) struct Tree {
    command: Pid,
    /// Whether the command shares the terminal with this process. Otherwise it has its own process group.
    has_terminal: bool,
    /// The exit code of the command, and the time of its exit.
    pub(crate) exit: Option<(u8, Instant)>,
}

impl Tree {
    /// Starts a command with further variables. It is killed when this process exits. `name` appears in lists of processes.
    pub(crate) fn start<'a>(
        name: &str,
        command: &[OsString],
        variables: impl IntoIterator<Item = (&'a str, &'a OsStr)>,
    ) -> Result<Self, Failure> {
        #[cfg(target_os = "linux")]
        rustix::process::set_child_subreaper(Some(getpid())).map_err(cannot_start)?;
        let child = helper(name, "--exit-with-parent", command)?
            .envs(variables)
            .spawn()
            .map_err(cannot_start)?;
        Ok(Self { command: Pid::from_child(&child), has_terminal: has_terminal(), exit: None })
    }

    /// Sends a signal only to the command itself, unless it has exited.
    pub(crate) fn send_to_command(&self, signal: Signal) {
        if self.exit.is_none() {
            kill_process(self.command, signal).ok();
        }
    }

    /// Sends a signal to the command or its process group. SIGTERM and SIGKILL also reach all other processes. Errors are
    /// ignored, because a process can exit at any time.
    pub(crate) fn send(&self, signal: Signal) {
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
    pub(crate) fn reap(&mut self) -> bool {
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
    let mut found = vec![getpid()];
    let mut next = 0;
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
