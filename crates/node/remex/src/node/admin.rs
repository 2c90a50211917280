//! Implements [`Admin`]. It passes each request to the monitor, the backups, the membership or the request handler.

use std::pin::Pin;
use std::sync::Arc;

use remex_model::audit::AuditPage;
use remex_model::auth::{Need, Users, Verb};
use remex_model::backup::BackupAdmin;
use remex_model::container::Unpacker;
use remex_model::monitor::{Diagnosis, Finding, Observer};
use remex_model::quota::{QuotaUsage, Resource};
use remex_model::{
    Admin, ClusterId, ClusterProblem, ClusterVersion, ClusterView, Context, Error, ErrorCode,
    HealthCheck, KeyRange, Maintenance, MemberAction, MemberRequest, MemberView, Metric, NodeId,
    NodeInfo, NodeStatus, QuorumView, ResultFuture, Revision, RoundTrips, SnapshotSource, Term,
    VERSION,
};

use crate::backup::service::BackupService;
use crate::config::commit::program_commit;
use crate::config::settings::host_name;
use crate::membership::changes::forecast;
use crate::monitor::{Monitor, metrics, observer, readiness, refusals, views};
use crate::peers::protocol::ca_request::CaRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::requests::audit::describe_request;
use crate::requests::context::NodeContext;
use crate::requests::snapshot::{admit_snapshot, open_snapshot};
use crate::unpoisoned::read;

#[derive(Debug)]
pub(super) struct NodeAdmin {
    pub(super) node: Arc<NodeContext>,
    pub(super) backups: Arc<BackupService>,
    pub(super) monitor: Arc<Monitor>,
}

impl NodeAdmin {
    pub(super) fn new(node: Arc<NodeContext>) -> Self {
        let backups = Arc::new(BackupService::new(&node));
        let monitor = Arc::new(Monitor::new(Arc::clone(&node), Arc::clone(&backups)));
        Self { node, backups, monitor }
    }

    /// Checks a request that the leader executes without a check of its own.
    async fn authorize_change(&self, context: &Context<'_>, need: Need<'_>) -> Result<(), Error> {
        // A member waits for its replica, which restarts after a snapshot. Other nodes fail at once.
        if self.node.local.identity.cluster().is_none() {
            self.node.local.require_replica()?;
        }
        self.node.requests.authorize_current(context, need).await.map(drop)
    }

    async fn authorize_transfer(&self, context: &Context<'_>) -> Result<(), Error> {
        self.authorize_change(context, Need::Range(Verb::Admin, &KeyRange::all())).await
    }

    async fn take_snapshot(&self, context: &Context<'_>) -> Result<SnapshotSource, Error> {
        let snapshot = open_snapshot(&self.node.requests, context).await?;
        let detail = format!("download a snapshot at revision {}", snapshot.revision);
        self.node.audit(context, "snapshot.save", &detail).await;
        Ok(snapshot)
    }
}

impl Admin for NodeAdmin {
    fn node(&self) -> NodeInfo {
        let handshake = self.node.local.handshake();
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
        views::status(&self.node)
    }

    fn served_cluster(&self) -> Option<ClusterId> {
        let replica = self.node.requests.ready_replica()?;
        let is_unconfirmed = replica.has_only_initial_state() || replica.may_be_removed();
        if is_unconfirmed { None } else { Some(replica.cluster.id) }
    }

    fn maintenance(&self) -> Maintenance {
        self.node.requests.maintenance.load().with_own_mark()
    }

    fn live_bytes(&self) -> Option<u64> {
        self.node.requests.maintenance.load().sizes().map(|(live, _)| live)
    }

    fn stored_bytes(&self) -> u64 {
        self.node.stored_bytes()
    }

    fn defragment<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, ()> {
        Box::pin(self.node.defragment_engine(context))
    }

    fn unpacker(&self) -> Option<&dyn Unpacker> {
        Some(&self.node.snapshot_dir)
    }

    fn users(&self) -> Option<&dyn Users> {
        Some(&*self.node)
    }

    fn backups(&self) -> Option<&dyn BackupAdmin> {
        Some(&*self.backups)
    }

    fn leader(&self) -> Option<NodeId> {
        self.node.status.leader()
    }

    fn id(&self) -> NodeId {
        self.node.id()
    }

    fn term(&self) -> Term {
        self.node.status.term()
    }

    fn revision(&self) -> Revision {
        self.node.status.revision()
    }

    fn is_learner(&self) -> bool {
        self.node.is_learner()
    }

    fn cluster(&self) -> ClusterView {
        views::cluster(&self.node)
    }

    fn program_commit(&self, node: NodeId) -> Option<String> {
        if node == self.id() {
            return program_commit().map(str::to_owned);
        }
        self.node.requests.replica()?.cluster.peers().get(&node)?.info().program_commit
    }

    fn round_trips(&self, member: NodeId) -> RoundTrips {
        self.node.requests.replica().map(|it| it.cluster.round_trips(member)).unwrap_or_default()
    }

    fn preferred_leaders(&self) -> Vec<NodeId> {
        let Some(replica) = self.node.requests.replica() else { return Vec::new() };
        replica.cluster.preferred_voters(&self.node.requests.limits.preferred_leaders.load())
    }

    fn problems(&self) -> Vec<ClusterProblem> {
        views::problems(&self.node)
    }

