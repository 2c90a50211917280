//! The driver thread, which runs the replica.
//!
//! The thread has its own runtime, which also receives the messages of the peers. So a message reaches the
//! replica without a switch to another thread.
//!
//! The replica does no I/O, so the driver is a loop around it. In each *turn*, it takes all inputs from its inbox and
//! passes them to the replica, whose outputs go to the [`OutputHandler`]. Then it writes the log. The inputs that
//! arrive during the write are handled together: they share one log entry, one message for each peer and one
//! sync. So batches grow with the load, and no request waits for a timer.

mod busy_signal;
mod feedback;
mod log_runner;
mod outputs;

pub(crate) use self::busy_signal::BusySignal;
pub(crate) use self::log_runner::LogRunner;
pub(crate) use self::outputs::OutputHandler;

use std::sync::Arc;
use std::time::Instant;

use remex_replica::{Ending, Now, Replica, Step};

use self::feedback::Feedback;
use crate::config::timeouts::millis;
use crate::disk::replica_storage::NodeStorage;
use crate::shared::clock::WallTime;
use crate::shared::driver_inbox::{DriverInbox, Input, ResponseSender};

/// Runs one generation of the replica.
pub(crate) struct Driver {
    pub(crate) replica: Replica<NodeStorage, ResponseSender>,
    /// Start of the monotonic clock that the driver passes to the replica.
    pub(crate) started: Instant,
    pub(crate) inbox: Arc<DriverInbox>,
    pub(crate) outputs: OutputHandler,
    pub(crate) _busy_signal: BusySignal,
}

impl Driver {
    /// Applies the committed entries of the recovered log.
    pub(crate) fn replay(&mut self) -> Result<(), Ending> {
        let now = self.read_clocks(Instant::now());
        self.replica.replay(now, &mut self.outputs)
    }

    /// Runs until the replica must stop, and returns what the node does next. The response channels of
    /// unfinished requests close.
    pub(crate) async fn run(mut self) -> Step {
        let next = match self.run_turns().await {
            Ok(step) => step,
            Err(ending) => Step::from(ending),
        };
        // Only an orderly stop marks the log as completely synced. The next start can then tell damage at its end from an
        // incomplete write.
        if next == Step::Stop
            && let Err(ending) = self.outputs.log.close()
        {
            return Step::from(ending);
        }
        next
    }

    fn read_clocks(&self, now: Instant) -> Now {
        Now { monotonic: now - self.started, wall_ms: millis(WallTime::now().since_1970()) }
    }

    /// Runs turns until another thread requests a step of the node (`Ok`), or the replica ends by itself (`Err`).
    async fn run_turns(&mut self) -> Result<Step, Ending> {
        let mut inputs = Vec::new();
        let mut feedback = Feedback::default();
        // The result of a log write on this thread, which the next turn gets. The replay may have requested a write.
        let mut log_done = self.outputs.log.run()?;
        loop {
            // The latest time for the next turn, usually the next tick of the Raft clock.
            let due = self.started + self.replica.wake_at();
            // The replica is blocked while its changes in memory exceed their limit. The inbox then passes only urgent inputs.
            let is_blocked = self.replica.is_blocked();
            // A finished write may commit entries, so the driver does not wait for other inputs then.
            let has_work = log_done.is_some() || self.replica.has_entries_to_apply();
            let deadline = if has_work { Instant::now() } else { due };
            // Lets the tasks of the peer connections add the messages that have arrived while the replica was
            // running.
            tokio::task::yield_now().await;
            let is_last_turn = match self.inbox.drain(&mut inputs, deadline, is_blocked).await {
                None => false,
                // A stop still handles the inputs that have arrived. Any other step, such as a repair, begins at once.
                Some(Step::Stop) => true,
                Some(step) => return Ok(step),
            };
            if let Some(done) = log_done.take() {
                inputs.push(Input::LogDone(done));
            }

            let now = Instant::now();
            self.outputs.turn_started = now;
            let clocks = self.read_clocks(now);
            self.replica.turn(clocks, &mut inputs, &mut self.outputs)?;
            feedback.after_turn(&self.replica, &self.outputs, now >= due);
            // The log write comes last because it can block. All messages to other members are already sent.
            log_done = self.outputs.log.run()?;
            // Values that are expensive to compute are published only in a turn that was due.
            self.outputs.publish_progress(&self.replica, now, now >= due);
            if is_last_turn {
                return Ok(Step::Stop);
            }
        }
    }
}
