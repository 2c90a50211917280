//! Clusters that get and lose members.

use remex_model::BatchTime;
use remex_model::MembershipError;

use super::*;

/// Installs a snapshot of the leader on each node that needs one.
fn install_missing_snapshots(cluster: &mut Cluster) {
    for _ in 0..40 {
        cluster.tick(1);
        let needing = |(id, node): (&NodeId, &Node)| Some((id.get(), node.needed.last()?.2.get()));
        let needing: Vec<_> = cluster.nodes.iter().filter_map(needing).collect();
        for (id, from) in needing {
            cluster.install(id, from);
        }
    }
}

/// Adds a node and waits until it is a voter.
fn add_voter(cluster: &mut Cluster, id: u64) {
    cluster.join(id);
    let leader = cluster.leader();
    assert_eq!(cluster.change(leader, vec![MemberChange::Add(member(id))]), None);
    install_missing_snapshots(cluster);
    let leader = cluster.leader();
    assert!(cluster.roles(leader).contains(&(id, VotingRole::Voter)));
}

fn cluster_of_voters(size: u64) -> Cluster {
    let mut cluster = Cluster::new(1);
    for id in 2..=size {
        add_voter(&mut cluster, id);
    }
    cluster
}

/// Transfers the leadership to a node.
fn transfer_to(cluster: &mut Cluster, id: u64) {
    let leader = cluster.leader();
    cluster.handle(leader, Event::Transfer { to: Some(NodeId(id)) });
    cluster.tick(5);
    assert_eq!(cluster.leader(), id);
}

#[test]
fn cluster_grows_to_five_nodes_and_shrinks_to_one() {
    let mut cluster = cluster_of_voters(5);
    cluster.propose(5, 1);
    cluster.tick(5);
    for id in 1..=5 {
        assert_eq!(cluster.roles(id), voters(&[1, 2, 3, 4, 5]));
        assert_eq!(cluster.commands(id), [(1005, 1)]);
    }
    transfer_to(&mut cluster, 5);
    for id in 1..=4 {
        assert_eq!(cluster.change(5, vec![MemberChange::Remove(NodeId(id))]), None);
        assert!(cluster.node(id).removed, "{id} does not know of its removal");
        assert_eq!(cluster.roles(5).len(), 5 - usize::try_from(id).unwrap());
        cluster.tick(60);
        assert_eq!(cluster.leader(), 5, "removed node {id} started an election");
    }
    cluster.propose(5, 2);
    assert_eq!(cluster.commands(5), [(1005, 1), (1005, 2)]);
    assert_eq!(cluster.commands(4), [(1005, 1)]);
}

#[test]
fn leader_can_be_removed_only_after_a_transfer() {
    let mut cluster = Cluster::new(3);
    let old = cluster.leader();
    let remove = vec![MemberChange::Remove(NodeId(old))];
    assert_eq!(cluster.change(old, remove.clone()), Some(ChangeRefusal::IsLeader));
    let demote = vec![MemberChange::Demote(NodeId(old))];
    assert_eq!(cluster.change(old, demote), Some(ChangeRefusal::IsLeader));
    let new = cluster.follower(old);
    transfer_to(&mut cluster, new);
    assert_eq!(cluster.change(old, remove.clone()), Some(ChangeRefusal::NotLeader));
    assert_eq!(cluster.change(new, remove), None);
    assert!(cluster.node(old).removed);
    assert_eq!(cluster.roles(new).len(), 2);
}

#[test]
fn leader_removed_by_force_steps_down() {
    let mut cluster = Cluster::new(3);
    let old = cluster.leader();
    let remove = vec![MemberChange::Remove(NodeId(old))];
    assert_eq!(cluster.change_by(old, remove, true), None);
    cluster.tick(5);
    assert!(cluster.node(old).removed);
    assert_eq!(cluster.node(old).core.leadership().role, Role::Follower);
    cluster.tick(60);
    let new = cluster.leader();
    assert_ne!(new, old);
    cluster.propose(new, 1);
    assert_eq!(cluster.commands(new).len(), 1);
    assert_eq!(cluster.roles(new).len(), 2);
}

