//! Removes the [temporary files](remex_input::temporary) before a signal ends the process.
//!
//! A thread of its own does this, because a command may be busy or blocked. It starts with the first temporary file.

use std::sync::{Mutex, Once, PoisonError, mpsc};
use std::thread;

use remex_input::temporary;
use rustix::process::Signal;
use signal_hook::iterator::Signals;

/// The signals that end a process by default, except those that report a crash. A failed write replaces PIPE and XFSZ.
const FATAL: &[Signal] = &[
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::TRAP,
    Signal::ABORT,
    Signal::USR1,
    Signal::USR2,
    Signal::ALARM,
    Signal::TERM,
    Signal::XCPU,
    Signal::VTALARM,
    Signal::PROF,
    Signal::SYS,
    #[cfg(target_os = "linux")]
    Signal::STKFLT,
    #[cfg(target_os = "linux")]
    Signal::IO,
    #[cfg(target_os = "linux")]
    Signal::POWER,
];

/// The real-time signals of Linux, which also end a process.
const REAL_TIME: std::ops::RangeInclusive<i32> = 34..=64;

static HANDLED_BY_COMMAND: Mutex<Vec<i32>> = Mutex::new(Vec::new());

/// Leaves signals to the command, which has its own handlers for them, and ends by returning.
pub(crate) fn leave_to_command(signals: &[Signal]) {
    let mut handled = HANDLED_BY_COMMAND.lock().unwrap_or_else(PoisonError::into_inner);
    handled.extend(signals.iter().map(|signal| signal.as_raw()));
}

/// Installs the handlers, once. If the process can start no thread, the signals keep their default effect.
pub(crate) fn listen() {
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        let (installing, installed) = mpsc::channel();
        thread::Builder::new().name("signals".into()).spawn(|| exit_at_signal(installing)).ok();
        // This returns when the sender is dropped.
        installed.recv().ok();
    });
}

fn exit_at_signal(installing: mpsc::Sender<()>) {
    let Ok(mut signals) = Signals::new([0; 0]) else { return };
    let numbers = FATAL.iter().map(|signal| signal.as_raw()).chain(REAL_TIME);
    for number in numbers.filter(|number| !is_ignored(*number)) {
        // Systems differ in their real-time signals.
        signals.add_signal(number).ok();
    }
    drop(installing);
    for number in signals.forever() {
        if !HANDLED_BY_COMMAND.lock().unwrap_or_else(PoisonError::into_inner).contains(&number) {
            // The default effect of some signals is a core dump, which would be another copy of the values.
            temporary::remove_all(|| signal_hook::low_level::exit(128 + number));
        }
    }
}

/// Returns whether the parent process has made this process ignore a signal, like `nohup`. Works only on Linux.
pub(crate) fn is_ignored(number: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (number - 1) & 1 == 1)
}
