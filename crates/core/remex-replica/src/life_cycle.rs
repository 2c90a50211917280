//! The life cycle of a node: decides what a node does before, between and after the runs of its
//! replica.
//!
//! Each [`Step`] is one action of the node, for example to join a cluster or to repair damaged
//! data. The node carries it out, and its result determines the next step:
//!
//! ```text
//! Join -> Run            the node is a member
//! Run  -> Run            a snapshot is ready, or the process has restarted
//! Run  -> Repair         data is damaged
//! Run  -> Leave          the node was removed from the cluster
//! Repair -> FetchEngine -> Run
//! Repair -> Rejoin -> Join -> Run
//! ```

use remex_consensus::Mark;
use remex_model::{Index, Term};
use thiserror::Error;

use crate::recovery::open_log;
use crate::{Damage, Damaged, Ending, RecoveryError, Storage};

/// Why a running node failed. The process should exit. No acknowledged write is lost.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Fatal {
    /// The disk has failed, the data is damaged and no other member can replace it, or Remex has a
    /// defect.
    #[error("{0}")]
    Failed(String),
    /// The node was removed from its cluster.
    #[error("{0}")]
    Removed(String),
    /// Another node in the `join` list has data of another cluster. The operator must decide which
    /// data to keep.
    #[error("{0}")]
    Conflict(String),
}

/// An action of a node. If it fails for a reason that can pass, the node tries it again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Join a cluster under the current node id.
    Join,
    /// Recover the replica, and run it until its [`Ending`].
    Run,
    /// Decide how to repair damaged data. [`Step::repair`] returns the next step.
    Repair(Damage),
    /// Replace the engine by a snapshot from any member. The log is intact, so the node keeps its
    /// id.
    FetchEngine {
        /// The snapshot must include this entry.
        at_least: Index,
        /// The newest term and the last entry of the log.
        position: Mark,
    },
    /// Take a new node id, because votes and acknowledgements are lost. The leader must agree first
    /// ([`crate::check_rejoin`]): if a majority of the voters did this, acknowledged writes would
    /// be lost.
    Rejoin,
    /// Give up the data of the node, because the node was removed from the cluster. The text is the
    /// reason for the removal.
    Leave(String),
    /// End the process, because the operator has requested it.
    Stop,
    /// End the process, because the node cannot continue.
    Fail(Fatal),
}

impl From<Ending> for Step {
    fn from(ending: Ending) -> Self {
        match ending {
            Ending::Stopped => Self::Stop,
            Ending::Failed(reason) => Self::Fail(Fatal::Failed(reason)),
            Ending::Install => Self::Run,
            Ending::Removed(reason) => Self::Leave(reason),
            Ending::Damaged(damage) => Self::Repair(damage),
        }
    }
}

impl Step {
    /// Returns what the node does after it has completed this step. After [`Step::Repair`], call
    /// [`Step::repair`] instead.
    pub fn next(&self) -> Self {
        match self {
            Self::Rejoin => Self::Join,
            // A node that was stopped starts again with its data.
            Self::Join | Self::FetchEngine { .. } | Self::Run | Self::Stop => Self::Run,
            Self::Repair(_) | Self::Leave(_) | Self::Fail(_) => self.clone(),
        }
    }

    /// Selects the repair for a damaged part.
    ///
    /// # Errors
    /// Returns an error if the log cannot be read, but is not damaged.
    pub fn repair<S: Storage>(
        part: Damaged,
        storage: &S,
        log: remex_log::Options,
    ) -> Result<Self, RecoveryError> {
        match part {
            Damaged::Log | Damaged::RolledBack => return Ok(Self::Rejoin),
            Damaged::Engine => {}
        }
        match open_log(storage, log, true) {
            Ok((log, _)) => Ok(Self::FetchEngine {
                at_least: Index(log.first_index() - 1),
                position: Mark {
                    term: Term(log.hard_state().term),
                    index: Index(log.last_index()),
                },
            }),
            Err(error) if error.damaged().is_some() => Ok(Self::Rejoin),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_with_lost_votes_joins_again_before_it_runs() {
        let damage = Damage { part: Damaged::Log, detail: "no log".to_owned() };
        assert_eq!(Step::from(Ending::Damaged(damage.clone())), Step::Repair(damage));
        let steps = [Step::Rejoin, Step::Join, Step::Run];
        assert!(steps.windows(2).all(|steps| steps[0].next() == steps[1]));
    }

    #[test]
    fn node_with_a_new_engine_keeps_its_id() {
        let position = Mark { term: Term(3), index: Index(9) };
        assert_eq!(Step::FetchEngine { at_least: Index(7), position }.next(), Step::Run);
        assert_eq!(Step::from(Ending::Install), Step::Run);
    }
}
