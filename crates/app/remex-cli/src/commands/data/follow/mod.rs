//! The loop of `remex export --follow` and `remex run --follow`, which delivers a state and not events:
//!
//! wait until changes settle → read all layers at one revision → render → compare → check → replace → reload → report
//!
//! A watch only wakes the loop. So a compaction, a restore, a lost connection and a refused value need no rules of their
//! own: the next pass delivers the current state. No failure ends the loop.

pub(super) mod layers;
pub(super) mod order;
mod report;

use std::convert::Infallible;
use std::time::Duration;

use remex_client::{ChangeKind, Consistency, Watch, WatchEvent, WatchStream};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use self::report::{Reporter, Status};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Label};

/// Changes have settled after this time without another one.
const QUIET: Duration = Duration::from_millis(150);
/// Constant changes delay a pass by at most this time.
const SETTLE_MAX: Duration = Duration::from_secs(4);

/// The same two limits after a revision that may be one step of a large import, revert or delete.
const STEP_QUIET: Duration = Duration::from_secs(3);
const STEPS_MAX: Duration = Duration::from_secs(120);
/// Steps have no mark, but they are at least this large with the default limits.
const STEP_KEYS_MIN: usize = 500;
const STEP_BYTES_MIN: usize = 1 << 20;
/// The event of a delete does not show how large the values were.
const STEP_DELETES_MIN: usize = 8;

/// Pause after the first failure. It doubles with each further one.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause while a watch would report a change.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);
/// The longest pause while the follower cannot watch or read.
const RECONNECT_PAUSE_MAX: Duration = Duration::from_secs(2);

/// A folder or a process that gets the keys.
pub(super) trait Receiver {
    /// Reads the keys, and delivers them if they differ. Returns their revision.
    async fn deliver(&mut self, requester: &Requester<'_>) -> Result<u64, Failure>;

    /// Does what remains of the last delivery. It needs no cluster, so it also runs after a later delivery has failed.
    async fn complete(&mut self) -> Result<(), Failure>;
}

/// The state of the loop.
#[derive(Debug)]
pub(super) struct Follower<'a> {
    requester: Requester<'a>,
    watch: Watch,
    stream: Option<WatchStream>,
    /// The revision of the last event of `stream`.
    last_change: Option<u64>,
    /// Until this time, another step may follow the last one.
    next_step_by: Instant,
    reporter: Option<Reporter>,
    status: Status,
    /// Number of passes in a row that have failed without a change in between.
    failures: u32,
    /// The kind of their last failure.
    last_exit: Option<Exit>,
}

impl<'a> Follower<'a> {
    /// `report` is the prefix of `--report`, and `target` names the receiver there.
    pub(super) fn new(
        prefixes: &[String],
        report: Option<&str>,
        target: String,
        globals: &'a Globals,
    ) -> Result<Self, Failure> {
        if globals.consistency == Consistency::Stale {
            let message = "--follow cannot use stale reads, because it could deliver an older state than before";
            return Err(Failure::usage(message).hint("omit --consistency"));
        }
        let requester = Requester::open_long(globals)?.without_deadline();
        let start = |prefix| Reporter::start(requester.client.clone(), prefix, prefixes);
        let reporter = report.map(start).transpose()?;
        let watch = Watch { prefixes: prefixes.to_vec(), ..Watch::default() };
        let status = Status::new(target);
        Ok(Self {
            requester,
            watch,
            stream: None,
            last_change: None,
            next_step_by: Instant::now(),
            reporter,
            status,
            failures: 0,
            last_exit: None,
        })
    }

    /// Keeps a receiver current. `revision` is what it has now, if that is known.
    pub(super) async fn run(
        &mut self,
        receiver: &mut impl Receiver,
        revision: Option<u64>,
    ) -> Infallible {
        self.status.revision = revision;
        loop {
            let delivered = self.deliver(receiver).await;
            let completed = receiver.complete().await;
            let result = delivered.and_then(|revision| completed.map(|()| revision));
            self.record(&result);
            match result {
                Ok(_) => self.wait_for_change().await,
                // The cause may pass without a change of the keys, as a full disk does.
                Err(failure) => self.wait_for_retry(&failure).await,
            }
            self.settle().await;
        }
    }

    /// Removes the report. Returns whether the last pass has succeeded.
    pub(super) async fn stop(self) -> bool {
        if let Some(reporter) = self.reporter {
            reporter.stop().await;
        }
        self.status.revision.is_some() && self.status.error.is_none()
    }

