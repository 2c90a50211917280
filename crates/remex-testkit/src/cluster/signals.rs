//! Keeps child processes from inheriting the signals that the test run ignores.
//!
//! A background job of a script ignores SIGINT and SIGQUIT, and `nohup` ignores SIGHUP. `remex lock` keeps ignoring such
//! signals, so a test that sends one would wait forever.

use std::fs;
use std::sync::Once;

use rustix::process::Signal;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

/// The signals that tests send to their processes.
const SENT: [Signal; 6] =
    [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::USR1, Signal::USR2];

/// Replaces each ignored signal by a handler without effect. A new program inherits an ignored signal, but no handler.
pub(super) fn stop_inheritance() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        // Tokio never removes a handler. The thread is needed because the caller can be in a runtime itself.
        let install = || {
            let runtime = Builder::new_current_thread().enable_io().build();
            let runtime = runtime.expect("a test can create a runtime");
            let _context = runtime.enter();
            for ignored in SENT.into_iter().filter(|sent| is_ignored(*sent)) {
                drop(signal(SignalKind::from_raw(ignored.as_raw())).expect("it can be caught"));
            }
        };
        std::thread::spawn(install).join().expect("the handlers are installed");
    });
}

/// Works only on Linux, like the check in `remex lock`.
fn is_ignored(signal: Signal) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (signal.as_raw() - 1) & 1 == 1)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::path::Path;
    use std::process::Command;

    use super::*;
    use crate::cluster::{Logs, Process, TEST_TIMEOUT};

    #[test]
    fn signal_ends_child() {
        let directory = tempfile::tempdir().unwrap();
        for sent in [Signal::HUP, Signal::INT] {
            let script = format!("kill -{} $$", sent.as_raw());
            let logs = Logs::new(directory.path(), "sh");
            let mut child = Process::start(Path::new("/bin/sh"), &["-c", &script], &logs).unwrap();
            assert_eq!(child.wait_exit(TEST_TIMEOUT).unwrap().signal(), Some(sent.as_raw()));
        }
    }

    #[test]
    fn signal_ends_child_also_if_test_run_ignores_it() {
        let output = Command::new("/bin/sh")
            .args(["-c", r#"trap '' HUP INT; exec "$0" --exact "$1""#])
            .arg(std::env::current_exe().unwrap())
            .arg("cluster::signals::tests::signal_ends_child")
            .output()
            .unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    }
}
