//! Reports the repair of a member whose data directory was lost. Its node cannot distinguish that from a first start, so
//! the leader notifies it.

use remex_model::{ClusterId, Member, NodeId};
use remex_replica::{Damage, Damaged};

use super::MembershipService;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::{PeerRequest, PeerResponse};
use crate::unpoisoned::lock;

impl MembershipService {
    /// Tells a new node that it replaces the member `old`. The replacement does not depend on the response,
    /// because earlier releases do not know the request.
    pub(crate) async fn announce_replacement(&self, cluster: ClusterId, old: NodeId, new: &Member) {
        let (request, limit) = (PeerRequest::Replaces { cluster, old }, self.timeouts.request);
        let (handshake, address) = (self.handshake(), &new.peer_address);
        drop(send_request(&self.security, &handshake, address, Some(new), &request, limit).await);
    }

    /// Reports the repair once. A node that has found damaged data by itself has already reported it.
    pub(crate) fn handle_replacement(
        &self,
        from: &Handshake,
        cluster: ClusterId,
        old: NodeId,
    ) -> PeerResponse {
        let local = self.local_member();
        if from.cluster == Some(cluster)
            && self.phase().any_cluster() != Some(cluster)
            && lock(&self.reported_replacement).replace(local.id) != Some(local.id)
        {
            let detail = format!(
                "{} has no data of the member {} (node {old}), so this node rejoins cluster \
                 {cluster} under a new node id",
                self.directory.path().display(),
                local.name
            );
            self.measurements.report_repair(&Damage { part: Damaged::Log, detail });
        }
        PeerResponse::Accepted
    }
}
