//! `remex lock`: runs a command while this process holds a lock.
//!
//! - The command is stopped before another client can get the lock: with SIGTERM when a third of the time to live is left, and
//!   with SIGKILL when a sixth is left.
//! - If this process is killed, the system kills the command (only on Linux).

mod process;
pub(crate) mod signals;

use std::cell::Cell;
use std::ffi::OsString;
use std::pin::pin;
use std::time::Duration;

use clap::Args;
use remex_client::{Lock as LockOptions, LockGuard};
use rustix::process::{Signal, getpid};

use self::process::Process;
use self::signals::Signals;
use crate::cli::Globals;
use crate::exit::{Exit, Failure};
use crate::session::Session;
use crate::settings::units;

/// Run a command while holding a lock
#[derive(Debug, Args)]
#[command(after_help = "\
At most one client at a time holds the lock NAME, in the whole cluster. Without --wait, this program
fails at once if another client holds the lock.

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
    /// The command with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl Lock {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        if let Some(parent) = self.exit_with_parent {
            return Err(process::replace(parent, &self.command));
        }
        let mut signals = Signals::listen()?;
        let session = Session::open(globals)?;
        let lock = LockOptions { wait: self.wait, ttl: self.ttl, value: holder_name() };
        let taken = signals.take_lock(&session.client, &self.name, &lock).await;
        let guard = taken.map_err(|failure| match failure.exit {
            Exit::ConditionFailed => failure.hint("to wait for the lock, use a longer --wait"),
            _ => failure,
        })?;
        let mut process = match Process::start(&self.name, &self.command, &guard) {
            Ok(process) => process,
            Err(failure) => {
                release(guard, &session).await;
                return Err(failure);
            }
        };
        let ended = supervise(&mut process, &guard, &mut signals, globals).await;
        release(guard, &session).await;
        match ended? {
            0 => Ok(()),
            code => Err(Failure::silent(Exit::OfCommand(code))),
        }
    }
}

/// Waits until the command has exited, and returns its exit code. Forwards signals. Stops the command before the lock is lost.
async fn supervise(
    process: &mut Process,
    guard: &LockGuard,
    signals: &mut Signals,
    globals: &Globals,
) -> Result<u8, Failure> {
    let target = process.target();
    let is_stopped = Cell::new(false);
    let mut stop = pin!(async {
        guard.lost(guard.ttl() / 3).await;
        is_stopped.set(true);
        globals.note("the lock cannot be renewed; stopping the command");
        target.send(Signal::TERM);
        guard.lost(guard.ttl() / 6).await;
        target.send(Signal::KILL);
        std::future::pending::<()>().await;
    });
    let code = loop {
        tokio::select! {
            code = process.wait() => break code?,
            signal = signals.next() => target.forward(signal),
            () = &mut stop => {}
        }
    };
    if is_stopped.get() {
        let message = "the command was stopped, because the lock could not be renewed";
        return Err(Failure::new(Exit::Failure, message)
            .hint("use a longer --ttl if the cluster can be unavailable for some time"));
    }
    Ok(code)
}

/// Releases a lock. An error does not change the exit code, because the lock also ends without this request.
pub(super) async fn release(guard: LockGuard, session: &Session<'_>) {
    let ttl = guard.ttl();
    match guard.release().await {
        Ok(()) => session.client.close_sessions().await,
        Err(error) => session.globals.note(&format!(
            "cannot release the lock, so it ends in up to {ttl:?}: {}",
            error.problem.detail
        )),
    }
}

/// Returns the text that other clients see as the holder of the lock.
pub(super) fn holder_name() -> String {
    let system = rustix::system::uname();
    format!("{} (process {})", system.nodename().to_string_lossy(), getpid())
}
