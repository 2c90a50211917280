//! How a node joins the cluster of a member that has added it.

use std::sync::{Arc, Mutex};

use remex_model::{ClusterId, Error, ErrorCode, Member};
use remex_replica::Step;
use tokio::sync::watch;

use crate::OpenError;
use crate::disk::first_peer;
use crate::disk::identity::{Identity, Phase};
use crate::membership::errors::{internal_error, other_cluster_error, removed_error};
use crate::membership::local::{LocalNode, NodeDescription, RunningReplica};
use crate::membership::pristine::Pristine;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::response::PeerResponse;
use crate::shared::status::{PublishedStatus, Stage};
use crate::unpoisoned::lock;

/// Log filters of users contain these names, so they do not follow the module.
const LOG_TARGET: &str = "remex::membership_service";
const CONFLICT_LOG_TARGET: &str = "remex::membership_service::conflict";

/// An invitation to another cluster. The node accepts it after its replica has stopped.
#[derive(Debug)]
struct Invitation {
    /// The next phase of this node. With [`Phase::Fresh`], it joins the cluster of the nodes in its `--join` list.
    phase: Phase,
    /// The status of the stopped replica. It tells whether a client has written anything.
    status: Arc<PublishedStatus>,
    /// Whether the replica has stopped, and the node has accepted or declined the invitation. Several members
    /// can send the same invitation and wait for this value.
    is_decided: watch::Sender<bool>,
}

impl Invitation {
    fn new(phase: Phase, status: Arc<PublishedStatus>) -> Self {
        Self { phase, status, is_decided: watch::Sender::new(false) }
    }
}

/// Accepts the invitations to a cluster.
#[derive(Debug)]
pub(crate) struct Invitations {
    local: Arc<LocalNode>,
    /// The invitation that waits until the replica has stopped.
    pending: Mutex<Option<Invitation>>,
}

impl Invitations {
    pub(crate) fn new(local: Arc<LocalNode>) -> Self {
        Self { local, pending: Mutex::default() }
    }

    /// Handles the message that this node was added to a cluster.
    pub(crate) async fn handle(
        &self,
        from: &Handshake,
        cluster: ClusterId,
    ) -> Result<PeerResponse, Error> {
        if from.cluster != Some(cluster) {
            let text = format!(
                "{from} invited this node to cluster {cluster}, but is not a member of that cluster"
            );
            return Err(Error::new(ErrorCode::Conflict, text));
        }
        let Some(replica) = self.accept(cluster, &from.node)? else {
            return Ok(PeerResponse::Accepted);
        };
        let mut is_decided = {
            let mut invited = lock(&self.pending);
            if invited.is_none() {
                first_peer::write(&self.local.directory, cluster, &from.node)
                    .map_err(internal_error)?;
            }
            let invited = invited.get_or_insert_with(|| {
                tracing::info!(
                    target: LOG_TARGET,
                    %cluster, by = %from.node.name, "this node is alone in its cluster; joining the cluster of another node"
                );
                replica.inbox.end(Step::Join);
                let phase = Phase::Member { cluster, initial_members: Vec::new() };
Invitation::new(phase, Arc::clone(&replica.cluster.status))
            });
            if invited.phase.any_cluster() != Some(cluster) {
                let text = "the node is joining another cluster";
                return Err(Error::new(ErrorCode::Conflict, text));
            }
            invited.is_decided.subscribe()
        };
        let following = is_decided.wait_for(|is_decided| *is_decided);
        let text = match tokio::time::timeout(self.local.timeouts.invitation, following).await {
            Ok(Ok(_)) => match self.accept(cluster, &from.node)? {
                None => return Ok(PeerResponse::Accepted),
                Some(_) => "the node has not left its own cluster yet",
            },
            Ok(Err(_)) | Err(_) => "the node did not leave its own cluster in time",
        };
        Err(Error::new(ErrorCode::NotReady, text))
    }

