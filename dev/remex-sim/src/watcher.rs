//! A simulated client that watches keys through any node, with the cursor of the product. The client
//! reads slowly, stalls, requests progress notifications, and resumes its watch on other nodes.

use std::sync::Arc;

use remex_model::{Key, KeyRange, Revision};
use remex_replica::watch::{Accepted, Cursor, HistoryPage, Next};
use remex_state::ReadError;

use crate::checks::ExpectedWatch;
use crate::client::PREFIXES;
use crate::environment::{Environment, SimEvent};
use crate::node::{Flag, Node};
use crate::rng::{PerMyriad, Rng};
use crate::violation::{BrokenInvariant, CheckResult};

/// Mean pause after a node could not serve the watch, in microseconds.
const RETRY_US: u64 = 100_000;

/// Mean time for which a stalled client reads nothing, in microseconds.
const STALL_US: u64 = 1_500_000;

#[derive(Debug)]
struct Connection {
    node: usize,
    cursor: Cursor<Flag>,
    /// History that the cursor has read but not accepted. The node applies entries in between.
    page: Option<HistoryPage>,
    /// Whether the cursor has waited for new changes since its last read of the history.
    was_live: bool,
}

#[derive(Debug)]
pub(crate) struct Watcher {
    number: usize,
    rng: Rng,
    pub(crate) expected: ExpectedWatch,
    /// The last received revision, or the revision before the start of the watch.
    received: Revision,
    connection: Option<Connection>,
    /// Whether the watcher waits for the signal of its cursor. Otherwise its next step is scheduled.
    is_waiting: bool,
    /// Mean pause between two steps, in microseconds.
    pause_us: u64,
    /// Probability that the client closes its connection before a step.
    reconnects: PerMyriad,
}

impl Watcher {
    pub(crate) fn new(number: usize, mut rng: Rng) -> Self {
        let (pause_us, reconnects) = (rng.pick(&[100, 5_000, 50_000]), rng.pick(&[0, 100, 1_000]));
        let (expected, received) = Default::default();
        Self {
            number,
            rng,
            expected,
            received,
            connection: None,
            is_waiting: false,
            pause_us,
            reconnects,
        }
    }

    /// Returns the node that serves the watch.
    pub(crate) fn node(&self) -> Option<usize> {
        self.connection.as_ref().map(|connection| connection.node)
    }

    /// Checks the position of the watch. Returns whether the client has received all changes.
    pub(crate) fn check_progress(&mut self, env: &Environment) -> Result<bool, BrokenInvariant> {
        if let Some(connection) = &self.connection {
            self.expected.check_position(connection.cursor.position(), &env.checks)?;
        }
        Ok(self.expected.through >= env.checks.replay.revision()
            && self.expected.progress.is_none())
    }

    /// Schedules the next step if the watcher waits, and its cursor was signalled or is closed.
    pub(crate) fn wake(&mut self, env: &mut Environment) {
        if self.is_waiting && self.connection.as_ref().is_none_or(|it| it.cursor.signal().take()) {
            self.schedule(self.pause_us, env);
        } else if let (true, Some(connection), Some(progress)) =
            (self.is_waiting, &self.connection, self.expected.progress)
        {
            self.expected.has_overslept |= connection.cursor.position() >= progress;
        }
    }

    pub(crate) fn disconnect(&mut self, env: &mut Environment) {
        self.connection = None;
        self.wake(env);
    }

    fn schedule(&mut self, mean_us: u64, env: &mut Environment) {
        self.is_waiting = false;
        let stalls = !env.faults_ended && self.rng.chance(100);
        let pause_us = self.rng.with_mean(if stalls { STALL_US } else { mean_us });
        env.after(pause_us, SimEvent::Watch { watcher: self.number });
    }

    pub(crate) fn step(&mut self, nodes: &[Node], env: &mut Environment) -> CheckResult {
        if env.faults_ended {
            (self.pause_us, self.reconnects) = (100, 0);
        }
        self.check_progress(env)?;
        if self.connection.is_none() || self.rng.chance(self.reconnects) {
            self.connect(nodes, env);
        }
        if !env.faults_ended && self.expected.progress.is_none() && self.rng.chance(2_000) {
            self.request_progress(nodes);
        }
        match self.receive(nodes, env)? {
            Some(pause_us) => self.schedule(pause_us, env),
            None => {
                self.is_waiting = true;
                self.wake(env);
            }
        }
        let (number, node, through) = (self.number, self.node(), self.expected.through);
        env.trace.record([14, env.now_us, number as u64, through.get()]);
        env.print(|| format!("watcher {number} on {node:?} is at revision {through}"));
        Ok(())
    }

