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
    /// The hint in two parts, if it ends with a command.
    step_and_command: Option<(String, String)>,
}

impl ClusterProblem {
    /// Creates the problem of a member, or of the whole cluster.
    pub fn new(member: Option<NodeId>, code: &'static str, detail: String, hint: String) -> Self {
        Self { member, code, detail, hint, step_and_command: None }
    }

    /// Ends the hint with a command.
    #[doc(hidden)]
    #[must_use]
    pub fn with_command(self, command: Option<&str>) -> Self {
        let Some(command) = command else { return self };
        let hint = format!("{}: {command}", self.hint);
        Self { hint, step_and_command: Some((self.hint, command.to_owned())), ..self }
    }

    /// Returns the hint without its command, and the command.
    #[doc(hidden)]
    pub fn step_and_command(&self) -> (&str, Option<&str>) {
        match &self.step_and_command {
            Some((step, command)) => (step, Some(command)),
            None => (&self.hint, None),
        }
    }
}
