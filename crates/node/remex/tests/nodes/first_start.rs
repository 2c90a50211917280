//! Clusters that are created while some of the listed nodes do not run yet.

use std::time::Duration;

use remex::{Config, Fatal, Node};
use remex_model::{MemberAction, MemberRole, MemberView};
use remex_testkit::embedded::Cluster;

use super::{TEST_TIMEOUT, put, value, wait_for_leader, write_much};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

/// Returns the settings for the first start of a cluster, which a majority of the listed nodes can create.
fn first(cluster: &Cluster, name: &'static str) -> Config {
    Config { expect: None, first_start: true, ..cluster.config(name) }
}

/// Creates a cluster with the first two of three nodes. The third one has never run.
async fn two_of(order: [&'static str; 3]) -> Cluster {
    let mut cluster = Cluster::new(&TRIO);
    for name in &order[..2] {
        cluster.start_with(first(&cluster, name)).await;
    }
    put(&cluster.service(order[0]), "key", "1").await;
    cluster
}

fn voters(cluster: &Cluster, by: &str) -> Vec<MemberView> {
    let members = cluster.view(by).members;
    members.into_iter().filter(|member| member.role == MemberRole::Voter).collect()
}

async fn check_loss_after_first_write(order: [&'static str; 3], lose_leader: bool) {
    let mut cluster = two_of(order).await;
    let view = cluster.view(order[0]);
    assert_eq!((view.quorum.voters, view.quorum.needed), (3, 2), "{view:#?}");
    let leader = wait_for_leader(&cluster).await;
    let is_lost = |name: &&str| (*name == leader) == lose_leader;
    let lost = order[..2].iter().copied().find(is_lost).expect("two nodes");
    let left = order[..2].iter().copied().find(|name| *name != lost).expect("two nodes");
    cluster.kill(lost);
    cluster.start_with(first(&cluster, order[2])).await;
    put(&cluster.service(left), "key", "2").await;
    assert_eq!(value(&cluster.service(order[2]), "key").await.as_deref(), Some("2"));
    cluster.start_with(first(&cluster, lost)).await;
    for name in TRIO {
        cluster.until_voters(name, &TRIO).await;
        assert_eq!(value(&cluster.service(name), "key").await.as_deref(), Some("2"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_tolerates_loss_of_leader_after_first_write() {
    check_loss_after_first_write(TRIO, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn cluster_tolerates_loss_of_any_node_after_first_write() {
    for order in [
        ["n1", "n2", "n3"],
        ["n1", "n3", "n2"],
        ["n2", "n1", "n3"],
        ["n2", "n3", "n1"],
        ["n3", "n1", "n2"],
        ["n3", "n2", "n1"],
    ] {
        for lose_leader in [true, false] {
            check_loss_after_first_write(order, lose_leader).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_listed_node_gets_snapshot_and_reserved_id() {
    let mut cluster = two_of(TRIO).await;
    let pending = voters(&cluster, "n1").into_iter().find(|member| member.pending);
    let pending = pending.expect("a voter that has not started");
    assert_eq!(pending.peer_address, cluster.address("n3"));
    write_much(&cluster, "n1").await;
    // The voter that has never started stays pending when the other members restart.
    cluster.kill("n1");
    cluster.kill("n2");
    for name in ["n1", "n2"] {
        cluster.start_with(first(&cluster, name)).await;
    }
    cluster.start_with(first(&cluster, "n3")).await;
    // Node n1 shows the third node as a voter as soon as n1 has confirmed the reserved id of that node. Node
    // n3 may still wait for the response of n2.
    cluster.until_voters("n3", &TRIO).await;
    assert_eq!(cluster.node("n3").admin().node().id, pending.id);
    assert_eq!(value(&cluster.service("n3"), "key").await.as_deref(), Some("1"));
    cluster.kill("n1");
    put(&cluster.service("n3"), "key", "2").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_claimed_id_and_lost_disk_gets_new_id() {
    let mut cluster = two_of(TRIO).await;
    cluster.start_with(first(&cluster, "n3")).await;
    cluster.until_voters("n3", &TRIO).await;
    let before = cluster.node("n3").admin().node().id;
    cluster.stop("n3").await;
    std::fs::remove_dir_all(cluster.directory("n3")).unwrap();
    cluster.start_with(first(&cluster, "n3")).await;
    cluster
        .until("n1", "a new n3", |view| {
            let third = view.members.iter().find(|member| member.name == "n3");
            third.is_some_and(|member| member.id != before && member.role == MemberRole::Voter)
        })
        .await;
    cluster.until_voters("n1", &TRIO).await;
    assert_eq!(value(&cluster.service("n3"), "key").await.as_deref(), Some("1"));
}

/// Without the setting `first_start`, a node does not join under the id that the cluster has reserved for it.
/// It joins as a new member, which replaces the reserved voter.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_first_start_setting_replaces_pending_voter_under_own_id() {
    let mut cluster = two_of(TRIO).await;
    let reserved = voters(&cluster, "n1").into_iter().find(|member| member.pending).unwrap().id;
    // The node announces `localhost` instead of `127.0.0.1`, so the other members do not recognize its
    // address.
    let told = cluster.address("n3").replace("127.0.0.1", "localhost");
    cluster.start_with(Config { peer_advertise: Some(told), ..cluster.config("n3") }).await;
    cluster.until_voters("n1", &TRIO).await;
    assert_ne!(cluster.node("n3").admin().node().id, reserved);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_process_that_responds_at_address_gets_its_reserved_id() {
    let mut cluster = two_of(TRIO).await;
    let anywhere = super::free_addresses(1).remove(0);
    let impostor = Config {
        name: Some("impostor".to_owned()),
        data_dir: cluster.directory("impostor"),
        peer_listen: anywhere.parse().unwrap(),
        peer_advertise: Some(cluster.address("n3")),
        ..first(&cluster, "n3")
    };
    let impostor: Node = cluster.try_start(impostor).await.unwrap();
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert!(voters(&cluster, "n1").iter().any(|member| member.pending), "its id is still reserved");
    cluster.start_with(first(&cluster, "n3")).await;
    cluster.until_voters("n3", &TRIO).await;
    assert_ne!(impostor.admin().node().id, cluster.node("n3").admin().node().id);
}

/// An unrelated node uses the address of the third node, which has never run. The unrelated node keeps its
/// data, and the cluster works without the third node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unrelated_node_at_address_of_pending_voter_is_ignored() {
    let mut cluster = two_of(TRIO).await;
    let stranger = Config {
        name: Some("stranger".to_owned()),
        data_dir: cluster.directory("stranger"),
        join: Vec::new(),
        expect: None,
        ..cluster.config("n3")
    };
    let stranger = cluster.try_start(stranger).await.unwrap();
    put(&stranger.service(), "own", "1").await;
    put(&cluster.service("n2"), "key", "2").await;
    let names: Vec<String> = voters(&cluster, "n1").into_iter().map(|member| member.name).collect();
    assert!(!names.contains(&"stranger".to_owned()), "{names:?}");
    // The voter that the cluster has reserved for the third node can be removed.
    cluster.change("n1", MemberAction::Remove(cluster.address("n3"))).await.unwrap();
    cluster.until_voters("n1", &["n1", "n2"]).await;
    drop(stranger);
    // The cluster no longer reserves an id for the third node, so this node joins as a new member.
    cluster.start_with(first(&cluster, "n3")).await;
    cluster.until_voters("n1", &TRIO).await;
}

/// Two members must not have the same name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn late_node_with_name_of_member_is_refused_with_both_addresses() {
    let cluster = two_of(TRIO).await;
    let namesake = Config { name: Some("n1".to_owned()), ..first(&cluster, "n3") };
    let namesake = cluster.try_start(namesake).await.unwrap();
    let fatal =
        tokio::time::timeout(TEST_TIMEOUT, namesake.failed()).await.expect("the node fails");
    assert!(
        matches!(&fatal, Fatal::Failed(reason)
            if reason.contains(&cluster.address("n1")) && reason.contains(&cluster.address("n3"))),
        "{fatal}"
    );
}
