//! Starts a node: recovers its log and state, and creates the replica.

use std::sync::{Arc, RwLock};
use std::time::Duration;

use remex_consensus::{Config, Core, CoreBug, InitialState};
use remex_engine::Engine as _;
use remex_log::memory_disk::MemoryDisk;
use remex_log::{Log, LogError, OpenError, Options, Owner};
use remex_model::{ClusterId, Index, Membership, NodeId};
use remex_replica::{
    Damaged, Ending, Installation, LogFit, LogWriter, Recovery, RecoveryError, RecoveryOptions,
    Replica, Settings, Vitals, empty_log, entry_from_log, hard_state_from_log,
};

use super::clock::Clock;
use super::process::Process;
use super::running::{Running, TICK};
use super::{ExitReason, Node, SimulatedStorage, hub};
use crate::checks::EntryDigest;
use crate::environment::Environment;
use crate::planted_bug::PlantedBug;
use crate::violation::NodeError;

pub(crate) const CLUSTER: ClusterId = ClusterId(1);

/// A power failure interrupts a recovery before this many changes to the disk.
const CHANGES_MAX: u64 = 12;

/// Number of durable steps in the installation of a snapshot, without those of the log.
const INSTALL_STEPS: u64 = 4;

impl Node {
    /// Starts the process.
    pub(crate) fn start(&mut self, id: NodeId, env: &mut Environment) -> Result<(), NodeError> {
        self.runs += 1;
        env.trace.record([7, self.machine as u64, self.runs]);
        if self.rng.chance(env.settings.disk.power_cut_in_recovery) {
            self.storage.log.cut_power_at(self.rng.between(1, CHANGES_MAX));
        }
        let run_id = match env.bug {
            Some(PlantedBug::RunIdReused) => self.machine as u64 + 1,
            Some(_) | None => self.rng.number(),
        };
        let (recovery, mut start) = self.recover(id, run_id, env)?;
        let mut config = Config { id, run_id, ..env.settings.core.clone() };
        apply_start_bugs(env.bug, &mut config, &mut start);
        let core = Core::new(config, start)
            .map_err(|error| ("start", format!("node {}: {error}", self.machine)))?;
        self.has_log = true;
        let machine = self.machine;
        env.checks.started(id, core.applied());
        env.checks.check_state(id, &recovery.state)?;
        env.print(|| format!("n{machine} STARTS as {id}: {core:?}"));
        self.run_process(id, run_id, core, recovery, env);
        Ok(())
    }

    /// Recovers the log and the state. The power may fail at any step.
    fn recover(
        &mut self,
        id: NodeId,
        run_id: u64,
        env: &mut Environment,
    ) -> Result<(Recovery<SimulatedStorage>, InitialState), NodeError> {
        let storage = self.storage.clone();
        {
            let (cut, mut files) = (env.settings.disk.power_cut_in_recovery, storage.files());
            let steps = if files.snapshot.is_some() { INSTALL_STEPS } else { 0 };
            (files.steps_left, files.is_cut) = ((0..steps).find(|_| self.rng.chance(cut)), false);
            files.bug = env.bug;
            let has_wrong_members = env.bug == Some(PlantedBug::SnapshotOfOtherMembers);
            files.wrong_members = has_wrong_members.then(|| env.initial_membership.clone());
        }
        let engine_bytes = storage.files().engine.disk_bytes();
        let opened = Recovery::open(&storage, self.recovery_options(id, run_id, env));
        if matches!(&opened, Err(RecoveryError::Snapshot(error)) if error.is_full()) {
            env.coverage.installs_without_space += 1;
            let is_kept = storage.files().engine.disk_bytes() == engine_bytes;
            ensure!(is_kept, "snapshot_space", "node {id} has lost its engine on a full disk");
        }
        let mut recovery = opened.map_err(|error| self.classify_recovery_error(&error, env))?;
        let recovered = &recovery.log_end;
        env.coverage.torn_tails += u64::from(recovered.truncated_tail.is_some());
        env.coverage.tails_rewritten += u64::from(recovered.rewritten_bytes > 0);
        self.check_recovered_log(id, &recovery.log, env)?;
        let clears_log = self.check_installation(id, &mut recovery, env)?;
        let finished = recovery.finish(&storage);
        if clears_log && !matches!(finished, Err(RecoveryError::Write(_))) {
            let log = &recovery.log;
            let hard_state = hard_state_from_log(log.hard_state());
            env.checks.recovered(id, hard_state, Index(log.first_index()), &[])?;
        }
        let start = finished.map_err(|error| self.classify_recovery_error(&error, env))?;
        Ok((recovery, start))
    }

