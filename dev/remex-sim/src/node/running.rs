//! Runs the replica of a simulated node, and checks the node after each call of `Replica::turn`.

use std::sync::{Arc, PoisonError, RwLockReadGuard};
use std::time::Duration;

use remex_command::{Index, MemberChange, NodeId, Touch};
use remex_consensus::Core;
use remex_log::Disk as _;
use remex_log::memory_disk::MemoryDisk;
use remex_replica::{Damaged, Ending, Input, LogRequest, LogWriter, Now, Replica, SharedState};
use remex_state::State;

use super::clock::Clock;
use super::engine::SimulatedEngine;
use super::host::SimulatedHost;
use super::process::{PendingRequest, Process, Requester, reply};
use super::{ExitReason, Hub, NodeEvent, NodeInput, SimulatedStorage, altered_proposals};
use crate::checks::NodeProgress;
use crate::client::{ClientRequest, ClientResponse, RequestId};
use crate::environment::Environment;
use crate::planted_bug::PlantedBug;
use crate::violation::{CheckResult, NodeError};

pub(crate) const TICK_US: u64 = 50_000;
pub(super) const TICK: Duration = Duration::from_micros(TICK_US);

/// The only voter of a cluster must be the leader after this many ticks.
const SOLE_VOTER_TICKS: u64 = 5;

/// Allowed delay of a response after the request has timed out.
const RESPONSE_DELAY_MAX: Duration = Duration::from_millis(150);

/// A node must stop following a silent leader after this many election timeouts. The limit is high
/// because some ticks only do maintenance.
const SILENCE_TIMEOUTS: u64 = 6;

/// After a flush, a simulated node must remove each of its old log segments within this time.
const REMOVAL_TIME: Duration = Duration::from_secs(1);

/// Maximum number of log files that are being created or removed.
const SPARE_FILES: u64 = 2;

#[derive(Debug)]
pub(crate) struct Running {
    pub(crate) replica: Replica<SimulatedStorage, Requester>,
    pub(crate) process: Process,
    pub(super) state: SharedState<SimulatedEngine>,
    pub(crate) hub: Arc<Hub>,
    pub(crate) clock: Clock,
    /// A buffer that is reused for the inputs of `Replica::turn`.
    pub(super) spare_inputs: Vec<NodeInput>,
    pub(super) storage: SimulatedStorage,
    pub(super) writer: LogWriter<MemoryDisk>,
    /// Requests that the log thread is processing.
    pub(super) writing: Vec<LogRequest<MemoryDisk>>,
    pub(super) ticks: u64,
    pub(crate) slow_until_us: u64,
    pub(crate) hangs_until_us: u64,
    /// Whether a simulated fault will make a sync fail.
    pub(super) disk_fails: bool,
}

impl Running {
    pub(crate) fn core(&self) -> &Core {
        self.replica.core()
    }