    async fn deliver(&mut self, receiver: &mut impl Receiver) -> Result<u64, Failure> {
        // The watch begins before the read, so that no change falls between them.
        if self.stream.is_none() {
            self.last_change = None;
            self.requester.print_verbose(&self.watch.call());
            match self.requester.client.watch(self.watch.clone()).await {
                Ok(stream) => self.stream = Some(stream),
                // A limit on watches need not keep the application from its configuration.
                Err(error) if matches!(error.status, Some(403 | 429)) => {
                    receiver.deliver(&self.requester).await?;
                    return Err(error.into());
                }
                Err(error) => return Err(error.into()),
            }
        }
        let read = receiver.deliver(&self.requester).await?;
        // Each follower reads at another revision of a busy store. With that of the change, all report the same number.
        Ok(self.last_change.map_or(read, |change| change.min(read)))
    }

    /// Prints and reports the result of a pass. A lasting error is printed once.
    fn record(&mut self, result: &Result<u64, Failure>) {
        let globals = self.requester.globals;
        let previous_error = self.status.error.take();
        match result {
            Ok(revision) => {
                self.failures = 0;
                self.status.revision = Some(*revision);
                if previous_error.is_some() {
                    globals.note(&format!("current again at revision {revision}"));
                }
            }
            Err(failure) => {
                // The texts of one failure can differ, for example by the time in the output of a check.
                let is_repeated = self.failures > 0
                    && self.last_exit == Some(failure.exit)
                    && failure.exit != Exit::Usage;
                self.failures = self.failures.saturating_add(1);
                self.last_exit = Some(failure.exit);
                self.status.error = if is_repeated {
                    previous_error.clone()
                } else {
                    Some(failure.message.clone())
                };
                if self.status.error != previous_error {
                    show(failure, globals);
                }
            }
        }
        if let Some(reporter) = &self.reporter {
            reporter.publish(&self.status);
        }
    }

    async fn wait_for_retry(&mut self, failure: &Failure) {
        let is_connected = self.stream.is_some() && failure.exit != Exit::Unavailable;
        let pause_max = if is_connected { RETRY_PAUSE_MAX } else { RECONNECT_PAUSE_MAX };
        let pause =
            RETRY_PAUSE.saturating_mul(2_u32.saturating_pow(self.failures - 1)).min(pause_max);
        if self.stream.is_none() {
            // Followers that have failed together should not return together.
            sleep(pause.mul_f64(0.5 + fastrand::f64() / 2.0)).await;
        } else if timeout(pause, self.wait_for_change()).await.is_ok() {
            self.failures = 0;
        }
    }

    /// Waits until a key changes, or the connection ends. The next connection may lead to a restored or a new cluster, so
    /// its end counts as a change.
    async fn wait_for_change(&mut self) {
        let Some(stream) = &mut self.stream else { return std::future::pending().await };
        match stream.next_on_connection().await {
            Ok(Some(event)) => {
                self.last_change = Some(event.revision);
                if may_be_step(&event) {
                    self.next_step_by = Instant::now() + STEP_QUIET;
                }
            }
            Ok(None) | Err(_) => self.stream = None,
        }
    }

    async fn settle(&mut self) {
        let start = Instant::now();
        loop {
            let now = Instant::now();
            let quiet_at = (now + QUIET).min(start + SETTLE_MAX);
            let end = quiet_at.max(self.next_step_by).min(start + STEPS_MAX);
            if end <= now || timeout_at(end, self.wait_for_change()).await.is_err() {
                return;
            }
        }
    }
}

fn may_be_step(event: &WatchEvent) -> bool {
    let changes = &event.changes;
    let bytes: usize = changes.iter().map(|change| change.json.len()).sum();
    let deletes = changes.iter().filter(|change| change.kind == ChangeKind::Delete).count();
    changes.len() >= STEP_KEYS_MIN || bytes >= STEP_BYTES_MIN || deletes >= STEP_DELETES_MIN
}

/// Prints a failure after which the command goes on.
pub(super) fn show(failure: &Failure, globals: &Globals) {
    Label::new("error:", Label::RED, globals.color)
        .note(&format!("{}; will retry", failure.message));
    if let Some(hint) = &failure.hint {
        output::note(&format!("hint: {hint}"));
    }
}