    /// Checks a snapshot that was just installed. Returns whether the log will be cleared because
    /// the snapshot replaces it.
    fn check_installation(
        &mut self,
        id: NodeId,
        recovery: &mut Recovery<SimulatedStorage>,
        env: &mut Environment,
    ) -> Result<bool, NodeError> {
        let state = &recovery.state;
        let (applied, term) = (state.applied(), state.applied_term());
        let is_installed = matches!(recovery.installation, Installation::Done(_));
        if is_installed {
            env.coverage.snapshots_installed += 1;
            env.coverage.watches_across_snapshots +=
                self.hub.as_ref().map_or(0, |hub| hub.watchers());
            env.checks.installed(id, applied, term, state.hash(), &state.membership())?;
        }
        let clears_log = recovery.log_fit().is_ok_and(|fit| fit == LogFit::Superseded);
        let forgets = is_installed && env.bug == Some(PlantedBug::SnapshotForgetsTail);
        if (clears_log || forgets) && self.has_log {
            env.checks.clearing(id, applied, term);
            env.coverage.logs_cleared += 1;
        }
        if forgets {
            let emptied = empty_log(&mut recovery.log, applied, term);
            emptied.map_err(|error| ("log", error.to_string()))?;
        }
        Ok(clears_log || forgets)
    }

    /// Checks that the recovered log contains all synced entries.
    fn check_recovered_log(
        &mut self,
        id: NodeId,
        log: &Log<MemoryDisk>,
        env: &mut Environment,
    ) -> Result<(), NodeError> {
        let first = log.first_index();
        let read = match log.read(first, log.last_index() + 1, usize::MAX) {
            Ok(read) => read,
            Err(error) => {
                let corrupt = error.is_damage() && self.storage.files().log_corrupt;
                return Err(self.classify_start_error(
                    corrupt.then_some(ExitReason::damaged(Damaged::Log)),
                    &error,
                ));
            }
        };
        if self.has_log {
            let entries = read.into_iter().map(entry_from_log);
            let digests = entries.map(|entry| entry.map(|entry| EntryDigest::of(&entry)));
            let digests: Vec<EntryDigest> =
                digests.collect::<Result<_, _>>().map_err(|error| ("log", error.to_string()))?;
            let hard_state = hard_state_from_log(log.hard_state());
            env.checks.recovered(id, hard_state, Index(first), &digests)?;
        }
        Ok(())
    }

    fn run_process(
        &mut self,
        id: NodeId,
        run_id: u64,
        core: Core,
        recovery: Recovery<SimulatedStorage>,
        env: &mut Environment,
    ) {
        let Recovery { engine, state, log, .. } = recovery;
        let mut vitals = Vitals { marks: self.saved_marks[0].clone(), ..Vitals::default() };
        if !core.membership().is_empty() {
            vitals.marks.keep_members(core.membership());
        }
        let hub = Arc::clone(self.hub.get_or_insert_with(|| hub::create(env)));
        let revision = state.revision();
        hub.restart(revision);
        hub::schedule(&hub, self.machine, env);
        let state = Arc::new(RwLock::new(state));
        let process = Process {
            machine: self.machine,
            id,
            run: self.runs,
            leadership: core.leadership(),
            membership: Arc::clone(core.membership()),
            log_extent: (Index(log.first_index()), log.disk_bytes()),
            applied_before: self.applied_before,
            disk_full: self.storage.files().is_full,
            revision,
            vitals,
            ..Process::default()
        };
        let disk = &env.settings.disk;
        let settings = Settings {
            node: id,
            run_id,
            tick: TICK,
            buffer_bytes_max: disk.buffer_bytes.saturating_mul(3),
            segment_bytes: disk.segment_bytes,
            log_keep_bytes: env.settings.keep_bytes,
        };
        let running = Running {
            replica: Replica::new(core, engine, Arc::clone(&state), settings, Duration::ZERO),
            process,
            hub,
            state,
            // The simulated clock runs up to two percent too fast or too slow.
            clock: Clock::new(env.now_us, env.rng.between(980, 1_020)),
            spare_inputs: Vec::new(),
            storage: self.storage.clone(),
            writer: LogWriter::new(log),
            writing: Vec::new(),
            ticks: 0,
            slow_until_us: 0,
            hangs_until_us: 0,
            disk_fails: false,
        };
        running.schedule_tick(env);
        running.schedule_busy_signal(env);
        self.running = Some(Box::new(running));
    }