/// The leader fails after each event of a change that replaces a voter. The other nodes complete
/// the change or undo it. After a restart, the old leader has the same members as the others.
#[test]
fn change_survives_failure_of_the_leader_at_each_step() {
    let (mut kept, mut finished) = (0, 0);
    for events in 0..60 {
        let mut cluster = cluster_of_voters(4);
        transfer_to(&mut cluster, 1);
        let demote = vec![MemberChange::Demote(NodeId(4))];
        assert_eq!(cluster.change(1, demote), None);
        cluster.tick(5);
        cluster.disconnect_after = Some((events, NodeId(1)));
        let changes = vec![MemberChange::Promote(NodeId(4)), MemberChange::Remove(NodeId(2))];
        assert_eq!(cluster.change(1, changes), None);
        cluster.disconnected = vec![NodeId(1)];
        cluster.disconnect_after = None;
        cluster.tick(100);
        let leader = cluster.leader();
        cluster.propose(leader, 7);
        cluster.tick(5);
        assert_eq!(cluster.commands(leader).len(), 1, "no progress after {events} events");
        cluster.restart(1);
        cluster.disconnected.clear();
        cluster.tick(100);
        let roles = cluster.roles(leader);
        let replaced = voters(&[1, 3, 4]);
        if roles == replaced {
            finished += 1;
        } else {
            kept += 1;
            let mut before = voters(&[1, 2, 3]);
            before.push((4, VotingRole::Learner));
            assert_eq!(roles, before, "after {events} events");
        }
        for id in [1, 3, 4] {
            assert_eq!(cluster.roles(id), roles, "{id} after {events} events");
        }
    }
    assert!(kept > 0 && finished > 10, "{kept} kept, {finished} finished");
}

/// All nodes restart with an old state machine and an old commit index. They must still know the
/// new membership.
#[test]
fn restarted_nodes_know_a_committed_change() {
    let mut cluster = cluster_of_voters(5);
    transfer_to(&mut cluster, 5);
    for id in 1..=5 {
        cluster.flush(id);
    }
    let changes = [1, 2].map(|id| MemberChange::Remove(NodeId(id)));
    assert_eq!(cluster.change(5, changes.to_vec()), None);
    for id in [1, 2, 3] {
        let leaving = cluster.node(id).disk.entries.last().unwrap();
        let commit = cluster.node(id).disk.hard_state.commit;
        assert!(commit.next() >= leaving.index, "{id} knows only that {commit} is committed");
        cluster.restart(id);
    }
    // The old majority has the entry that leaves the joint membership, so it must not elect a
    // leader.
    cluster.disconnected = vec![NodeId(4), NodeId(5)];
    cluster.tick(200);
    assert_eq!(cluster.leader_now(), None);
    cluster.disconnected.clear();
    let leader = cluster.leader();
    cluster.tick(100);
    assert_eq!(cluster.roles(leader), voters(&[3, 4, 5]));
}

/// `RethinkDB` lost data when a removed node did not know of its removal, and formed a majority of
/// the old members with another node.
#[test]
fn removed_nodes_with_old_membership_elect_no_leader() {
    let mut cluster = cluster_of_voters(5);
    transfer_to(&mut cluster, 5);
    cluster.disconnected = vec![NodeId(1), NodeId(2)];
    let changes = [1, 2].map(|id| MemberChange::Remove(NodeId(id)));
    assert_eq!(cluster.change(5, changes.to_vec()), None);
    assert_eq!(cluster.roles(5), voters(&[3, 4, 5]));
    assert!(!cluster.node(1).removed && !cluster.node(2).removed, "nodes 1 and 2 are disconnected");
    // Now only nodes 1, 2 and 3 are connected. Nodes 1 and 2 were removed, so these three nodes
    // must not elect a leader.
    cluster.restart(3);
    cluster.disconnected = vec![NodeId(4), NodeId(5)];
    cluster.tick(300);
    assert_eq!(cluster.leader_now(), None);
    cluster.propose(5, 9);
    cluster.disconnected.clear();
    cluster.tick(100);
    let term = cluster.node(5).core.leadership().term;
    cluster.tick(100);
    let leader = cluster.leader();
    assert!([3, 4, 5].contains(&leader));
    assert_eq!(
        cluster.node(leader).core.leadership().term,
        term,
        "a removed node started an election"
    );
    assert_eq!(cluster.commands(leader), [(1005, 9)]);
}

