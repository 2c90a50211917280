//! Writes, reads and leadership transfers without membership changes.

use super::*;
use crate::StartError;
use remex_model::{BatchTime, ClusterVersion};

#[test]
fn single_node_commits_only_synced_entries() {
    let mut cluster = Cluster::new(1);
    assert_eq!(cluster.leader(), 1);
    cluster.slow = vec![NodeId(1)];
    cluster.propose(1, 7);
    assert_eq!(cluster.commands(1), []);
    cluster.sync(1);
    assert_eq!(cluster.commands(1), [(1001, 7)]);
}

#[test]
fn proposal_of_any_node_reaches_all_nodes() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    for id in 1..=3 {
        cluster.propose(id, id);
    }
    cluster.tick(5);
    let expected = cluster.commands(leader);
    assert_eq!(expected.len(), 3);
    for id in 1..=3 {
        assert_eq!(cluster.commands(id), expected);
    }
}

/// Entries have another format after the cluster version was raised. The nodes must still find their own
/// proposals in these entries, and not propose them again to the next leader.
#[test]
fn proposals_are_applied_once_in_each_cluster_version() {
    let mut cluster = Cluster::new(3);
    let old = cluster.leader();
    let raise = MemberChange::RaiseVersion(ClusterVersion::LEASES);
    assert_eq!(cluster.change(old, vec![raise]), None);
    (1..=3).for_each(|id| cluster.propose(id, id));
    cluster.tick(5);
    cluster.handle(old, Event::Transfer { to: None });
    cluster.tick(60);
    assert_ne!(cluster.leader(), old);
    assert_eq!(cluster.commands(old).len(), 3, "{:?}", cluster.commands(old));
}

#[test]
fn follower_acknowledges_only_synced_entries() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    cluster.slow = cluster.nodes.keys().copied().filter(|id| id.get() != leader).collect();
    cluster.propose(leader, 1);
    cluster.tick(3);
    assert_eq!(cluster.commands(leader), [], "the leader alone is no majority");
    let follower = cluster.follower(leader);
    while !cluster.node(follower).unsynced.is_empty() {
        cluster.sync(follower);
    }
    assert_eq!(cluster.commands(leader).len(), 1);
}

#[test]
fn followers_commit_while_the_disk_of_the_leader_hangs() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    cluster.slow = vec![NodeId(leader)];
    let follower = cluster.follower(leader);
    cluster.propose(follower, 1);
    cluster.tick(3);
    assert_eq!(cluster.commands(follower).len(), 1, "two of three nodes are a majority");
    assert_eq!(cluster.commands(leader), [], "the leader applies only what it has synced");
}

#[test]
fn proposal_lost_with_its_leader_is_applied_once() {
    let mut cluster = Cluster::new(3);
    let old = cluster.leader();
    let follower = cluster.follower(old);
    // The leader receives the proposal from the follower. Then the other nodes lose contact with
    // the leader.
    cluster.disconnected = cluster.nodes.keys().copied().filter(|id| id.get() != old).collect();
    cluster.propose(follower, 1);
    cluster.disconnected = vec![NodeId(old)];
    let new = cluster.leader();
    assert_ne!(new, old);
    cluster.tick(20);
    let run_id = 1000 + follower;
    assert_eq!(cluster.commands(follower), [(run_id, 1)]);
    cluster.disconnected.clear();
    cluster.tick(60);
    assert_eq!(cluster.commands(old), [(run_id, 1)]);
}

#[test]
fn reads_work_on_all_nodes_but_not_without_a_quorum() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    for id in 1..=3 {
        cluster.handle(id, Event::Read { sequence: 1, ttl_ticks: 50 });
    }
    cluster.tick(2);
    for node in cluster.nodes.values() {
        assert_eq!(node.ready_reads, [1]);
    }
    cluster.disconnected = vec![NodeId(leader)];
    cluster.handle(leader, Event::Read { sequence: 2, ttl_ticks: 50 });
    cluster.tick(60);
    assert_eq!(cluster.nodes[&NodeId(leader)].ready_reads, [1]);
}

#[test]
fn proposal_without_a_leader_expires_unsent() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let follower = cluster.follower(leader);
    cluster.disconnected = cluster.nodes.keys().copied().collect();
    cluster.tick(60);
    cluster.propose(follower, 9);
    cluster.tick(101);
    assert_eq!(cluster.nodes[&NodeId(follower)].expired, [(9, false)]);
}

