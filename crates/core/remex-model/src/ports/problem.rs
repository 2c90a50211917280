//! Problems of a cluster that need the attention of an operator.

use crate::NodeId;

/// A member that cannot take log entries, or a lost quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterProblem {
    /// The member with the problem. `None` for a problem of the whole cluster.
    pub member: Option<NodeId>,
    /// Name of the cause, for programs. `docs/how-to/operations.md` lists the names.
    pub code: &'static str,
    /// Description of the cause, for people.
    pub detail: String,
    /// What solves the problem.
    pub hint: String,
}

impl ClusterProblem {
    /// Creates the problem of a member, or of the whole cluster.
    pub fn new(member: Option<NodeId>, code: &'static str, detail: String, hint: String) -> Self {
        Self { member, code, detail, hint }
    }
}