    pub(crate) fn state(&self) -> RwLockReadGuard<'_, State<SimulatedEngine>> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn applied(&self) -> Index {
        self.state().applied()
    }

    /// Handles a client request.
    pub(crate) fn request(
        &mut self,
        request_id: RequestId,
        mut request: ClientRequest,
        env: &mut Environment,
    ) {
        if let ClientRequest::Read(key) = &request
            && env.bug == Some(PlantedBug::ReadWithoutQuorum)
            && self.process.leads()
            && let Ok(found) = self.state().get(key, None)
        {
            return reply(request_id, ClientResponse::Read(found), env);
        }
        if let ClientRequest::Write(proposal) = &mut request {
            if self.replica.refuses_puts() && proposal.op.footprint().any(Touch::needs_disk_space) {
                env.coverage.puts_refused += 1;
                return reply(request_id, ClientResponse::NotApplied, env);
            }
            // A real node denies most forbidden writes here. This one proposes them, so that the state decides.
            env.checks.authorization.arrived(proposal);
            altered_proposals::alter(proposal, env);
        }
        self.process.request(request_id, request, env);
    }

    /// Pauses the process until a given time.
    pub(crate) fn pause(&mut self, until_us: u64) {
        self.process.paused_until_us = self.process.paused_until_us.max(until_us);
    }

    /// Checks that the process has the latest measurements of its replica, and that no unneeded log
    /// segments remain.
    pub(crate) fn check_measurements(&mut self, env: &Environment) -> CheckResult {
        let (space, extent) = (self.replica.space(), self.replica.log_extent());
        let machine = self.process.machine;
        let is_known = (space, extent) == (self.process.space, self.process.log_extent);
        ensure!(is_known, "measured", "n{machine}: {space:?}, log {extent:?}");
        let is_marked = !self.process.needs_sync_mark;
        ensure!(is_marked, "measured", "n{machine} does not mark its log as synced");
        let is_released = self.process.holds.clone().needed(Duration::MAX).is_none();
        ensure!(is_released, "measured", "n{machine} never removes old log entries");
        let is_needed = self.process.log_needed(env.now_us).is_some();
        // Log segments are removed one after another, and there can be thousands.
        let flushes = &self.process.flushes;
        let last_step = flushes.begun_at.max(flushes.segment_removed_at);
        let are_removed = last_step.is_none_or(|at| self.process.now - at > REMOVAL_TIME);
        let is_flushed = self.state().durable() == self.applied() && are_removed;
        let settings = &env.settings;
        let files = self.storage.log.list().map_or(0, |names| names.len() as u64);
        let files_max = extent.1 / settings.disk.segment_bytes + SPARE_FILES;
        ensure!(files <= files_max, "measured", "n{machine} has {files} files for {extent:?}");
        // Each entry occupies whole blocks, so the log is larger than its entries. Each restart
        // can also leave a segment that is almost empty.
        let bytes_max =
            2 * settings.keep_bytes + (8 + self.process.run) * settings.disk.segment_bytes;
        let is_small = !is_flushed || is_needed || extent.1 <= bytes_max;
        ensure!(is_small, "measured", "n{machine} keeps {} bytes of its log", extent.1);
        Ok(())
    }

    /// Whether the process is paused or its disk hangs.
    pub(crate) fn hangs(&self, now_us: u64) -> bool {
        self.process.paused_until_us.max(self.hangs_until_us) > now_us
    }

    /// Whether a membership change is among the waiting inputs.
    pub(crate) fn is_asked_to_change(&self) -> bool {
        self.process.inputs.iter().any(|input| matches!(input, Input::Change { .. }))
    }

    /// Requests a membership change from this node.
    pub(crate) fn change(
        &mut self,
        changes: Vec<MemberChange>,
        force: bool,
        env: &mut Environment,
    ) {
        self.process.last_request += 1;
        let number = self.process.last_request;
        self.process.changes.insert(number);
        self.process
            .push_input(Input::Change { changes, force, reply: Requester::Operator(number) }, env);
    }

    /// Asks the process to write all its data and stop.
    pub(crate) fn ask_to_stop(&mut self, env: &mut Environment) {
        self.process.applied_at_stop = Some(self.applied());
        self.process.push_urgent_input(Input::Stop, env);
    }

    /// Calls `Replica::turn` if its timer is due. After a pause, the timer fires only once, as in
    /// the product.
    pub(super) fn tick(&mut self, wall_ms: u64, env: &mut Environment) -> Result<(), NodeError> {
        let pause = self.process.paused_until_us.saturating_sub(env.now_us);
        if pause == 0 && self.clock.read(env.now_us) >= self.replica.wake_at() {
            self.take_turn(wall_ms, env)?;
        }
        self.schedule_tick(env);
        Ok(())
    }

    pub(super) fn schedule_tick(&self, env: &mut Environment) {
        let pause = self.process.paused_until_us.saturating_sub(env.now_us);
        let due = self.clock.until(env.now_us, self.replica.wake_at());
        let late = env.rng.between(0, 1000);
        self.process.schedule(due.max(pause) + late, NodeEvent::Tick, env);
    }

    /// Calls `Replica::turn` if there are inputs that the replica accepts now.
    pub(super) fn turn(&mut self, wall_ms: u64, env: &mut Environment) -> Result<(), NodeError> {
        if self.process.paused_until_us > env.now_us {
            let rest = self.process.paused_until_us - env.now_us;
            self.process.schedule(rest, NodeEvent::Turn, env);
            return Ok(());
        }
        self.process.turn_due = false;
        if !self.has_work() && self.process.urgent.is_empty() {
            return Ok(());
        }
        self.take_turn(wall_ms, env)
    }

    fn has_work(&self) -> bool {
        let has_inputs = !self.process.inputs.is_empty() && !self.replica.is_blocked();
        has_inputs || self.replica.has_entries_to_apply()
    }

    /// Calls `Replica::turn`, and checks the result.
    fn take_turn(&mut self, wall_ms: u64, env: &mut Environment) -> Result<(), NodeError> {
        let monotonic = self.clock.read(env.now_us);
        (self.process.wall_ms, self.process.now) = (wall_ms, monotonic);
        let ticks = monotonic >= self.replica.wake_at();
        let mut inputs = std::mem::take(&mut self.spare_inputs);
        if self.replica.is_blocked() {
            env.coverage.turns_blocked += 1;
            self.process.blocked_at = monotonic;
            // The node does not read messages, so it cannot notice that its leader is silent.
            self.process.last_heard.values_mut().for_each(|tick| *tick = self.ticks);
        } else {
            std::mem::swap(&mut self.process.inputs, &mut inputs);
            self.process.expect_responses(monotonic);
        }
        inputs.append(&mut self.process.urgent);
        env.trace.record([inputs.len() as u64]);
        let lost_peer = self.lost_peer(&inputs);
        let applied_before = self.core().applied();
        let now = Now { monotonic, wall_ms };
        let mut host = SimulatedHost {
            process: &mut self.process,
            state: &self.state,
            hub: &self.hub,
            storage: &self.storage,
            env,
            broken: None,
        };
        let done = self.replica.turn(now, &mut inputs, &mut host);
        let broken = host.broken;
        self.spare_inputs = inputs;
        if let Some(broken) = broken {
            return Err(broken.into());
        }
        done.map_err(|ending| self.explain_ending(ending, env))?;
        self.write_log(env);
        if self.core().applied() > applied_before {
            self.wait_for_reads(env);
        }
        if self.has_work() {
            self.process.wake(env);
        }
        if ticks {
            self.ticks += 1;
            self.send_vitals(env);
            self.remove_unused_snapshot(env)?;
        }
        ensure!(
            lost_peer.is_none() || self.core().leadership().leader != lost_peer,
            "silent_leader",
            "n{} follows {lost_peer:?}, whose process has ended",
            self.process.machine
        );
        self.check_turn(monotonic, env).map_err(NodeError::from)
    }

    /// Returns the peer whose process has just ended, if the replica has no later message of this
    /// peer.
    fn lost_peer(&self, inputs: &[NodeInput]) -> Option<NodeId> {
        match inputs.last()? {
            Input::PeerExited(peer) if !self.replica.is_blocked() => Some(*peer),
            _ => None,
        }
    }

    fn check_turn(&self, now: Duration, env: &mut Environment) -> CheckResult {
        self.process.check_waiting(now)?;
        self.check_leader(env)?;
        let (id, machine, core) = (self.process.id, self.process.machine, self.core());
        ensure!(
            self.process.leads() || self.process.changes.is_empty() || self.is_asked_to_change(),
            "every_request_ends",
            "n{machine} is not the leader, but has not responded to a membership change"
        );
        let state = self.state();
        let (bytes, known) = (state.buffer_bytes(), self.replica.buffer_bytes());
        ensure!(
            bytes == known,
            "buffer",
            "n{machine} has {bytes} bytes in memory, but its replica counts {known}"
        );
        let progress = NodeProgress {
            term: core.leadership().term,
            commit: core.commit(),
            applied: state.applied(),
            revision: state.revision(),
        };
        env.trace.record([progress.commit.get(), progress.applied.get()]);
        env.print(|| format!("n{machine}    {core:?}"));
        env.checks.turn_ended(id, progress, self.process.leads())?;
        env.checks.check_state(id, &state)
    }

    /// Checks that the only voter of a cluster is the leader, because no other node can become one.
    /// Checks that a follower does not follow a silent leader.
    fn check_leader(&self, env: &Environment) -> CheckResult {
        let (machine, membership) = (self.process.machine, self.core().membership());
        if self.process.leads() {
            return Ok(());
        }
        let may_follow = !env.is_healthy || self.ticks <= SOLE_VOTER_TICKS;
        let is_sole = membership.voters().eq([self.process.id]);
        ensure!(
            may_follow || !is_sole,
            "sole_voter",
            "n{machine} is the only voter, but not the leader"
        );
        let Some(leader) = self.core().leadership().leader else { return Ok(()) };
        let last_heard = self.process.last_heard.get(&leader).copied().unwrap_or_default();
        let silence_max = SILENCE_TIMEOUTS * env.settings.core.election_ticks as u64;
        let is_heard = self.ticks - last_heard <= silence_max;
        ensure!(is_heard, "silent_leader", "n{machine} follows {leader}, which is silent");
        Ok(())
    }

    /// Returns the planned exit that explains why the replica ended, or a violation.
    pub(crate) fn explain_ending(&self, ending: Ending, env: &Environment) -> NodeError {
        let (id, machine) = (self.process.id, self.process.machine);
        let is_planned = match &ending {
            Ending::Install | Ending::Removed(_) => true,
            Ending::Stopped => {
                self.process.disk_full
                    || self.process.applied_at_stop <= Some(self.state().durable())
            }
            Ending::Damaged(damage) => match damage.part {
                Damaged::RolledBack => env.checks.disks.is_old(id),
                Damaged::Engine => env.checks.wrong_state == Some(id) && self.process.has_reported,
                Damaged::Log => self.storage.files().log_corrupt,
            },
            Ending::Failed(_) if self.storage.log.is_powered_off() => {
                return NodeError::Exited(ExitReason::PowerCut);
            }
            Ending::Failed(_) if self.disk_fails => {
                return NodeError::Exited(ExitReason::DiskFailed);
            }
            Ending::Failed(_) => false,
        };
        match is_planned {
            true => NodeError::Exited(ExitReason::Ended(ending)),
            false => NodeError::BrokenInvariant(("ending", format!("node {machine}: {ending:?}"))),
        }
    }
}

impl Process {
    /// Sets the time limits of all requests that the replica receives now.
    fn expect_responses(&mut self, now: Duration) {
        for pending in self.pending.values_mut().rev() {
            if pending.until.is_some() {
                break;
            }
            pending.until = Some(now + pending.timeout + RESPONSE_DELAY_MAX);
        }
    }

    /// Checks that every request receives a response before its time limit.
    fn check_waiting(&self, now: Duration) -> CheckResult {
        let late = |(_, pending): &(&u64, &PendingRequest)| {
            pending.until.is_some_and(|until| until.max(self.blocked_at + RESPONSE_DELAY_MAX) < now)
        };
        let late = self.pending.iter().next().filter(late).map(|(number, _)| number);
        let machine = self.machine;
        ensure!(
            late.is_none(),
            "every_request_ends",
            "n{machine}: request {late:?} has no response"
        );
        Ok(())
    }
}
