//! Requests to stop the process: SIGTERM, Ctrl-C, and standard input.
//!
//! SIGHUP does not stop a node, so a node keeps running when its terminal is closed. `remex dev` stops
//! with its terminal ([`Stop::with_terminal`]): otherwise the cluster would keep its ports, and
//! Ctrl-C could not stop it any more.

use std::io::{self, BufRead, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use remex_tls::NodeTls;
use rustix::process::{self, getpgrp};
use rustix::termios;
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

use crate::fatal_signals::leave_to_command;
use crate::terminal::exit::{Exit, Failure};

/// How standard input can stop the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Input {
    /// Standard input is not read.
    #[default]
    Ignored,
    /// End of input stops the process, because the parent process has exited.
    EndStops,
    /// Pressing Enter stops the process. End of input does not.
    EnterStops,
}

/// Receives requests to stop the process.
#[derive(Debug)]
pub(crate) struct Stop {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    input: mpsc::Receiver<()>,
    /// Whether the process stops when the terminal of its standard input is closed.
    with_terminal: bool,
    /// The certificates that SIGHUP reloads.
    pub(crate) certificates: Option<Arc<NodeTls>>,
}

impl Stop {
    /// Installs handlers for SIGTERM, SIGINT and SIGHUP, and starts to read standard input.
    pub(crate) fn listen(input: Input) -> Result<Self, Failure> {
        let listen = |kind| {
            signal(kind).map_err(|error| {
                Failure::new(Exit::Failure, format!("cannot listen for signals: {error}"))
            })
        };
        let (sender, receiver) = mpsc::channel(1);
        if input != Input::Ignored {
            // Standard input is read in a separate thread, because the runtime would wait for a task that reads it.
            thread::spawn(move || {
                if input_stops(input) {
                    // Sending fails only while the process is exiting.
                    sender.blocking_send(()).ok();
                }
            });
        }
        let stop = Self {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            hangup: listen(SignalKind::hangup())?,
            input: receiver,
            with_terminal: false,
            certificates: None,
        };
        leave_to_command(&[process::Signal::TERM, process::Signal::INT, process::Signal::HUP]);
        Ok(stop)
    }

    /// Also stops the process when the terminal of its standard input is closed.
    pub(crate) fn with_terminal(self) -> Self {
        Self { with_terminal: io::stdin().is_terminal(), ..self }
    }

    /// Waits for the next request to stop.
    pub(crate) async fn requested(&mut self) {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => return,
                _ = self.interrupt.recv() => return,
                Some(()) = self.input.recv() => return,
                _ = self.hangup.recv() => {
                    // SIGHUP is also sent by `kill -HUP`. Standard input is only disconnected from the terminal if the
                    // terminal was closed.
                    if self.with_terminal && !io::stdin().is_terminal() {
                        return;
                    }
                    match self.certificates.as_ref().map(|tls| tls.reload()) {
                        Some(Ok(())) => tracing::info!("read the certificate files after SIGHUP"),
                        Some(Err(reason)) => tracing::warn!(%reason, "cannot load the new certificates; the old ones stay in use"),
                        None => tracing::info!("ignored SIGHUP; send SIGTERM to stop the process"),
                    }
                }
            }
        }
    }
}

/// Runs `work` in a thread, while this one listens for signals. A signal only sets the flag that `work` gets, and does
/// not end the process, so that `work` can delete its files.
pub(crate) fn until_stopped<T: Send>(
    work: impl FnOnce(Arc<AtomicBool>) -> T + Send,
) -> Result<T, Failure> {
    let runtime = crate::runtime::build(Builder::new_current_thread().enable_all())?;
    let is_canceled = Arc::new(AtomicBool::new(false));
    let mut stop = runtime.block_on(async { Stop::listen(Input::Ignored) })?;
    let (finished, mut has_finished) = tokio::sync::oneshot::channel::<()>();
    thread::scope(|scope| {
        let worker = scope.spawn(|| {
            // Dropping the sender ends the wait below, also after a panic.
            let _finished = finished;
            work(Arc::clone(&is_canceled))
        });
        runtime.block_on(async {
            tokio::select! {
                _ = &mut has_finished => {}
                () = stop.requested() => is_canceled.store(true, Ordering::Relaxed),
            }
        });
        Ok(worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Reads standard input, and returns true when the input stops the process.
fn input_stops(input: Input) -> bool {
    let stdin = io::stdin();
    // The system suspends a background job that reads from its terminal.
    let is_background =
        stdin.is_terminal() && termios::tcgetpgrp(&stdin).is_ok_and(|group| group != getpgrp());
    if input == Input::EnterStops && is_background {
        return false;
    }
    let mut stdin = stdin.lock();
    loop {
        // A line can have any length, so the input is read in parts.
        let (length, has_line) =
            stdin.fill_buf().map_or((0, false), |part| (part.len(), part.contains(&b'\n')));
        if length == 0 {
            return input == Input::EndStops;
        }
        if has_line && input == Input::EnterStops {
            return true;
        }
        stdin.consume(length);
    }
}
