//! Implements the interface [`Admin`] for a node: status, cluster, metrics, changes of the membership, and
//! snapshots.

use std::pin::Pin;
use std::time::{Duration, Instant};

use remex_consensus::Role;
use remex_engine::Engine;
use remex_model::audit::AuditPage;
use remex_model::auth::{Need, Users, Verb};
use remex_model::backup::BackupAdmin;
use remex_model::monitor::{Diagnosis, Finding, Observer};
use remex_model::quota::{QuotaUsage, Resource};
use remex_model::{
    Admin, ClusterId, ClusterProblem, ClusterVersion, ClusterView, Context, EngineUsage, Error,
    ErrorCode, HealthCheck, KeyRange, LogUsage, Maintenance, Member, MemberRequest, MemberRole,
    MemberView, Membership, Metric, NodeId, NodeInfo, NodeRole, NodeStatus, QuorumView,
    ResultFuture, Revision, SnapshotSource, Term, VERSION, VotingRole,
};

use crate::config::settings::host_name;
use crate::config::timeouts::millis;
use crate::membership::changes::ChangedMember;
use crate::peers::cluster::Cluster;
use crate::peers::no_leader::lost_quorum;
use crate::peers::protocol::ca_request::CaRequest;
use crate::peers::protocol::handshake::COMMIT;
use crate::peers::protocol::request::PeerResponse;
use crate::replica::handle::ReplicaHandle;
use crate::replica::snapshots::SnapshotUnavailable;
use crate::requests::audit::describe_request;
use crate::requests::context::NodeContext;
use crate::requests::metrics;
use crate::requests::monitor::{observer, refusals};
use crate::requests::readiness::failure_check;
use crate::shared::status::{Stage, StatusValues};
use crate::unpoisoned::read;

/// Longest time to wait for the leader's confirmation that a snapshot will contain all acknowledged writes.
const CONFIRM_MAX: Duration = Duration::from_secs(5);

impl NodeContext {
    /// Returns the current view of a member. A node that has not applied the change yet uses the result of
    /// the leader instead.
    fn member(&self, (member, role): &ChangedMember) -> MemberView {
        let is_current = |view: &MemberView| view.id == member.id && view.role == *role;
        let found = self.cluster().members.into_iter().find(is_current);
        let part = match role {
            MemberRole::Voter => VotingRole::Voter,
            MemberRole::Learner => VotingRole::Learner,
        };
        found.unwrap_or_else(|| view(member, part, false))
    }

    /// Checks a request that the leader executes without a check of its own.
    async fn authorize_change(&self, context: &Context<'_>, need: Need<'_>) -> Result<(), Error> {
        // A member waits for its replica, which restarts after a snapshot. Other nodes fail at once.
        if self.membership_service.cluster().is_none() {
            self.membership_service.require_replica()?;
        }
        self.requests.authorize_current(context, need).await.map(drop)
    }

    async fn take_snapshot(&self, context: &Context<'_>) -> Result<SnapshotSource, Error> {
        let snapshot = self.open_snapshot(context).await?;
        let detail = format!("download a snapshot at revision {}", snapshot.revision);
        self.audit(context, "snapshot.save", &detail).await;
        Ok(snapshot)
    }

    /// Creates a snapshot that contains all acknowledged writes.
    pub(super) async fn open_snapshot(
        &self,
        context: &Context<'_>,
    ) -> Result<SnapshotSource, Error> {
        // Creating a snapshot can take minutes, but the caller must learn within seconds that there is no
        // leader.
        let deadline = context.deadline.min(Instant::now() + CONFIRM_MAX);
        self.requests.check_open()?;
        let confirmed = Context { deadline, ..*context };
        let replica = self.requests.wait_readable(&confirmed, None).await?;
        self.requests.authorize(&confirmed, Need::Root).await?;
        let applied = read(&replica.state).applied();
        let built = replica.snapshot_server.get_or_create(applied, |_| true).await;
        let built = built.map_err(|unavailable| {
            let detail = unavailable.to_string();
            match unavailable {
                SnapshotUnavailable::NoSpace => Error::new(ErrorCode::NoSpace, detail)
                    .hint("free disk space, or send the request to another node of the cluster"),
                SnapshotUnavailable::Behind | SnapshotUnavailable::Failed(_) => {
                    Error::new(ErrorCode::NotReady, detail)
                        .hint("send the request to another node of the cluster")
                }
            }
        })?;
        replica.authorize_read(context, Need::Root)?;
        let file = built.open().map_err(|error| {
            Error::new(ErrorCode::Internal, format!("cannot read the snapshot file: {error}"))
        })?;
        Ok(SnapshotSource {
            cluster_id: replica.cluster.id,
            index: built.index(),
            revision: built.summary.header.revision,
            bytes: built.bytes,
            sha256: built.sha256,
            read: Box::new(file),
        })
    }
}

