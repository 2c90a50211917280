//! Check: a committed entry is synced on a quorum and stays there (Raft paper, figure 2; thesis,
//! §10.2.1).

use remex_model::{Index, NodeId};

use super::committed_log::CommittedLog;
use super::expected_log::{EntryDigest, ExpectedLog};
use super::memberships::{Memberships, has_majority};
use crate::node_ids::ByNode;
use crate::violation::CheckResult;

const NAME: &str = "quorum_durability";

/// Checks that a majority of the voters has stored an entry that was just committed. The node that
/// commits the entry uses the membership at its last applied entry `since`, or at a later entry.
pub(crate) fn check_commit(
    index: Index,
    digest: EntryDigest,
    logs: &ByNode<ExpectedLog>,
    memberships: &Memberships,
    since: Index,
) -> CheckResult {
    let synced = |node: NodeId| logs[node].has_synced(index, digest);
    if memberships.between(since, index).any(|membership| has_majority(membership, synced)) {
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
