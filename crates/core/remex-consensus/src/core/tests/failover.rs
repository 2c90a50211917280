//! Elections after a leader has exited, or seems to have exited.

use super::*;

fn report_exit(cluster: &mut Cluster, peer: u64) {
    for id in cluster.nodes.keys().map(|id| id.get()).filter(|&id| id != peer).collect::<Vec<_>>() {
        cluster.handle(id, Event::PeerExited { peer: NodeId(peer) });
    }
}

#[test]
fn leader_is_replaced_soon_after_its_process_exits() {
    for size in [3, 5] {
        let mut cluster = Cluster::new(size);
        let old = cluster.leader();
        cluster.nodes.remove(&NodeId(old));
        report_exit(&mut cluster, old);
        cluster.tick(10);
        assert!(cluster.leader_now().is_some(), "{size} nodes");
    }
}

/// One follower notices later than the other that the leader has exited. Until then, it does not
/// vote for the other follower.
#[test]
fn election_is_fast_if_followers_notice_the_exit_at_different_times() {
    for delay in 1..10 {
        let mut cluster = Cluster::new(3);
        let old = cluster.leader();
        cluster.nodes.remove(&NodeId(old));
        let ids: Vec<u64> = cluster.nodes.keys().map(|id| id.get()).collect();
        cluster.handle(ids[0], Event::PeerExited { peer: NodeId(old) });
        cluster.tick(delay);
        cluster.handle(ids[1], Event::PeerExited { peer: NodeId(old) });
        cluster.tick(8);
        assert!(cluster.leader_now().is_some(), "{delay} ticks apart");
    }
}

/// The follower with the complete log notices first that the leader has exited. It repeats its
/// election until the other follower notices the exit too.
#[test]
fn candidate_retries_until_other_followers_notice_the_exit() {
    for delay in 1..18 {
        let mut cluster = Cluster::new(3);
        let old = cluster.leader();
        let lagging_node = cluster.follower(old);
        cluster.disconnected = vec![NodeId(lagging_node)];
        cluster.propose(old, 1);
        cluster.tick(1);
        cluster.nodes.remove(&NodeId(old));
        cluster.disconnected.clear();
        let ahead = cluster.follower(lagging_node);
        cluster.handle(ahead, Event::PeerExited { peer: NodeId(old) });
        cluster.tick(delay);
        cluster.handle(lagging_node, Event::PeerExited { peer: NodeId(old) });
        cluster.tick(8);
        assert_eq!(cluster.leader_now(), Some(ahead), "{delay} ticks apart");
    }
}

#[test]
fn false_exit_report_does_not_change_the_leader() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let term = cluster.node(leader).core.leadership().term;
    let follower = cluster.follower(leader);
    for _ in 0..20 {
        cluster.handle(follower, Event::PeerExited { peer: NodeId(leader) });
        cluster.tick(7);
    }
    cluster.tick(3);
    for id in 1..=3 {
        let leadership = cluster.node(id).core.leadership();
        assert_eq!((leadership.term, leadership.leader), (term, Some(NodeId(leader))));
    }
}

#[test]
fn exit_of_a_follower_starts_no_election() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let term = cluster.node(leader).core.leadership().term;
    let follower = cluster.follower(leader);
    cluster.disconnected = vec![NodeId(follower)];
    report_exit(&mut cluster, follower);
    for id in cluster.nodes.keys().map(|id| id.get()).filter(|&id| id != follower) {
        assert_eq!(cluster.node(id).core.leadership().leader, Some(NodeId(leader)));
    }
    cluster.tick(10);
    assert_eq!(cluster.leader_now(), Some(leader));
    assert_eq!(cluster.node(leader).core.leadership().term, term);
}

