//! Responds to members that search for the new address of another member. See [`crate::peers::connections`].

use remex_model::{ClusterId, Error, ErrorCode, NodeId};

use super::MembershipService;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::PeerResponse;

impl MembershipService {
    /// Returns the address of a member that is connected to this node.
    pub(crate) fn handle_locate(
        &self,
        from: &Handshake,
        cluster: ClusterId,
        id: NodeId,
    ) -> Result<PeerResponse, Error> {
        let replica = self.running_replica().filter(|it| it.cluster.id == cluster);
        let Some(replica) = replica.filter(|_| from.cluster == Some(cluster)) else {
            let text = format!("this node does not belong to cluster {cluster}");
            return Err(Error::new(ErrorCode::Conflict, text));
        };
        match replica.cluster.peers().get(&id).filter(|peer| replica.cluster.is_alive(peer)) {
            Some(peer) => Ok(PeerResponse::Address { address: peer.info().member.peer_address }),
            None => {
                let text = format!("node {id} is not connected");
                Err(Error::new(ErrorCode::MemberNotFound, text))
            }
        }
    }
}
