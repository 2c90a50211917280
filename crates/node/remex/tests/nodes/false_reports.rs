//! A program that speaks the peer protocol, but sends false positions.

use remex_consensus::{Mark, Marks};
use remex_model::{Decoder, Encoder, Index, Member, NodeId, Term};
use remex_replica::Vitals;
use remex_testkit::embedded::Cluster;
use remex_testkit::wait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::{put, value, wait_for_leader};

const REPLICATE: u8 = 0;
pub(super) const ASK: u8 = 1;

/// No log has so many entries.
const HUGE: u64 = 1 << 62;

/// The first frame of a connection between nodes.
pub(super) fn handshake(purpose: u8, cluster: u64, node: &Member) -> Vec<u8> {
    let mut out = Vec::new();
    let mut encoder = Encoder::new(&mut out);
    encoder.u32(u32::from_le_bytes(*b"RMXP"));
    encoder.u32(4);
    encoder.u8(purpose);
    encoder.u64(cluster);
    node.encode(&mut encoder);
    // The run id, and the end of the log.
    [1, HUGE, HUGE].into_iter().for_each(|number| encoder.u64(number));
    encoder.bytes(b"0.1.0");
    // The oldest and the newest supported version, and no extensions.
    [1, remex_model::SupportedVersions::OWN.newest.0, 0]
        .into_iter()
        .for_each(|number| encoder.u32(number));
    out
}

pub(super) async fn send(stream: &mut (impl AsyncWriteExt + Unpin), payload: &[u8]) {
    let length = u32::try_from(payload.len()).expect("a short frame");
    let mut frame = length.to_le_bytes().to_vec();
    frame.extend_from_slice(&crc32c::crc32c(payload).to_le_bytes());
    frame.extend_from_slice(payload);
    stream.write_all(&frame).await.expect("the node reads the frame");
}

/// Connects to a node. Returns its reply without the frame header.
pub(super) async fn connect(address: &str, handshake: &[u8]) -> (TcpStream, Vec<u8>) {
    let mut stream = TcpStream::connect(address).await.expect("the node runs");
    send(&mut stream, handshake).await;
    let reply = receive(&mut stream).await.expect("a reply");
    (stream, reply)
}

/// Returns the payload of the next frame, or `None` at the end of the connection.
pub(super) async fn receive(stream: &mut (impl AsyncReadExt + Unpin)) -> Option<Vec<u8>> {
    let mut payload = vec![0; stream.read_u32_le().await.ok()? as usize];
    stream.read_u32_le().await.expect("a checksum");
    stream.read_exact(&mut payload).await.expect("a complete frame");
    Some(payload)
}

/// Returns the id of a node's cluster, and the member that the node is.
async fn identify(address: &str, asking: &Member) -> (u64, Member) {
    let (_, reply) = connect(address, &handshake(ASK, 0, asking)).await;
    // Before the cluster, the reply has a tag, the magic number, the format and the purpose.
    let mut decoder = Decoder::new(reply[10..].to_vec().into());
    let cluster = decoder.u64("cluster").expect("a cluster");
    (cluster, Member::decode(&mut decoder).expect("a member"))
}

/// Raft messages with a huge log position: an acknowledgement for entries that do not exist, and a
/// heartbeat, which claims that the receiver has synced a huge number of entries.
#[derive(Clone, Copy)]
enum Kind {
    Acknowledgement = 2,
    Heartbeat = 5,
}

fn raft_message(kind: Kind, from: NodeId, to: NodeId, term: u64) -> Vec<u8> {
    let mut out = vec![1, kind as u8];
    let mut encoder = Encoder::new(&mut out);
    let numbers = [from.get(), to.get(), term, 0, HUGE, HUGE, 0];
    numbers.into_iter().for_each(|number| encoder.u64(number));
    encoder.bool(false);
    encoder.u64(0);
    encoder.bytes(b"");
    encoder.count(0);
    out
}

/// Opens a connection for the Raft messages of a stopped member.
pub(super) async fn connect_as(address: &str, cluster: u64, liar: &Member) -> TcpStream {
    // The node may not have noticed yet that the real member has stopped.
    wait::until_async("an accepted connection", async || {
        let (stream, reply) = connect(address, &handshake(REPLICATE, cluster, liar)).await;
        (reply[0] == 0).then_some(stream).ok_or_else(|| reply.escape_ascii().to_string())
    })
    .await
}

