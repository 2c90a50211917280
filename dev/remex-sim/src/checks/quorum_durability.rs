//! Check: a committed entry is synced on a quorum and stays there (Raft paper, figure 2; thesis,
//! §10.2.1).

use std::collections::BTreeMap;

use remex_consensus::Entry;
use remex_model::{Index, Membership, MembershipChange, NodeId};

use super::committed_log::CommittedLog;
use super::expected_log::{EntryDigest, ExpectedLog};
use super::memberships::{Memberships, has_majority};
use crate::node_ids::ByNode;
use crate::violation::CheckResult;

const NAME: &str = "quorum_durability";

/// The changes of the membership in all logs, by the hashes of their entries.
#[derive(Debug, Default)]
pub(crate) struct LoggedChanges(BTreeMap<u64, MembershipChange>);

impl LoggedChanges {
    pub(crate) fn record(&mut self, entry: &Entry) {
        if let Ok(change) = MembershipChange::decode(entry.data.clone()) {
            self.0.insert(EntryDigest::of(entry).hash, change);
        }
    }

    /// Returns the memberships from the committed changes before `index` that no node has applied yet.
    ///
    /// The consensus core uses a change as soon as it is committed, even while the state machine waits for a flush.
    pub(crate) fn unapplied(
        &self,
        applied: &Memberships,
        log: &ExpectedLog,
        index: Index,
    ) -> Vec<Membership> {
        let mut memberships: Vec<Membership> = Vec::new();
        let indexes = applied.latest_index().next().get()..index.get();
        let digests = indexes.filter_map(|index| log.all.get(Index(index)));
        for digest in digests.filter(|digest| digest.changes_membership) {
            let Some(change) = self.0.get(&digest.hash) else { continue };
            let before = memberships.last().unwrap_or(applied.latest());
            // An invalid change has no effect.
            memberships.extend(before.after(&change.changes).ok());
        }
        memberships
    }
}

/// Checks that a majority of the voters has stored an entry that was just committed. The node that
/// commits the entry uses the membership at its last applied entry `since`, or at a later entry.
pub(crate) fn check_commit(
    index: Index,
    digest: EntryDigest,
    logs: &ByNode<ExpectedLog>,
    memberships: &Memberships,
    since: Index,
    unapplied: impl FnOnce() -> Vec<Membership>,
) -> CheckResult {
    let synced = |node: NodeId| logs[node].has_synced(index, digest);
    if memberships.between(since, index).any(|membership| has_majority(membership, synced)) {
        return Ok(());
    }
    if unapplied().iter().any(|membership| has_majority(membership, synced)) {
        return Ok(());
    }
    let on: Vec<u64> = (1..=logs.len() as u64).filter(|&id| synced(NodeId(id))).collect();
    let latest = memberships.latest();
    Err((
        NAME,
        format!("entry {index} is committed, but synced only on nodes {on:?} of {latest:?}"),
    ))
}

/// Checks that the next writes to the log do not replace a committed entry.
pub(crate) fn check_sync(
    node: NodeId,
    log: &ExpectedLog,
    writes: usize,
    committed_log: &CommittedLog,
) -> CheckResult {
    for write in log.pending.iter().take(writes).filter(|write| !write.digests.is_empty()) {
        let first = write.first;
        let committed = committed_log.get(first);
        let was_synced = committed.is_some() && committed == log.synced.get(first);
        let is_kept = !was_synced || committed == write.digests.first().copied();
        ensure!(is_kept, NAME, "node {node} replaces committed entry {first}");
    }
    Ok(())
}
