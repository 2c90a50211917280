//! Invariants that are checked after every step, one file for each.
//!
//! The checks observe the nodes from outside. They record the log of each node ([`ExpectedLog`])
//! and all committed entries ([`CommittedLog`]), and never ask the tested code. Each check looks
//! only at what the last step has changed, so that it is fast enough to run after every step.

mod acknowledged_writes;
mod applied_is_synced;
mod authorization;
mod backups;
mod batches;
mod command;
mod committed_log;
mod compaction_mark;
mod counts;
mod delete_steps;
mod election_safety;
mod equal_records;
mod exactly_once;
mod expected_log;
mod expected_rules;
mod forget;
mod history_retention;
mod imports;
mod leader_completeness;
mod leases;
mod log_matching;
mod lost_disks;
mod memberships;
mod monotonic_progress;
mod promises_are_synced;
mod queued_deletes;
mod quorum_durability;
mod quotas;
mod replay;
mod state_machine_safety;
mod synced_survives;
mod timeline;
mod watches;

use std::collections::BTreeMap;

use remex_command::{Batch, Index, Membership, NodeId, Op, Proposal, Revision, Term};
use remex_consensus::{Entry, EntryKind, HardState, Leadership, Message, Role};
use remex_engine::Engine;
use remex_state::{AppliedEntry, Change, Retention, State};

pub(crate) use self::acknowledged_writes::AcknowledgedWrites;
pub(crate) use self::backups::ExpectedJob;
pub(crate) use self::batches::check as check_batch;
pub(crate) use self::command::{failure, is_outdated, rejection, results};
pub(crate) use self::committed_log::CommittedLog;
pub(crate) use self::expected_log::{EntryDigest, ExpectedLog};
pub(crate) use self::expected_rules::ExpectedRules;
pub(crate) use self::lost_disks::LostDisks;
pub(crate) use self::memberships::Memberships;
pub(crate) use self::watches::ExpectedWatch;

use self::authorization::Authorization;
use self::backups::Backups;
use self::command::LoggedCommand;
use self::compaction_mark::CompactionMarks;
use self::delete_steps::DeleteSteps;
use self::election_safety::ElectionSafety;
use self::equal_records::EqualRecords;
use self::exactly_once::ExactlyOnce;
use self::forget::Erasures;
use self::history_retention::HistoryRetention;
use self::imports::Imports;
use self::leases::Leases;
use self::log_matching::LogMatching;
use self::monotonic_progress::MonotonicProgress;
use self::queued_deletes::QueuedDeletes;
use self::quotas::Quotas;
use self::replay::Replay;
use self::state_machine_safety::StateMachineSafety;
use crate::client::OpKind;
use crate::coverage::Coverage;
use crate::node_ids::ByNode;
use crate::violation::{BrokenInvariant, CheckResult};

#[derive(Debug, Default)]
pub(crate) struct Checks {
    pub(crate) logs: ByNode<ExpectedLog>,
    pub(crate) committed_log: CommittedLog,
    pub(crate) disks: LostDisks,
    pub(crate) memberships: Memberships,
    elections: ElectionSafety,
    matching: LogMatching,
    state_machine: StateMachineSafety,
    exactly_once: ExactlyOnce,
    progress: MonotonicProgress,
    records: EqualRecords,
    pub(crate) acknowledged: AcknowledgedWrites,
    /// The last entry in any log that changes the membership.
    last_change: Index,
    /// The node whose stored state was changed by a simulated fault.
    pub(crate) wrong_state: Option<NodeId>,
    pub(crate) history: HistoryRetention,
    compaction_marks: CompactionMarks,
    pub(crate) leases: Leases,
    pub(crate) replay: Replay,
    pub(crate) authorization: Authorization,
    pub(crate) backups: Backups,
    quotas: Quotas,
    imports: Imports,
    erasures: Erasures,
    delete_steps: DeleteSteps,
    pub(crate) queued_deletes: QueuedDeletes,
    /// The applied and the flushed entry of each node when its tables were last checked.
    checked_tables: BTreeMap<NodeId, (Index, Index)>,
    /// The proposals that a planted bug has altered, by the request id of the altered copy.
    originals: BTreeMap<String, Proposal>,
}

