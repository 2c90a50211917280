//! Finds the new address of a peer.
//!
//! A node that starts at a new address connects to the other members, which then learn the address. Two
//! members that both have new addresses cannot reach each other that way. They ask a third member that is
//! connected to both of them. If all members have new addresses, they find each other in their `--join` lists.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinSet;

use crate::peers::cluster::{Cluster, Peer};
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::unpoisoned::lock;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::peer_connections::locate";

/// The peer addresses at which a node searches for members: its `--join` list.
pub(crate) type SearchList = Mutex<Vec<String>>;

/// Returns the address of a peer, unless this node already knows it or cannot find the peer.
pub(super) async fn find_new_address(
    cluster: &Arc<Cluster>,
    peer: &Peer,
    join: &SearchList,
    limit: Duration,
) -> Option<String> {
    match ask_members(cluster, peer, limit).await {
        Some(address) => Some(address),
        // A slow lookup must not delay the next attempt at the known address. It continues, and serves the next search.
        None => tokio::time::timeout(limit, search_list(cluster, peer, join, limit)).await.ok()?,
    }
}

/// Returns the listed address at which a peer responds. Skips the addresses of nodes that are known to run.
async fn search_list(
    cluster: &Arc<Cluster>,
    peer: &Peer,
    join: &SearchList,
    limit: Duration,
) -> Option<String> {
    let peers = cluster.peers();
    let running = peers.values().filter(|other| cluster.is_alive(other));
    let mut known: Vec<String> = running.map(|other| other.info().member.peer_address).collect();
    known.extend([peer.info().member.peer_address, cluster.local_member.peer_address.clone()]);
    let mut requests = JoinSet::new();
    for address in lock(join).iter().filter(|address| !known.contains(address)) {
        let (cluster, id, address) = (Arc::clone(cluster), peer.id, address.clone());
        requests.spawn(async move {
            let (security, handshake) = (&cluster.security, cluster.handshake());
            let request = PeerRequest::Describe;
            let response =
                send_request(security, &handshake, &address, None, &request, limit).await;
            let (remote, _) = response.ok()?;
            (remote.node.id == id && remote.cluster == Some(cluster.id)).then_some(address)
        });
    }
    while let Some(result) = requests.join_next().await {
        if let Ok(Some(address)) = result {
            return Some(address);
        }
    }
    None
}

/// Asks the members that are connected to a peer for its address.
async fn ask_members(cluster: &Cluster, peer: &Peer, limit: Duration) -> Option<String> {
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
