//! The driver thread, which runs the replica.
//!
//! The thread has its own runtime, which also receives the messages of the peers. So a message reaches the
//! replica without a switch to another thread.
//!
//! In each iteration, the driver takes all inputs that have arrived, and then writes to disk. The inputs that
//! arrive during the write are handled together: they share one log entry, one message for each peer and one
//! sync.

mod log_runner;
mod outputs;

pub(crate) use self::log_runner::LogRunner;
pub(crate) use self::outputs::OutputHandler;

use std::sync::Arc;
use std::time::Instant;

use remex_replica::{Ending, Now, Replica, Step};

use crate::config::timeouts::millis;
use crate::disk::replica_storage::NodeStorage;
use crate::shared::clock::WallTime;
use crate::shared::driver_inbox::{DriverInbox, Input, ResponseSender};

pub(crate) struct Driver {
    pub(crate) replica: Replica<NodeStorage, ResponseSender>,
    /// Start of the monotonic clock that the driver passes to the replica.
    pub(crate) started: Instant,
    pub(crate) inbox: Arc<DriverInbox>,
    pub(crate) outputs: OutputHandler,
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
        match self.run_turns().await.unwrap_or_else(Step::from) {
            Step::Stop => self.outputs.log.close().map_or_else(Step::from, |()| Step::Stop),
            next => next,
        }
    }

    fn read_clocks(&self, now: Instant) -> Now {
        Now { monotonic: now - self.started, wall_ms: millis(WallTime::now().since_1970()) }
    }

    async fn run_turns(&mut self) -> Result<Step, Ending> {
        let (mut inputs, mut log_done) = (Vec::new(), self.outputs.log.run()?);
        loop {
            let due = self.started + self.replica.wake_at();
            let is_blocked = self.replica.is_blocked();
            let deadline = if log_done.is_some() { Instant::now() } else { due };
            // Lets the tasks of the peer connections add the messages that have arrived while the replica was
            // running.
            tokio::task::yield_now().await;
            let ending = self.inbox.drain(&mut inputs, deadline, is_blocked).await;
            if let Some(ending) = &ending
                && !matches!(ending, Step::Stop)
            {
                return Ok(ending.clone());
            }
            inputs.extend(log_done.take().map(Input::LogDone));
            let now = Instant::now();
            let time = self.read_clocks(now);
            self.replica.turn(time, &mut inputs, &mut self.outputs)?;
            // The log write comes last because it can block. All messages to other members are already sent.
            log_done = self.outputs.log.run()?;
            self.outputs.publish_progress(&self.replica, now, now >= due);
            if let Some(stopped) = ending {
                return Ok(stopped);
            }
        }
    }
}