#[test]
fn node_with_a_new_id_replaces_its_old_member() {
    let mut cluster = Cluster::new(3);
    cluster.leader();
    transfer_to(&mut cluster, 1);
    cluster.nodes.remove(&NodeId(3));
    cluster.join(9);
    let again = Member { id: NodeId(9), ..member(3) };
    let changes = vec![MemberChange::Remove(NodeId(3)), MemberChange::Add(again)];
    assert_eq!(cluster.change(1, changes), None);
    install_missing_snapshots(&mut cluster);
    for id in [1, 2, 9] {
        assert_eq!(cluster.roles(id), voters(&[1, 2, 9]));
    }
    let old = vec![MemberChange::Add(Member { name: "other".to_owned(), ..member(3) })];
    let removed = MembershipError::Removed(NodeId(3));
    assert_eq!(cluster.change(1, old), Some(ChangeRefusal::Invalid(removed)));
}

#[test]
fn learner_never_becomes_leader_and_has_no_vote() {
    let mut cluster = cluster_of_voters(3);
    transfer_to(&mut cluster, 1);
    assert_eq!(cluster.change(1, vec![MemberChange::Demote(NodeId(3))]), None);
    cluster.tick(50);
    assert_eq!(
        cluster.roles(1).last(),
        Some(&(3, VotingRole::Learner)),
        "the demoted learner was promoted again"
    );
    cluster.handle(1, Event::Transfer { to: Some(NodeId(3)) });
    cluster.tick(5);
    assert_eq!(cluster.leader(), 1);
    cluster.disconnected = vec![NodeId(2)];
    cluster.propose(1, 1);
    cluster.tick(1);
    assert_eq!(cluster.commands(1), [], "the leader and a learner have no quorum");
    cluster.disconnected = vec![NodeId(1)];
    cluster.tick(200);
    assert_eq!(cluster.leader_now(), None);
    assert_eq!(cluster.node(3).core.leadership().role, Role::Follower);
}

#[test]
fn learner_without_a_snapshot_is_not_promoted() {
    let mut cluster = Cluster::new(1);
    cluster.leader();
    cluster.join(2);
    assert_eq!(cluster.change(1, vec![MemberChange::Add(member(2))]), None);
    cluster.tick(60);
    assert!(!cluster.node(2).needed.is_empty());
    assert_eq!(cluster.roles(1), [(1, VotingRole::Voter), (2, VotingRole::Learner)]);
    install_missing_snapshots(&mut cluster);
    assert_eq!(cluster.roles(1), voters(&[1, 2]));
}

/// The learner responds to heartbeats, so it is active. But its disk does not sync.
#[test]
fn learner_with_a_hung_disk_is_not_promoted() {
    let mut cluster = Cluster::new(1);
    cluster.leader();
    cluster.join(2);
    let waiting = Member { promote: false, ..member(2) };
    assert_eq!(cluster.change(1, vec![MemberChange::Add(waiting)]), None);
    install_missing_snapshots(&mut cluster);
    cluster.slow = vec![NodeId(2)];
    for sequence in 1..=20 {
        cluster.propose(1, sequence);
    }
    assert_eq!(cluster.change(1, vec![MemberChange::Update(member(2))]), None);
    cluster.tick(60);
    assert!(cluster.node(1).core.progress()[1].active);
    assert_eq!(cluster.roles(1), [(1, VotingRole::Voter), (2, VotingRole::Learner)]);
    cluster.slow.clear();
    while !cluster.node(2).unsynced.is_empty() {
        cluster.sync(2);
    }
    cluster.tick(10);
    assert_eq!(cluster.roles(1), voters(&[1, 2]));
}

#[test]
fn leadership_is_not_transferred_to_a_demoted_voter() {
    let mut cluster = cluster_of_voters(3);
    transfer_to(&mut cluster, 1);
    cluster.slow = vec![NodeId(2), NodeId(3)];
    assert_eq!(cluster.change(1, vec![MemberChange::Demote(NodeId(3))]), None);
    cluster.sync(2);
    assert_eq!(cluster.roles(1)[2], (3, VotingRole::Demoted));
    cluster.handle(1, Event::Transfer { to: Some(NodeId(3)) });
    assert_eq!(cluster.node(1).core.raft.raft.lead_transferee, None);
    cluster.handle(1, Event::Transfer { to: None });
    assert_eq!(cluster.node(1).core.raft.raft.lead_transferee, Some(2));
}

