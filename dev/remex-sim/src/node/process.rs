//! State of a simulated process between its start and its end, except for the replica.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use remex_consensus::{Entry, EntryKind, HardState, Lane, Leadership, Role};
use remex_log::memory_disk::MemoryDisk;
use remex_model::{Index, Membership, NodeId, Revision};
use remex_replica::{Input, LogHolds, LogRequest, Space, Vitals};

use super::running::TICK;
use super::{ExitReason, NodeEvent, NodeInput};
use crate::checks;
use crate::client::{ClientRequest, ClientResponse, RequestId};
use crate::environment::{Environment, SimEvent};
use crate::rng::PerMyriad;
use crate::settings::Fault;
use crate::violation::CheckResult;

/// Minimum time between two flushes that have no other reason, for example on a full disk.
const FLUSH_PAUSE: Duration = Duration::from_secs(1);

/// A client request that has no response yet.
#[derive(Debug)]
pub(crate) struct PendingRequest {
    pub(crate) request_id: RequestId,
    pub(crate) request: ClientRequest,
    pub(crate) timeout: Duration,
    /// Time limit for the response on the machine's clock. Set when the replica receives the
    /// request.
    pub(crate) until: Option<Duration>,
}

/// Recipient of a response.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Requester {
    /// The client request with this number.
    Client(u64),
    /// The membership change with this number.
    Operator(u64),
}

/// A kind of message that is sent again if no response arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RetriedMessage {
    Forward,
    ReadRequest,
}

#[derive(Debug, Default)]
pub(crate) struct Flushes {
    /// Whether a flush is in progress.
    pub(crate) is_running: bool,
    /// Start time of the last flush.
    pub(crate) begun_at: Option<Duration>,
    /// When the last log segment was removed that a flush had made needless.
    pub(crate) segment_removed_at: Option<Duration>,
    /// Whether the next flush may start at once.
    pub(crate) is_wanted: bool,
    /// Whether the last flush failed because the disk was full.
    pub(crate) is_refused: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Process {
    pub(crate) machine: usize,
    pub(crate) id: NodeId,
    pub(crate) run: u64,
    /// The last entry that was applied before the restart.
    pub(crate) applied_before: Index,
    /// The revision after the last applied entry.
    pub(crate) revision: Revision,
    /// Inputs for the next call of `Replica::turn`.
    pub(crate) inputs: Vec<NodeInput>,
    /// Inputs that the replica accepts even while its write buffer is full.
    pub(crate) urgent: Vec<NodeInput>,
    /// Last time at which the write buffer of the replica was full, on the machine's clock.
    pub(crate) blocked_at: Duration,
    pub(crate) turn_due: bool,
    /// The process is paused until this time.
    pub(crate) paused_until_us: u64,
    /// The driver waits for its disk until this time.
    pub(crate) busy_until_us: u64,
    pub(crate) leadership: Leadership,
    /// The membership after the last applied entry.
    pub(crate) membership: Arc<Membership>,
    pub(crate) pending: BTreeMap<u64, PendingRequest>,
    pub(crate) last_request: u64,
    /// Membership changes without a response.
    pub(crate) changes: BTreeSet<u64>,
    /// Time of the last call of `Replica::turn`, on the wall clock and on the monotonic clock.
    pub(crate) wall_ms: u64,
    pub(crate) now: Duration,
    /// Time at which each write and read request was last sent to the leader.
    pub(crate) sent: BTreeMap<(RetriedMessage, u64), Duration>,
    /// The last hard state that was passed to the log.
    pub(crate) written: Option<HardState>,
    /// The disk space that the replica last measured.
    pub(crate) space: Space,
    /// Whether the log has new writes since it was last marked as synced.
    pub(crate) needs_sync_mark: bool,
    /// Time of the last write to the log.
    pub(crate) log_written_us: u64,
    /// Requests that wait for the log thread.
    pub(crate) log_requests: Vec<LogRequest<MemoryDisk>>,
    /// Numbers of the log writes that are not synced.
    pub(crate) unsynced: Vec<u64>,
    /// Connected peers, and the start number of each peer's process.
    pub(crate) connected: BTreeMap<NodeId, u64>,
    /// The member that has the needed snapshot, and the last entry that the snapshot must contain.
    pub(crate) snapshot_fetch: Option<(NodeId, Index)>,
    pub(crate) holds: LogHolds,
    /// The log must keep all entries after this one for a member that fetches a snapshot, since the
    /// given time.
    pub(crate) log_promised: Option<(Index, u64)>,
    /// Tick at which the last message of each peer arrived.
    pub(crate) last_heard: BTreeMap<NodeId, u64>,
    /// Messages that were not passed to the network yet.
    pub(crate) outbox: Vec<(NodeId, Lane, Bytes)>,
    /// Whether the disk was full at any time since the process started.
    pub(crate) disk_full: bool,
    pub(crate) flushes: Flushes,
    /// Whether the replica has reported a difference between the states of two nodes.
    pub(crate) has_reported: bool,
    /// First entry and size of the log, as last reported.
    pub(crate) log_extent: (Index, u64),
    /// The last applied entry at the time when the process was asked to stop.
    pub(crate) applied_at_stop: Option<Index>,
    /// The status of this node that it sends to the other members.
    pub(crate) vitals: Vitals,
}

impl Process {
    /// Records a sent message. Checks that a message is not sent again before the retry interval
    /// has passed.
    pub(crate) fn record_send(
        &mut self,
        message: (RetriedMessage, u64),
        env: &mut Environment,
    ) -> CheckResult {
        let Some(before) = self.sent.insert(message, self.now) else { return Ok(()) };
        env.coverage.forwards_retried += u64::from(message.0 == RetriedMessage::Forward);
        // After a late tick, the next tick comes sooner, so a retry may be slightly early.
        let ticks = u32::try_from(env.settings.core.retry_ticks - 1).unwrap_or(u32::MAX);
        let is_due = self.now - before >= TICK * ticks;
        ensure!(is_due, "retries", "n{} sends {message:?} again too soon", self.machine);
        Ok(())
    }

