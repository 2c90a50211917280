//! Finds the new address of a peer.
//!
//! A node that starts at a new address connects to the other members, which then learn the address. Two
//! members that both have new addresses cannot reach each other that way. They ask a third member that is
//! connected to both of them.

use std::time::Duration;

use crate::peers::cluster::{Cluster, Peer};
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::request::{PeerRequest, PeerResponse};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::peer_connections::locate";

/// Asks the members that are connected to a peer for its address. Returns `None` if this node already knows
/// the address, or if no member responds.
pub(super) async fn find_new_address(
    cluster: &Cluster,
    peer: &Peer,
    limit: Duration,
) -> Option<String> {
    let known = peer.info().member.peer_address;
    let request = PeerRequest::Locate { cluster: cluster.id, id: peer.id };
    for other in cluster.connected_to(peer.id) {
        let other = other.info().member;
        let address = &other.peer_address;
        match send_request(
            &cluster.security,
            &cluster.handshake(),
            address,
            Some(&other),
            &request,
            limit,
        )
        .await
        {
            Ok((_, PeerResponse::Address { address })) if address != known => return Some(address),
            Ok(_) => {}
            Err(error) => {
                tracing::debug!(
                    target: LOG_TARGET,
                    member = %other.name, reason = %error, "member did not respond to a question about the address of an unreachable member"
                );
            }
        }
    }
    None
}
