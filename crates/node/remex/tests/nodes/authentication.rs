//! The peer port with TLS or a peer secret, against strangers and against nodes that claim another identity.

use std::sync::Arc;

use remex::tls::{Authority, NodeTls, PeerSecret, Subject, VALIDITY};
use remex::{Config, Security};
use remex_model::{Encoder, Incarnation, Member, MemberAction, NodeId};
use remex_testkit::embedded::Cluster;

use super::false_reports::{ASK, connect, handshake, receive, send};
use super::{put, value};

pub(super) fn certificate(cluster: &Cluster, name: &str) -> Arc<NodeTls> {
    let directory = cluster.directory("tls");
    let ca = Authority::open(&directory).or_else(|_| Authority::create(&directory)).expect("a CA");
    let files = ca.issue(&directory, &Subject::node(name, []), VALIDITY).expect("new files");
    NodeTls::load(files).expect("valid files")
}

fn with_tls(cluster: &Cluster, name: &'static str) -> Config {
    let security = Security { tls: Some(certificate(cluster, name)), ..Security::default() };
    Config { security, join: Vec::new(), expect: None, ..cluster.config(name) }
}

/// Returns the id of the cluster of a node, and the node as a member.
pub(super) fn identity(cluster: &Cluster, name: &str) -> (u64, Member) {
    let node = cluster.node(name).admin().node();
    let remex::NodeInfo { id, incarnation, name, peer_address, client_url, .. } = node;
    let member = Member { id, incarnation, name, peer_address, client_url, promote: true };
    (node.cluster_id.expect("a member").get(), member)
}

fn request_for(method: u8) -> Vec<u8> {
    [&b"RMXP\x05\0\0\0"[..], &[method], &[0; 32]].concat()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stranger_gets_the_same_refusal_from_every_node() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.start_with(with_tls(&cluster, "n1")).await;
    let peer_secret = PeerSecret::new(b"0123456789abcdef").ok();
    let security = Security { peer_secret, ..Security::default() };
    cluster.start_with(Config { security, ..with_tls(&cluster, "n2") }).await;
    let (mut stream, _nonce) = connect(&cluster.address("n2"), &request_for(2)).await;
    send(&mut stream, &[0; 32]).await;
    let refusal = receive(&mut stream).await.expect("a reply");
    assert!(String::from_utf8_lossy(&refusal).contains("authentication failed"));
    for (name, other_method) in [("n1", 2), ("n2", 1)] {
        let (id, member) = identity(&cluster, name);
        let handshakes = (0..3).map(|purpose| handshake(purpose, id, &member));
        for first in handshakes.chain([request_for(other_method), Vec::new()]) {
            let (mut stream, reply) = connect(&cluster.address(name), &first).await;
            assert_eq!(reply, refusal);
            assert_eq!(receive(&mut stream).await, None);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_certificate_is_valid_only_for_its_own_member() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    let address = cluster.address("n1");
    cluster.start_with(with_tls(&cluster, "n1")).await;
    put(&cluster.service("n1"), "key", "1").await;
    cluster.start_with(Config { join: vec![address.clone()], ..with_tls(&cluster, "n2") }).await;
    cluster.until_voters("n1", &["n1", "n2"]).await;
    assert_eq!(value(&cluster.service("n2"), "key").await.as_deref(), Some("1"));
    let ((id, n2), other) = (identity(&cluster, "n2"), certificate(&cluster, "other"));
    let open = async |tls: &NodeTls, purpose, claim: &Member| {
        let (socket, _nonce) = connect(&address, &request_for(1)).await;
        let (mut stream, _) = tls.connect_peer(socket).await.expect("a trusted node");
        send(&mut stream, &handshake(purpose, id, claim)).await;
        let reply = receive(&mut stream).await.expect("a reply");
        (stream, String::from_utf8_lossy(&reply).into_owned())
    };
    let renamed = Member { name: "other".to_owned(), ..n2.clone() };
    for (purpose, claim) in (0..3).flat_map(|purpose| [(purpose, &n2), (purpose, &renamed)]) {
        let (_, reply) = open(&other, purpose, claim).await;
        assert!(reply.contains("the certificate belongs to node"), "{reply}");
    }
    let outsider = Member { id: NodeId(9), incarnation: Incarnation(9), ..renamed };
    assert!(open(&other, 2, &outsider).await.1.contains("is not a member"));
    let (mut stream, _) = open(&other, ASK, &outsider).await;
    let mut join = vec![4];
    Member { name: "n3".to_owned(), ..outsider }.encode(&mut Encoder::new(&mut join));
    send(&mut stream, &[join, vec![0; 8]].concat()).await;
    assert_eq!(receive(&mut stream).await, None, "a node must not join under another name");

    cluster.change("n1", MemberAction::Remove("n2".to_owned())).await.expect("a removal");
    cluster.until_voters("n1", &["n1"]).await;
    for purpose in [0, 2] {
        let (_, reply) = open(&certificate(&cluster, "n2"), purpose, &n2).await;
        assert!(reply.contains("was removed"), "{reply}");
    }
}
