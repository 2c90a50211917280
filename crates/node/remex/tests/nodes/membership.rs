//! Adding, removing, promoting and demoting members.

use remex::{Config, OpenError};
use remex_model::{ErrorCode, MemberAction, MemberRole, NodeRole};
use remex_testkit::embedded::Cluster;
use remex_testkit::wait;

use super::{context, put, value, wait_for_leader, write_much};

pub(crate) fn alone(cluster: &Cluster, name: &'static str) -> Config {
    Config { join: Vec::new(), expect: None, ..cluster.config(name) }
}

pub(crate) fn joining(cluster: &Cluster, name: &'static str, to: &str) -> Config {
    Config { join: vec![cluster.address(to)], expect: None, ..cluster.config(name) }
}

pub(crate) fn waiting(cluster: &Cluster, name: &'static str) -> Config {
    Config { wait: true, ..alone(cluster, name) }
}

fn invite(cluster: &Cluster, name: &str) -> MemberAction {
    let peer_address = cluster.address(name);
    MemberAction::Add { peer_address, name: None, role: MemberRole::Voter, allow_pending: false }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_join_through_any_member_and_can_be_removed() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3"]);
    cluster.start_with(alone(&cluster, "n1")).await;
    put(&cluster.service("n1"), "before", "1").await;
    write_much(&cluster, "n1").await;
    cluster.start_with(joining(&cluster, "n2", "n1")).await;
    cluster.until_voters("n1", &["n1", "n2"]).await;
    // Node n2 is a follower, and forwards the request to the leader.
    cluster.start_with(joining(&cluster, "n3", "n2")).await;
    cluster.until_voters("n3", &["n1", "n2", "n3"]).await;
    for name in ["n1", "n2", "n3"] {
        assert_eq!(value(&cluster.service(name), "before").await.as_deref(), Some("1"));
    }

    // A restart with the same settings does not add the node again.
    cluster.stop("n3").await;
    cluster.start_with(joining(&cluster, "n3", "n1")).await;
    cluster.until_voters("n3", &["n1", "n2", "n3"]).await;

    let leader = wait_for_leader(&cluster).await;
    cluster.change("n2", MemberAction::Remove(leader.to_owned())).await.unwrap();
    let rest: Vec<&str> = ["n1", "n2", "n3"].into_iter().filter(|name| *name != leader).collect();
    cluster.until_voters(rest[0], &rest).await;
    put(&cluster.service(rest[1]), "after", "2").await;

    // The removed node reports its removal, and cannot start again.
    let fatal = cluster.node(leader).failed().await.to_string();
    assert!(fatal.contains("removed"), "{fatal}");
    cluster.kill(leader);
    let error = cluster.try_start(cluster.config(leader)).await.map(|_| ()).unwrap_err();
    assert!(matches!(error, OpenError::Removed(_)), "{error}");
    assert_eq!(value(&cluster.service(rest[0]), "after").await.as_deref(), Some("2"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_without_data_can_be_added_and_nodes_with_data_cannot() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3", "n4"]);
    cluster.start_with(alone(&cluster, "n1")).await;
    put(&cluster.service("n1"), "key", "1").await;
    cluster.start_with(waiting(&cluster, "n2")).await;
    assert_eq!(cluster.node("n2").admin().status().role, NodeRole::Waiting);
    let added = cluster.change("n1", invite(&cluster, "n2")).await.unwrap();
    assert_eq!(added.name, "n2");
    cluster.until_voters("n2", &["n1", "n2"]).await;

    // Node n3 is the only member of an empty cluster, so it can leave it.
    cluster.start_with(alone(&cluster, "n3")).await;
    cluster.change("n2", invite(&cluster, "n3")).await.unwrap();
    cluster.until_voters("n3", &["n1", "n2", "n3"]).await;
    assert_eq!(value(&cluster.service("n3"), "key").await.as_deref(), Some("1"));
    // Adding the same node again changes nothing.
    cluster.change("n1", invite(&cluster, "n3")).await.unwrap();
    cluster.until_voters("n1", &["n1", "n2", "n3"]).await;

    cluster.start_with(alone(&cluster, "n4")).await;
    put(&cluster.service("n4"), "own", "4").await;
    let error = cluster.change("n1", invite(&cluster, "n4")).await.unwrap_err();
    let clusters = ["n1", "n4"].map(|name| cluster.view(name).id.expect("a cluster").to_string());
    let told = format!("{} {}", error.detail, error.hint.clone().unwrap_or_default());
    assert!(clusters.iter().all(|id| told.contains(id)), "{error:?}");
    assert_eq!(value(&cluster.service("n4"), "own").await.as_deref(), Some("4"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn change_that_would_lose_quorum_is_refused() {
    let mut cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let leader = wait_for_leader(&cluster).await;
    let others: Vec<_> = ["n1", "n2", "n3"].into_iter().filter(|name| *name != leader).collect();
    cluster.kill(others[0]);
    cluster.until(leader, "noticed", |view| view.quorum.reachable == 2).await;
    let action = MemberAction::Remove(others[1].to_owned());
    // The leader may not have noticed yet that the second node has stopped.
    wait::until_async("a refusal because of the quorum", async || {
        let error = cluster.change(leader, action.clone()).await.unwrap_err();
        (error.code == ErrorCode::WouldLoseQuorum).then_some(()).ok_or(error)
    })
    .await;
    // The stopped member can be removed, because the other two have a quorum.
    cluster.change(leader, MemberAction::Remove(others[0].to_owned())).await.unwrap();
    put(&cluster.service(leader), "key", "1").await;
    let error = cluster.change(leader, MemberAction::Remove("n9".to_owned())).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::MemberNotFound);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_can_be_transferred_and_members_demoted_and_promoted() {
    let cluster = Cluster::founded(&["n1", "n2", "n3"]).await;
    let leader = wait_for_leader(&cluster).await;
    let to = ["n1", "n2", "n3"].into_iter().find(|name| *name != leader).expect("another");
    let admin = cluster.node(leader).admin();
    let (id, _) = admin.transfer_leadership(&context(), Some(to.to_owned())).await.unwrap();
    assert_eq!(id, cluster.node(to).admin().node().id);
    // A follower forwards the request, and the request demotes the leader itself.
    let demoted = cluster.change(leader, MemberAction::Demote(to.to_owned())).await.unwrap();
    assert_eq!((demoted.role, demoted.auto_promote), (MemberRole::Learner, false));
    cluster
        .until(to, "a learner", |_| cluster.node(to).admin().status().role == NodeRole::Learner)
        .await;
    for name in [leader, to] {
        cluster
            .until(name, "a permanent learner", |view| {
                let found = view.members.iter().find(|member| member.name == to);
                found.is_some_and(|it| it.role == MemberRole::Learner && !it.auto_promote)
            })
            .await;
    }
    let promoted = cluster.change(to, MemberAction::Promote(to.to_owned())).await.unwrap();
    assert_eq!(promoted.role, MemberRole::Voter);
    cluster.until_voters(leader, &["n1", "n2", "n3"]).await;
}

/// The node was started without the addresses of other nodes, and has lost its data. The other members know its
/// address and add it again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn first_node_rejoins_without_addresses_after_disk_loss() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3"]);
    cluster.start_with(alone(&cluster, "n1")).await;
    cluster.start_with(joining(&cluster, "n2", "n1")).await;
    cluster.start_with(joining(&cluster, "n3", "n1")).await;
    cluster.until_voters("n1", &["n1", "n2", "n3"]).await;
    put(&cluster.service("n1"), "key", "1").await;
    cluster.kill("n1");
    std::fs::remove_dir_all(cluster.directory("n1")).unwrap();
    put(&cluster.service("n2"), "key", "2").await;
    cluster.start_with(alone(&cluster, "n1")).await;
    cluster.until("n1", "a member again", |view| view.members.len() == 3).await;
    cluster.until_voters("n2", &["n1", "n2", "n3"]).await;
    assert_eq!(value(&cluster.service("n1"), "key").await.as_deref(), Some("2"));
}
