//! Results of checks: violated invariants and planned process exits.

use std::fmt;

use crate::node::ExitReason;

/// A violated invariant. A run stops at the first violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the check, which is usually the name of its file.
    pub invariant: &'static str,
    /// What the check observed.
    pub detail: String,
    /// Virtual time of the violation, in microseconds.
    pub at_us: u64,
}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, rest) = (self.at_us / 1_000_000, self.at_us % 1_000_000);
        write!(formatter, "{} at {seconds}.{rest:06} s: {}", self.invariant, self.detail)
    }
}

impl std::error::Error for Violation {}

/// Name of a violated invariant, and what the check observed.
pub(crate) type BrokenInvariant = (&'static str, String);

pub(crate) type CheckResult = Result<(), BrokenInvariant>;

/// Reason why a call to a simulated node ended early.
#[derive(Debug)]
pub(crate) enum NodeError {
    BrokenInvariant(BrokenInvariant),
    /// The process exited because of a simulated fault or a planned stop.
    Exited(ExitReason),
}

impl From<BrokenInvariant> for NodeError {
    fn from(broken: BrokenInvariant) -> Self {
        Self::BrokenInvariant(broken)
    }
}