impl Checks {
    pub(crate) fn new(initial_membership: Membership, retention: Retention) -> Self {
        let nodes = initial_membership.len();
        let memberships = Memberships::new(initial_membership);
        let history = HistoryRetention::new(retention);
        let mut checks = Self { memberships, history, ..Self::default() };
        (0..nodes).for_each(|_| checks.add_node(ExpectedLog::default()));
        checks
    }

    pub(crate) fn add_node(&mut self, log: ExpectedLog) {
        self.logs.push(log);
        self.progress.push();
        self.records.push();
    }

    /// Records that a node has lost its disk. Its entries stay recorded, because acknowledgements
    /// of them may still be in transit.
    pub(crate) fn mark_gone(&mut self, node: NodeId) {
        self.disks.lose(node);
        self.logs[node].is_gone = true;
    }

    /// Checks that a node may delete its data: other voters have a quorum with all entries up to
    /// `commit`.
    pub(crate) fn can_rejoin(
        &self,
        node: NodeId,
        membership: &Membership,
        commit: Index,
    ) -> CheckResult {
        let digest = self.committed_log.get(commit);
        let stores = |other: NodeId| {
            other != node && digest.is_none_or(|digest| self.logs[other].has_synced(commit, digest))
        };
        let is_safe = memberships::has_majority(membership, stores);
        ensure!(is_safe, "rejoin", "node {node} deletes entry {commit} that only a minority has");
        Ok(())
    }

    /// Records that a node uses an older backup of its disk since this start of its process.
    pub(crate) fn old_disk_restored(&mut self, node: NodeId, run: u64) {
        self.disks.restore_old(node, run);
        self.logs[node].is_old = true;
    }

    /// Records that a node will clear its log, because its engine contains all entries up to
    /// `index`.
    pub(crate) fn clearing(&mut self, node: NodeId, index: Index, term: Term) {
        let log = &mut self.logs[node];
        let known = HardState { commit: index, ..log.synced_hard_state };
        log.clearing = Some(match term > known.term {
            true => HardState { term, vote: None, ..known },
            false => known,
        });
    }

    /// Checks the state and the membership of an installed snapshot.
    pub(crate) fn installed(
        &mut self,
        node: NodeId,
        index: Index,
        term: Term,
        state_hash: u64,
        membership: &Membership,
    ) -> CheckResult {
        if self.committed_log.get(index).is_none_or(|digest| digest.term != term) {
            let detail = format!("node {node} installs a snapshot at entry {index} of term {term}");
            return Err(("state_machine_safety", detail));
        }
        self.memberships.check(node, index, membership)?;
        self.wrong_state.take_if(|wrong_state| *wrong_state == node);
        self.state_machine.check_state(node, index, state_hash).map(|_| ())
    }

    /// Records the start of a node that has applied all entries up to `applied`.
    pub(crate) fn started(&mut self, node: NodeId, applied: Index) {
        self.progress.restarted(node, applied);
        self.records.restarted(node);
        self.checked_tables.remove(&node);
        if self.is_alone(node) {
            self.matching.forget_after(self.logs[node].synced_last());
        }
    }

    /// Whether a membership change exists that no node has applied. The change may be in a log or
    /// in a message.
    pub(crate) fn is_changing(&self) -> bool {
        self.last_change > self.state_machine.last()
    }

    /// Whether the node was the only voter at its last applied entry, or at a later committed
    /// entry.
    fn is_alone(&self, node: NodeId) -> bool {
        let (applied, committed) = (self.progress.applied(node), self.committed_log.last());
        self.memberships.is_alone(node, applied, committed)
    }

    /// Checks a write that the consensus core passes to the log.
    pub(crate) fn appended(
        &mut self,
        node: NodeId,
        hard_state: Option<HardState>,
        entries: &[Entry],
    ) -> CheckResult {
        let is_change = |entry: &&Entry| entry.kind == EntryKind::Membership;
        if let Some(change) = entries.iter().rfind(is_change) {
            self.last_change = self.last_change.max(change.index);
        }
        let log = &mut self.logs[node];
        log.append(hard_state, entries)?;
        self.matching.check(node, log, entries)
    }

