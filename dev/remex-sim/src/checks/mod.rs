//! Invariants that are checked after every step, one file for each.
//!
//! The checks observe the nodes from outside. They record the log of each node ([`ExpectedLog`])
//! and all committed entries ([`CommittedLog`]), and never ask the tested code. Each check looks
//! only at what the last step has changed, so that it is fast enough to run after every step.

mod acknowledged_writes;
mod applied_is_synced;
mod batches;
mod committed_log;
mod compaction_mark;
mod election_safety;
mod equal_records;
mod exactly_once;
mod expected_log;
mod history_retention;
mod leader_completeness;
mod leases;
mod log_matching;
mod lost_disks;
mod memberships;
mod monotonic_progress;
mod promises_are_synced;
mod quorum_durability;
mod replay;
mod state_machine_safety;
mod synced_survives;
mod watches;

use remex_consensus::{Entry, EntryKind, HardState, Leadership, Message, Role};
use remex_model::{Batch, Index, Membership, NodeId, Revision, Term};
use remex_state::{Applied, Retention};

pub(crate) use self::acknowledged_writes::AcknowledgedWrites;
pub(crate) use self::batches::check as check_batch;
pub(crate) use self::committed_log::CommittedLog;
pub(crate) use self::compaction_mark::compaction;
pub(crate) use self::exactly_once::is_outdated;
pub(crate) use self::expected_log::{EntryDigest, ExpectedLog};
pub(crate) use self::lost_disks::LostDisks;
pub(crate) use self::memberships::Memberships;
pub(crate) use self::watches::ExpectedWatch;

use self::compaction_mark::CompactionMarks;
use self::election_safety::ElectionSafety;
use self::equal_records::EqualRecords;
use self::exactly_once::ExactlyOnce;
use self::history_retention::HistoryRetention;
use self::leases::Leases;
use self::log_matching::LogMatching;
use self::monotonic_progress::MonotonicProgress;
use self::replay::Replay;
use self::state_machine_safety::StateMachineSafety;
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
    pub(crate) records: EqualRecords,
    pub(crate) acknowledged: AcknowledgedWrites,
    /// The last entry in any log that changes the membership.
    last_change: Index,
    /// The node whose stored state was changed by a simulated fault.
    pub(crate) wrong_state: Option<NodeId>,
    pub(crate) history: HistoryRetention,
    pub(crate) compaction_marks: CompactionMarks,
    pub(crate) leases: Leases,
    pub(crate) replay: Replay,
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
        applied: &Applied,
        now_us: u64,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let (index, outcomes) = (entry.index, &applied.outcomes);
        let mut executed = Vec::new();
        if !entry.data.is_empty() {
            let batch = Batch::decode(entry.data.clone())
                .map_err(|error| ("codec", format!("entry {index}: {error}")))?;
            self.acknowledged.applied(index, &batch, outcomes);
            self.compaction_marks.applied(index, &batch, outcomes, coverage)?;
            executed = self.exactly_once.check(index, batch, outcomes, coverage)?;
        }
        self.replay.check(&executed, &applied.changes)?;
        let writes = executed.iter().flat_map(|(writes, _)| writes);
        self.history.applied(index, applied.revision, writes, now_us);
        self.leases.applied(applied, now_us)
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