impl Admin for NodeContext {
    fn node(&self) -> NodeInfo {
        let handshake = self.membership_service.handshake();
        NodeInfo {
            id: handshake.node.id,
            name: handshake.node.name,
            incarnation: handshake.node.incarnation,
            cluster_id: handshake.cluster,
            client_url: handshake.node.client_url,
            peer_address: handshake.node.peer_address,
            version: VERSION,
            host_name: host_name(),
        }
    }

    fn status(&self) -> NodeStatus {
        let replica = self.requests.replica();
        let snapshot = replica.as_ref().map(|it| it.cluster.status.values()).unwrap_or_default();
        let mut status = NodeStatus {
            role: match self.status.stage() {
                Stage::Waiting | Stage::Running => NodeRole::Waiting,
                Stage::Repairing => NodeRole::Repairing,
            },
            term: snapshot.leadership.term,
            leader: snapshot.leadership.leader,
            commit_index: snapshot.commit,
            applied_index: snapshot.applied,
            revision: Revision(0),
            oldest_revision: Revision(0),
            uptime_ms: millis(self.started.elapsed()),
            pending: snapshot.pending,
            log: LogUsage {
                first_index: snapshot.log_first,
                last_index: snapshot.last,
                disk_bytes: snapshot.log_bytes,
            },
            engine: EngineUsage::default(),
            disk: snapshot.disk,
        };
        if let Some(replica) = replica {
            let state = read(&replica.state);
            status.role = role(&replica, &snapshot);
            (status.revision, status.oldest_revision) = (state.revision(), state.oldest_revision());
            status.engine = EngineUsage {
                disk_bytes: replica.engine.disk_bytes(),
                buffer_bytes: state.buffer_bytes() as u64,
                durable_index: state.durable(),
            };
        }
        status
    }

    fn maintenance(&self) -> Maintenance {
        self.requests.maintenance.load().with_own_mark()
    }

    fn live_bytes(&self) -> Option<u64> {
        self.requests.maintenance.load().sizes().map(|(live, _)| live)
    }

    fn stored_bytes(&self) -> u64 {
        if let Some((live, history)) = self.requests.maintenance.load().sizes() {
            return live + history;
        }
        let engine_bytes = self.requests.replica().map_or(0, |replica| replica.engine.disk_bytes());
        engine_bytes + self.status.read(|values| values.buffer_bytes)
    }

    fn defragment<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, ()> {
        Box::pin(self.defragment_engine(context))
    }

    fn users(&self) -> Option<&dyn Users> {
        Some(self)
    }

    fn backups(&self) -> Option<&dyn BackupAdmin> {
        Some(self)
    }

    fn leader(&self) -> Option<NodeId> {
        self.status.leader()
    }

    fn id(&self) -> NodeId {
        let running = self.requests.replica().map(|replica| replica.cluster.local_member.id);
        running.unwrap_or_else(|| self.membership_service.local_member().id)
    }

    fn term(&self) -> Term {
        self.status.term()
    }

    fn revision(&self) -> Revision {
        self.status.revision()
    }

    fn is_learner(&self) -> bool {
        self.status.is_learner(self.id())
    }

    fn cluster(&self) -> ClusterView {
        let Some(replica) = self.requests.replica() else {
            return view_without_replica(
                &self.membership_service.local_member(),
                self.membership_service.cluster(),
                &self.status.membership(),
            );
        };
        let (cluster, snapshot) = (&replica.cluster, replica.cluster.status.values());
        let membership = replica.cluster.membership();
        let members = membership
            .members()
            .map(|(member, part)| member_view(cluster, member, part, &snapshot))
            .collect();
        ClusterView {
            id: Some(cluster.id),
            term: snapshot.leadership.term,
            leader: snapshot.leadership.leader,
            version: membership.version(),
            changing: membership.is_joint(),
            quorum: cluster.quorum(&membership),
            members: sorted(members),
        }
    }

    fn program_commit(&self, node: NodeId) -> Option<String> {
        if node == self.id() {
            return COMMIT.map(str::to_owned);
        }
        self.requests.replica()?.cluster.peers().get(&node)?.info().program_commit
    }

