//! Keeps child processes from inheriting the signals that the test run ignores or blocks.
//!
//! A background job of a script ignores SIGINT and SIGQUIT, `nohup` ignores SIGHUP, and Python ignores SIGXFSZ. A test
//! that expects such a signal to end its process would wait forever.

use std::ffi::OsStr;
use std::fs;
use std::process::Command;

use rustix::process::Signal;

/// One bit for each of the signals 1 to 31. The C library uses some higher ones for itself.
const STANDARD_SIGNALS: u64 = (1 << 31) - 1;

/// Like [`Command::new`], but on Linux the process starts with no signal ignored or blocked.
pub(super) fn with_default_signals(program: impl AsRef<OsStr>) -> Command {
    if !would_inherit_signals() {
        return Command::new(program);
    }
    // Safe Rust cannot reset a signal. GNU `env` does it, and then becomes the program, which keeps the process id.
    let mut command = Command::new("/usr/bin/env");
    command.arg("--default-signal").arg(program);
    command
}

fn would_inherit_signals() -> bool {
    let status = fs::read_to_string("/proc/thread-self/status").unwrap_or_default();
    // Every Rust program ignores SIGPIPE, and resets it for its children.
    let ignored = read_signals(&status, "SigIgn:") & !(1 << (Signal::PIPE.as_raw() - 1));
    ignored != 0 || read_signals(&status, "SigBlk:") != 0
}

fn read_signals(status: &str, field: &str) -> u64 {
    let mask = status.lines().find_map(|line| line.strip_prefix(field));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0) & STANDARD_SIGNALS
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::path::Path;

    use super::*;
    use crate::cluster::{Logs, Process, TEST_TIMEOUT};

    #[test]
    fn signal_ends_child() {
        let directory = tempfile::tempdir().unwrap();
        for sent in [Signal::HUP, Signal::INT, Signal::PIPE, Signal::ALARM, Signal::XFSZ] {
            let script = format!("ulimit -c 0; kill -{} $$", sent.as_raw());
            let logs = Logs::new(directory.path(), "sh");
            let mut child = Process::start(Path::new("/bin/sh"), &["-c", &script], &logs).unwrap();
            assert_eq!(child.wait_exit(TEST_TIMEOUT).unwrap().signal(), Some(sent.as_raw()));
        }
    }

    #[test]
    fn signal_ends_child_also_if_test_run_ignores_or_blocks_it() {
        for option in ["--ignore-signal=HUP,INT,ALRM", "--ignore-signal=XFSZ", "--block-signal"] {
            let output = Command::new("env")
                .arg(option)
                .arg(std::env::current_exe().unwrap())
                .args(["--exact", "cluster::signals::tests::signal_ends_child"])
                .output()
                .unwrap();
            assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
        }
    }
}
