//! Sends the changes that clients of this node request to the leader, which can be this node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_model::{
    ClusterVersion, Context, Effect, Error, ErrorCode, MemberAction, MemberRequest, NodeId,
    SupportedVersions, Term,
};

use super::decide::resolve;
use super::leading::run_as_leader;
use super::propose::{LeaderError, unconfirmed};
use super::version::check_support;
use super::{ChangedMember, PAUSE, find_leader, role};
use crate::config::timeouts::millis;
use crate::membership::local::{LocalNode, RunningReplica};
use crate::peers::no_leader;
use crate::peers::protocol::request::{LeaderRequest, PeerRequest};
use crate::peers::protocol::response::PeerResponse;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes";

/// Time after the deadline of a forwarded request in which the leader can still respond. An error of the
/// leader explains more than a timeout.
const GRACE: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct LeaderClient {
    local: Arc<LocalNode>,
}

impl LeaderClient {
    pub(crate) fn new(local: Arc<LocalNode>) -> Self {
        Self { local }
    }

    /// Changes the membership, and waits until the change is complete. Returns the member after the change,
    /// or before its removal.
    pub(crate) async fn change_members(
        &self,
        context: &Context<'_>,
        request: MemberRequest,
    ) -> Result<ChangedMember, Error> {
        let MemberRequest { mut action, force } = request;
        // The request is retried with the id of the member instead of its name, because another node could
        // get the same name meanwhile. If a retry does not find the member, an earlier attempt has removed
        // it.
        let mut target = None;
        if let (Some(replica), Some(name)) = (self.local.running_replica(), named(&mut action)) {
            target = resolve(&replica.cluster.membership(), name)
                .map(|(member, part)| (member.clone(), role(part)));
            if let Some((member, _)) = &target {
                *name = member.id.to_string();
            }
        }
        let request = LeaderRequest::ChangeMembership { action, force };
        let mut may_be_applied = false;
        match self.request_leader(context, request, &mut may_be_applied).await {
            Ok(PeerResponse::MembershipChanged { member, role }) => Ok((member, role)),
            Ok(other) => Err(unexpected(&other)),
            Err(error) => {
                let is_gone = may_be_applied && error.code == ErrorCode::MemberNotFound;
                target.filter(|_| is_gone).ok_or(error)
            }
        }
    }

    /// Stores a new peer address of a member.
    pub(crate) async fn move_member(
        &self,
        context: &Context<'_>,
        id: NodeId,
        address: String,
    ) -> Result<ChangedMember, Error> {
        match self.request_leader(context, LeaderRequest::Move { id, address }, &mut false).await? {
            PeerResponse::MembershipChanged { member, role } => Ok((member, role)),
            other => Err(unexpected(&other)),
        }
    }

    /// Makes a learner a voter if it has caught up. A leader with an earlier release waits for the learner instead.
    pub(crate) async fn promote_if_ready(
        &self,
        context: &Context<'_>,
        id: NodeId,
    ) -> Result<ChangedMember, Error> {
        let replica = self.local.require_replica()?;
        let supports = replica
            .cluster
            .leader()
            .and_then(|leader| replica.cluster.peers().get(&leader)?.info().supports);
        if supports.is_some_and(|it| it.newest < ClusterVersion::READY_PROMOTIONS) {
            return self
                .change_members(context, MemberAction::Promote(id.to_string()).into())
                .await;
        }
        match self.request_leader(context, LeaderRequest::PromoteIfReady(id), &mut false).await? {
            PeerResponse::MembershipChanged { member, role } => Ok((member, role)),
            other => Err(unexpected(&other)),
        }
    }

    /// Transfers leadership to the voter with this name or id, or to the best successor. Waits
    /// until that voter is the leader.
    pub(crate) async fn transfer_leadership(
        &self,
        context: &Context<'_>,
        to: Option<String>,
    ) -> Result<(NodeId, Term), Error> {
        let request = LeaderRequest::TransferLeadership { to };
        match self.request_leader(context, request, &mut false).await? {
            PeerResponse::LeadershipTransferred { leader, term } => Ok((leader, term)),
            other => Err(unexpected(&other)),
        }
    }

    /// Returns whether all members are known to support every cluster version of this node.
    pub(crate) fn supports_all_versions(&self) -> bool {
        self.local.require_replica().is_ok_and(|it| {
            check_support(&it.cluster, &it.cluster.membership(), SupportedVersions::OWN.newest)
                .is_ok()
        })
    }

