//! Refuses changes of the membership after which too few voters could take log entries.

use std::time::{Duration, Instant};

use remex_command::{Op, Proposal};
use remex_consensus::Role;
use remex_model::{
    Error, ErrorCode, MemberChange, Membership, MembershipError, NodeId, QuorumView, VotingRole,
};
use tokio::sync::oneshot;

use super::decide::refusal_error;
use super::propose::{CHANGE_TIMEOUT, IN_PROGRESS_WAIT, LeaderError, Proposer};
use crate::peers::cluster::{Cause, Cluster};
use crate::shared::driver_inbox::{Input, ResponseSender};

/// Pause between two checks of the acknowledgements.
const PAUSE: Duration = Duration::from_millis(10);

/// Time that a node which has just started gets to connect, before a change is refused because of it.
const CONNECT_WAIT: Duration = Duration::from_secs(1);

impl Proposer<'_> {
    /// Checks that the old and the new voters have a quorum that can take entries, unless the change is forced.
    ///
    /// A disk may have begun to hang a moment ago, or while the cluster was idle. So the voters must also
    /// acknowledge a new entry. A change that cannot be completed would stop all writes.
    pub(super) async fn check_quorum(&self, changes: &[MemberChange]) -> Result<(), LeaderError> {
        if self.force {
            return Ok(());
        }
        let (cluster, begun) = (&self.replica.cluster, Instant::now());
        let mut last_before_probe = None;
        loop {
            let values = cluster.status.values();
            if values.leadership.role != Role::Leader {
                return Err(LeaderError::LeaderChanged { may_be_applied: false });
            }
            let (error, limit) = match check_change(cluster, changes) {
                Ok(after) if !after.is_joint() => return Ok(()),
                Ok(after) => {
                    let last = *last_before_probe.get_or_insert_with(|| {
                        self.write_empty_entry();
                        values.last
                    });
                    let quorum = after.quorum(|id| {
                        values.progress.iter().any(|it| it.id == id && it.matched > last)
                    });
                    if !quorum.is_lost() {
                        return Ok(());
                    }
                    (explain(cluster, &after, quorum), CHANGE_TIMEOUT)
                }
                Err(refusal) => refusal,
            };
            if Instant::now() + PAUSE >= self.deadline.min(begun + limit) {
                return Err(error.into());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn write_empty_entry(&self) {
        let (command, timeout) = (Proposal::from(Op::NOTHING).to_bytes(), CHANGE_TIMEOUT);
        let reply = ResponseSender::Write(oneshot::channel().0);
        self.replica.inbox.push(Input::Write { command, timeout, reply });
    }
}

/// Returns the membership after a change that the known obstacles allow. An error comes with the time for which
/// the leader retries the change.
pub(super) fn check_change(
    cluster: &Cluster,
    changes: &[MemberChange],
) -> Result<Membership, (Error, Duration)> {
    match cluster.membership().after(changes) {
        Ok(after)
            if after.is_joint()
                && let Err(quorum) = check_causes(&after, |id| cluster.cause(id)) =>
        {
            Err((explain(cluster, &after, quorum), CONNECT_WAIT))
        }
        Ok(after) => Ok(after),
        // A joint membership usually ends within milliseconds.
        Err(error @ MembershipError::Joint) => {
            Err((refusal_error(&error.into()), IN_PROGRESS_WAIT))
        }
        Err(error) => Err((refusal_error(&error.into()), Duration::ZERO)),
    }
}

/// Returns a test for the voters that count during a change: those without an obstacle. Voters with a full disk count unless
/// a healthy voter loses its vote, so that the operator can replace them.
pub(super) fn counting(
    joint: &Membership,
    cause: impl Fn(NodeId) -> Option<Cause>,
) -> impl Fn(NodeId) -> bool {
    let mut leaving = joint.members().filter(|(_, role)| role.was_voter() && !role.is_voter());
    let loses_healthy = leaving.any(|(member, _)| cause(member.id).is_none());
    move |id| cause(id).is_none_or(|it| it == Cause::DiskFull && !loses_healthy)
}

/// Checks that a joint membership has a quorum of voters that count.
fn check_causes(
    joint: &Membership,
    cause: impl Fn(NodeId) -> Option<Cause>,
) -> Result<(), QuorumView> {
    let quorum = joint.quorum(counting(joint, cause));
    if quorum.is_lost() { Err(quorum) } else { Ok(()) }
}

/// Returns the error for a refused change, with the obstacles of the voters.
fn explain(cluster: &Cluster, after: &Membership, quorum: QuorumView) -> Error {
    let QuorumView { reachable, needed, .. } = quorum;
    let detail = format!(
        "the membership change needs {needed} voters that can take writes, but only {reachable} can"
    );
    let (mut details, mut steps) = (vec![detail], Vec::new());
    for (member, _) in after.members().filter(|(_, role)| *role != VotingRole::Learner) {
        if let Some(obstacle) = cluster.obstacle(member.id) {
            let (name, hint) = (&member.name, obstacle.cause.hint(&member.name));
            details.push(obstacle.detail);
            steps.push(format!("{hint}, or remove it first: remex cluster remove {name}"));
        }
    }
    steps.push("--force changes the membership anyway, but can stop all writes".to_owned());
    Error::new(ErrorCode::WouldLoseQuorum, details.join("; ")).hint(steps.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::samples::member;

    /// Checks the removal of one of three voters, of which `sick` have an obstacle.
    fn remove(id: u64, sick: &[u64], cause: Cause) -> Result<(), QuorumView> {
        let membership = Membership::initial([1, 2, 3].map(member));
        let joint = membership.after(&[MemberChange::Remove(NodeId(id))]).unwrap();
        check_causes(&joint, |id| sick.contains(&id.get()).then_some(cause))
    }

    #[test]
    fn only_the_voter_with_an_obstacle_can_be_removed() {
        let refusal = QuorumView { voters: 2, reachable: 1, needed: 2 };
        for cause in [Cause::Unreachable, Cause::NoSpaceForSnapshot, Cause::DiskFull] {
            assert_eq!(remove(2, &[], cause), Ok(()));
            assert_eq!(remove(3, &[3], cause), Ok(()));
            assert_eq!(remove(2, &[3], cause), Err(refusal));
        }
    }

    #[test]
    fn voters_can_be_replaced_while_all_disks_are_full() {
        assert_eq!(remove(3, &[1, 2, 3], Cause::DiskFull), Ok(()));
        assert!(remove(3, &[2, 3], Cause::DiskHangs).is_err());
    }
}
