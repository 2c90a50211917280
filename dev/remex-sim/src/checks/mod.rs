//! Invariants that are checked after every step of the simulator, one file for each.
//!
//! The checks record the log of each node ([`ExpectedLog`]) and all committed entries ([`CommittedLog`]) from outside, and never
//! ask the tested code. Each check looks only at what the last step has changed, so that it is fast enough to run after every step.
//!
//! A simulated node reports each event to [`Checks`], which passes it to the checks that it concerns. For one entry, these
//! are in order:
//!
//! | method | event | invariants |
//! |---|---|---|
//! | `appended`, `synced` | the entry is written to a log | logs match, and no committed entry is replaced |
//! | `sending` | a message leaves a node | a vote or an acknowledgement is synced first |
//! | `applying` | a node is about to apply the entry | a quorum has synced it, and all nodes apply the same one |
//! | `applied` | a node has applied it | all nodes have the same state hash |
//! | `commands_applied` | the first node has applied it | its results equal those of a simple model, the *replay* |
//! | `check_state`, `turn_ended` | a turn ends | the tables match the model, and no progress is lost |
//!
//! A check returns the name of the broken invariant and a description. A *planted bug* is a deliberate defect, which shows
//! that the checks can fail.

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
mod results;
mod state_machine_safety;
mod synced_survives;
mod timeline;
mod watches;

use std::collections::BTreeMap;

use remex_command::{Index, Membership, NodeId, Proposal, Revision, Term};
use remex_consensus::{Entry, EntryKind, HardState, Leadership, Message, Promise, Role};
use remex_engine::Engine;
use remex_state::{Retention, State};

pub(crate) use self::acknowledged_writes::AcknowledgedWrites;
use self::authorization::Authorization;
use self::backups::Backups;
pub(crate) use self::backups::ExpectedJob;
pub(crate) use self::batches::check as check_batch;
pub(crate) use self::command::{failure, is_outdated, rejection, results};
pub(crate) use self::committed_log::CommittedLog;
use self::compaction_mark::CompactionMarks;
use self::delete_steps::DeleteSteps;
use self::election_safety::ElectionSafety;
use self::equal_records::EqualRecords;
use self::exactly_once::ExactlyOnce;
pub(crate) use self::expected_log::{EntryDigest, ExpectedLog};
pub(crate) use self::expected_rules::ExpectedRules;
use self::forget::Erasures;
use self::history_retention::HistoryRetention;
use self::imports::Imports;
use self::leases::Leases;
use self::log_matching::LogMatching;
pub(crate) use self::lost_disks::LostDisks;
pub(crate) use self::memberships::Memberships;
use self::monotonic_progress::MonotonicProgress;
use self::queued_deletes::QueuedDeletes;
use self::quorum_durability::LoggedChanges;
use self::quotas::Quotas;
use self::replay::Replay;
use self::state_machine_safety::StateMachineSafety;
pub(crate) use self::watches::ExpectedWatch;
use crate::node_ids::ByNode;
use crate::violation::{BrokenInvariant, CheckResult};

/// The state of all checks. The file of each type explains its invariant.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    // What the checks know about the logs and the members.
    pub(crate) logs: ByNode<ExpectedLog>,
    pub(crate) committed_log: CommittedLog,
    pub(crate) disks: LostDisks,
    pub(crate) memberships: Memberships,

    // The invariants of Raft and of replication.
    elections: ElectionSafety,
    matching: LogMatching,
    state_machine: StateMachineSafety,
    exactly_once: ExactlyOnce,
    progress: MonotonicProgress,
    records: EqualRecords,
    pub(crate) acknowledged: AcknowledgedWrites,
    /// The last entry in any log that changes the membership.
    last_change: Index,
    logged_changes: LoggedChanges,
    /// The node whose stored state was changed by a simulated fault.
    pub(crate) wrong_state: Option<NodeId>,

    // The models of what the commands do.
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
    checked_tables: BTreeMap<NodeId, StatePosition>,
    /// The proposals that a planted bug has altered, by the request id of the altered copy.
    originals: BTreeMap<String, Proposal>,
}