#[test]
fn transfer_changes_the_leader() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    cluster.handle(leader, Event::Transfer { to: None });
    cluster.tick(3);
    let roles: Vec<Role> = cluster.nodes.values().map(|node| node.core.leadership().role).collect();
    assert_eq!(roles.iter().filter(|&&role| role == Role::Leader).count(), 1);
    assert_ne!(cluster.nodes[&NodeId(leader)].core.leadership().role, Role::Leader);
}

#[test]
fn core_rejects_inconsistent_stored_state() {
    let entry = |index| Entry {
        index: Index(index),
        term: Term(1),
        kind: EntryKind::Data,
        data: Bytes::new(),
    };
    let start = |commit, applied, entries: Vec<Entry>| {
        let hard_state = HardState { term: Term(1), vote: None, commit: Index(commit) };
        let (first_index, terms) = (Index(1), vec![(Index(1), Term(1))]);
        let (membership, applied) = (Membership::initial([member(1)]), Index(applied));
        let start = InitialState { hard_state, membership, applied, first_index, terms, entries };
        Core::new(Config::new(NodeId(1), 1), start).map(|_| ())
    };
    assert_eq!(start(2, 0, vec![entry(1), entry(2)]), Ok(()));
    assert!(matches!(start(3, 0, vec![entry(1)]), Err(StartError::CommitBehindLog { .. })));
    assert!(matches!(start(0, 0, vec![entry(2)]), Err(StartError::Gap { .. })));
    let trimmed = InitialState { first_index: Index(3), ..initial_state(1) };
    let trimmed = Core::new(Config::new(NodeId(1), 1), trimmed).map(|_| ());
    assert!(matches!(trimmed, Err(StartError::Trimmed { .. })));
    let nameless = InitialState { terms: Vec::new(), ..initial_state(1) };
    let nameless = Core::new(Config::new(NodeId(1), 1), nameless).map(|_| ());
    assert_eq!(nameless, Err(StartError::TermUnknown(Index(1))));
}

/// Responses to an earlier run of the process must be ignored. Both runs number their requests from
/// 1.
#[test]
fn responses_to_an_earlier_run_are_ignored() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let follower = cluster.follower(leader);
    cluster.disconnected = vec![NodeId(leader)];
    cluster.handle(follower, Event::Read { sequence: 1, ttl_ticks: 1000 });
    cluster.propose(follower, 2);
    let from = NodeId(leader);
    let earlier = 1;
    let reply = Message::ReadResponse { run_id: earlier, context: 1, index: Index(0) };
    cluster.handle(follower, Event::Message { from, message: reply });
    assert_eq!(cluster.nodes[&NodeId(follower)].ready_reads, []);
    let refused = Message::ForwardRefused { run_id: earlier, batch: 1 };
    cluster.handle(follower, Event::Message { from, message: refused });
    let run_id = 1000 + follower;
    let refused = Message::ForwardRefused { run_id, batch: 1 };
    let node = cluster.nodes.get_mut(&NodeId(follower)).unwrap();
    let forwards = |core: &mut Core, event: Event| {
        let mut effects = Vec::new();
        core.handle([event], BatchTime::default(), &mut effects);
        let forward = |effect: &Effect| {
            matches!(effect, Effect::Send { message: Message::Forward { batch: 2, .. }, .. })
        };
        effects.iter().any(forward)
    };
    assert!(!forwards(&mut node.core, Event::Tick), "the refusal names an earlier run");
    assert!(!forwards(&mut node.core, Event::Message { from, message: refused }));
    assert!(forwards(&mut node.core, Event::Tick), "the refused proposal is forwarded again");
}

#[test]
fn follower_with_a_slow_disk_gets_few_large_entries_at_a_time() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let follower = cluster.follower(leader);
    cluster.slow = vec![NodeId(follower)];
    let value = Value::raw(vec![0; 10 << 20]);
    let command = Proposal::from(Op::put("k".into(), value)).to_bytes();
    for sequence in 1..=4 {
        let command = command.clone();
        cluster.handle(leader, Event::Propose { sequence, command, ttl_ticks: 100 });
    }
    assert_eq!(cluster.commands(leader).len(), 4);
    let waiting = cluster.node(follower).unsynced.iter().map(|(.., entries)| entries.len());
    assert_eq!(waiting.sum::<usize>(), 2);
    while !cluster.node(follower).unsynced.is_empty() {
        cluster.sync(follower);
    }
    cluster.tick(2);
    assert_eq!(cluster.commands(follower).len(), 4);
}
