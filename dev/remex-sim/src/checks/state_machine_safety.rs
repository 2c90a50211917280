//! Check: all nodes apply the same committed entry at an index, and have the same state after it
//! (Raft paper, figure 3 and §5.4.3).

use remex_model::{Index, NodeId};

use super::committed_log::CommittedLog;
use super::expected_log::EntryDigest;
use crate::node_ids::INITIAL_ENTRY;
use crate::violation::{BrokenInvariant, CheckResult};

const NAME: &str = "state_machine_safety";

/// Hash of the state after each entry, from the first node that applied the entry.
#[derive(Debug, Default)]
pub(crate) struct StateMachineSafety(Vec<u64>);

pub(crate) fn check_entry(
    node: NodeId,
    committed_log: &CommittedLog,
    index: Index,
    digest: EntryDigest,
) -> CheckResult {
    let committed = committed_log.get(index);
    ensure!(committed.is_some(), NAME, "node {node} applies uncommitted entry {index}");
    ensure!(committed == Some(digest), NAME, "node {node} applies a different entry {index}");
    Ok(())
}

impl StateMachineSafety {
    /// Returns the last entry that any node has applied.
    pub(crate) fn last(&self) -> Index {
        Index(INITIAL_ENTRY.0.get() + self.0.len() as u64)
    }

    /// Checks the state of a node after the entry at `index`. Returns true if no other node has
    /// applied the entry before.
    pub(crate) fn check_state(
        &mut self,
        node: NodeId,
        index: Index,
        hash: u64,
    ) -> Result<bool, BrokenInvariant> {
        let position = index.get().saturating_sub(INITIAL_ENTRY.0.get() + 1);
        let known = usize::try_from(position).ok().and_then(|at| self.0.get(at));
        match known {
            None if position == self.0.len() as u64 => {
                self.0.push(hash);
                Ok(true)
            }
            None => Err((NAME, format!("node {node} applied entry {index} out of order"))),
            Some(&first) if first == hash => Ok(false),
            Some(_) => Err((NAME, format!("node {node} has a different state at entry {index}"))),
        }
    }
}