    pub(crate) fn sending(&self, node: NodeId, message: &Message) -> CheckResult {
        let Message::Raft(raft) = message else { return Ok(()) };
        promises_are_synced::check(node, &self.logs[node], raft.promise())
    }

    /// Records that the oldest `writes` writes of a node are synced.
    pub(crate) fn synced(&mut self, node: NodeId, writes: usize) -> CheckResult {
        quorum_durability::check_sync(node, &self.logs[node], writes, &self.committed_log)?;
        self.logs[node].sync(writes);
        Ok(())
    }

    /// Checks the log of a node after a restart.
    pub(crate) fn recovered(
        &mut self,
        node: NodeId,
        hard_state: HardState,
        first: Index,
        digests: &[EntryDigest],
    ) -> CheckResult {
        let log = &mut self.logs[node];
        log.finish_clearing(first, &self.committed_log);
        if !log.is_old {
            synced_survives::check(node, log, hard_state, first, digests)?;
        }
        log.recover(hard_state, first, digests, &self.committed_log);
        Ok(())
    }

    /// Checks that a leader is the only one in its term, and that its log contains all committed
    /// entries.
    pub(crate) fn leadership(&mut self, node: NodeId, run: u64, now: Leadership) -> CheckResult {
        if now.role != Role::Leader {
            return Ok(());
        }
        let logs = &self.logs;
        let synced = |node: NodeId| logs[node].synced_hard_state;
        self.elections.check((node, run), now.term, synced)?;
        leader_completeness::check(node, &self.logs[node], now.term, &self.committed_log)
    }

    /// Checks an entry before a node applies it.
    pub(crate) fn applying(&mut self, node: NodeId, entry: &Entry, leads: bool) -> CheckResult {
        let digest = EntryDigest::of(entry);
        self.committed(node, entry.index, leads)?;
        applied_is_synced::check(node, &self.logs[node], entry)?;
        state_machine_safety::check_entry(node, &self.committed_log, entry.index, digest)
    }

    /// Checks an entry after a node has applied it. Returns true if no other node has applied the
    /// entry before.
    pub(crate) fn applied(
        &mut self,
        node: NodeId,
        index: Index,
        state_hash: u64,
    ) -> Result<bool, BrokenInvariant> {
        if self.wrong_state == Some(node) {
            return Ok(false);
        }
        self.state_machine.check_state(node, index, state_hash)
    }

    /// Checks the outcomes and the changes of an entry when the first node has applied the entry.
    pub(crate) fn commands_applied(
        &mut self,
        entry: &Entry,
        applied: &AppliedEntry,
        now_us: u64,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let (index, AppliedEntry { receipts, changes, .. }) = (entry.index, applied);
        let mut settings = Vec::new();
        self.replay.start_entry(changes);
        if !entry.data.is_empty() {
            let undecodable = |error| ("codec", format!("entry {index}: {error}"));
            let batch = Batch::decode(entry.data.clone()).map_err(undecodable)?;
            let is_complete =
                batch.commands.iter().map(|it| it.id).eq(receipts.iter().map(|it| it.0));
            ensure!(is_complete, "exactly_once", "{batch:?} has the receipts {receipts:?}");
            self.acknowledged.applied(index, &batch, receipts);
            for (encoded, (id, receipt)) in batch.commands.into_iter().zip(receipts) {
                self.exactly_once.check_id(*id, index)?;
                let proposal =
                    self.original(Proposal::decode(encoded.command).map_err(undecodable)?);
                let rules = self.authorization.rules();
                let user_id = rules.sender(&proposal).map_or(0, |user| rules.id(user));
                let command = LoggedCommand { index, proposal, receipt, user_id };
                self.command_applied(&command, changes, coverage)?;
                if let Some(Op::Settings(changed)) = command.executed() {
                    settings.extend_from_slice(changed);
                }
            }
        }
        self.replay.end_entry(changes)?;
        self.quotas.end_entry(index, &self.replay, self.authorization.rules());
        self.history.dropped(self.imports.overwritten(index).1);
        self.history.applied(index, applied.revision, &settings, now_us);
        self.leases.applied(applied, now_us)
    }

