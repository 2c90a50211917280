//! Nodes that create a cluster and crash at random moments. The tests use real directories and sockets, but
//! no replicas.

use std::time::Duration;

use remex_model::Member;
use remex_testkit::cluster::ports::free_address;
use remex_testkit::wait;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::*;
use crate::Security;
use crate::membership::joining::claim::{Claim, claim_id};
use crate::membership::joining::discovery::contact_listed_nodes;
use crate::membership::joining::promise;
use crate::membership::listener;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::port::PeerPort;

/// Longest time for one step of a test. It is only reached if the test fails.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A node whose process can be stopped and started. Its disk and address stay the same.
struct Node {
    name: String,
    folder: tempfile::TempDir,
    address: String,
    process: Option<(Arc<MembershipParts>, JoinSet<()>)>,
}

fn nodes(count: usize) -> (Vec<Node>, Vec<String>) {
    let node = |number| Node {
        name: format!("n{number}"),
        folder: tempfile::tempdir().unwrap(),
        address: free_address().unwrap().to_string(),
        process: None,
    };
    let nodes: Vec<Node> = (0..count).map(node).collect();
    let list = nodes.iter().map(|node| node.address.clone()).collect();
    (nodes, list)
}

impl Node {
    /// Starts a process that creates a cluster once `expect` nodes are connected, or joins one.
    async fn start(&mut self, list: &[String], expect: usize) {
        let membership = self.listen().await;
        let (list, entering) = (list.to_vec(), Arc::clone(&membership));
        let (_, tasks) = self.process.as_mut().unwrap();
        tasks.spawn(async move {
            entering.joiner.enter_cluster(&list, Some(expect), false).await.unwrap();
        });
    }

    /// Starts a process that responds to other nodes, but does not create or join a cluster itself.
    async fn listen(&mut self) -> Arc<MembershipParts> {
        // The system closes the files and sockets of a killed process with a delay.
        let reopen = async || {
            let directory = Arc::new(Directory::open(self.folder.path()).ok()?);
            Some((directory, TcpListener::bind(&self.address).await.ok()?))
        };
        let (directory, socket) = wait::until_async("a free port and directory", reopen).await;
        let fresh = Identity::new(self.name.clone(), Phase::Fresh).unwrap();
        let identity = directory.read_identity().unwrap().unwrap_or(fresh);
        directory.write_identity(&identity).unwrap();
        let (address, config) = (self.address.clone(), Config::new("unused"));
        let membership = new_parts(directory, identity, address, &config);
        let membership = Arc::new(membership);
        let mut tasks = JoinSet::new();
        let (_, handed) = PeerPort::new();
        tasks.spawn(listener::run(Some(socket), handed, Arc::clone(&membership)));
        self.process = Some((Arc::clone(&membership), tasks));
        membership
    }

    /// Stops the process at once, like `kill -9`.
    async fn kill(&mut self) {
        if let Some((_, mut tasks)) = self.process.take() {
            tasks.shutdown().await;
        }
    }

    fn membership(&self) -> &MembershipParts {
        &self.process.as_ref().unwrap().0
    }

    async fn until_member(&self) -> ClusterId {
        let identity = &self.membership().local.identity;
        let phase = || format!("{} is still {:?}", self.name, identity.phase());
        wait::until_async("a membership", async || identity.cluster().ok_or_else(phase)).await
    }
}

/// A random number generator with a fixed seed.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}

