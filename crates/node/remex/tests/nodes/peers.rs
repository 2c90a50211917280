//! Members that restart after their removal or at a new address, and second nodes with the same id or name.

use std::time::Duration;

use remex::Config;
use remex_model::{ErrorCode, MemberAction, MemberRole, MemberView, NodeRole};
use remex_testkit::embedded::Cluster;

use super::repair::copy;
use super::{context, put, value, wait_for_leader};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

async fn followers(cluster: &Cluster) -> (&'static str, [&'static str; 2]) {
    let leader = wait_for_leader(cluster).await;
    let others: Vec<_> = TRIO.into_iter().filter(|name| *name != leader).collect();
    (leader, [others[0], others[1]])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_removed_while_offline_reports_it_and_starts_no_election() {
    let mut cluster = Cluster::founded(&TRIO).await;
    let (leader, [away, other]) = followers(&cluster).await;
    cluster.kill(away);
    cluster.change(other, MemberAction::Remove(away.to_owned())).await.unwrap();
    cluster
        .until_voters(leader, &{
            let mut rest = [leader, other];
            rest.sort_unstable();
            rest
        })
        .await;
    let term = cluster.node(leader).admin().status().term;
    cluster.start(away).await;
    let fatal = cluster.node(away).failed().await.to_string();
    assert!(fatal.contains("removed") && fatal.contains(away), "{fatal}");
    put(&cluster.service(other), "key", "1").await;
    let status = cluster.node(leader).admin().status();
    assert_eq!((status.term, status.role), (term, NodeRole::Leader));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_member_can_remove_others_and_itself() {
    let cluster = Cluster::founded(&TRIO).await;
    let (leader, [first, second]) = followers(&cluster).await;
    let gone = cluster.change(first, MemberAction::Remove(first.to_owned())).await.unwrap();
    assert_eq!(gone.name, first);
    let id = cluster.node(leader).admin().node().id.to_string();
    let gone = cluster.change(leader, MemberAction::Remove(id)).await.unwrap();
    assert_eq!(gone.name, leader);
    cluster.until_voters(second, &[second]).await;
    put(&cluster.service(second), "key", "1").await;
    let error = cluster.change(second, MemberAction::Remove(second.to_owned())).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::WouldLoseQuorum, "{error:?}");
    let error = cluster.change(second, MemberAction::Remove(first.to_owned())).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::MemberNotFound);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_restarted_at_new_address_is_found() {
    let mut cluster = Cluster::founded(&TRIO).await;
    let (leader, [moved, other]) = followers(&cluster).await;
    cluster.stop(moved).await;
    let anywhere = "127.0.0.1:0".parse().expect("an address");
    cluster.start_with(Config { peer_listen: anywhere, ..cluster.config(moved) }).await;
    let address = cluster.node(moved).peer_address().to_string();
    for name in [leader, other] {
        cluster
            .until(name, "at its new address", |view| {
                view.members.iter().any(|member| member.peer_address == address)
            })
            .await;
    }
    // The membership has the new address, so a restarted member finds it too.
    put(&cluster.service(leader), "key", "1").await;
    cluster.stop(other).await;
    cluster.start(other).await;
    assert_eq!(value(&cluster.service(other), "key").await.as_deref(), Some("1"));
    cluster.kill(leader);
    put(&cluster.service(moved), "key", "2").await;
}

/// The two voters have swapped their addresses, so each of them reaches only itself. Without a leader, the
/// membership cannot be corrected. The learner is connected to both voters and tells them the new addresses.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_with_swapped_addresses_reconnect_through_third_member() {
    let mut cluster = Cluster::founded(&TRIO).await;
    cluster.change("n1", MemberAction::Demote("n3".to_owned())).await.unwrap();
    cluster
        .until("n3", "a learner", |_| cluster.node("n3").admin().status().role == NodeRole::Learner)
        .await;
    cluster.kill("n1");
    cluster.kill("n2");
    cluster.swap_addresses("n1", "n2");
    cluster.start("n1").await;
    cluster.start("n2").await;
    put(&cluster.service("n1"), "key", "1").await;
    for name in TRIO {
        cluster
            .until(name, "at its new address", |view| {
                let is_at =
                    |member: &MemberView| member.peer_address == cluster.address(&member.name);
                view.members.iter().all(is_at)
            })
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_node_with_copy_of_disk_is_excluded() {
    let mut cluster = Cluster::founded(&TRIO).await;
    let (leader, [twice, other]) = followers(&cluster).await;
    cluster.stop(twice).await;
    let copied = cluster.directory("copy");
    copy(&cluster.directory(twice), &copied);
    cluster.start(twice).await;
    put(&cluster.service(twice), "key", "1").await;

    let anywhere = "127.0.0.1:0".parse().expect("an address");
    let config = Config { data_dir: copied, peer_listen: anywhere, ..cluster.config(twice) };
    let double = cluster.try_start(config).await.unwrap();
    // Two processes use copies of one data directory. Writes and elections work without the second process.
    for number in 0..50 {
        put(&cluster.service(twice), "key", &number.to_string()).await;
    }
    cluster.kill(leader);
    put(&cluster.service(other), "key", "last").await;
    assert_eq!(value(&cluster.service(twice), "key").await.as_deref(), Some("last"));
    assert_eq!(double.admin().leader(), None, "no member is connected to the duplicate");
    let admin = double.admin();
    let role = admin.status().role;
    assert!(!matches!(role, NodeRole::Leader), "{role:?}");
    drop(double);
    put(&cluster.service(twice), "key", "after").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn demoted_leader_cannot_become_leader() {
    let cluster = Cluster::founded(&TRIO).await;
    let (leader, [other, _]) = followers(&cluster).await;
    let demoted = cluster.change(leader, MemberAction::Demote(leader.to_owned())).await.unwrap();
    assert_eq!((demoted.name.as_str(), demoted.role), (leader, MemberRole::Learner));
    let admin = cluster.node(other).admin();
    let error = admin.transfer_leadership(&context(), Some(leader.to_owned())).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Conflict, "{error:?}");
    // A demoted member stays a learner, even after it has caught up.
    put(&cluster.service(leader), "key", "1").await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(cluster.node(leader).admin().status().role, NodeRole::Learner);
    // Repeating the request changes nothing.
    cluster.change(other, MemberAction::Demote(leader.to_owned())).await.unwrap();
    cluster.change(leader, MemberAction::Promote(leader.to_owned())).await.unwrap();
    cluster.until_voters(other, &TRIO).await;
    cluster.change(leader, MemberAction::Promote(leader.to_owned())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn second_node_with_name_of_running_member_stops() {
    let mut cluster = Cluster::founded(&TRIO).await;
    let (leader, [namesake, _]) = followers(&cluster).await;
    let id = cluster.node(namesake).admin().node().id;
    let peer_listen = super::free_addresses(1)[0].parse().expect("an address");
    let data_dir = cluster.directory("impostor");
    let impostor = Config { peer_listen, data_dir, ..cluster.config(namesake) };
    let impostor = cluster.try_start(impostor).await.unwrap();
    let fatal = impostor.failed().await.to_string();
    assert!(fatal.contains(namesake) && fatal.contains("--name"), "{fatal}");

    cluster.stop(namesake).await;
    put(&cluster.service(leader), "key", "1").await;
    cluster.start(namesake).await;
    assert_eq!(value(&cluster.service(namesake), "key").await.as_deref(), Some("1"));
    assert_eq!(cluster.node(namesake).admin().node().id, id);
    cluster.until_voters(leader, &TRIO).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_with_an_invalid_url_does_not_prevent_the_replacement_of_another() {
    let mut cluster = Cluster::founded(&TRIO).await;
    let (leader, [invalid, emptied]) = followers(&cluster).await;
    cluster.stop(invalid).await;
    let mut config = cluster.config(invalid);
    config.client_url = format!("http://{}", "a".repeat(300));
    cluster.start_with(config).await;

    cluster.stop(emptied).await;
    put(&cluster.service(leader), "key", "1").await;
    std::fs::remove_dir_all(cluster.directory(emptied)).unwrap();
    // A waiting node does not ask for its replacement.
    let mut config = super::membership::alone(&cluster, emptied);
    config.wait = true;
    cluster.start_with(config).await;
    cluster.until_voters(emptied, &TRIO).await;
}
