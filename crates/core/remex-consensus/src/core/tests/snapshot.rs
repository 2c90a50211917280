//! Followers that need entries which the leader has removed from its log.

use super::*;

/// Returns a cluster, its leader, and a follower that needs a snapshot. The follower was
/// disconnected while the others wrote entries and trimmed their logs.
fn left_behind() -> (Cluster, u64, u64) {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let lagging_node = cluster.follower(leader);
    cluster.disconnected = vec![NodeId(lagging_node)];
    for sequence in 1..=30 {
        cluster.propose(leader, sequence);
    }
    for id in
        cluster.nodes.keys().map(|id| id.get()).filter(|&id| id != lagging_node).collect::<Vec<_>>()
    {
        cluster.trim(id, 20);
    }
    cluster.disconnected.clear();
    (cluster, leader, lagging_node)
}

#[test]
fn follower_continues_after_installing_a_snapshot() {
    let (mut cluster, leader, lagging_node) = left_behind();
    cluster.tick(10);
    let applied = cluster.node(leader).core.applied();
    let needed = cluster.node(lagging_node).needed.clone();
    assert!(needed.iter().any(|&(index, _, from)| index == applied && from == NodeId(leader)));
    let lagging = |cluster: &Cluster| {
        let progress = cluster.node(leader).core.progress();
        progress.into_iter().find(|member| member.id == NodeId(lagging_node)).unwrap()
    };
    assert!(lagging(&cluster).needs_snapshot && lagging(&cluster).active);
    cluster.tick(100);
    let again = cluster.node(lagging_node).needed.len() - needed.len();
    assert!((3..=7).contains(&again), "{again} more requests for a snapshot in 100 ticks");
    assert_eq!(cluster.leader_now(), Some(leader), "the leader still sends heartbeats");
    cluster.install(lagging_node, leader);
    // The leader gets a new entry before it knows that the follower has installed the snapshot.
    cluster.propose(leader, 31);
    cluster.tick(6);
    assert_eq!(cluster.node(lagging_node).needed, [], "the follower needs no other snapshot");
    assert_eq!(cluster.node(lagging_node).core.applied(), cluster.node(leader).core.applied());
    assert!(!lagging(&cluster).needs_snapshot);
}

/// The leader repeats its offer before it knows that the follower has installed the snapshot.
#[test]
fn follower_installs_only_one_snapshot() {
    for delay in 0..20 {
        let (mut cluster, leader, lagging_node) = left_behind();
        cluster.tick(10 + delay);
        cluster.install(lagging_node, leader);
        cluster.propose(leader, 31);
        cluster.tick(25);
        assert_eq!(cluster.node(lagging_node).needed, [], "installed after {delay} ticks");
        assert_eq!(cluster.node(lagging_node).core.applied(), cluster.node(leader).core.applied());
    }
}

/// The snapshot that a leader sends can be older than the one it has offered, because it sends its
/// last saved state.
#[test]
fn follower_accepts_a_snapshot_older_than_the_offer() {
    let (mut cluster, leader, lagging_node) = left_behind();
    cluster.tick(10);
    let saved = cluster.node(leader).state.clone();
    cluster.propose(leader, 31);
    cluster.propose(leader, 32);
    cluster.tick(40);
    let now = std::mem::replace(&mut cluster.node_mut(leader).state, saved);
    cluster.install(lagging_node, leader);
    cluster.node_mut(leader).state = now;
    cluster.tick(6);
    assert_eq!(cluster.node(lagging_node).needed, []);
    assert_eq!(cluster.commands(lagging_node).len(), 2);
}

/// The leader trims its log while the follower fetches the snapshot. So the next entry for the
/// follower no longer exists.
#[test]
fn follower_needs_a_second_snapshot_if_the_log_was_trimmed() {
    let (mut cluster, leader, lagging_node) = left_behind();
    cluster.tick(10);
    let saved = cluster.node(leader).state.clone();
    for sequence in 31..=40 {
        cluster.propose(leader, sequence);
    }
    cluster.trim(leader, 38);
    let now = std::mem::replace(&mut cluster.node_mut(leader).state, saved);
    cluster.install(lagging_node, leader);
    cluster.node_mut(leader).state = now;
    cluster.tick(45);
    assert!(!cluster.node(lagging_node).needed.is_empty());
    cluster.install(lagging_node, leader);
    cluster.tick(6);
    assert_eq!(cluster.node(lagging_node).core.applied(), cluster.node(leader).core.applied());
}

#[test]
fn new_leader_continues_after_a_snapshot_of_the_old_leader() {
    let (mut cluster, leader, lagging_node) = left_behind();
    cluster.tick(10);
    cluster.install(lagging_node, leader);
    cluster.disconnected = vec![NodeId(leader)];
    let new = cluster.leader();
    cluster.propose(new, 50);
    cluster.tick(10);
    for id in cluster.nodes.keys().map(|id| id.get()).filter(|&id| id != leader) {
        assert_eq!(cluster.commands(id).last(), Some(&(1000 + new, 50)), "{id}");
        assert_eq!(cluster.node(id).needed, []);
    }
}

#[test]
fn leader_restarts_with_a_trimmed_log() {
    let (mut cluster, leader, lagging_node) = left_behind();
    cluster.nodes.remove(&NodeId(lagging_node));
    for id in cluster.nodes.keys().map(|id| id.get()).collect::<Vec<_>>() {
        cluster.restart(id);
    }
    let new = cluster.leader();
    cluster.propose(new, 60);
    cluster.tick(5);
    for id in cluster.nodes.keys().map(|id| id.get()) {
        assert_eq!(cluster.commands(id).last(), Some(&(1000 + new, 60)));
    }
    assert!(cluster.node(leader).fatal.is_none());
}

/// The leader reads old entries for a follower, but gets none, because its log is just being
/// trimmed.
#[test]
fn fetch_without_entries_is_repeated() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let lagging_node = cluster.follower(leader);
    cluster.disconnected = vec![NodeId(lagging_node)];
    for sequence in 1..=30 {
        cluster.propose(leader, sequence);
    }
    cluster.disconnected.clear();
    cluster.has_no_old_entries = true;
    cluster.tick(20);
    let fetches = cluster.node(leader).fetches;
    assert!((1..=20).contains(&fetches), "{fetches} fetches in 20 ticks");
    assert_eq!(cluster.commands(lagging_node), []);
    cluster.has_no_old_entries = false;
    cluster.tick(20);
    assert_eq!(cluster.commands(lagging_node).len(), 30);
}

#[test]
fn fetch_of_trimmed_entries_leads_to_a_snapshot() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let lagging_node = cluster.follower(leader);
    cluster.disconnected = vec![NodeId(lagging_node)];
    for sequence in 1..=30 {
        cluster.propose(leader, sequence);
    }
    cluster.disconnected.clear();
    cluster.has_no_old_entries = true;
    cluster.tick(4);
    assert!(cluster.node(leader).fetches > 0);
    cluster.has_no_old_entries = false;
    cluster.trim(leader, 25);
    cluster.tick(4);
    assert!(!cluster.node(lagging_node).needed.is_empty());
}

#[test]
fn log_trimmed_after_the_applied_entry_stops_the_node() {
    let mut cluster = Cluster::new(1);
    cluster.leader();
    let first_index = Index(cluster.node(1).core.applied().get() + 2);
    cluster.handle(1, Event::Trimmed { first_index });
    assert!(cluster.node(1).fatal.is_some());
}