    /// Checks the size and the time of the command batches that this node writes as the leader.
    pub(crate) fn check_batches(&self, entries: &[Entry], env: &Environment) -> CheckResult {
        let wall_ms = (env.coverage.faults[Fault::ClockJump as usize] == 0).then_some(self.wall_ms);
        let is_batch = |entry: &&Entry| {
            let is_new = entry.term == self.leadership.term && entry.kind == EntryKind::Data;
            is_new && !entry.data.is_empty()
        };
        entries.iter().filter(is_batch).try_for_each(|entry| {
            let bytes_max = env.settings.core.entry_bytes_max;
            checks::check_batch(entry.index, entry.data.clone(), wall_ms, bytes_max)
        })
    }

    pub(crate) fn schedule(&self, after_us: u64, event: NodeEvent, env: &mut Environment) {
        let (node, run) = (self.machine, self.run);
        env.after(after_us, SimEvent::Node { node, run, event });
    }

    /// Checks that no other flush is in progress and that there is a reason for this one.
    pub(crate) fn record_flush(&mut self, buffer_bytes: usize, env: &Environment) -> CheckResult {
        let is_asked = self.inputs.iter().any(|input| matches!(input, Input::Flush));
        let flushes = &mut self.flushes;
        let before = flushes.begun_at.replace(self.now);
        // After a retried flush, the changes since the first attempt are flushed too.
        let is_next_wanted = flushes.is_refused || is_asked;
        let was_wanted = std::mem::replace(&mut flushes.is_wanted, is_next_wanted);
        let is_wanted = was_wanted || self.applied_at_stop.is_some();
        let is_due = before.is_none_or(|before| self.now - before >= FLUSH_PAUSE);
        let is_large = buffer_bytes >= env.settings.disk.buffer_bytes && !flushes.is_refused;
        let is_first = !std::mem::replace(&mut flushes.is_running, true);
        ensure!(
            is_first && (is_wanted || is_due || is_large),
            "flushes",
            "n{} flushes {buffer_bytes} bytes too soon",
            self.machine
        );
        Ok(())
    }

    /// Passes an input to the next call of `Replica::turn`.
    pub(crate) fn push_input(&mut self, input: NodeInput, env: &mut Environment) {
        self.flushes.is_wanted |= matches!(input, Input::Flush);
        self.inputs.push(input);
        self.wake(env);
    }

    /// Passes an input that the replica accepts even while its write buffer is full.
    pub(crate) fn push_urgent_input(&mut self, input: NodeInput, env: &mut Environment) {
        self.urgent.push(input);
        self.wake(env);
    }

    /// Schedules the next call of `Replica::turn`.
    pub(crate) fn wake(&mut self, env: &mut Environment) {
        if !self.turn_due {
            self.turn_due = true;
            let pause = self.paused_until_us.saturating_sub(env.now_us);
            let delay = pause + env.rng.between(0, 100);
            self.schedule(delay, NodeEvent::Turn, env);
        }
    }

    /// Plans a power failure within this time, with this probability.
    pub(crate) fn maybe_cut_power(&self, chance: PerMyriad, within_us: u64, env: &mut Environment) {
        if env.rng.chance(chance) {
            env.coverage.power_cuts_at_critical_moments += 1;
            let after_us = env.rng.between(0, within_us);
            self.schedule(after_us, NodeEvent::Exit(ExitReason::PowerCut), env);
        }
    }

    pub(crate) fn leads(&self) -> bool {
        self.leadership.role == Role::Leader
    }

    /// Handles a client request.
    pub(crate) fn request(
        &mut self,
        request_id: RequestId,
        request: ClientRequest,
        env: &mut Environment,
    ) {
        let timeout = env.settings.client_timeout;
        self.last_request += 1;
        let number = self.last_request;
        let input = match &request {
            ClientRequest::Write(proposal) => Input::Write {
                command: proposal.to_bytes(),
                timeout,
                reply: Requester::Client(number),
            },
            ClientRequest::Read(_) => Input::Read { timeout, reply: Requester::Client(number) },
        };
        self.pending.insert(number, PendingRequest { request_id, request, timeout, until: None });
        self.push_input(input, env);
    }
}

pub(crate) fn reply(request_id: RequestId, response: ClientResponse, env: &mut Environment) {
    if let Some(delay) = env.network.client_delay() {
        env.queue.push(env.now_us + delay, SimEvent::Response { request_id, response });
    }
}
