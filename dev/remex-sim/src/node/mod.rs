//! A simulated node: a machine with its disk and clock, and the replica that runs on it.
//!
//! A crash keeps only the data that a real disk would keep. Snapshots are created, transferred and
//! installed in the same durable steps as in the product, and a crash can happen between any two
//! steps.

mod altered_proposals;
mod busy;
mod clock;
mod disk_faults;
mod engine;
mod exit;
mod false_reports;
mod host;
mod hub;
mod log;
mod peers;
mod process;
mod running;
mod snapshot;
mod snapshot_space;
mod start;
mod storage;

use std::sync::Arc;

use remex_consensus::{Marks, Message};
use remex_model::{Index, MemberChange, NodeId};
use remex_replica::{Input, PeerRefusal, Step, StorageJob, VITALS_TAG};

use self::disk_faults::Backup;
use self::engine::SimulatedEngine;
pub(crate) use self::exit::ExitReason;
pub(crate) use self::hub::{Flag, Hub};
pub(crate) use self::running::{Running, TICK_US};
pub(crate) use self::start::CLUSTER;
pub(crate) use self::storage::SimulatedStorage;

use crate::codec;
use crate::environment::Environment;
use crate::network::Packet;
use crate::rng::Rng;
use crate::violation::NodeError;

pub(crate) type NodeInput = Input<SimulatedStorage, process::Requester>;

#[derive(Debug)]
pub(crate) enum NodeEvent {
    /// The replica may have a timer that is due.
    Tick,
    /// The replica processes its waiting inputs.
    Turn,
    /// The thread for signs of life looks at the driver.
    BusySignal,
    /// The log thread has completed its requests.
    LogWritten,
    /// The replica receives an input, such as a Raft message.
    Input(Box<NodeInput>),
    /// A peer has permanently refused the connection of this process.
    Refused { by: NodeId, refusal: PeerRefusal },
    /// A faulty member reports something that it cannot know.
    FalseReport,
    /// The node proposes a membership change that it has prepared earlier.
    LateChange(Box<MemberChange>),
    /// The process ends.
    Exit(ExitReason),
    /// A storage job of the replica ends.
    Storage(Box<StorageJob<SimulatedStorage>>),
}

/// A machine and its node, running or not.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) machine: usize,
    /// What the node does while its replica does not run.
    pub(crate) step: Step,
    /// Number of scheduled steps of the node, such as a restart or a repair. Only the last
    /// scheduled step is carried out.
    pub(crate) scheduled: u64,
    storage: SimulatedStorage,
    /// A backup of the disk, made by the current node.
    backup: Option<Backup>,
    /// The current and the previous file in which the node saves the last known log positions of
    /// other members.
    saved_marks: [Marks; 2],
    /// Whether the node had a log before. If so, an empty log means lost data.
    has_log: bool,
    rng: Rng,
    /// Number of times that the process was started.
    pub(crate) runs: u64,
    /// Difference between the wall clock and the real time, in milliseconds.
    pub(crate) clock_ahead_ms: u64,
    /// Whether a snapshot transfer was interrupted after the last received part.
    pub(crate) fetch_interrupted: bool,
    /// The last log entry that was applied before the last restart.
    applied_before: Index,
    /// The last entry that the engine contained when the process last ended.
    durable_before: Index,
    /// The watch hub of the process. It outlasts the installation of a snapshot and a repair.
    pub(crate) hub: Option<Arc<Hub>>,
    running: Option<Box<Running>>,
}

impl Node {
    pub(crate) fn new(machine: usize, has_engine_files: bool, mut rng: Rng) -> Self {
        Self {
            machine,
            step: Step::Run,
            scheduled: 0,
            storage: SimulatedStorage::empty(SimulatedEngine::new(has_engine_files), &mut rng),
            backup: None,
            saved_marks: Default::default(),
            has_log: false,
            runs: 0,
            clock_ahead_ms: rng.between(0, 10_000),
            fetch_interrupted: false,
            applied_before: Index(0),
            durable_before: Index(0),
            hub: None,
            running: None,
            rng,
        }
    }

    /// Returns the running process, but only if `run` is its number. Each start of the node's
    /// process gets the next number.
    pub(crate) fn in_run(&mut self, run: u64) -> Option<&mut Running> {
        self.running.as_deref_mut().filter(|running| running.process.run == run)
    }

    /// Whether the process with this number has ended.
    pub(crate) fn has_ended(&self, run: u64) -> bool {
        self.runs > run || (self.runs == run && self.running.is_none())
    }

    /// Returns the last log entry that the engine contains.
    pub(crate) fn durable(&self) -> Index {
        self.running.as_ref().map_or(self.durable_before, |running| running.state().durable())
    }

    /// Whether the node is fetching a snapshot, or has not installed a fetched snapshot yet.
    pub(crate) fn has_snapshot(&self) -> bool {
        self.storage.files().snapshot.is_some()
            || self.running().is_some_and(|it| it.process.snapshot_fetch.is_some())
    }

    pub(crate) fn running(&self) -> Option<&Running> {
        self.running.as_deref()
    }

    pub(crate) fn running_mut(&mut self) -> Option<&mut Running> {
        self.running.as_deref_mut()
    }

    /// Handles an event inside this node.
    pub(crate) fn handle_event(
        &mut self,
        event: NodeEvent,
        env: &mut Environment,
    ) -> Result<(), NodeError> {
        let Some(running) = &mut self.running else { return Ok(()) };
        let wall_ms = env.now_us / 1000 + self.clock_ahead_ms;
        let ticks = running.ticks;
        match event {
            NodeEvent::Tick => running.tick(wall_ms, env)?,
            NodeEvent::Turn => running.turn(wall_ms, env)?,
            NodeEvent::BusySignal => running.announce_if_busy(env),
            NodeEvent::LogWritten => running.log_written(env)?,
            NodeEvent::Storage(job) => running.run_job(*job, env)?,
            NodeEvent::Input(input) => running.process.push_input(*input, env),
            NodeEvent::Refused { by, refusal } => running.refused(by, refusal, env)?,
            NodeEvent::FalseReport => running.receive_false_report(env)?,
            NodeEvent::LateChange(change) => running.change(vec![*change], false, env),
            // Cancels power failures that were planned before the random faults ended.
            NodeEvent::Exit(ExitReason::PowerCut) if env.faults_ended => {}
            NodeEvent::Exit(reason) => return Err(NodeError::Exited(reason)),
        }
        if running.ticks > ticks && running.ticks.is_multiple_of(env.settings.save_marks_ticks) {
            let before =
                std::mem::replace(&mut self.saved_marks[0], running.process.vitals.marks.clone());
            self.saved_marks[1] = before;
        }
        Ok(())
    }

    /// Handles a message from a connected peer.
    pub(crate) fn receive(
        &mut self,
        packet: Packet,
        env: &mut Environment,
    ) -> Result<(), NodeError> {
        let from = packet.sender;
        let Some(running) = self.running.as_mut().filter(|it| it.process.id == packet.receiver)
        else {
            return Ok(());
        };
        if packet.bytes.first() == Some(&VITALS_TAG) {
            return Ok(running.receive_vitals(from, &packet.bytes, env)?);
        }
        let message = codec::decode(&packet.bytes, Message::decode)?;
        env.checks.disks.check_message(from, packet.run, &message)?;
        running.process.last_heard.insert(from, running.ticks);
        running.process.push_input(Input::Message { from, message }, env);
        Ok(())
    }
}