    fn recovery_options(&mut self, id: NodeId, run_id: u64, env: &Environment) -> RecoveryOptions {
        let is_founder = id.get() <= env.settings.initial_nodes as u64;
        RecoveryOptions {
            cluster: CLUSTER,
            founded: is_founder.then(|| env.initial_membership.clone()),
            has_log: self.has_log,
            state: remex_state::Options {
                buffer_bytes_max: env.settings.disk.buffer_bytes,
                retention: env.settings.retention,
                run_id: Some(run_id),
                // A simulated store has few keys.
                bucket_keys: std::num::NonZeroU64::new(1 + run_id % 2),
                ..remex_state::Options::default()
            },
            log: self.log_options(id, env),
        }
    }

    pub(super) fn log_options(&mut self, id: NodeId, env: &Environment) -> Options {
        let owner = Owner { cluster: CLUSTER.get(), node: id.get() };
        let mut options = Options::new(owner, self.rng.number());
        options.segment_bytes = env.settings.disk.segment_bytes;
        options
    }

    /// Returns the planned exit that explains a recovery error, or a violation.
    pub(super) fn classify_recovery_error(
        &mut self,
        error: &RecoveryError,
        env: &mut Environment,
    ) -> NodeError {
        let files = self.storage.files();
        let power_failed = match error {
            RecoveryError::Snapshot(_) => files.is_cut,
            RecoveryError::Directory(_)
            | RecoveryError::Log(OpenError::Io(_) | OpenError::Read(_))
            | RecoveryError::Write(LogError::Io(_) | LogError::Poisoned) => {
                self.storage.log.is_powered_off()
            }
            _ => false,
        };
        let is_planned = |ending: &Ending| match ending {
            Ending::Damaged(damage) if damage.part == Damaged::Log => files.log_corrupt,
            Ending::Damaged(_) => files.engine_corrupt,
            _ => true,
        };
        let planned = if power_failed {
            env.coverage.crashes_in_install += u64::from(files.is_cut);
            env.coverage.crashes_in_recovery += 1;
            Some(ExitReason::PowerCut)
        } else if error.is_full() && files.is_full {
            Some(ExitReason::DiskFull)
        } else {
            error.ending("").filter(is_planned).map(ExitReason::Ended)
        };
        drop(files);
        self.classify_start_error(planned, error)
    }

    /// Ends a start that failed because of a planned fault. All other failures are violations.
    pub(super) fn classify_start_error(
        &mut self,
        planned: Option<ExitReason>,
        error: &dyn std::error::Error,
    ) -> NodeError {
        match planned {
            Some(reason) => {
                self.keep_durable_data(&reason);
                NodeError::Exited(reason)
            }
            None => NodeError::BrokenInvariant(("log", format!("node {}: {error}", self.machine))),
        }
    }
}

/// Simulates known bugs of the recovery, to test whether the checks of the simulator find them.
fn apply_start_bugs(bug: Option<PlantedBug>, config: &mut Config, start: &mut InitialState) {
    config.bug = match bug {
        Some(PlantedBug::OutdatedUpdateAccepted) => Some(CoreBug::OutdatedUpdateAccepted),
        Some(PlantedBug::FalseAckBelieved) => Some(CoreBug::FalseAckBelieved),
        Some(PlantedBug::ReadAtLeaderCommit) => Some(CoreBug::ReadAtLeaderCommit),
        Some(PlantedBug::AnnouncedBeforeSync) => Some(CoreBug::AnnouncedBeforeSync),
        Some(PlantedBug::OldTermCommittedEarly) => Some(CoreBug::OldTermCommittedEarly),
        Some(PlantedBug::ShortcutDuringChange) => Some(CoreBug::ShortcutDuringChange),
        Some(_) | None => None,
    };
    if bug == Some(PlantedBug::HungLeaderStays) {
        config.hung_disk_timeouts = u64::MAX;
    }
    if bug == Some(PlantedBug::CutOffLeaderStays) {
        config.stalled_link_timeouts = u64::MAX;
    }
    if bug == Some(PlantedBug::TailCutTooFar) {
        start.entries.pop();
        let last = start.entries.last().map_or(start.applied, |entry| entry.index);
        start.terms.retain(|&(first, _)| first <= last);
    }
    if bug == Some(PlantedBug::LearnerCounts) {
        let all = start.membership.members().map(|(member, _)| member.clone());
        start.membership = Membership::initial(all.collect::<Vec<_>>());
    }
}