    /// Waits until the cluster version is at least `version`.
    ///
    /// # Errors
    /// Returns an error if a member does not support this cluster version, or if the leader did not confirm
    /// it in time.
    pub(crate) async fn require_version(
        &self,
        version: ClusterVersion,
        context: &Context<'_>,
    ) -> Result<(), Error> {
        let replica = self.local.require_replica()?;
        let membership = replica.cluster.membership();
        if membership.version() >= version {
            return Ok(());
        }
        // A leader with an old version of Remex would not understand the request. So this node first checks
        // that all members, including the leader, support the cluster version.
        check_support(&replica.cluster, &membership, version)?;
        let request = LeaderRequest::RaiseVersion(version);
        match self.request_leader(context, request, &mut false).await? {
            PeerResponse::Accepted if context.caller.is_node() => Ok(()),
            PeerResponse::Accepted => {
                // The user is told that a downgrade is no longer possible, which matters only if an earlier release
                // has run the cluster.
                if replica.cluster.id.may_predate(version) {
                    replica.cluster.status.set_raised_version(version);
                }
                Ok(())
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Sends a request to the leader until there is a result. Sets `may_be_applied` if an attempt may have
    /// changed the membership although its response was lost.
    async fn request_leader(
        &self,
        context: &Context<'_>,
        request: LeaderRequest,
        may_be_applied: &mut bool,
    ) -> Result<PeerResponse, Error> {
        let is_change = matches!(
            request,
            LeaderRequest::ChangeMembership { .. }
                | LeaderRequest::Move { .. }
                | LeaderRequest::PromoteIfReady(_)
        );
        loop {
            match self.local.require_replica() {
                Ok(replica) => match self.ask_leader(&replica, context, request.clone()).await {
                    Ok(response) => return Ok(response),
                    Err(LeaderError::Error(error)) => return Err(error),
                    Err(LeaderError::LeaderChanged { may_be_applied: now }) => {
                        *may_be_applied |= now && is_change;
                    }
                },
                // The replica of this node is restarting, so the result of the request is unknown. The next
                // attempt to send the request shows whether this one was successful.
                Err(_) if *may_be_applied => {}
                Err(error) => return Err(error),
            }
            self.wait_before_retry(context.deadline, *may_be_applied).await?;
        }
    }

    /// Sends a request to the leader, or carries it out if this node is the leader. Checks that the response
    /// comes from the leader, and not from another node at its address.
    async fn ask_leader(
        &self,
        replica: &RunningReplica,
        context: &Context<'_>,
        request: LeaderRequest,
    ) -> Result<PeerResponse, LeaderError> {
        let leader = match find_leader(replica) {
            Some(leader) if leader.id == replica.cluster.local_member.id => {
                return run_as_leader(&self.local, replica, context, request).await;
            }
            Some(leader) => leader,
            None => return Err(LeaderError::LeaderChanged { may_be_applied: false }),
        };
        let left = context.deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(self.no_leader_error(false).into());
        }
        let request = PeerRequest::Lead { request, ttl_ms: millis(left) };
        match self.local.send(&leader, &request, left + GRACE).await {
            Ok(PeerResponse::Error(error)) if error.code == ErrorCode::NoLeader => {
                Err(LeaderError::LeaderChanged { may_be_applied: error.effect == Effect::Unknown })
            }
            Ok(PeerResponse::Error(error)) => Err(error.into()),
            Ok(answer) => Ok(answer),
            Err(error) => {
                tracing::debug!(
                    target: LOG_TARGET,
                    reason = %error, "leader did not respond to a request for a membership change"
                );
                Err(LeaderError::LeaderChanged { may_be_applied: error.sent })
            }
        }
    }

    /// Waits before the next attempt. Returns an error after the deadline, or if the cluster has had no
    /// leader for a long time and no attempt can have succeeded.
    async fn wait_before_retry(
        &self,
        deadline: Instant,
        may_be_applied: bool,
    ) -> Result<(), Error> {
        let is_in_vain = || {
            let replica = self.local.running_replica().filter(|_| !may_be_applied);
            replica.is_some_and(|it| no_leader::has_no_leader_for_long(&it.cluster.status))
        };
        if Instant::now() + PAUSE >= deadline || is_in_vain() {
            return Err(self.no_leader_error(may_be_applied));
        }
        tokio::time::sleep(PAUSE).await;
        Ok(())
    }

    /// Returns the error for a request that found no leader in time.
    fn no_leader_error(&self, may_be_applied: bool) -> Error {
        if may_be_applied {
            return unconfirmed();
        }
        match self.local.require_replica() {
            Ok(replica) => no_leader::no_leader(&replica.cluster),
            Err(error) => error,
        }
    }
}

/// Returns the error for a response of the wrong kind.
fn unexpected(answer: &PeerResponse) -> Error {
    let text = format!("the leader sent an unexpected response: {answer:?}");
    Error::new(ErrorCode::Internal, text).effect_unknown()
}

/// Returns the field with the name or id of an existing member. Returns `None` for an action that adds a new
/// node.
fn named(action: &mut MemberAction) -> Option<&mut String> {
    match action {
        MemberAction::Add { .. } => None,
        MemberAction::Remove(name) | MemberAction::Promote(name) | MemberAction::Demote(name) => {
            Some(name)
        }
    }
}
