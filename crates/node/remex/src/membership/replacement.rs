//! Reports the repair of a member whose data directory was lost. Its node cannot distinguish that from a first start, so
//! the leader notifies it.

use std::sync::{Arc, Mutex};

use remex_model::{ClusterId, Member, NodeId};
use remex_replica::{Damage, Damaged};

use super::local::LocalNode;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::shared::measurements::Measurements;
use crate::unpoisoned::lock;

/// Tells a new node that it replaces the member `old`. The replacement does not depend on the response,
/// because earlier releases do not know the request.
pub(super) async fn announce_replacement(
    local: &LocalNode,
    cluster: ClusterId,
    old: NodeId,
    new: &Member,
) {
    let (request, limit) = (PeerRequest::Replaces { cluster, old }, local.timeouts.request);
    drop(local.send(new, &request, limit).await);
}

#[derive(Debug)]
pub(super) struct ReplacementReporter {
    local: Arc<LocalNode>,
    measurements: Arc<Measurements>,
    /// The id under which this node has reported that it replaces a member.
    reported: Mutex<Option<NodeId>>,
}

impl ReplacementReporter {
    pub(super) fn new(local: Arc<LocalNode>, measurements: Arc<Measurements>) -> Self {
        Self { local, measurements, reported: Mutex::default() }
    }

    /// Reports the repair once. A node that has found damaged data by itself has already reported it.
    pub(super) fn report(&self, from: &Handshake, cluster: ClusterId, old: NodeId) -> PeerResponse {
        let local = self.local.member();
        if from.cluster == Some(cluster)
            && self.local.identity.phase().any_cluster() != Some(cluster)
            && lock(&self.reported).replace(local.id) != Some(local.id)
        {
            let detail = format!(
                "{} has no data of the member {} (node {old}), so this node rejoins cluster \
                 {cluster} under a new node id",
                self.local.directory.path().display(),
                local.name
            );
            self.measurements.report_repair(&Damage { part: Damaged::Log, detail });
        }
        PeerResponse::Accepted
    }
}
