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
use crate::shared::status::PublishedStatus;
use crate::unpoisoned::lock;

/// Log filters of users contain these names, so they do not follow the module.
const LOG_TARGET: &str = "remex::membership_service";
const CONFLICT_LOG_TARGET: &str = "remex::membership_service::conflict";

/// An invitation to another cluster. The node accepts it after its replica has stopped.
#[derive(Debug)]
struct Invitation {
    /// The cluster to join. `None` means that the node joins the cluster of the nodes in its `--join` list.
    cluster: Option<ClusterId>,
    /// The status of the stopped replica. It tells whether a client has written anything.
    status: Arc<PublishedStatus>,
    /// Whether the node has accepted the invitation. `None` until the replica has stopped. Several members
    /// can send the same invitation and wait for this value.
    is_accepted: watch::Sender<Option<bool>>,
}

impl Invitation {
    fn new(cluster: Option<ClusterId>, status: Arc<PublishedStatus>) -> Self {
        Self { cluster, status, is_accepted: watch::Sender::new(None) }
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
        let mut is_accepted = {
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
                Invitation::new(Some(cluster), Arc::clone(&replica.cluster.status))
            });
            if invited.cluster != Some(cluster) {
                let text = "the node is joining another cluster";
                return Err(Error::new(ErrorCode::Conflict, text));
            }
            invited.is_accepted.subscribe()
        };
        let following = is_accepted.wait_for(Option::is_some);
        let text = match tokio::time::timeout(self.local.timeouts.invitation, following).await {
            Ok(Ok(follows)) if *follows == Some(true) => return Ok(PeerResponse::Accepted),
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
        let mut invited = lock(&self.pending);
        if invited.is_some()
            || (found.pristine && found.member.id > replica.cluster.local_member.id)
        {
            return;
        }
        tracing::info!(
            target: CONFLICT_LOG_TARGET,
            cluster = %node_cluster, node = %found.member.name,
            "this node is alone in its cluster and has no data; joining the cluster of another \
             node in its list"
        );
        *invited = Some(Invitation::new(None, Arc::clone(&replica.cluster.status)));
        replica.inbox.end(Step::Join);
    }

    /// A member has invited this node to another cluster, so the replica was stopped. Joins that cluster,
    /// unless a client has written to this node in the meantime. The existing log and engine are then
    /// obsolete.
    pub(super) fn accept_pending(&self) -> Result<(), OpenError> {
        let Some(Invitation { cluster, status, is_accepted }) = lock(&self.pending).take() else {
            return Ok(());
        };
        // A node accepts the invitation to another cluster only if its own cluster has no data. A client may
        // have written something after the invitation arrived.
        let follows = Pristine::of(&status) != Pristine::No;
        if follows {
            let mut identity = self.local.identity.lock();
            let member = |cluster| Phase::Member { cluster, initial_members: Vec::new() };
            let phase = cluster.map_or(Phase::Fresh, member);
            let claims = Vec::new();
            let next = Identity { has_log: false, phase, claims, ..identity.clone() };
            identity.write(next)?;
        }
        is_accepted.send_replace(Some(follows));
        Ok(())
    }
}
