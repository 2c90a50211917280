//! Changes of the membership, for administrators and for nodes that join.
//!
//! Only the leader can change the membership. Any node accepts a request and forwards it to the leader. If
//! the leader changes meanwhile, it sends the request again. Repeating a request is safe and completes an
//! interrupted change.
//!
//! The leader also changes the membership without a request. Its Raft implementation promotes learners that
//! have caught up. [`MembershipService::maintain`] stores new addresses, and replaces members that lost their
//! disks.
//!
//! If a new member has missed its invitation to the cluster, the other members repeat the invitation when
//! they connect ([`crate::peers::connections`]).
//!
//! The leader executes requests in [`leading`] and [`add`], and proposes changes with [`propose`]. [`decide`]
//! and [`guard`] check whether a change is allowed. [`pending`] adds members whose nodes have not started,
//! and [`reservation`] gives such a node the id of its member.

mod add;
mod decide;
mod guard;
mod leading;
mod maintenance;
mod pending;
mod propose;
mod reservation;
mod version;

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_consensus::Role;
use remex_model::{
    Caller, ClusterId, Context, Effect, Error, ErrorCode, Member, MemberAction, MemberRequest,
    MemberRole, NodeId, Term, VotingRole,
};

use self::decide::{check_quorum_without, resolve};
use self::propose::{LeaderError, Proposer, unconfirmed};
use crate::config::timeouts::{JOIN_MAX, millis};
use crate::membership::service::{MembershipService, RunningReplica};
use crate::peers::no_leader;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::{LeaderRequest, PeerRequest, PeerResponse};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes";

/// While the cluster has no leader, a request to the leader is repeated after this pause.
const PAUSE: Duration = Duration::from_millis(50);

/// Time after the deadline of a forwarded request in which the leader can still respond. An error of the
/// leader explains more than a timeout.
const GRACE: Duration = Duration::from_millis(500);

/// Longest time that the leader works on a forwarded request.
const TTL_MAX: Duration = Duration::from_secs(600);

/// A member as it is after a change, or as it was before its removal.
pub(crate) type ChangedMember = (Member, MemberRole);