#[test]
fn change_that_loses_the_quorum_is_refused() {
    let mut cluster = cluster_of_voters(3);
    transfer_to(&mut cluster, 1);
    let lost = |reachable, needed| Some(ChangeRefusal::WouldLoseQuorum { reachable, needed });
    cluster.disconnected = vec![NodeId(3)];
    let remove = |id| vec![MemberChange::Remove(NodeId(id))];
    cluster.tick(30);
    assert_eq!(cluster.change(1, remove(2)), lost(1, 2));
    assert_eq!(cluster.change(1, remove(3)), None, "an unreachable voter can be removed");
    assert_eq!(cluster.roles(1), voters(&[1, 2]));
    cluster.disconnected.push(NodeId(2));
    cluster.tick(10);
    assert_eq!(cluster.leader_now(), Some(1), "the election timeout has not passed");
    cluster.handle(1, Event::PeerExited { peer: NodeId(2) });
    assert_eq!(cluster.change(1, remove(2)), lost(1, 2), "the old voters must agree too");
    assert_eq!(cluster.change_by(1, remove(2), true), None);
    assert_eq!(cluster.roles(1), voters(&[1, 2]), "a forced change needs the old majority too");
    cluster.tick(30);
    assert_eq!(cluster.leader_now(), None);
}

#[test]
fn second_change_is_refused_until_the_first_is_completed() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    cluster.disconnected = cluster.nodes.keys().copied().filter(|id| id.get() != leader).collect();
    assert_eq!(cluster.change(leader, vec![MemberChange::Add(member(8))]), None);
    let second = vec![MemberChange::Add(member(9))];
    assert_eq!(cluster.change(leader, second.clone()), Some(ChangeRefusal::InProgress));
    cluster.disconnected.clear();
    cluster.tick(5);
    assert_eq!(cluster.change(leader, second), None);
    // A change is also refused during a leadership transfer. The transfer waits for a slow follower
    // here.
    let follower = cluster.follower(leader);
    cluster.slow = vec![NodeId(follower)];
    cluster.propose(leader, 1);
    cluster.handle(leader, Event::Transfer { to: Some(NodeId(follower)) });
    let third = vec![MemberChange::Add(member(10))];
    assert_eq!(cluster.change(leader, third), Some(ChangeRefusal::InProgress));
}

#[test]
fn second_change_of_one_call_is_refused() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let change = |sequence, id| Event::Change {
        sequence,
        changes: vec![MemberChange::Add(member(id))],
        force: false,
    };
    let mut effects = Vec::new();
    let core = &mut cluster.node_mut(leader).core;
    core.handle([change(1, 8), change(2, 9)], BatchTime::default(), &mut effects);
    let refused = effects.iter().filter_map(|effect| match effect {
        Effect::ChangeRefused { sequence, refusal } => Some((*sequence, refusal.clone())),
        _ => None,
    });
    assert_eq!(refused.collect::<Vec<_>>(), [(2, ChangeRefusal::InProgress)]);
}

#[test]
fn address_update_reaches_all_nodes() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let moved = Member { peer_address: "elsewhere:1".to_owned(), ..member(2) };
    assert_eq!(cluster.change(leader, vec![MemberChange::Update(moved.clone())]), None);
    for id in 1..=3 {
        let members = cluster.node(id).core.membership();
        assert_eq!(members.get(NodeId(2)), Some((&moved, VotingRole::Voter)));
    }
}

/// The leader prepares the update of an address before the member is demoted, and proposes it
/// afterwards.
#[test]
fn late_address_update_does_not_promote_a_demoted_member() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let demoted = cluster.follower(leader);
    let moved = Member { peer_address: "elsewhere:1".to_owned(), ..member(demoted) };
    assert_eq!(cluster.change(leader, vec![MemberChange::Demote(NodeId(demoted))]), None);
    let refused = cluster.change(leader, vec![MemberChange::Update(moved.clone())]);
    assert_eq!(refused, Some(ChangeRefusal::Outdated(NodeId(demoted))));
    let moved = Member { promote: false, ..moved };
    assert_eq!(cluster.change(leader, vec![MemberChange::Update(moved.clone())]), None);
    cluster.tick(60);
    let members = cluster.node(leader).core.membership();
    assert_eq!(members.get(NodeId(demoted)), Some((&moved, VotingRole::Learner)));
}

