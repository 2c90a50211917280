//! Members that are added before their nodes start.

use remex::{Config, Fatal};
use remex_model::{ErrorCode, MemberAction, MemberRole, MemberView};
use remex_testkit::embedded::Cluster;

use super::membership::{alone, joining, waiting};
use super::{TEST_TIMEOUT, put, value, wait_for_leader, write_much};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

fn pending(name: &str, address: &str, role: MemberRole) -> MemberAction {
    let (peer_address, name) = (address.to_owned(), Some(name.to_owned()));
    MemberAction::Add { peer_address, name, role, allow_pending: true }
}

/// Starts a cluster. The nodes in `later` do not run yet.
async fn founded(running: &[&'static str], later: &[&'static str]) -> Cluster {
    let mut cluster = Cluster::new(&[running, later].concat());
    cluster.start_with(alone(&cluster, running[0])).await;
    put(&cluster.service(running[0]), "key", "1").await;
    for &name in &running[1..] {
        cluster.start_with(joining(&cluster, name, running[0])).await;
    }
    cluster.until_voters(running[0], running).await;
    cluster
}

fn member(cluster: &Cluster, by: &str, name: &str) -> Option<MemberView> {
    cluster.view(by).members.into_iter().find(|member| member.name == name)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pending_members_become_voters_when_they_start() {
    let mut cluster = founded(&["n1"], &["n2", "n3", "n4"]).await;
    for name in ["n2", "n3", "n4"] {
        let action = pending(name, &cluster.address(name), MemberRole::Voter);
        let added = cluster.change("n1", action.clone()).await.unwrap();
        assert_eq!((added.name.as_str(), added.role), (name, MemberRole::Learner));
        assert!(added.pending && added.auto_promote && added.last_contact_ms.is_none());
        let again = cluster.change("n1", action).await.unwrap();
        assert_eq!(again.id, added.id, "a second request changes nothing");
    }
    // Pending members do not count for the quorum, and the leader keeps no log entries for them.
    assert_eq!(cluster.view("n1").quorum.needed, 1);
    write_much(&cluster, "n1").await;

    // Node n2 waits until a member adds it, n3 has its own empty cluster, and n4 asks to join.
    cluster.start_with(waiting(&cluster, "n2")).await;
    cluster.start_with(alone(&cluster, "n3")).await;
    cluster.start_with(joining(&cluster, "n4", "n1")).await;
    for name in ["n2", "n3", "n4"] {
        cluster.until_voters(name, &["n1", "n2", "n3", "n4"]).await;
        assert_eq!(value(&cluster.service(name), "key").await.as_deref(), Some("1"));
        let view = member(&cluster, "n1", name).unwrap();
        assert_eq!(view.id, cluster.node(name).admin().node().id);
        assert!(!view.pending);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_adds_pending_members() {
    let mut cluster = founded(&TRIO, &["n4"]).await;
    let leader = wait_for_leader(&cluster).await;
    let rest: Vec<&str> = TRIO.into_iter().filter(|name| *name != leader).collect();
    // The request goes through a follower.
    let action = pending("n4", &cluster.address("n4"), MemberRole::Voter);
    cluster.change(rest[0], action).await.unwrap();
    cluster.kill(leader);
    put(&cluster.service(rest[0]), "key", "2").await;
    cluster.start_with(waiting(&cluster, "n4")).await;
    cluster
        .until(rest[1], "a voter", |view| {
            let fourth = view.members.iter().find(|member| member.name == "n4");
            fourth.is_some_and(|member| member.role == MemberRole::Voter && !view.changing)
        })
        .await;
    assert_eq!(value(&cluster.service("n4"), "key").await.as_deref(), Some("2"));
    // The new voter has replaced the stopped one. Three of four voters run, so writes work.
    put(&cluster.service("n4"), "key", "3").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pending_member_can_be_moved_removed_and_promoted() {
    let mut cluster = founded(&["n1"], &["n2", "n3"]).await;
    let nowhere = super::free_addresses(1).remove(0);
    let added = cluster.change("n1", pending("n2", &nowhere, MemberRole::Learner)).await.unwrap();
    let action = pending("n2", &cluster.address("n2"), MemberRole::Learner);
    let moved = cluster.change("n1", action).await.unwrap();
    assert_eq!((moved.id, &moved.peer_address), (added.id, &cluster.address("n2")));
    let promoted = cluster.change("n1", MemberAction::Promote("n2".to_owned())).await.unwrap();
    assert_eq!(promoted.role, MemberRole::Learner, "the node has not started yet");

    cluster.change("n1", pending("n3", &cluster.address("n3"), MemberRole::Voter)).await.unwrap();
    let gone = cluster.change("n1", MemberAction::Remove("n3".to_owned())).await.unwrap();
    assert_eq!(gone.name, "n3");
    assert_eq!(member(&cluster, "n1", "n3"), None);
    cluster.start_with(waiting(&cluster, "n3")).await;
    cluster.start_with(waiting(&cluster, "n2")).await;
    cluster.until_voters("n2", &["n1", "n2"]).await;
    assert_eq!(cluster.view("n3").id, None, "the pending member was removed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_node_at_address_does_not_replace_pending_member() {
    let mut cluster = founded(&["n1"], &["n2", "n3"]).await;
    let nameless = MemberAction::Add {
        peer_address: cluster.address("n2"),
        name: None,
        role: MemberRole::Voter,
        allow_pending: true,
    };
    let refused = async |action| cluster.change("n1", action).await.unwrap_err();
    let error = refused(nameless).await;
    assert_eq!(error.code, ErrorCode::BadRequest);
    assert_eq!(refused(pending("n2", "n2", MemberRole::Voter)).await.code, ErrorCode::BadRequest);
    let own = cluster.address("n1");
    assert_eq!(refused(pending("n2", &own, MemberRole::Voter)).await.code, ErrorCode::Conflict);

    // Another node with its own data uses the address. It keeps its data, and the member stays pending.
    let action = pending("n2", &cluster.address("n3"), MemberRole::Voter);
    let added = cluster.change("n1", action.clone()).await.unwrap();
    cluster.start_with(alone(&cluster, "n3")).await;
    put(&cluster.service("n3"), "own", "3").await;
    let error = cluster.change("n1", action).await.unwrap_err();
    assert!(error.detail.contains("n3") && error.detail.contains("n2"), "{error:?}");
    assert_eq!(member(&cluster, "n1", "n2").unwrap().id, added.id);
    assert_eq!(value(&cluster.service("n3"), "own").await.as_deref(), Some("3"));

    // The pending node may ask to join from another address.
    cluster.start_with(joining(&cluster, "n2", "n1")).await;
    cluster.until_voters("n2", &["n1", "n2"]).await;
    let view = member(&cluster, "n1", "n2").unwrap();
    assert_eq!(view.peer_address, cluster.address("n2"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn pending_member_survives_restart_of_all_nodes() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3", "n4"]);
    // A node that joins later fetches a snapshot, after which the leader keeps a much longer log.
    for name in TRIO {
        let join = TRIO.map(|name| cluster.address(name)).to_vec();
        cluster.start_with(Config { join, expect: Some(3), ..cluster.config(name) }).await;
    }
    for name in TRIO {
        put(&cluster.service(name), "key", "1").await;
    }
    cluster.change("n1", pending("n4", &cluster.address("n4"), MemberRole::Voter)).await.unwrap();
    // The membership must survive in snapshots and in the logs on disk.
    write_much(&cluster, "n1").await;
    for name in TRIO {
        cluster.kill(name);
    }
    for name in TRIO {
        let config = Config { join: Vec::new(), expect: None, ..cluster.config(name) };
        cluster.start_with(config).await;
    }
    put(&cluster.service("n2"), "key", "2").await;
    for name in TRIO {
        assert_eq!(member(&cluster, name, "n4").unwrap().role, MemberRole::Learner);
        assert_eq!(cluster.view(name).quorum.needed, 2);
    }
    cluster.start_with(waiting(&cluster, "n4")).await;
    cluster.until_voters("n4", &["n1", "n2", "n3", "n4"]).await;
    assert_eq!(value(&cluster.service("n4"), "key").await.as_deref(), Some("2"));
}

/// Two nodes have the name of one pending member, and start at the same time. The second one must not replace
/// the first one before the first one has connected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn second_node_with_pending_name_does_not_replace_first() {
    let cluster = founded(&["n1"], &["n2", "twin"]).await;
    cluster.change("n1", pending("n2", &cluster.address("n2"), MemberRole::Voter)).await.unwrap();
    // A new leader treats all members as running for a few seconds.
    let is_old = |cluster: &Cluster| cluster.node("n1").admin().status().uptime_ms > 4000;
    cluster.until("n1", "a leader that has observed all members", |_| is_old(&cluster)).await;
    let first = joining(&cluster, "n2", "n1");
    let second = Config {
        peer_listen: cluster.address("twin").parse().unwrap(),
        data_dir: cluster.directory("twin"),
        ..first.clone()
    };
    let (first, second) = tokio::join!(cluster.try_start(first), cluster.try_start(second));
    let (first, second) = (first.unwrap(), second.unwrap());
    let ended = async {
        tokio::select! {
            fatal = first.failed() => fatal,
            fatal = second.failed() => fatal,
        }
    };
    let fatal =
        tokio::time::timeout(TEST_TIMEOUT, ended).await.expect("one of the two nodes fails");
    assert!(matches!(&fatal, Fatal::Failed(reason) if reason.contains("n2")), "{fatal:?}");
    cluster.until_voters("n1", &["n1", "n2"]).await;
}
