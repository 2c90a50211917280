//! Signals to a process that holds a lock or waits for it.

use remex_client::{Client, Lock, LockGuard};
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::fatal_signals::{is_ignored, leave_to_command};
use crate::terminal::exit::{Exit, Failure};

/// The signals that are forwarded to the command of `remex lock`.
const FORWARDED: [Signal; 6] =
    [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::USR1, Signal::USR2];

/// Receives signals to this process.
#[derive(Debug)]
pub(crate) struct Signals(mpsc::Receiver<Signal>);

impl Signals {
    /// Installs handlers for all signals that are forwarded.
    pub(crate) fn listen() -> Result<Self, Failure> {
        Self::listen_also(&[])
    }

    /// Like [`Signals::listen`], with further signals.
    pub(crate) fn listen_also(further: &[Signal]) -> Result<Self, Failure> {
        let (sender, receiver) = mpsc::channel(FORWARDED.len());
        let handled = [&FORWARDED, further].concat();
        for &kind in handled.iter().filter(|kind| !is_ignored(kind.as_raw())) {
            let mut stream = signal(SignalKind::from_raw(kind.as_raw())).map_err(|error| {
                Failure::new(Exit::Failure, format!("cannot listen for signals: {error}"))
            })?;
            let sender = sender.clone();
            tokio::spawn(async move {
                while stream.recv().await.is_some() && sender.send(kind).await.is_ok() {}
            });
        }
        leave_to_command(&handled);
        Ok(Self(receiver))
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) -> Signal {
        match self.0.recv().await {
            Some(signal) => signal,
            None => std::future::pending().await,
        }
    }

    /// Takes a lock. A signal ends the wait.
    pub(crate) async fn take_lock(
        &mut self,
        client: &Client,
        name: &str,
        lock: &Lock,
    ) -> Result<LockGuard, Failure> {
        let mut received = None;
        let stop = async { received = Some(self.next().await) };
        let taken = client.lock_until(name, lock, stop).await;
        if !matches!(taken, Ok(Some(_))) {
            client.close_sessions().await;
        }
        match (taken?, received) {
            (Some(guard), _) => Ok(guard),
            (None, signal) => Err(Failure::silent(Exit::of_signal(signal.unwrap_or(Signal::INT)))),
        }
    }
}