/// The tables of a node change only if one of these does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct StatePosition {
    applied: Index,
    flushed: Index,
}

impl Checks {
    pub(crate) fn new(initial_membership: Membership, retention: Retention) -> Self {
        let nodes = initial_membership.len();
        let memberships = Memberships::new(initial_membership);
        let history = HistoryRetention::new(retention);
        let mut checks = Self { memberships, history, ..Self::default() };
        for _ in 0..nodes {
            checks.add_node(ExpectedLog::default());
        }
        checks
    }

    pub(crate) fn add_node(&mut self, log: ExpectedLog) {
        self.logs.push(log);
        self.progress.push();
        self.records.push();
    }

    /// Records that a node has lost its disk. Its entries stay recorded, because acknowledgements of them may still be in transit.
    pub(crate) fn mark_gone(&mut self, node: NodeId) {
        self.disks.lose(node);
        self.logs[node].is_gone = true;
    }

    /// Checks that a node may delete its data: other voters have a quorum with all entries up to `commit`.
    pub(crate) fn can_rejoin(
        &self,
        node: NodeId,
        membership: &Membership,
        commit: Index,
    ) -> CheckResult {
        let digest = self.committed_log.get(commit);
        // An entry that is not known to be committed cannot be lost, so any other node counts then.
        let keeps_entries = |other: NodeId| {
            other != node && digest.is_none_or(|digest| self.logs[other].has_synced(commit, digest))
        };
        let is_safe = memberships::has_majority(membership, keeps_entries);
        ensure!(is_safe, "rejoin", "node {node} deletes entry {commit} that only a minority has");
        Ok(())
    }

    /// Records that a node uses an older backup of its disk since `run`, which identifies one start of its process.
    pub(crate) fn old_disk_restored(&mut self, node: NodeId, run: u64) {
        self.disks.restore_old(node, run);
        self.logs[node].is_old = true;
    }

    /// Records that a node will clear its log, because its engine contains all entries up to `index`.
    pub(crate) fn clearing(&mut self, node: NodeId, index: Index, term: Term) {
        let log = &mut self.logs[node];
        let mut expected = HardState { commit: index, ..log.synced_hard_state };
        // The node keeps its vote, unless the snapshot comes from a later term.
        if term > expected.term {
            expected.term = term;
            expected.vote = None;
        }
        log.clearing = Some(expected);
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
        let is_committed = self.committed_log.get(index).is_some_and(|digest| digest.term == term);
        if !is_committed {
            let detail = format!("node {node} installs a snapshot at entry {index} of term {term}");
            return Err(("state_machine_safety", detail));
        }
        self.memberships.check(node, index, membership)?;
        // The snapshot has repaired a state that a fault had changed.
        if self.wrong_state == Some(node) {
            self.wrong_state = None;
        }
        self.state_machine.check_state(node, index, state_hash)?;
        Ok(())
    }

    /// Records the start of a node that has applied all entries up to `applied`.
    pub(crate) fn started(&mut self, node: NodeId, applied: Index) {
        self.progress.restarted(node, applied);
        self.records.restarted(node);
        self.checked_tables.remove(&node);
        // No other node has seen the entries that the only voter has lost, so it may create others in their place.
        if self.is_alone(node) {
            self.matching.forget_after(self.logs[node].synced_last());
        }
    }

    /// Whether a membership change exists that no node has applied. The change may be in a log or in a message.
    pub(crate) fn is_changing(&self) -> bool {
        self.last_change > self.state_machine.last()
    }

    /// Whether the node was the only voter at its last applied entry, or at a later committed entry.
    fn is_alone(&self, node: NodeId) -> bool {
        let applied = self.progress.applied(node);
        self.memberships.is_alone(node, applied, self.committed_log.last())
    }