    fn problems(&self) -> Vec<ClusterProblem> {
        let Some(replica) = self.requests.ready_replica() else {
            let name = self.membership_service.local_member().name;
            let detail = format!("{name} is {}", self.describe_stage());
            let hint = format!("wait for {name}, read its log, or ask another member");
            let problem = ClusterProblem::new(None, "not_ready", detail, hint);
            return self.membership_service.cluster().map(|_| problem).into_iter().collect();
        };
        let (cluster, membership) = (&replica.cluster, replica.cluster.membership());
        let is_expected =
            |(member, part): &(&Member, VotingRole)| !member.is_pending() || part.is_voter();
        let members = membership.members().filter(is_expected).filter_map(|(member, _)| {
            let (id, obstacle) = (member.id, cluster.obstacle(member.id)?);
            let (code, hint) = (obstacle.cause.code(), obstacle.cause.hint(&cluster.name(id)));
            Some(ClusterProblem::new(Some(id), code, obstacle.detail, hint))
        });
        let restored = self.membership_service.check_restored(&membership).err().map(|error| {
            ClusterProblem::new(None, "not_ready", error.detail, error.hint.unwrap_or_default())
        });
        lost_quorum(cluster).or(restored).into_iter().chain(members).collect()
    }

    fn refusals(&self) -> Vec<Finding> {
        refusals::findings(self).into_iter().map(refusals::redact).collect()
    }

    fn raised_version(&self) -> Option<ClusterVersion> {
        self.status.raised_version()
    }

    fn observe(&self, context: &Context<'_>) -> Result<Box<dyn Observer>, Error> {
        observer::observe(self, context.caller)
    }

    fn diagnose<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Diagnosis> {
        Box::pin(observer::diagnose(self, context))
    }

    fn readiness(&self) -> Vec<HealthCheck> {
        self.check_readiness()
    }

    fn liveness(&self) -> Vec<HealthCheck> {
        vec![failure_check(self)]
    }

    fn metrics(&self) -> Vec<Metric> {
        metrics::collect(self)
    }

    fn change_members<'a>(
        &'a self,
        context: &'a Context<'a>,
        request: MemberRequest,
    ) -> ResultFuture<'a, MemberView> {
        Box::pin(async move {
            self.authorize_change(context, Need::Root).await?;
            // The record comes first, because the change can remove this node or the quorum.
            let (action, detail) = describe_request(&request);
            self.audit(context, &action, &detail).await;
            let changed = self.membership_service.change_members(context, request).await?;
            Ok(self.member(&changed))
        })
    }

    fn move_member<'a>(
        &'a self,
        context: &'a Context<'a>,
        id: NodeId,
        peer_address: String,
    ) -> ResultFuture<'a, MemberView> {
        Box::pin(async move {
            self.authorize_change(context, Need::Root).await?;
            let detail = format!("request to move the member {id} to {peer_address}");
            self.audit(context, "member.move", &detail).await;
            let moved = self.membership_service.move_member(context, id, peer_address).await?;
            Ok(MemberView { peer_address: moved.0.peer_address.clone(), ..self.member(&moved) })
        })
    }

    fn transfer_leadership<'a>(
        &'a self,
        context: &'a Context<'a>,
        to: Option<String>,
    ) -> ResultFuture<'a, (NodeId, Term)> {
        Box::pin(async move {
            self.authorize_change(context, Need::Range(Verb::Admin, &KeyRange::all())).await?;
            let detail =
                format!("request to make {} the leader", to.as_deref().unwrap_or("another voter"));
            self.audit(context, "leader.transfer", &detail).await;
            self.membership_service.transfer_leadership(context, to).await
        })
    }

    fn create_join_token<'a>(
        &'a self,
        context: &'a Context<'a>,
        ttl_s: u32,
    ) -> ResultFuture<'a, (String, i64)> {
        Box::pin(async move {
            // A member can read and change everything.
            self.authorize_change(context, Need::Root).await?;
            match self.membership_service.request_ca(CaRequest::CreateToken { ttl_s }).await? {
                PeerResponse::JoinToken(token) => {
                    let detail = format!("create a join token that is valid for {ttl_s} s");
                    self.audit(context, "join-token.create", &detail).await;
                    Ok((token.reveal(), token.expires_s))
                }
                _ => {
                    Err(Error::new(ErrorCode::Internal, "a member responded without a join token"))
                }
            }
        })
    }

    fn read_audit<'a>(
        &'a self,
        context: &'a Context<'a>,
        from: u64,
    ) -> ResultFuture<'a, AuditPage> {
        Box::pin(async move {
            self.requests.check_open()?;
            self.requests.authorize(context, Need::Root).await?;
            let replica = self.requests.wait_readable(context, None).await?;
            let page = read(&replica.state).read_audit(from);
            replica.authorize_read(context, Need::Root)?;
            replica.check_running(page.map_err(Into::into))
        })
    }

    fn record_action<'a>(
        &'a self,
        context: &'a Context<'a>,
        action: &'a str,
        detail: &'a str,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(self.audit(context, action, detail))
    }

    fn quotas<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Vec<QuotaUsage>> {
        Box::pin(async move {
            self.requests.check_open()?;
            let replica = self.requests.wait_readable(context, None).await?;
            replica.authorize_read(context, Need::Root)?;
            let mut quotas = read(&replica.state).quotas();
            for QuotaUsage { quota, used, .. } in &mut quotas {
                used[Resource::Watches as usize] =
                    Some(self.requests.limits.quotas.watches(&quota.scope));
            }
            quotas.sort_by_key(|usage| usage.quota.name);
            Ok(quotas)
        })
    }

    fn snapshot<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, SnapshotSource> {
        Box::pin(self.take_snapshot(context))
    }
}

