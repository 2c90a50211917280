//! `remex lock`: runs a command while this process holds a lock.
//!
//! - The command is stopped before another client can get the lock: with SIGTERM when a third of the time to live is left, and
//!   with SIGKILL when a sixth is left.
//! - If this process is killed, the [`supervisor`] kills the command with all its processes.

pub(super) mod process;
pub(crate) mod signals;
mod supervisor;
pub(super) mod tree;

use std::cell::Cell;
use std::ffi::OsString;
use std::pin::pin;
use std::time::Duration;

use clap::Args;
use remex_client::{Lock as LockOptions, LockGuard, Loss};
use remex_model::units;
use rustix::process::{Signal, getpid, kill_process};

use self::process::Process;
use self::signals::Signals;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};

/// The text for [`Loss::Removed`].
pub(super) const REMOVED: &str = "another client has revoked the lease or deleted the key";

/// Run a command while holding a lock
#[derive(Debug, Args)]
#[command(after_help = "\
At most one client at a time holds the lock NAME, in the whole cluster. Without --wait, this program
fails at once if another client holds the lock. --timeout limits the wait, but not the command.

The variable REMEX_LOCK_REVISION of the command has the fencing revision, which is higher than that
of every earlier holder. REMEX_LOCK_KEY has a key that exists as long as the lock is held.

If the lock cannot be renewed, the command gets SIGTERM after two thirds of --ttl, and SIGKILL after
five sixths. Signals to this process are forwarded to the command.

The exit code is that of the command, or 128 and the number of the signal that ended it. Exit code 4
if another client holds the lock.

Examples:
  remex lock backup -- ./backup.sh
  remex lock deploy --wait 10m -- make deploy
  remex lock report -- sh -c 'echo $REMEX_LOCK_REVISION'")]
pub(crate) struct Lock {
    /// The name of the lock
    name: String,
    /// How long to wait if another client holds the lock
    #[arg(long, value_name = "TIME", default_value = "0", value_parser = units::duration)]
    wait: Duration,
    /// Time after which the lock is released if this process or its machine fails
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = units::positive_duration)]
    ttl: Duration,
    /// Run the command in this process, and let it exit together with the parent process PID
    #[arg(long, value_name = "PID", hide = true)]
    exit_with_parent: Option<i32>,
    /// Run the command, and kill all its processes when the parent process PID exits
    #[arg(long, value_name = "PID", hide = true)]
    supervise_for: Option<i32>,
    /// The command with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl Lock {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        if let Some(parent) = self.exit_with_parent {
            return Err(process::replace(parent, &self.command));
        }
        if let Some(parent) = self.supervise_for {
            return exit_with(supervisor::run(parent, &self.name, &self.command).await?);
        }
        let mut signals = Signals::listen()?;
        let open = if self.wait.is_zero() { Requester::open } else { Requester::open_long };
        let requester = open(globals)?;
        let wait = self.wait.min(requester.time_left(Duration::MAX));
        let lock = LockOptions { wait, ttl: self.ttl, value: holder_name() };
        let taken = signals.take_lock(&requester.client, &self.name, &lock).await;
        let guard = taken.map_err(|failure| match failure.exit {
            Exit::ConditionFailed if wait < self.wait => {
                failure.hint("to wait longer for the lock, use a longer --timeout")
            }
            Exit::ConditionFailed => failure.hint("to wait for the lock, use a longer --wait"),
            _ => failure,
        })?;
        let mut process = match Process::start(&self.name, &self.command, &guard) {
            Ok(process) => process,
            Err(failure) => {
                release(guard, &requester).await;
                return Err(failure);
            }
        };
        let ended = supervise(&mut process, &guard, &mut signals, globals).await;
        release(guard, &requester).await;
        exit_with(ended?)
    }
}

/// Waits until the command has exited, and returns its exit code. Forwards signals. Stops the command before the lock is lost.
async fn supervise(
    process: &mut Process,
    guard: &LockGuard,
    signals: &mut Signals,
    globals: &Globals,
) -> Result<u8, Failure> {
    let id = process.id;
    // An error means that the supervisor has exited.
    let send = |signal| kill_process(id, signal).unwrap_or_default();
    let failure = Cell::new(None);
    let mut stop = pin!(async {
        let reason = guard.wait_for_loss(guard.ttl() / 3).await;
        failure.set(Some(stopped(reason, guard)));
        send(Signal::TERM);
        globals.note("the lock cannot be renewed; stopping the command");
        guard.lost(guard.ttl() / 6).await;
        send(supervisor::KILL_ALL);
        std::future::pending::<()>().await;
    });
    let code = loop {
        tokio::select! {
            code = process.wait() => break code?,
            signal = signals.next() => send(signal),
            () = &mut stop => {}
        }
    };
    failure.take().map_or(Ok(code), Err)
}

/// Returns the failure after the command was stopped.
fn stopped(loss: Loss, guard: &LockGuard) -> Failure {
    let is_refused = guard.problem().is_some_and(|error| error.status == Some(401));
    let (reason, hint) = match loss {
        Loss::NotRenewed => (
            with_problem("the lock could not be renewed", guard),
            match is_refused {
                true => "write a new token to the file of --token-file before the old token ends",
                false => "use a longer --ttl if the cluster can be unavailable for some time",
            },
        ),
        Loss::Removed => (REMOVED.to_owned(), "repeat the command to take the lock again"),
    };
    Failure::new(Exit::Failure, format!("the command was stopped, because {reason}")).hint(hint)
}

/// Adds the error of the last renewal to a message.
pub(super) fn with_problem(message: &str, guard: &LockGuard) -> String {
    guard
        .problem()
        .map_or(message.to_owned(), |error| format!("{message}: {}", error.problem.detail))
}

pub(super) fn exit_with(code: u8) -> Result<(), Failure> {
    match code {
        0 => Ok(()),
        code => Err(Failure::silent(Exit::OfCommand(code))),
    }
}

/// Releases a lock. An error does not change the exit code, because the lock also ends without this request.
pub(super) async fn release(guard: LockGuard, requester: &Requester<'_>) {
    let ttl = guard.ttl();
    match guard.release().await {
        Ok(()) => requester.client.close_sessions().await,
        Err(error) => requester.globals.note(&format!(
            "cannot release the lock, so it ends in up to {}: {}",
            remex_input::time::format(ttl),
            error.problem.detail
        )),
    }
}

/// Returns the text that other clients see as the holder of the lock.
pub(super) fn holder_name() -> String {
    let system = rustix::system::uname();
    format!("{} (process {})", system.nodename().to_string_lossy(), getpid())
}