    /// Checks a write that the consensus core passes to the log.
    pub(crate) fn appended(
        &mut self,
        node: NodeId,
        hard_state: Option<HardState>,
        entries: &[Entry],
    ) -> CheckResult {
        let is_change = |entry: &&Entry| entry.kind == EntryKind::Membership;
        for change in entries.iter().filter(is_change) {
            self.logged_changes.record(change);
            self.last_change = self.last_change.max(change.index);
        }
        let log = &mut self.logs[node];
        log.append(hard_state, entries)?;
        self.matching.check(node, log, entries)
    }

    /// Checks that a node has synced what its message promises.
    pub(crate) fn sending(&self, node: NodeId, message: &Message) -> CheckResult {
        let promise = match message {
            Message::Raft(raft) => raft.promise(),
            &Message::Synced { term, index } => Promise::Entries { term, last: index },
            _ => Promise::Nothing,
        };
        promises_are_synced::check(node, &self.logs[node], promise)
    }

    /// Records that the oldest `writes` writes of a node are synced.
    pub(crate) fn synced(&mut self, node: NodeId, writes: usize) -> CheckResult {
        quorum_durability::check_sync(node, &self.logs[node], writes, &self.committed_log)?;
        self.logs[node].sync(writes);
        Ok(())
    }

    /// Checks the log of a node after a restart. It begins at `first`. The hard state is the term, the vote and the commit index.
    pub(crate) fn recovered(
        &mut self,
        node: NodeId,
        hard_state: HardState,
        first: Index,
        digests: &[EntryDigest],
    ) -> CheckResult {
        let log = &mut self.logs[node];
        log.finish_clearing(first, &self.committed_log);
        // A disk that was restored from an old backup has lost synced data on purpose.
        if !log.is_old {
            synced_survives::check(node, log, hard_state, first, digests)?;
        }
        log.recover(hard_state, first, digests, &self.committed_log);
        Ok(())
    }

    /// Checks that a leader is the only one in its term, and that its log contains all committed entries.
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

    /// Checks an entry after a node has applied it. Returns true if no other node has applied the entry before.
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

    /// Checks the keys and the other tables of a node, after its start and after each turn.
    pub(crate) fn check_state<E: Engine>(&mut self, node: NodeId, state: &State<E>) -> CheckResult {
        let (overwritten_at, _) = self.imports.overwritten(state.applied());
        self.records.check(node, state, overwritten_at)?;
        // The checks do not record the entries that a node with a wrong state applies first.
        if self.wrong_state == Some(node) {
            return Ok(());
        }
        self.compaction_marks.check(node, state)?;
        self.history.check(node, state)?;
        // The remaining checks read whole tables, which is too slow for turns that have changed nothing.
        let position = StatePosition { applied: state.applied(), flushed: state.durable() };
        let checked_before = self.checked_tables.insert(node, position);
        if checked_before == Some(position) {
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

    /// Records the commit index of a node, and checks that a quorum has synced the committed entries.
    fn committed(&mut self, node: NodeId, commit: Index, leads: bool) -> CheckResult {
        // Any membership from this entry on may have formed the quorum. A leader uses the last one that it has applied. If a
        // follower is the first to report a committed entry, it has used an announcement, or the former leader has crashed. That may have used the membership
        // before the last change.
        let mut since = self.progress.applied(node);
        if !leads {
            since = self.memberships.change_before(since);
        }
        let memberships = &self.memberships;
        let term = self.logs[node].synced_hard_state.term;
        self.committed_log.extend((node, term), &self.logs[node], commit, |index, digest| {
            let unapplied = || self.logged_changes.unapplied(memberships, &self.logs[node], index);
            quorum_durability::check_commit(
                index,
                digest,
                &self.logs,
                memberships,
                since,
                unapplied,
            )
        })
    }
}

/// The numbers of a node that must not decrease while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeProgress {
    pub(crate) term: Term,
    pub(crate) commit: Index,
    pub(crate) applied: Index,
    pub(crate) revision: Revision,
}