    /// Requests a notification for the revision that the node has applied, unless the client is already past it.
    fn request_progress(&mut self, nodes: &[Node]) {
        let running = self.node().and_then(|node| nodes[node].running());
        let applied = running.map(|running| running.state().revision());
        self.expected.progress = applied.filter(|applied| *applied >= self.expected.through);
    }

    /// Resumes the watch on a random node, or starts another watch in the past or in the future.
    fn connect(&mut self, nodes: &[Node], env: &mut Environment) {
        let (rng, newest) = (&mut self.rng, env.checks.replay.revision().get());
        // A watch that starts in the past can meet erased values and skipped revisions.
        let starts_anew = if env.settings.users { 5_000 } else { 1_000 };
        if self.expected.ranges.is_empty() || rng.chance(starts_anew) {
            self.expected.ranges = (0..rng.between(1, 2)).map(|_| random_range(rng)).collect();
            self.received = Revision(rng.between(newest.saturating_sub(50).max(1), newest + 5));
        } else if rng.chance(5_000) {
            // The client has received the last position before the connection ended.
            self.received = self.expected.through;
        }
        self.expected.through = self.received;
        (self.expected.progress, self.expected.has_previous) = (None, rng.chance(3_000));
        let node = rng.below(nodes.len());
        self.connection = nodes[node].running().map(|running| {
            env.coverage.watches_opened += 1;
            let (hub, ranges) = (Arc::clone(&running.hub), self.expected.ranges.clone());
            let mut cursor = Cursor::new(hub, ranges, self.received.next());
            if self.expected.has_previous {
                cursor.include_previous();
            }
            Connection { node, cursor, page: None, was_live: false }
        });
    }

    /// Receives some changes. Returns the mean pause before the next step, or `None` if the watcher must
    /// wait for its signal.
    fn receive(
        &mut self,
        nodes: &[Node],
        env: &mut Environment,
    ) -> Result<Option<u64>, BrokenInvariant> {
        let Some(Connection { node, cursor, page, was_live }) = &mut self.connection else {
            return Ok(Some(RETRY_US));
        };
        if page.take().is_some_and(|page| cursor.accept(page) != Accepted::Progress) {
            return Ok(Some(RETRY_US));
        }
        loop {
            let Some(next) = cursor.take_through(self.expected.progress) else {
                env.coverage.progress_notifications += 1;
                self.expected.check_notification(&env.checks)?;
                continue;
            };
            match next {
                Next::Changes(changes) => {
                    env.coverage.watched_revisions += 1;
                    self.expected.check_changes(&changes, &env.checks)?;
                    self.received = changes.revision();
                    if self.rng.chance(1_000) {
                        return Ok(Some(self.pause_us));
                    }
                }
                Next::Wait => {
                    *was_live = true;
                    return Ok(None);
                }
                Next::ReadAfter(_) => break,
            }
        }
        env.coverage.watches_lagging += u64::from(std::mem::take(was_live));
        self.expected.check_position(cursor.position(), &env.checks)?;
        let Some(running) = nodes[*node].running() else { return Ok(Some(RETRY_US)) };
        match cursor.read(&running.state()) {
            Ok(read) => *page = Some(read),
            Err(error) => {
                let next = self.expected.check_error(&error, &env.checks)?;
                match error {
                    ReadError::Forgotten { .. } => env.coverage.watches_of_erased_values += 1,
                    ReadError::RolledBack { .. } => env.coverage.watches_in_gaps += 1,
                    _ => env.coverage.watches_compacted += 1,
                }
                (self.received, self.expected.through, self.connection) = (next, next, None);
            }
        }
        Ok(Some(self.pause_us))
    }
}

fn random_range(rng: &mut Rng) -> KeyRange {
    match rng.below(8) {
        0 => KeyRange::all(),
        1 => KeyRange::single(&Key::from("key-0")),
        2 => KeyRange { start: "key-1".into(), end: Some("key-4".into()) },
        3 => KeyRange::prefix("leased-"),
        _ => KeyRange::prefix(rng.pick(&PREFIXES)),
    }
}
