//! Check: each term has at most one leader (Raft paper, figure 3 and §5.2).

use std::collections::BTreeMap;

use remex_consensus::HardState;
use remex_model::{NodeId, Term};

use crate::violation::CheckResult;

const NAME: &str = "election_safety";

/// The leader of each term, and the run of its process.
#[derive(Debug, Default)]
pub(crate) struct ElectionSafety(BTreeMap<Term, (NodeId, u64)>);

impl ElectionSafety {
    /// Checks a node that leads a term. A leader may not lead the same term again after a restart,
    /// because it keeps the list of forwarded writes only in memory.
    ///
    /// A term may have a second leader in only one case: the first leader was the only voter, and
    /// crashed before it had synced its vote for itself. Then no other node knows of the first
    /// leader. `synced` returns the synced term and vote of a node.
    pub(crate) fn check(
        &mut self,
        (node, run): (NodeId, u64),
        term: Term,
        synced: impl Fn(NodeId) -> HardState,
    ) -> CheckResult {
        let (other, other_run) = *self.0.entry(term).or_insert((node, run));
        if (other, other_run) == (node, run) {
            return Ok(());
        }
        let kept = synced(other);
        if kept.term < term || (kept.term == term && kept.vote != Some(other)) {
            self.0.insert(term, (node, run));
            return Ok(());
        }
        ensure!(other != node, NAME, "node {node} leads term {term} again after a restart");
        Err((NAME, format!("nodes {other} and {node} both lead term {term}")))
    }
}