/// The only voter wins an election at once. The Raft library aborts if the log of the winner is not
/// synced.
#[test]
fn only_voter_syncs_its_log_before_an_election() {
    let mut cluster = Cluster::new(2);
    let last = cluster.leader();
    let old = cluster.follower(last);
    cluster.slow = vec![NodeId(last)];
    assert_eq!(cluster.change(last, vec![MemberChange::Remove(NodeId(old))]), None);
    cluster.sync(last);
    // Both logs contain the entry that ends the membership change. The remaining node is then
    // disconnected, so the removed node becomes the leader.
    cluster.disconnected = vec![NodeId(last)];
    cluster.tick(40);
    cluster.disconnected.clear();
    cluster.slow.push(NodeId(old));
    while cluster.node(old).core.leadership().role != Role::Leader {
        cluster.handle(old, Event::Tick);
        cluster.sync(old);
        cluster.sync(last);
    }
    let mut sequence = 0;
    while !cluster.node(old).removed {
        // With each new log entry, the leader also sends its commit index.
        sequence += 1;
        cluster.propose(old, sequence);
        if sequence.is_multiple_of(4) {
            cluster.sync(last);
        }
        cluster.sync(old);
    }
    while !cluster.node(old).unsynced.is_empty() {
        cluster.sync(old);
    }
    while cluster.roles(last).len() > 1 {
        cluster.sync(last);
    }
    assert_eq!(cluster.roles(last), voters(&[last]));
    cluster.disconnected = vec![NodeId(old)];
    cluster.tick(100);
    while !cluster.node(last).unsynced.is_empty() {
        cluster.sync(last);
    }
    cluster.slow.clear();
    assert_eq!(cluster.leader(), last);
}

/// Seed 50 of the random test: the only voter became the leader of a term and sent an entry to a
/// learner. It crashed before it had synced anything, became the leader of the same term again, and
/// committed another entry.
#[test]
fn only_voter_sends_no_entries_of_an_unsynced_term() {
    let mut cluster = Cluster::new(2);
    let voter = cluster.leader();
    let learner = cluster.follower(voter);
    assert_eq!(cluster.change(voter, vec![MemberChange::Demote(NodeId(learner))]), None);
    let before = cluster.node(learner).core.leadership().term;
    cluster.flush(voter);
    cluster.restart(voter);
    cluster.slow = vec![NodeId(voter)];
    cluster.propose(voter, 1);
    cluster.tick(5);
    assert!(cluster.node(voter).core.leadership().term > before);
    assert_eq!(cluster.node(learner).core.leadership().term, before);
    while !cluster.node(voter).unsynced.is_empty() {
        cluster.sync(voter);
    }
    cluster.slow.clear();
    cluster.tick(5);
    assert_eq!(cluster.commands(learner), [(1000 + voter, 1)]);
}

/// A leader repeats an append without entries after every heartbeat, until the follower has synced
/// all entries. The responses wait for the disk.
#[test]
fn held_responses_are_limited_while_the_disk_hangs() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let follower = cluster.follower(leader);
    cluster.slow = vec![NodeId(follower)];
    cluster.propose(leader, 1);
    cluster.tick(100);
    let held = &cluster.node(follower).core.held;
    assert!(held.iter().map(|held| 1 + held.messages.len()).sum::<usize>() < 10, "{held:?}");
    cluster.slow.clear();
    cluster.sync(follower);
    cluster.tick(2);
    assert_eq!(cluster.commands(follower), cluster.commands(leader));
}

/// Returns a cluster under n1 in which n2 is near a majority, and n3 is far from one.
fn cluster_with_far_member() -> Cluster {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    cluster.handle(leader, Event::Transfer { to: Some(NodeId(1)) });
    for (id, round_trip_us) in [(2, 1_000), (3, 40_000)] {
        let facts = PeerFacts {
            has_protocol_0_6: true,
            majority_round_trip_us: Some(round_trip_us),
            ..PeerFacts::default()
        };
        cluster.facts.insert(NodeId(id), facts);
    }
    cluster.tick(5);
    cluster
}

#[test]
fn near_voter_is_the_successor_until_it_lags() {
    let mut cluster = cluster_with_far_member();
    cluster.slow.push(NodeId(2));
    cluster.propose(1, 1);
    assert_eq!(cluster.node(1).core.successor(|_| true), Some(NodeId(2)));
    cluster.tick(11);
    cluster.handle(1, Event::Transfer { to: None });
    assert_eq!(cluster.leader_now(), Some(3));
}

#[test]
fn preferred_voter_is_the_successor_although_it_is_far() {
    let mut cluster = cluster_with_far_member();
    cluster.facts.get_mut(&NodeId(3)).unwrap().is_preferred = true;
    cluster.handle(1, Event::Transfer { to: None });
    assert_eq!(cluster.leader_now(), Some(3));
}