#[test]
fn pending_member_has_no_effect_until_its_node_joins() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    for (id, node) in [(90, 4), (91, 5)] {
        assert_eq!(cluster.change(leader, vec![MemberChange::Add(pending_member(id, node))]), None);
    }
    let waiting = [(90, VotingRole::Learner), (91, VotingRole::Learner)];
    let whole = || voters(&[1, 2, 3]).into_iter().chain(waiting).collect::<Vec<_>>();
    assert_eq!(cluster.roles(leader), whole());
    let known = |cluster: &Cluster, leader| {
        let progress = cluster.node(leader).core.progress();
        progress.iter().map(|member| member.id.get()).collect::<Vec<_>>()
    };
    assert_eq!(known(&cluster, leader), [1, 2, 3]);
    let mut effects = Vec::new();
    for _ in 0..100 {
        cluster.node_mut(leader).core.handle([Event::Tick], BatchTime::default(), &mut effects);
    }
    let sent = |id| {
        effects.iter().any(|effect| matches!(effect, Effect::Send { to, .. } if *to == NodeId(id)))
    };
    assert!(sent(leader % 3 + 1) && !sent(90) && !sent(91));
    cluster.tick(40);

    // The next leader and a restarted node also know the members whose nodes have not started yet.
    let next = leader % 3 + 1;
    transfer_to(&mut cluster, next);
    cluster.restart(leader);
    cluster.tick(20);
    assert_eq!(cluster.roles(leader), whole());
    let leader = cluster.leader();
    assert_eq!(known(&cluster, leader), [1, 2, 3]);

    add_voter(&mut cluster, 4);
    assert_eq!(cluster.roles(leader), [voters(&[1, 2, 3, 4]), vec![waiting[1]]].concat());
    assert_eq!(cluster.change(leader, vec![MemberChange::Remove(NodeId(91))]), None);
    assert_eq!(cluster.roles(leader), voters(&[1, 2, 3, 4]));
}

/// Seed 24 of the simulator: the Raft library kept the index of a rejected change.
#[test]
fn change_rejected_by_the_log_does_not_block_the_next_one() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    let others = cluster.nodes.keys().copied().filter(|id| id.get() != leader);
    cluster.disconnected = others.collect();
    let value = vec![b'x'; usize::try_from(UNCOMMITTED_BYTES_MAX).unwrap()];
    let command = Proposal::from(Op::put(Key::from("k"), Value::raw(value))).to_bytes();
    cluster.handle(leader, Event::Propose { sequence: 1, command, ttl_ticks: 100 });
    let add = vec![MemberChange::Add(member(4))];
    assert_eq!(cluster.change(leader, add.clone()), Some(ChangeRefusal::Busy));
    cluster.disconnected.clear();
    cluster.tick(5);
    assert_eq!(cluster.commands(leader), [(1000 + leader, 1)]);
    assert_eq!(cluster.change(leader, add), None);
    assert_eq!(cluster.roles(leader).last(), Some(&(4, VotingRole::Learner)));
}

/// Seed 1048 of the simulator: a new learner followed a dead leader forever, and its transport
/// refused the next leader as unknown.
#[test]
fn learner_forgets_a_silent_leader() {
    let mut cluster = Cluster::new(3);
    cluster.join(4);
    let leader = cluster.leader();
    assert_eq!(cluster.change(leader, vec![MemberChange::Add(member(4))]), None);
    cluster.tick(5);
    assert_eq!(cluster.node(4).core.leadership().leader, Some(NodeId(leader)));
    cluster.disconnected = (1..=3).map(NodeId).collect();
    cluster.tick(10);
    assert_eq!(
        cluster.node(4).core.leadership().leader,
        Some(NodeId(leader)),
        "the election timeout has not passed"
    );
    cluster.tick(30);
    assert_eq!(cluster.node(4).core.leadership().leader, None);
    assert_eq!(cluster.node(4).core.leadership().role, Role::Follower);
    cluster.disconnected.clear();
    let leader = cluster.leader();
    cluster.tick(5);
    assert_eq!(cluster.node(4).core.leadership().leader, Some(NodeId(leader)));
}