async fn check_crashing_nodes(seeds: u64) {
    for seed in 0..seeds {
        let mut random = Random(seed);
        let count = if seed % 3 == 0 { 5 } else { 3 };
        let (mut nodes, list) = nodes(count);
        let expect = count / 2 + 1;
        for _ in 0..20 {
            let node = &mut nodes[usize::try_from(random.below(count as u64)).unwrap()];
            match node.process {
                Some(_) => node.kill().await,
                None => node.start(&list, expect).await,
            }
            tokio::time::sleep(Duration::from_millis(random.below(40))).await;
        }
        for node in &mut nodes {
            if node.process.is_none() {
                node.start(&list, expect).await;
            }
        }
        let mut clusters = Vec::new();
        for node in &nodes {
            clusters.push(node.until_member().await);
        }
        assert!(
            clusters.iter().all(|cluster| *cluster == clusters[0]),
            "seed {seed}: {clusters:?}"
        );
        let joined_cluster =
            |node: &Node| node.membership().local.identity.joined_cluster().unwrap().members;
        let lists: Vec<_> =
            nodes.iter().map(joined_cluster).filter(|list| !list.is_empty()).collect();
        assert!(lists.len() >= expect && lists.iter().all(|list| *list == lists[0]), "seed {seed}");
        let mut voters: Vec<NodeId> = lists[0].iter().map(|member| member.id).collect();
        let mut ids: Vec<NodeId> =
            nodes.iter().map(|node| node.membership().local.member().id).collect();
        voters.sort_unstable();
        ids.sort_unstable();
        assert_eq!(ids, voters, "seed {seed}: every node is one of the voters");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crashing_nodes_create_one_cluster_in_few_runs() {
    check_crashing_nodes(2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn crashing_nodes_create_one_cluster_with_distinct_voters() {
    check_crashing_nodes(12).await;
}

/// Returns three nodes of which two have created a cluster, and the id that is reserved for the third one.
async fn two_of_three() -> (Vec<Node>, Vec<String>, ClusterId, NodeId) {
    let (mut nodes, list) = nodes(3);
    for node in &mut nodes[..2] {
        node.start(&list, 2).await;
    }
    let cluster = nodes[0].until_member().await;
    assert_eq!(nodes[1].until_member().await, cluster);
    let initial_members = nodes[0].membership().local.identity.joined_cluster().unwrap().members;
    let reserved = initial_members.iter().find(|member| member.is_pending()).unwrap().id;
    (nodes, list, cluster, reserved)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn claimed_id_is_refused_to_node_that_lost_its_disk() {
    for only_one_is_left in [false, true] {
        let (mut nodes, list, cluster, reserved) = two_of_three().await;
        nodes[2].start(&list, 2).await;
        nodes[2].until_member().await;
        assert_eq!(nodes[2].membership().local.member().id, reserved);
        // The third node has joined under the id that was reserved for it, and then loses its disk.
        nodes[2].kill().await;
        nodes[2].folder = tempfile::tempdir().unwrap();
        for node in &mut nodes[..2] {
            node.kill().await;
            node.listen().await;
        }
        if only_one_is_left {
            nodes[0].kill().await;
        }
        let wiped = nodes[2].listen().await;
        let before = wiped.local.member();
        let round = contact_listed_nodes(&wiped.local, &list).await;
        assert_eq!(
            claim_id(&wiped.local, &round, cluster, reserved).await.unwrap(),
            Claim::Refused
        );
        assert_eq!(wiped.local.identity.phase(), Phase::Fresh);
        assert_ne!(
            wiped.local.member().incarnation,
            before.incarnation,
            "the old claim is invalid"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_claim_is_repeated() {
    let (mut nodes, list, cluster, reserved) = two_of_three().await;
    let third = nodes[2].listen().await;
    let round = contact_listed_nodes(&third.local, &list).await;
    // The members store that the third node joins under the id that was reserved for it. The third node
    // crashes before it stores this id itself.
    let request = PeerRequest::Claim { cluster, id: reserved };
    for address in &list[..2] {
        let response = send_request(
            &Security::default(),
            &third.local.handshake(),
            address,
            None,
            &request,
            TIMEOUT,
        )
        .await;
        let reply = response.unwrap().1;
        assert!(matches!(reply, PeerResponse::Accepted | PeerResponse::Joined { .. }), "{reply:?}");
    }
    drop(third);
    nodes[2].kill().await;
    let third = nodes[2].listen().await;
    assert_eq!(claim_id(&third.local, &round, cluster, reserved).await.unwrap(), Claim::Accepted);
    assert_eq!(
        (third.local.member().id, third.local.identity.cluster()),
        (reserved, Some(cluster))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_nodes_with_equal_names_do_not_create_cluster() {
    let (mut nodes, list) = nodes(3);
    nodes[1].name = nodes[0].name.clone();
    let others = [nodes[1].listen().await, nodes[2].listen().await];
    let first = nodes[0].listen().await;
    let error = first.joiner.enter_cluster(&list, Some(3), false).await.unwrap_err().to_string();
    assert!(error.contains(&list[1]) && error.contains("--name"), "{error}");
    assert!(others.iter().all(|other| other.local.identity.phase() == Phase::Fresh));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_that_missed_claim_does_not_accept_another() {
    let (mut nodes, list, cluster, reserved) = two_of_three().await;
    nodes[1].kill().await;
    nodes[2].start(&list, 2).await;
    nodes[2].until_member().await;
    assert_eq!(nodes[2].membership().local.member().id, reserved, "one member vouches for it");
    nodes[0].kill().await;
    nodes[2].kill().await;
    nodes[2].folder = tempfile::tempdir().unwrap();
    // The second node was offline when the third node joined under the id that was reserved for it.
    nodes[1].listen().await;
    let wiped = nodes[2].listen().await;
    let round = contact_listed_nodes(&wiped.local, &list).await;
    assert_eq!(claim_id(&wiped.local, &round, cluster, reserved).await.unwrap(), Claim::Unproven);
    assert_eq!(wiped.local.identity.phase(), Phase::Fresh);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn creator_starts_again_if_expected_node_is_replaced() {
    let (mut nodes, list) = nodes(3);
    for node in &mut nodes {
        node.listen().await;
    }
    nodes.sort_by_key(|node| node.membership().local.member().id);
    let creator = Arc::clone(&nodes[0].process.as_ref().unwrap().0);
    let round = contact_listed_nodes(&creator.local, &list).await;
    nodes[2].kill().await;
    creator.joiner.creator.continue_creation(&round, 3).await.unwrap();
    assert!(
        matches!(creator.local.identity.phase(), Phase::Promised { .. }),
        "{:?}",
        creator.local.identity.phase()
    );
    drop(creator);
    nodes[2].folder = tempfile::tempdir().unwrap();
    for node in &mut nodes {
        node.kill().await;
        node.start(&list, 3).await;
    }
    let cluster = nodes[0].until_member().await;
    for node in &nodes {
        assert_eq!(node.until_member().await, cluster);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn promise_ends_if_creator_lost_its_disk() {
    let (mut nodes, list) = nodes(3);
    let mut members = Vec::new();
    for node in &mut nodes {
        members.push(node.listen().await.local.member());
    }
    let request = PeerRequest::Promise { cluster: OURS, members };
    let creator = nodes[0].membership().local.handshake();
    let (_, reply) =
        send_request(&Security::default(), &creator, &list[1], None, &request, TIMEOUT)
            .await
            .unwrap();
    assert_eq!(reply, PeerResponse::Accepted);
    for node in &mut nodes {
        node.kill().await;
    }
    nodes[0].folder = tempfile::tempdir().unwrap();
    // The first node may have created the cluster before it lost its disk. Only the third node could know
    // this, so the second node keeps its promise to join.
    let first = nodes[0].listen().await;
    let second = nodes[1].listen().await;
    let round = contact_listed_nodes(&second.local, &list).await;
    second.joiner.creator.continue_creation(&round, 3).await.unwrap();
    assert!(
        matches!(second.local.identity.phase(), Phase::Promised { .. }),
        "{:?}",
        second.local.identity.phase()
    );
    let join_problem =
        promise::describe_missing_nodes(&round, &second.local.identity.phase()).unwrap();
    assert!(join_problem.contains(&list[0]) && join_problem.contains(&list[2]), "{join_problem}");
    drop((first, second));
    for node in &mut nodes {
        node.kill().await;
        node.start(&list, 3).await;
    }
    let cluster = nodes[0].until_member().await;
    assert_ne!(cluster, OURS);
    for node in &nodes {
        assert_eq!(node.until_member().await, cluster);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_stores_claims_of_one_cluster_only() {
    let (mut nodes, list) = nodes(2);
    let node = nodes[0].listen().await;
    let stranger = nodes[1].listen().await;
    for number in 1..=5 {
        let (cluster, id) = (ClusterId(number), NodeId(100 + number));
        let pending = Member { id, incarnation: Incarnation(0), ..stranger.local.member() };
        let members = vec![node.local.member(), stranger.local.member(), pending];
        let send = async |request| {
            send_request(
                &Security::default(),
                &stranger.local.handshake(),
                &list[0],
                None,
                &request,
                TIMEOUT,
            )
            .await
            .unwrap()
            .1
        };
        assert_eq!(send(PeerRequest::Promise { cluster, members }).await, PeerResponse::Accepted);
        for _ in 0..2 {
            let reply = send(PeerRequest::Claim { cluster, id }).await;
            assert_eq!(reply, PeerResponse::Joined { cluster });
        }
        let unknown = send(PeerRequest::Claim { cluster, id: NodeId(7) }).await;
        assert_eq!(refused(&unknown).code, ErrorCode::Conflict);
        assert_eq!(node.local.identity.claims().len(), 1);
        assert_eq!(send(PeerRequest::Release { cluster }).await, PeerResponse::Accepted);
        assert!(
            node.local.identity.claims().is_empty(),
            "the cluster of the claims does not exist"
        );
    }
}
