//! [`Supervisor`]: the parent of the command of `remex run --follow`. It can be process 1 of a container.
//!
//! At most one instance of the command exists: the next one starts when all processes of the previous one have exited.

use std::io::ErrorKind;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::arguments::Run;
use super::variables::Variables;
use crate::commands::data::lock::process::{cannot_start, helper};
use crate::commands::data::lock::signals::Signals;
use crate::commands::data::lock::tree::Tree;
use crate::commands::warnings;
use crate::terminal::exit::Failure;

/// SIGKILL is repeated after this time, because a process can start another one in the meantime.
const KILL_PAUSE: Duration = Duration::from_millis(50);

/// A request to run the command with other variables.
#[derive(Debug)]
pub(super) struct Restart {
    pub(super) variables: Variables,
    pub(super) done: oneshot::Sender<()>,
}

#[derive(Debug)]
pub(super) struct Supervisor<'a> {
    options: &'a Run,
    signals: Signals,
    exits: unix::Signal,
    tree: Tree,
    /// Whether the command was asked to end. A restart would then lose that request.
    pub(super) is_ending: bool,
}

impl<'a> Supervisor<'a> {
    pub(super) fn start(
        options: &'a Run,
        variables: &Variables,
        signals: Signals,
    ) -> Result<Self, Failure> {
        let exits = unix::signal(SignalKind::child()).map_err(cannot_start)?;
        let tree = Tree::start("run", &options.command, variables.pairs())?;
        Ok(Self { options, signals, exits, tree, is_ending: false })
    }

    /// Returns the exit code of the command, once it exits for another reason than a restart.
    pub(super) async fn run(
        &mut self,
        mut restarts: mpsc::Receiver<Restart>,
    ) -> Result<u8, Failure> {
        loop {
            self.tree.reap();
            if self.tree.exit.is_some() {
                return Ok(self.stop().await);
            }
            tokio::select! {
                biased;
                signal = self.signals.next() => self.forward(signal),
                _ = self.exits.recv() => {}
                Some(restart) = restarts.recv() => {
                    if self.is_ending {
                        continue;
                    }
                    let code = self.stop().await;
                    if self.is_ending {
                        return Ok(code);
                    }
                    self.tree = Tree::start("run", &self.options.command, restart.variables.pairs())?;
                    restart.done.send(()).ok();
                }
            }
        }
    }

    fn forward(&mut self, signal: Signal) {
        self.is_ending |= matches!(signal, Signal::TERM | Signal::INT);
        match signal {
            Signal::TERM | Signal::INT | Signal::QUIT => self.tree.send(signal),
            // Such a signal asks a server to reopen its files, and would kill its workers.
            _ => self.tree.send_to_command(signal),
        }
    }

    /// Ends all processes of the command, and returns its exit code.
    async fn stop(&mut self) -> u8 {
        // Many programs skip their cleanup after a second signal.
        if !self.is_ending {
            self.tree.send(Signal::TERM);
        }
        let mut kill_at = Instant::now() + self.options.stop_timeout;
        let mut is_killed = false;
        while !self.tree.reap() {
            tokio::select! {
                biased;
                signal = self.signals.next() => match signal {
                    Signal::TERM | Signal::INT | Signal::QUIT => self.is_ending = true,
                    _ => self.forward(signal),
                },
                _ = self.exits.recv() => {}
                () = sleep_until(kill_at) => {
                    self.tree.send(Signal::KILL);
                    kill_at = Instant::now() + KILL_PAUSE;
                    is_killed = true;
                }
            }
        }
        if is_killed {
            let limit = remex_input::time::format(self.options.stop_timeout);
            warnings::print(&[format!("killed the command after the {limit} of --stop-timeout")]);
        }
        self.tree.exit.map_or(1, |(code, _)| code)
    }
}

/// Checks that the system accepts these variables, by starting this program with them. Its limit depends on the machine.
pub(super) fn check_start(options: &Run, variables: &Variables) -> Result<(), Failure> {
    let mut probe = helper("--help", "--exit-with-parent", &options.command)?;
    probe.envs(variables.pairs()).stdout(Stdio::null()).stderr(Stdio::null());
    match probe.status() {
        Err(error) if error.kind() == ErrorKind::ArgumentListTooLong => Err(variables.too_large()),
        started => started.map(drop).map_err(cannot_start),
    }
}
