//! Proposes a change of the membership to the Raft implementation of this node, and waits until it is
//! committed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_consensus::ChangeRefusal;
use remex_model::{Error, ErrorCode, MemberChange, Membership};
use tokio::sync::oneshot;

use super::decide::refusal_error;
use crate::membership::local::RunningReplica;
use crate::shared::driver_inbox::{ChangeError, Input, ResponseSender};

/// Longest time for a change that the leader makes without a request.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Time in which a change is retried while another change is in progress or the leader is new.
pub(super) const IN_PROGRESS_WAIT: Duration = Duration::from_secs(2);

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(20);

/// Why the leader did not complete a request.
#[derive(Debug)]
pub(crate) enum LeaderError {
    /// The request has failed.
    Error(Error),
    /// Another node became the leader. It may still commit the change if `may_be_applied` is set.
    LeaderChanged { may_be_applied: bool },
}

impl From<Error> for LeaderError {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

/// Proposes changes of the membership on this node, which must be the leader.
#[derive(Clone, Copy)]
pub(super) struct Proposer<'a> {
    pub(super) replica: &'a RunningReplica,
    pub(super) deadline: Instant,
    /// Whether a change is allowed even if the cluster loses its quorum.
    pub(super) force: bool,
}

impl<'a> Proposer<'a> {
    pub(super) fn new(replica: &'a RunningReplica, deadline: Instant) -> Self {
        Self { replica, deadline, force: false }
    }

    /// Proposes a change, and waits until it is applied. Returns the new membership.
    pub(super) async fn propose(
        &self,
        changes: Vec<MemberChange>,
    ) -> Result<Arc<Membership>, LeaderError> {
        let Self { replica, deadline, force } = *self;
        let retry_until = deadline.min(Instant::now() + IN_PROGRESS_WAIT);
        loop {
            self.check_quorum(&changes).await?;
            let (reply, replied) = oneshot::channel();
            let (changes, reply) = (changes.clone(), ResponseSender::Change(reply));
            replica.inbox.push(Input::Change { changes, force, reply });
            let refusal = match tokio::time::timeout_at(deadline.into(), replied).await {
                Ok(Ok(Ok(membership))) => return Ok(membership),
                Ok(Ok(Err(ChangeError::Refused(refusal)))) => refusal,
                Ok(Ok(Err(ChangeError::Lost)) | Err(_)) => {
                    return Err(LeaderError::LeaderChanged { may_be_applied: true });
                }
                Err(_elapsed) => return Err(unconfirmed().into()),
            };
            match refusal {
                ChangeRefusal::NotLeader | ChangeRefusal::IsLeader => {
                    return Err(LeaderError::LeaderChanged { may_be_applied: false });
                }
                // A new leader has not received a message from every member yet, so it may count running members
                // as stopped.
                ChangeRefusal::InProgress
                | ChangeRefusal::Busy
                | ChangeRefusal::WouldLoseQuorum { .. }
                    if Instant::now() < retry_until =>
                {
                    tokio::time::sleep(PAUSE).await;
                }
                refusal => return Err(refusal_error(&refusal).into()),
            }
        }
    }

    /// Waits until the membership is as `wanted` and no change is in progress.
    pub(super) async fn wait_for_membership(
        &self,
        wanted: impl Fn(&Membership) -> bool,
    ) -> Result<Arc<Membership>, LeaderError> {
        let mut memberships = self.replica.cluster.status.watch_membership();
        let waiting = memberships.wait_for(|now| !now.is_joint() && wanted(now));
        match tokio::time::timeout_at(self.deadline.into(), waiting).await {
            Ok(Ok(membership)) => Ok(Arc::clone(&membership)),
            // `wait_for` fails only if the published status no longer exists, but `replica` has a reference
            // to it.
            Ok(Err(_)) | Err(_) => Err(unconfirmed().into()),
        }
    }
}

/// Returns the error for a change that may still be committed after the deadline.
pub(super) fn unconfirmed() -> Error {
    Error::new(ErrorCode::Timeout, "the membership change was not confirmed before the deadline")
        .hint("the membership change may still take effect; to check, run: remex cluster members")
        .effect_unknown()
        .retry_after(1000)
}