    /// Checks and replays one command. `changes` are those of its whole entry.
    fn command_applied(
        &mut self,
        command: &LoggedCommand<'_>,
        changes: &[Change],
        coverage: &mut Coverage,
    ) -> CheckResult {
        if !self.authorization.applied(command, coverage)? {
            return Ok(());
        }
        let (op, replay) = (&command.proposal.op, &mut self.replay);
        coverage.ops[OpKind::of(op) as usize] += u64::from(command.executed().is_some());
        match op {
            Op::DeleteStep { step, writes } => {
                return self.delete_steps.applied(command, step, writes, replay, coverage);
            }
            Op::QueueDelete(range) => return self.queued_deletes.queued(command, range, replay),
            Op::ContinueDelete { keys_max } => {
                return self.queued_deletes.continued(command, *keys_max, replay, coverage);
            }
            _ => {}
        }
        self.exactly_once.check(command, coverage)?;
        self.compaction_marks.applied(command, coverage)?;
        self.backups.applied(command, coverage)?;
        self.quotas.applied(command, replay, self.authorization.rules(), coverage)?;
        match command.executed() {
            None => Ok(()),
            Some(Op::Import(import)) => {
                self.imports.applied(command, import, changes, replay, coverage)
            }
            Some(Op::Forget(key)) => {
                self.erasures.applied(command.index, key, replay, coverage);
                replay.apply(command)
            }
            Some(_) => replay.apply(command),
        }
    }

    /// Keeps a proposal that a planted bug alters. Returns the request id for the altered copy.
    pub(crate) fn keep_original(&mut self, proposal: Proposal) -> String {
        let request_id = self.originals.len().to_string();
        self.originals.insert(request_id.clone(), proposal);
        request_id
    }

    fn original(&self, logged: Proposal) -> Proposal {
        let original = logged.origin.as_ref().and_then(|it| self.originals.get(&it.request_id));
        original.cloned().unwrap_or(logged)
    }

    /// Checks the keys and the other tables of a node, after its start and after each turn.
    pub(crate) fn check_state<E: Engine>(&mut self, node: NodeId, state: &State<E>) -> CheckResult {
        self.records.check(node, state, self.imports.overwritten(state.applied()).0)?;
        // The checks do not record the entries that a node with a wrong state applies first.
        if self.wrong_state == Some(node) {
            return Ok(());
        }
        self.compaction_marks.check(node, state)?;
        self.history.check(node, state)?;
        let position = (state.applied(), state.durable());
        if self.checked_tables.insert(node, position) == Some(position) {
            return Ok(());
        }
        self.authorization.check(node, state)?;
        self.quotas.check(node, state)?;
        self.imports.check(node, state)?;
        self.backups.check(node, state)?;
        self.queued_deletes.check(node, state)?;
        self.erasures.check(node, state)?;
        counts::check(node, state)
    }

    /// Checks the committed entries of a node, and that its progress never goes back.
    pub(crate) fn turn_ended(
        &mut self,
        node: NodeId,
        now: NodeProgress,
        leads: bool,
    ) -> CheckResult {
        self.committed(node, now.commit, leads)?;
        self.progress.check(node, now)
    }

    /// Records the commit index of a node, and checks that a quorum has synced the committed
    /// entries. A leader uses the last membership that it has applied. If a follower is the first
    /// to report a committed entry, the former leader has crashed. That leader may have used the
    /// membership before the last change.
    fn committed(&mut self, node: NodeId, commit: Index, leads: bool) -> CheckResult {
        let mut since = self.progress.applied(node);
        if !leads {
            since = self.memberships.change_before(since);
        }
        let memberships = &self.memberships;
        let term = self.logs[node].synced_hard_state.term;
        self.committed_log.extend((node, term), &self.logs[node], commit, |index, digest| {
            quorum_durability::check_commit(index, digest, &self.logs, memberships, since)
        })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeProgress {
    pub(crate) term: Term,
    pub(crate) commit: Index,
    pub(crate) applied: Index,
    pub(crate) revision: Revision,
}
