//! The result of a dry run.

use crate::{Outcome, Revision, Written};

/// How a command would end if it were the next one in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Forecast {
    /// [`Outcome::Written`] has the current revision, and no results.
    pub outcome: Outcome,
    /// Whether the comparisons of each executed transaction hold, in the order of execution.
    pub branches: Vec<bool>,
}

impl Forecast {
    /// Returns the forecast for a command that passes all checks at this revision.
    pub fn accepted(revision: Revision, branches: Vec<bool>) -> Self {
        let written = Written { revision, results: Vec::new(), repeated: false };
        Self { outcome: Outcome::Written(written), branches }
    }
}

impl From<Outcome> for Forecast {
    fn from(outcome: Outcome) -> Self {
        Self { outcome, branches: Vec::new() }
    }
}