/// Connects to a node as the member `liar`, and sends false reports until the node has read all of them.
async fn lie(address: &str, cluster: u64, (liar, to): (&Member, NodeId), members: &[NodeId]) {
    let mut stream = connect_as(address, cluster, liar).await;
    for (term, index) in [(1, HUGE), (HUGE, 1)] {
        let mark = Mark { term: Term(term), index: Index(index) };
        let marks = members.iter().map(|&id| (id, mark)).collect::<Marks>();
        let mut vitals = Vec::new();
        // The faulty member also reports that it is connected to other processes of all members.
        let run_ids = members.iter().map(|&id| (id, u64::MAX)).collect();
        Vitals { leads: true, marks, run_ids, ..Vitals::default() }.encode(&mut vitals);
        send(&mut stream, &vitals).await;
    }
    for term in [1, 2, 3, 4, HUGE] {
        for kind in [Kind::Acknowledgement, Kind::Heartbeat] {
            send(&mut stream, &raft_message(kind, liar.id, to, term)).await;
        }
    }
    // The node closes the connection after a message of an unknown type.
    send(&mut stream, &[0xff]).await;
    while stream.read(&mut [0; 64]).await.is_ok_and(|read| read > 0) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_restarts_after_false_reports() {
    let trio = ["n1", "n2", "n3"];
    let mut cluster = Cluster::founded(&trio).await;
    let leader = wait_for_leader(&cluster).await;
    let others: Vec<&'static str> = trio.into_iter().filter(|name| *name != leader).collect();
    let (follower, stopped) = (others[0], others[1]);
    let ids = trio.map(|name| cluster.node(name).admin().node().id);
    let asking = Member {
        id: NodeId(1),
        incarnation: remex_model::Incarnation(1),
        name: "x".to_owned(),
        peer_address: "127.0.0.1:1".to_owned(),
        client_url: String::new(),
        promote: false,
    };
    let (id, liar) = identify(&cluster.address(stopped), &asking).await;
    cluster.kill(stopped);
    for name in [leader, follower] {
        let to = cluster.node(name).admin().node().id;
        lie(&cluster.address(name), id, (&liar, to), &ids).await;
    }
    put(&cluster.service(follower), "key", "1").await;

    // The running node must accept the restarted one.
    cluster.kill(follower);
    cluster.start(follower).await;
    put(&cluster.service(follower), "key", "2").await;
    [leader, follower].into_iter().for_each(|name| cluster.kill(name));
    for name in trio {
        cluster.start(name).await;
    }
    for (name, id) in trio.into_iter().zip(ids) {
        assert_eq!(value(&cluster.service(name), "key").await.as_deref(), Some("2"));
        assert_eq!(cluster.node(name).admin().node().id, id, "{name} has rejoined");
    }
}

/// Refuses all connections at an address, and claims that the other node has lost log entries.
async fn refuse_all(listener: TcpListener, refusals: watch::Sender<usize>) {
    let mut refusal = vec![2];
    let mut encoder = Encoder::new(&mut refusal);
    encoder.bytes(b"false report");
    encoder.u8(5);
    [1, 1000].into_iter().for_each(|number| encoder.u64(number));
    loop {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        send(&mut stream, &refusal).await;
        // The other node closes the connection after it has read the refusal.
        while stream.read(&mut [0; 64]).await.is_ok_and(|read| read > 0) {}
        refusals.send_modify(|refusals| *refusals += 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_leader_does_not_believe_that_it_has_lost_entries() {
    let trio = ["n1", "n2", "n3"];
    let mut cluster = Cluster::founded(&trio).await;
    let leader = wait_for_leader(&cluster).await;
    let others: Vec<&'static str> = trio.into_iter().filter(|name| *name != leader).collect();
    let (follower, stopped) = (others[0], others[1]);
    let ids = [leader, follower].map(|name| cluster.node(name).admin().node().id);
    let address = cluster.address(stopped);
    cluster.kill(stopped);
    // The stopped node closes its port a little later.
    let listener =
        wait::until_async("a free port", async || TcpListener::bind(&address).await).await;
    let (refusals, mut refused) = watch::channel(0);
    let refusing = tokio::spawn(refuse_all(listener, refusals));
    // Each of the two nodes has retried at least once.
    refused.wait_for(|refusals| *refusals >= 10).await.expect("the listener runs");
    put(&cluster.service(follower), "key", "1").await;
    refusing.abort();
    for (name, id) in [leader, follower].into_iter().zip(ids) {
        assert_eq!(value(&cluster.service(name), "key").await.as_deref(), Some("1"));
        assert_eq!(cluster.node(name).admin().node().id, id, "{name} has rejoined");
    }
}
