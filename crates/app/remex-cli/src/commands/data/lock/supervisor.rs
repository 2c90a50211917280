//! The process between `remex lock` and its command. It stops all processes of the command, also after `remex lock` is killed.

use std::ffi::OsString;
use std::time::Duration;

use rustix::process::{Pid, Signal, getppid};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::process::cannot_start;
use super::signals::Signals;
use super::tree::Tree;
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
    std::fs::write("/proc/self/comm", "remex").ok();
    let mut tree = Tree::start(lock, command, [])?;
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
