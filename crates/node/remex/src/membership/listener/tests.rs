//! Nodes that communicate over real sockets, without replicas.

use std::net::Ipv4Addr;

use remex_consensus::{Mark, Marks};
use remex_model::{
    ClusterId, Incarnation, Index, Member, MemberAction, Membership, NodeId, Revision,
    SupportedVersions, Term,
};
use remex_replica::{Damage, Damaged, Step};
use remex_testkit::wait;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::Security;
use crate::config::timeouts::PeerTimeouts;
use crate::disk::data_directory::Directory;
use crate::disk::identity::{Identity, Phase};
use crate::membership::tests::new_parts;
use crate::peers::connections;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::connect::{ConnectError, connect};
use crate::peers::protocol::port::PeerPort;
use crate::peers::protocol::request::LeaderRequest;
use crate::shared::status::PublishedStatus;

const OURS: ClusterId = ClusterId(9);

/// Longest time for one step of a test. It is only reached if the test fails.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Sets node 1 as the leader, and the end of the log.
fn follow(status: &PublishedStatus, position: Mark) {
    status.update(|snapshot| {
        snapshot.leadership.leader = Some(NodeId(1));
        snapshot.leadership.term = position.term;
        snapshot.last = position.index;
    });
}

fn timeouts() -> PeerTimeouts {
    PeerTimeouts::of(&crate::Config::new("unused"))
}

/// The listener of a node.
struct Port {
    membership: Arc<MembershipParts>,
    inbox: Arc<DriverInbox>,
    cluster: Option<Arc<Cluster>>,
    port: PeerPort,
    _folder: tempfile::TempDir,
    _tasks: JoinSet<()>,
}

impl Port {
    /// Starts a node that listens for connections, but runs no replica.
    async fn open(id: u64, phase: Phase) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let directory = Arc::new(Directory::open(folder.path()).unwrap());
        let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = socket.local_addr().unwrap().to_string();
        let identity = Identity {
            id: NodeId(id),
            incarnation: Incarnation(id),
            name: format!("n{id}"),
            has_log: false,
            phase,
            claims: Vec::new(),
        };
        let mut config = crate::Config::new("unused");
        config.peer_timeout_ms = 600_000;
        config.wait = true;
        let membership = new_parts(directory, identity, address, &config);
        let membership = Arc::new(membership);
        let mut tasks = JoinSet::new();
        let (port, passed_connections) = PeerPort::new();
        tasks.spawn(run(Some(socket), passed_connections, Arc::clone(&membership)));
        let inbox = Arc::new(DriverInbox::default());
        Self { membership, inbox, cluster: None, port, _folder: folder, _tasks: tasks }
    }

    async fn member(id: u64) -> Self {
        Self::open(id, Phase::Member { cluster: OURS, initial_members: Vec::new() }).await
    }

    fn local_member(&self) -> Member {
        self.membership.local.member()
    }

    /// Makes the node a running member, and connects it to the other members.
    fn serve(&mut self, membership: &Membership, marks: Marks) {
        let position = Mark { term: Term(3), index: Index(5) };
        let status = Arc::new(PublishedStatus::default());
        follow(&status, position);
        status.set_revision(Revision(7));
        let run_id = 70 + self.local_member().id.get();
        let cluster = Cluster::new(
            OURS,
            self.local_member(),
            run_id,
            status,
            marks,
            crate::Security::default(),
        );
        cluster.update(&Arc::new(membership.clone()));
        let cluster = Arc::new(cluster);
        self.membership.local.set_running(RunningReplica {
            cluster: Arc::clone(&cluster),
            inbox: Arc::clone(&self.inbox),
            runtime: tokio::runtime::Handle::current(),
            snapshot_server: None,
        });
        self._tasks.spawn(connections::run(
            Arc::clone(&cluster),
            Arc::clone(&self.inbox),
            timeouts(),
            Arc::default(),
            false,
        ));
        self.cluster = Some(cluster);
    }

    /// Waits until the replica must stop. Returns what the node does next.
    async fn ending(&self) -> Step {
        wait::until_async("the end of the generation", async || self.inbox.ending()).await
    }
}

fn founded(ports: &[&Port]) -> Membership {
    Membership::initial(ports.iter().map(|port| port.local_member()))
}

#[tokio::test]
async fn members_connect_and_exchange_vitals() {
    let (mut first, mut second) = (Port::member(1).await, Port::member(2).await);
    let membership = founded(&[&first, &second]);
    first.serve(&membership, Marks::default());
    second.serve(&membership, Marks::default());
    let cluster = first.cluster.as_ref().unwrap();
    let peer = cluster.peers()[&NodeId(2)].clone();
    wait::until_async("a round trip", async || peer.last_round_trip_us().is_some()).await;
    assert!(cluster.is_alive(&peer));
    let vitals = peer.vitals().unwrap();
    assert_eq!(vitals.run_ids, [(NodeId(1), 71)]);
    assert!(!vitals.leads);

    // A member that stops closes its own connection to this node, and the connection that this node opened.
    second.membership.local.clear_running();
    wait::until_async("a disconnect", async || !peer.is_connected()).await;
}