    fn takes_entries(&self, member: NodeId) -> bool {
        self.node.requests.replica().is_some_and(|it| it.cluster.takes_entries(member))
    }

    fn has_contact(&self, member: NodeId) -> bool {
        let Some(replica) = self.node.requests.replica() else { return false };
        let peer = replica.cluster.peers().get(&member).cloned();
        member == self.id() || peer.is_some_and(|peer| replica.cluster.has_recent_contact(&peer))
    }

    fn refusals(&self) -> Vec<Finding> {
        refusals::findings(&self.monitor).into_iter().map(refusals::redact).collect()
    }

    fn raised_version(&self) -> Option<ClusterVersion> {
        self.node.status.raised_version()
    }

    fn observe(&self, context: &Context<'_>) -> Result<Box<dyn Observer>, Error> {
        observer::observe(&self.monitor, context.caller)
    }

    fn diagnose<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Diagnosis> {
        Box::pin(observer::diagnose(&self.monitor, context))
    }

    fn readiness(&self) -> Vec<HealthCheck> {
        readiness::checks(&self.node)
    }

    fn liveness(&self) -> Vec<HealthCheck> {
        vec![readiness::failure_check(&self.node)]
    }

    fn metrics(&self) -> Vec<Metric> {
        metrics::collect(&self.monitor)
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
            self.node.audit(context, &action, &detail).await;
            let changed = self.node.membership.leader.change_members(context, request).await?;
            Ok(views::changed_member(&self.node, &changed))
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
            self.node.audit(context, "member.move", &detail).await;
            let moved = self.node.membership.leader.move_member(context, id, peer_address).await?;
            Ok(MemberView {
                peer_address: moved.0.peer_address.clone(),
                ..views::changed_member(&self.node, &moved)
            })
        })
    }

    fn promote_if_ready<'a>(
        &'a self,
        context: &'a Context<'a>,
        id: NodeId,
    ) -> ResultFuture<'a, MemberView> {
        Box::pin(async move {
            self.authorize_change(context, Need::Root).await?;
            let promoted = self.node.membership.leader.promote_if_ready(context, id).await?;
            // Clients repeat this request for minutes, so a refusal gets no record.
            let (action, detail) = describe_request(&MemberAction::Promote(id.to_string()).into());
            self.node.audit(context, &action, &detail).await;
            Ok(views::changed_member(&self.node, &promoted))
        })
    }

    fn transfer_leadership<'a>(
        &'a self,
        context: &'a Context<'a>,
        to: Option<String>,
    ) -> ResultFuture<'a, (NodeId, Term)> {
        Box::pin(async move {
            self.authorize_transfer(context).await?;
            let detail =
                format!("request to make {} the leader", to.as_deref().unwrap_or("another voter"));
            self.node.audit(context, "leader.transfer", &detail).await;
            self.node.membership.leader.transfer_leadership(context, to).await
        })
    }

    fn check_member_change<'a>(
        &'a self,
        context: &'a Context<'a>,
        request: MemberRequest,
    ) -> ResultFuture<'a, (MemberView, QuorumView)> {
        Box::pin(async move {
            self.authorize_change(context, Need::Root).await?;
            let replica = self.node.local.require_replica()?;
            let (member, quorum) = forecast::check_member_change(&replica.cluster, &request)?;
            Ok((views::changed_member(&self.node, &member), quorum))
        })
    }

    fn check_transfer<'a>(
        &'a self,
        context: &'a Context<'a>,
        to: Option<String>,
    ) -> ResultFuture<'a, Vec<NodeId>> {
        Box::pin(async move {
            self.authorize_transfer(context).await?;
            forecast::check_transfer(&self.node.local.require_replica()?.cluster, to.as_deref())
        })
    }

    fn check_snapshot<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, ()> {
        Box::pin(async move { admit_snapshot(&self.node.requests, context).await.map(drop) })
    }

    fn create_join_token<'a>(
        &'a self,
        context: &'a Context<'a>,
        ttl_s: u32,
    ) -> ResultFuture<'a, (String, i64)> {
        Box::pin(async move {
            // A member can read and change everything.
            self.authorize_change(context, Need::Root).await?;
            match self
                .node
                .membership
                .certificates
                .request(CaRequest::CreateToken { ttl_s })
                .await?
            {
                PeerResponse::JoinToken(token) => {
                    let detail = format!("create a join token that is valid for {ttl_s} s");
                    self.node.audit(context, "join-token.create", &detail).await;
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
            self.node.requests.check_open()?;
            self.node.requests.authorize(context, Need::Root).await?;
            let replica = self.node.requests.wait_readable(context, None).await?;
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
        Box::pin(self.node.audit(context, action, detail))
    }

    fn quotas<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Vec<QuotaUsage>> {
        Box::pin(async move {
            self.node.requests.check_open()?;
            let replica = self.node.requests.wait_readable(context, None).await?;
            replica.authorize_read(context, Need::Root)?;
            let mut quotas = read(&replica.state).quotas();
            for QuotaUsage { quota, used, .. } in &mut quotas {
                used[Resource::Watches as usize] =
                    Some(self.node.requests.limits.quotas.watches(&quota.scope));
            }
            quotas.sort_by_key(|usage| usage.quota.name);
            Ok(quotas)
        })
    }

    fn snapshot<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, SnapshotSource> {
        Box::pin(self.take_snapshot(context))
    }
}
