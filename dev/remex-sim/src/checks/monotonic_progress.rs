//! Check: term, commit index, applied index and revision of a node never decrease while it runs
//! (Raft paper, figure 2).

use remex_model::{Index, NodeId};

use super::NodeProgress;
use crate::node_ids::ByNode;
use crate::violation::CheckResult;

const NAME: &str = "monotonic_progress";

/// The term, log positions and revision that each node had at the previous check.
#[derive(Debug, Default)]
pub(crate) struct MonotonicProgress(ByNode<NodeProgress>);

impl MonotonicProgress {
    pub(crate) fn check(&mut self, node: NodeId, now: NodeProgress) -> CheckResult {
        let before = std::mem::replace(&mut self.0[node], now);
        let back = now.term < before.term
            || now.commit < before.commit
            || now.applied < before.applied
            || now.revision < before.revision;
        ensure!(!back, NAME, "node {node} went from {before:?} to {now:?}");
        let is_committed = now.applied <= now.commit;
        ensure!(is_committed, NAME, "node {node} applied uncommitted entries: {now:?}");
        Ok(())
    }

    /// Returns the last entry that a node had applied when its progress was last checked.
    pub(crate) fn applied(&self, node: NodeId) -> Index {
        self.0[node].applied
    }

    pub(crate) fn push(&mut self) {
        self.0.push(NodeProgress::default());
    }

    pub(crate) fn restarted(&mut self, node: NodeId, applied: Index) {
        self.0[node] = NodeProgress { applied, ..NodeProgress::default() };
    }
}