fn role(replica: &ReplicaHandle, snapshot: &StatusValues) -> NodeRole {
    let membership = replica.cluster.membership();
    let part = membership.get(replica.cluster.local_member.id).map(|(_, part)| part);
    match snapshot.leadership.role {
        Role::Follower if !part.is_some_and(|part| part.is_voter() || part.was_voter()) => {
            NodeRole::Learner
        }
        Role::Follower => NodeRole::Follower,
        Role::Candidate => NodeRole::Candidate,
        Role::Leader => NodeRole::Leader,
    }
}

/// Returns the cluster status that a node reports while it has no running replica, for example before it
/// joins. A member also lists the other members that it knows, so that clients can ask them.
fn view_without_replica(local: &Member, id: Option<ClusterId>, known: &Membership) -> ClusterView {
    let members = match known.get(local.id).and(id) {
        Some(_) => known.members().map(|(member, part)| view(member, part, false)).collect(),
        None => vec![view(local, VotingRole::Learner, false)],
    };
    ClusterView {
        id,
        term: Term(0),
        leader: None,
        version: ClusterVersion::FIRST,
        changing: false,
        quorum: QuorumView { voters: 0, reachable: 0, needed: 1 },
        members: sorted(members),
    }
}

fn sorted(mut members: Vec<MemberView>) -> Vec<MemberView> {
    members.sort_by(|a, b| (&a.name, a.id).cmp(&(&b.name, b.id)));
    members
}

fn view(member: &Member, part: VotingRole, leader: bool) -> MemberView {
    MemberView {
        id: member.id,
        name: member.name.clone(),
        role: if part.is_voter() { MemberRole::Voter } else { MemberRole::Learner },
        auto_promote: part == VotingRole::Learner && member.promote,
        pending: member.is_pending(),
        leader,
        client_url: member.client_url.clone(),
        peer_address: member.peer_address.clone(),
        version: None,
        match_index: None,
        lag: None,
        last_contact_ms: None,
        disk: None,
    }
}

fn member_view(
    cluster: &Cluster,
    member: &Member,
    part: VotingRole,
    snapshot: &StatusValues,
) -> MemberView {
    let leader = snapshot.leadership.leader == Some(member.id);
    // The node of the member reports its name and addresses. The membership decides whether the member
    // becomes a voter, so `auto_promote` comes from there.
    let auto_promote = view(member, part, leader).auto_promote;
    if member.id == cluster.local_member.id {
        return MemberView {
            auto_promote,
            version: Some(VERSION.to_owned()),
            match_index: leader.then_some(snapshot.last),
            lag: leader.then_some(0),
            last_contact_ms: Some(0),
            disk: Some(snapshot.disk),
            ..view(&cluster.own_entry(), part, leader)
        };
    }
    let Some(peer) = cluster.peers().get(&member.id).cloned() else {
        return view(member, part, leader);
    };
    let (known, vitals) = (peer.info(), peer.vitals());
    let progress = snapshot.progress.iter().find(|progress| progress.id == member.id);
    MemberView {
        auto_promote,
        version: known.version,
        match_index: progress.map(|progress| progress.matched),
        lag: progress.map(|progress| snapshot.last.get().saturating_sub(progress.matched.get())),
        last_contact_ms: cluster.since_contact(&peer).map(millis),
        // All values are 0 until the member has measured its disk.
        disk: vitals.map(|vitals| vitals.disk).filter(|disk| disk.used_bytes > 0),
        ..view(&known.member, part, leader)
    }
}