#[tokio::test]
async fn member_that_missed_invitation_is_invited_by_peers() {
    let (mut first, second) = (Port::member(1).await, Port::open(2, Phase::Fresh).await);
    first.serve(&founded(&[&first, &second]), Marks::default());
    let founded = second.membership.joiner.enter_cluster(&[], None, true).await.unwrap();
    assert_eq!(founded.cluster, OURS);
}

#[tokio::test]
async fn other_node_at_address_of_member_is_not_invited() {
    let (mut first, second) = (Port::member(1).await, Port::open(2, Phase::Fresh).await);
    let other = Member { incarnation: Incarnation(99), ..second.local_member() };
    let membership = Membership::initial([first.local_member(), other.clone()]);
    first.serve(&membership, Marks::default());
    let invited = crate::peers::protocol::client::invite(
        &Security::default(),
        &first.membership.local.handshake(),
        OURS,
        &other,
        TIMEOUT,
    )
    .await;
    assert!(invited.unwrap_err().to_string().contains("another node"));
    assert_eq!(second.membership.local.identity.phase(), Phase::Fresh);
}

#[tokio::test]
async fn node_removed_while_offline_learns_it_at_restart() {
    let (mut first, mut third) = (Port::member(1).await, Port::member(3).await);
    let before = founded(&[&first, &third]);
    let mut after = before.clone();
    after.apply(&[remex_model::MemberChange::Remove(NodeId(3))]).unwrap();
    after.apply(&[]).unwrap();
    first.serve(&after, Marks::default());
    third.serve(&before, Marks::default());
    let Step::Leave(reason) = third.ending().await else { panic!("expected a removal") };
    assert!(reason.contains("n3") && reason.contains("removed"), "{reason}");
}

#[tokio::test]
async fn node_with_old_disk_ends_generation_as_damaged() {
    let (mut first, mut second) = (Port::member(1).await, Port::member(2).await);
    let membership = founded(&[&first, &second]);
    let mut out = vec![1];
    let mut encoder = remex_model::Encoder::new(&mut out);
    encoder.count(1);
    for number in [2, 3, 6] {
        encoder.u64(number);
    }
    let marks = Marks::decode(&mut remex_model::Decoder::new(out.into())).unwrap();
    first.serve(&membership, marks);
    second.serve(&membership, Marks::default());
    let ending = second.ending().await;
    let Step::Repair(Damage { part: Damaged::RolledBack, detail: reason }) = ending else {
        panic!("expected an old disk, not {ending:?}")
    };
    assert!(reason.contains("entry 6") && reason.contains("entry 5"), "{reason}");

    // Node 1 has refused node 2, because node 2 had lost a log entry. Once node 2 has the entry again, the
    // nodes connect.
    let position = Mark { term: Term(3), index: Index(6) };
    let cluster = second.cluster.clone().unwrap();
    follow(&cluster.status, position);
    let peer = cluster.peers()[&NodeId(1)].clone();
    wait::until_async("a connection", async || peer.is_connected()).await;
}

#[tokio::test]
async fn unknown_nodes_and_clients_are_refused() {
    let mut port = Port::member(1).await;
    port.serve(&founded(&[&port]), Marks::default());
    let address = port.local_member().peer_address;
    let mut stream = TcpStream::connect(&address).await.unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: remex\r\n\r\n").await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 421 "), "{response}");
    assert!(response.contains("not_applied") && response.contains("--listen"), "{response}");

    let mut stream = TcpStream::connect(&address).await.unwrap();
    frame::write(&mut stream, |out| out.extend_from_slice(b"what is this")).await.unwrap();
    let mut buffer = BytesMut::new();
    let payload = frame::read(&mut stream, &mut buffer, frame::HANDSHAKE_BYTES_MAX).await.unwrap();
    let (answer, _) = HandshakeReply::decode(payload).unwrap();
    let HandshakeReply::Refused(refusal) = answer else {
        panic!("expected a refusal, not {answer:?}")
    };
    assert_eq!(refusal.code, RefusalCode::Other);

    // A node that is not a member cannot change the membership, even if it knows the cluster id.
    let stranger = Port::member(5).await;
    let action = MemberAction::Remove("n1".to_owned());
    let request = LeaderRequest::ChangeMembership { action, force: true };
    let request = PeerRequest::Lead { request, ttl_ms: 1000 };
    let handshake = stranger.membership.local.handshake();
    let (_, reply) =
        send_request(&Security::default(), &handshake, &address, None, &request, TIMEOUT)
            .await
            .unwrap();
    let PeerResponse::Error(error) = reply else { panic!("expected an error, not {reply:?}") };
    assert!(error.detail.contains("not a member"), "{error}");
    // A node that is not a member cannot fetch a snapshot either.
    let handshake = Handshake { purpose: Purpose::Fetch, ..handshake };
    let security = Security::default();
    let refused = connect(&security, &address, None, &handshake, TIMEOUT).await.unwrap_err();
    let ConnectError::Refused(refusal) = refused else {
        panic!("expected a refusal, not {refused:?}")
    };
    assert_eq!(refusal.code, RefusalCode::NotAMember);
}