    /// Makes this node a member of the cluster that invites it. If the node must stop its replica first,
    /// changes nothing and returns the replica.
    fn accept(
        &self,
        cluster: ClusterId,
        inviter: &Member,
    ) -> Result<Option<Arc<RunningReplica>>, Error> {
        let replica = self.local.running_replica();
        let mut identity = self.local.identity.lock();
        let name = identity.name.clone();
        let initial_members = match identity.phase.clone() {
            Phase::Member { cluster: own_cluster, .. } if own_cluster == cluster => {
                return Ok(None);
            }
            Phase::Member { cluster: own_cluster, .. } => {
                let pristine = replica.as_ref().map(|it| Pristine::of(&it.cluster.status));
                return match pristine.unwrap_or(Pristine::Unknown) {
                    Pristine::Yes => Ok(replica),
                    Pristine::No => Err(other_cluster_error(&name, own_cluster, cluster)),
                    Pristine::Unknown => {
                        Err(Error::new(ErrorCode::NotReady, "the node is starting"))
                    }
                };
            }
            Phase::Removed { cluster: own_cluster } => {
                return Err(removed_error(&name, own_cluster));
            }
            // Another node has created the cluster that this node had promised to join, but this node has
            // missed that message.
            Phase::Promised { cluster: promised, members, .. } if promised == cluster => members,
            Phase::Rejoining { cluster: own_cluster, .. } if own_cluster == cluster => Vec::new(),
            Phase::Fresh => Vec::new(),
            Phase::Promised { cluster: other, .. } | Phase::Rejoining { cluster: other, .. } => {
                let text = format!("{name} is joining cluster {other}");
                return Err(Error::new(ErrorCode::Conflict, text));
            }
        };
        first_peer::write(&self.local.directory, cluster, inviter).map_err(internal_error)?;
        let stored = identity.set_phase(Phase::Member { cluster, initial_members });
        stored.map(|()| None).map_err(internal_error)
    }

    /// Leaves the cluster of this node, to which nothing was ever written, and joins the cluster of the other
    /// node. If both clusters are empty, only the node with the higher id does so.
    pub(crate) fn leave_cluster_for(
        &self,
        replica: &RunningReplica,
        found: &NodeDescription,
        node_cluster: ClusterId,
    ) {
        let other_leaves = found.pristine && found.member.id > replica.cluster.local_member.id;
        if other_leaves || !self.leave_cluster(replica, Phase::Fresh) {
            return;
        }
        tracing::info!(
            target: CONFLICT_LOG_TARGET,
            cluster = %node_cluster, node = %found.member.name,
            "this node is alone in its cluster and has no data; joining the cluster of another \
             node in its list"
        );
    }

    /// Leaves the cluster of this node, to which nothing was ever written, and continues in this phase. Returns false if
    /// the node is leaving already.
    pub(crate) fn leave_cluster(&self, replica: &RunningReplica, phase: Phase) -> bool {
        let mut invited = lock(&self.pending);
        if invited.is_some() {
            return false;
        }
        *invited = Some(Invitation::new(phase, Arc::clone(&replica.cluster.status)));
        replica.inbox.end(Step::Join);
        true
    }

    /// A member has invited this node to another cluster, so the replica was stopped. Joins that cluster,
    /// unless a client has written to this node in the meantime. The existing log and engine are then
    /// obsolete.
    pub(super) fn accept_pending(&self) -> Result<(), OpenError> {
        let Some(Invitation { phase, status, is_decided }) = lock(&self.pending).take() else {
            return Ok(());
        };
        // A node accepts the invitation to another cluster only if its own cluster has no data. A client may
        // have written something after the invitation arrived.
        let follows = Pristine::of(&status) != Pristine::No;
        if follows {
            let mut identity = self.local.identity.lock();
            let claims = Vec::new();
            let next = Identity { has_log: false, phase, claims, ..identity.clone() };
            identity.write(next)?;
            status.set_stage(Stage::Waiting);
        }
        is_decided.send_replace(true);
        Ok(())
    }
}
