//! Tests of a voter that has joined under its reserved id, before the membership has its data.

use remex_model::{ClusterVersion, Member};

use super::*;
use crate::peers::protocol::request::LeaderRequest;

/// Returns a node that has stored the claim of `member(7)` while its replica was starting.
fn node_with_claim() -> TestNode {
    let node = test_node(of(OURS));
    let (local, status) = (node.membership.local.member(), Arc::default());
    let reserved = Member { incarnation: Incarnation(0), ..member(7) };
    assert!(reserved.is_pending());
    let cluster =
        Cluster::new(OURS, local.clone(), 5, status, Marks::default(), crate::Security::default());
    cluster.update(&Arc::new(Membership::initial([local, reserved])));
    let mut identity = node.membership.local.identity.lock();
    let next = Identity { claims: vec![member(7)], ..identity.clone() };
    identity.write(next).unwrap();
    drop(identity);
    node.membership.local.set_running(RunningReplica {
        cluster: Arc::new(cluster),
        inbox: Arc::default(),
        runtime: tokio::runtime::Handle::current(),
        snapshot_server: None,
    });
    node
}

#[tokio::test]
async fn claim_during_the_start_of_the_replica_adds_the_peer() {
    let replica = node_with_claim().membership.local.running_replica().unwrap();
    assert!(replica.cluster.peers().get(&NodeId(7)).is_some_and(|peer| !peer.is_provisional()));
}

#[tokio::test]
async fn only_the_node_of_the_claim_may_forward_requests() {
    let node = node_with_claim();
    let mut other_disk = handshake(OURS);
    other_disk.node.incarnation = Incarnation(1);
    for (from, is_member) in [(handshake(OURS), true), (other_disk, false)] {
        let request = LeaderRequest::RaiseVersion(ClusterVersion::LEASES);
        let request = PeerRequest::Lead { request, ttl_ms: 1000 };
        let reply = handle_request(&node.membership, &from, request).await;
        let is_refused =
            matches!(&reply, PeerResponse::Error(it) if it.code == ErrorCode::Conflict);
        assert_eq!(is_refused, !is_member, "{reply:?}");
    }
}