#[tokio::test]
async fn handshake_in_old_format_gets_reply_in_old_format() {
    let port = Port::member(1).await;
    let old = Port::open(2, Phase::Fresh).await;
    let mut stream = TcpStream::connect(&port.local_member().peer_address).await.unwrap();
    let handshake = old.membership.local.handshake();
    frame::write(&mut stream, |out| handshake.encode(Format::Fixed, out)).await.unwrap();
    let mut buffer = BytesMut::new();
    let payload = frame::read(&mut stream, &mut buffer, frame::HANDSHAKE_BYTES_MAX).await.unwrap();
    let (answer, format) = HandshakeReply::decode(payload).unwrap();
    assert!(matches!(answer, HandshakeReply::Accepted(_)), "{answer:?}");
    assert_eq!(format, Format::Fixed);
}

#[tokio::test]
async fn connect_falls_back_to_old_format() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (new, old) = (Port::member(1).await, Port::member(2).await);
    let remote = old.membership.local.handshake();
    // The first versions of Remex refuse a handshake in the extensible format. So the node connects again and
    // sends the fixed format.
    let accept = async {
        for expected in [Format::Extensible, Format::Fixed] {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut buffer = BytesMut::new();
            let payload = frame::read(&mut stream, &mut buffer, frame::HANDSHAKE_BYTES_MAX).await;
            let (_, format) = Handshake::decode(payload.unwrap()).unwrap();
            assert_eq!(format, expected);
            let answer = match format {
                Format::Extensible => HandshakeReply::Refused(Refusal::new(
                    RefusalCode::Other,
                    "unknown protocol version",
                )),
                Format::Fixed => HandshakeReply::Accepted(remote.clone()),
            };
            frame::write(&mut stream, |out| answer.encode(Format::Fixed, out)).await.unwrap();
        }
    };
    let handshake = new.membership.local.handshake();
    let security = Security::default();
    let (connected, ()) =
        tokio::join!(connect(&security, &address, None, &handshake, TIMEOUT), accept);
    assert_eq!(connected.unwrap().remote.supports, SupportedVersions::FIRST);
}

#[tokio::test]
async fn connections_from_shared_port_are_handled() {
    let port = Port::member(1).await;
    let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = other.local_addr().unwrap().to_string();
    let stranger = Port::open(2, Phase::Fresh).await;
    let handshake = stranger.membership.local.handshake();
    let security = Security::default();
    let request =
        send_request(&security, &handshake, &address, None, &PeerRequest::Describe, TIMEOUT);
    let handing = async { port.port.accept(other.accept().await.unwrap().0) };
    let (answered, ()) = tokio::join!(request, handing);
    let (remote, PeerResponse::Description { member, .. }) = answered.unwrap() else {
        panic!("expected a description")
    };
    assert_eq!((remote.node.id, &member), (NodeId(1), &port.local_member()));

    // An unknown client gets a refusal, or its connection is closed.
    let mut stream = TcpStream::connect(&address).await.unwrap();
    port.port.accept(other.accept().await.unwrap().0);
    frame::write(&mut stream, |out| out.extend_from_slice(b"what is this")).await.unwrap();
    let mut buffer = BytesMut::new();
    let payload = frame::read(&mut stream, &mut buffer, frame::HANDSHAKE_BYTES_MAX).await.unwrap();
    assert!(matches!(HandshakeReply::decode(payload).unwrap(), (HandshakeReply::Refused(_), _)));

    // A node that was dropped accepts no more connections.
    let dropped_port = port.port.clone();
    drop(port);
    let mut stream = TcpStream::connect(&address).await.unwrap();
    dropped_port.accept(other.accept().await.unwrap().0);
    let mut buffer = Vec::new();
    assert!(stream.read_to_end(&mut buffer).await.is_err() || buffer.is_empty());
}

#[tokio::test]
async fn idle_clients_do_not_keep_other_nodes_out() {
    let port = Port::member(1).await;
    let address = port.local_member().peer_address;
    let mut idle = Vec::new();
    // Twice the highest limit for incomplete handshakes.
    for _ in 0..128 {
        idle.push(TcpStream::connect(&address).await.unwrap());
    }
    let other = Port::open(2, Phase::Fresh).await;
    let handshake = other.membership.local.handshake();
    let response = send_request(
        &Security::default(),
        &handshake,
        &address,
        None,
        &PeerRequest::Describe,
        TIMEOUT,
    )
    .await;
    assert!(response.is_ok(), "{:?}", response.err());
    assert_eq!(idle[0].read(&mut [0]).await.unwrap(), 0, "the oldest connection is closed");
}

#[test]
fn flood_from_one_address_does_not_close_handshakes_of_other_addresses() {
    let addresses = [1, 2, 3, 2].map(|host| IpAddr::from([10, 0, 0, host]));
    assert_eq!(first_of_most_frequent(addresses.into_iter()), Some(1));
}