/// Seed 334 of the simulator: one of two voters was removed and stopped. The other one crashed
/// before it had synced that the removal was committed. It waited forever for the vote of the
/// removed node. This test crashes it after each write.
#[test]
fn remaining_voter_can_lead_alone_after_a_removal() {
    let mut told = 0;
    for synced in 0..12 {
        let mut cluster = Cluster::new(2);
        let stays = cluster.leader();
        let goes = cluster.follower(stays);
        cluster.tick(5);
        cluster.slow = vec![NodeId(stays)];
        assert_eq!(cluster.change(stays, vec![MemberChange::Remove(NodeId(goes))]), None);
        for _ in 0..synced {
            cluster.sync(stays);
            cluster.tick(1);
        }
        if !cluster.node(goes).removed {
            continue;
        }
        told += 1;
        cluster.slow.clear();
        cluster.disconnected = vec![NodeId(goes)];
        cluster.restart(stays);
        assert_eq!(cluster.leader(), stays, "after {synced} writes");
        assert_eq!(cluster.roles(stays), voters(&[stays]));
    }
    assert!(told > 5, "the removed node was informed in only {told} cases");
}

/// A leader that is being removed transfers its leadership. The new leader completes the change.
#[test]
fn removed_leader_transfers_leadership_during_the_change() {
    let mut cluster = Cluster::new(2);
    let goes = cluster.leader();
    let stays = cluster.follower(goes);
    cluster.tick(5);
    let remove = vec![MemberChange::Remove(NodeId(goes))];
    assert_eq!(cluster.change_by(goes, remove, true), None);
    cluster.tick(5);
    assert_eq!(cluster.leader(), stays);
    assert!(cluster.node(goes).removed);
    cluster.disconnected = vec![NodeId(goes)];
    cluster.restart(stays);
    assert_eq!(cluster.leader(), stays);
    assert_eq!(cluster.roles(stays), voters(&[stays]));
}

/// Seed 99208 of the simulator: a removed leader had the entry that ends the change. It became the
/// leader again, committed this entry and exited. The remaining node had not synced that it was
/// alone. This test restarts the remaining node after each write. The node must become the leader
/// alone, or the removed node must still be there to elect it.
#[test]
fn removed_leader_exits_only_after_the_new_leader_synced_the_change() {
    for synced in 0..8 {
        let mut cluster = Cluster::new(2);
        let stays = cluster.leader();
        let goes = cluster.follower(stays);
        cluster.slow = vec![NodeId(stays)];
        assert_eq!(cluster.change(stays, vec![MemberChange::Remove(NodeId(goes))]), None);
        cluster.sync(stays);
        cluster.disconnected = vec![NodeId(stays)];
        cluster.tick(40);
        cluster.disconnected.clear();
        while cluster.node(goes).core.leadership().role != Role::Leader {
            cluster.handle(goes, Event::Tick);
            cluster.sync(stays);
        }
        for _ in 0..synced {
            cluster.sync(stays);
        }
        cluster.slow.clear();
        if cluster.node(goes).removed {
            cluster.disconnected = vec![NodeId(goes)];
        } else if synced % 2 == 0 {
            cluster.restart(goes);
        }
        cluster.restart(stays);
        cluster.tick(100);
        assert_eq!(cluster.leader(), stays, "after {synced} writes");
        assert_eq!(cluster.roles(stays), voters(&[stays]), "after {synced} writes");
    }
}

#[test]
fn learner_whose_disk_hangs_is_not_promoted() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.leader();
    let change = |sequence, change| Event::Change { sequence, changes: vec![change], force: false };
    cluster.join(2);
    cluster.handle(leader, change(1, MemberChange::Add(Member { promote: false, ..member(2) })));
    cluster.tick(10);
    cluster.install(2, leader);
    cluster.tick(30);
    cluster.slow.push(NodeId(2));
    cluster.handle(leader, change(2, MemberChange::Update(member(2))));
    cluster.tick(10);
    let role = |cluster: &Cluster| cluster.node(leader).core.membership().get(NodeId(2)).unwrap().1;
    assert_eq!(role(&cluster), VotingRole::Learner);
    cluster.slow.clear();
    cluster.sync(2);
    cluster.tick(10);
    assert_eq!(role(&cluster), VotingRole::Voter);
}