impl MembershipService {
    pub(crate) fn require_replica(&self) -> Result<Arc<RunningReplica>, Error> {
        self.running_replica().ok_or_else(|| {
            Error::new(ErrorCode::NotReady, "this node is not part of a cluster, or is starting")
                .hint(
                    "send the request to a member of the cluster; to list the members, run: remex \
                     cluster members",
                )
                .retry_after(1000)
        })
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
        if let (Some(replica), Some(name)) = (self.running_replica(), named(&mut action)) {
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
            Err(mut error) => {
                error.hint = error.hint.map(|hint| self.option_names.translate(&hint));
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

    /// Transfers leadership to the voter with this name or id, or to the voter with the longest log. Waits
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

    /// Sends a request to the leader until there is a result. Sets `may_be_applied` if an attempt may have
    /// changed the membership although its response was lost.
    async fn request_leader(
        &self,
        context: &Context<'_>,
        request: LeaderRequest,
        may_be_applied: &mut bool,
    ) -> Result<PeerResponse, Error> {
        let is_change =
            matches!(request, LeaderRequest::ChangeMembership { .. } | LeaderRequest::Move { .. });
        loop {
            match self.require_replica() {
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
                return self.run_as_leader(replica, context, request).await;
            }
            Some(leader) => leader,
            None => return Err(LeaderError::LeaderChanged { may_be_applied: false }),
        };
        let left = context.deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(self.no_leader_error(false).into());
        }
        let (handshake, address) = (self.handshake(), &leader.peer_address);
        let request = PeerRequest::Lead { request, ttl_ms: millis(left) };
        match send_request(
            &self.security,
            &handshake,
            address,
            Some(&leader),
            &request,
            left + GRACE,
        )
        .await
        {
            Ok((_, PeerResponse::Error(error))) if error.code == ErrorCode::NoLeader => {
                Err(LeaderError::LeaderChanged { may_be_applied: error.effect == Effect::Unknown })
            }
            Ok((_, PeerResponse::Error(error))) => Err(error.into()),
            Ok((_, answer)) => Ok(answer),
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
            let replica = self.running_replica().filter(|_| !may_be_applied);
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
        match self.require_replica() {
            Ok(replica) => no_leader::no_leader(&replica.cluster),
            Err(error) => error,
        }
    }

    /// Handles the request of another node.
    pub(crate) async fn handle_request(
        &self,
        from: &Handshake,
        request: PeerRequest,
    ) -> PeerResponse {
        match self.try_handle_request(from, request).await {
            Ok(answer) => answer,
            Err(LeaderError::Error(error)) => PeerResponse::Error(error),
            Err(LeaderError::LeaderChanged { may_be_applied }) => {
                // This node does not forward the request to the new leader. The node that sent the request
                // finds the new leader itself.
                let mut error = Error::new(ErrorCode::NoLeader, "another node became the leader");
                error = error.retry_after(100);
                PeerResponse::Error(if may_be_applied { error.effect_unknown() } else { error })
            }
        }
    }

    async fn try_handle_request(
        &self,
        from: &Handshake,
        request: PeerRequest,
    ) -> Result<PeerResponse, LeaderError> {
        Ok(match request {
            PeerRequest::Describe => self.describe().await,
            PeerRequest::Promise { .. }
            | PeerRequest::Release { .. }
            | PeerRequest::Created { .. } => self.handle_creator_request(&from.node, request)?,
            PeerRequest::Join { member, cluster } => {
                self.handle_join(from, member, cluster).await?
            }
            PeerRequest::Invite { cluster } => self.handle_invitation(from, cluster).await?,
            PeerRequest::Lead { request, ttl_ms } => {
                self.handle_leader_request(from, request, ttl_ms).await?
            }
            PeerRequest::Ca(request) => self.handle_ca_request(from, request)?,
            PeerRequest::Report { since } => {
                let source = self.report_source.get().and_then(std::sync::Weak::upgrade);
                let report = source.and_then(|source| source.report_for(from, since));
                let refusal = || Error::new(ErrorCode::Conflict, format!("{from} is not a member"));
                PeerResponse::Report(report.ok_or_else(refusal)?)
            }
            PeerRequest::LeaveForRepair => self.handle_leave_for_repair(from)?,
            PeerRequest::Claim { cluster, id } => self.handle_claim(from, cluster, id).await?,
            PeerRequest::CompareJoinLists { cluster } => {
                self.handle_join_list_comparison(from, cluster).await?
            }
            PeerRequest::Locate { cluster, id } => self.handle_locate(from, cluster, id)?,
            PeerRequest::TakeId { cluster, id } => self.handle_reserved_id(from, cluster, id)?,
            PeerRequest::Replaces { cluster, old } => self.handle_replacement(from, cluster, old),
        })
    }

    /// Carries out a request that a member has forwarded to this node as the leader.
    async fn handle_leader_request(
        &self,
        from: &Handshake,
        request: LeaderRequest,
        ttl_ms: u64,
    ) -> Result<PeerResponse, LeaderError> {
        let deadline = Instant::now() + Duration::from_millis(ttl_ms).min(TTL_MAX);
        let replica = self.require_replica()?;
        let membership = replica.cluster.membership();
        // A voter that has just joined under its reserved id is still pending in the membership.
        let known = match membership.get(from.node.id) {
            Some((member, _)) if member.is_pending() => {
                self.claims().iter().find(|claim| claim.id == member.id).map(|it| it.incarnation)
            }
            found => found.map(|(member, _)| member.incarnation),
        };
        if from.cluster != Some(replica.cluster.id) || known != Some(from.node.incarnation) {
            let text = format!("{from} is not a member of cluster {}", replica.cluster.id);
            return Err(Error::new(ErrorCode::Conflict, text).into());
        }
        let context = Context { caller: Caller::Peer(from.node.id), ..Context::until(deadline) };
        if replica.cluster.status.values().leadership.role != Role::Leader {
            return Err(LeaderError::LeaderChanged { may_be_applied: false });
        }
        self.run_as_leader(&replica, &context, request).await
    }

    /// Handles the request of a node that wants to join the cluster.
    async fn handle_join(
        &self,
        from: &Handshake,
        member: Member,
        cluster: Option<ClusterId>,
    ) -> Result<PeerResponse, LeaderError> {
        let replica = self.require_replica().map_err(|error| Error { hint: None, ..error })?;
        let own_cluster = replica.cluster.id;
        if let Some(other) = cluster.filter(|cluster| *cluster != own_cluster) {
            let text = format!("this node belongs to cluster {own_cluster}, not to {other}");
            return Err(Error::new(ErrorCode::Conflict, text).into());
        }
        let version = replica.cluster.membership().version();
        let supported = replica.cluster.handshake().check_support(from, version);
        supported.map_err(|refusal| Error::new(ErrorCode::Conflict, refusal.reason))?;
        if let Some(elsewhere) = address_of_leader(&replica)? {
            return Ok(elsewhere);
        }
        self.add_member(&Proposer::new(&replica, Instant::now() + JOIN_MAX), member).await?;
        Ok(PeerResponse::Joined { cluster: own_cluster })
    }

    /// Handles the question of a member that has lost its log: do the other members have a quorum without it
    /// that has stored all committed entries?
    fn handle_leave_for_repair(&self, from: &Handshake) -> Result<PeerResponse, Error> {
        let replica = self.require_replica()?;
        let own_cluster = replica.cluster.id;
        if from.cluster != Some(own_cluster) {
            return Err(Error::new(
                ErrorCode::Conflict,
                format!("{from} does not belong to cluster {own_cluster}"),
            ));
        }
        if let Some(elsewhere) = address_of_leader(&replica)? {
            return Ok(elsewhere);
        }
        let progress = replica.cluster.status.values().progress;
        check_quorum_without(&replica.cluster.membership(), &from.node, &progress)?;
        Ok(PeerResponse::Accepted)
    }
}

/// Returns a response with the leader's address. Returns `None` if this node is the leader.
fn address_of_leader(replica: &RunningReplica) -> Result<Option<PeerResponse>, Error> {
    let Some(leader) = find_leader(replica) else {
        let text = format!("cluster {} has no leader at the moment", replica.cluster.id);
        return Err(Error::new(ErrorCode::NotReady, text).retry_after(1000));
    };
    let is_remote = leader.id != replica.cluster.local_member.id;
    Ok(is_remote.then_some(PeerResponse::Address { address: leader.peer_address }))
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

/// Returns the leader that this node knows. It can be this node itself.
fn find_leader(replica: &RunningReplica) -> Option<Member> {
    let leadership = replica.cluster.status.values().leadership;
    if leadership.role == Role::Leader {
        return Some(replica.cluster.local_member.clone());
    }
    let peer = replica.cluster.peers().get(&leadership.leader?).cloned()?;
    Some(peer.info().member)
}

fn role(part: VotingRole) -> MemberRole {
    if part.is_voter() { MemberRole::Voter } else { MemberRole::Learner }
}
