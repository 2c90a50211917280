//! Slow disks and narrow links, and leaders that make no progress.

use super::*;

/// Returns a cluster of three, its leader and its followers.
fn start() -> (Cluster, u64, [u64; 2]) {
    let mut cluster = Cluster::new(3);
    let leader = cluster.leader();
    (cluster, leader, [leader % 3 + 1, (leader + 1) % 3 + 1])
}

impl Cluster {
    fn receive(&mut self, to: u64, from: u64, message: Message) {
        self.handle(to, Event::Message { from: NodeId(from), message });
    }

    fn propose_bytes(&mut self, id: u64, sequence: u64, bytes: usize) {
        let command = Proposal::from(Op::put("k".into(), Value::raw(vec![0; bytes]))).to_bytes();
        self.handle(id, Event::Propose { sequence, command, ttl_ticks: 1_000 });
    }

    /// Lets time pass for the nodes in `running`, while those in `busy` only send signs of life.
    fn tick_while_busy(&mut self, busy: &[u64], running: &[u64], ticks: usize) {
        self.disconnected = busy.iter().copied().map(NodeId).collect();
        for &id in running.iter().cycle().take(ticks * running.len()) {
            for &from in busy {
                let term = self.node(from).core.leadership().term;
                self.receive(id, from, Message::Busy { term });
            }
            self.handle(id, Event::Tick);
        }
    }

    /// Returns the size of the entries and proposals in the stalled lane.
    fn delayed_bytes(&self) -> usize {
        let sizes = self.delayed.iter().map(|(_, event)| match event {
            Event::Message { message: Message::Raft(raft), .. } => raft.entry_bytes(),
            Event::Message { message: Message::Forward { commands, .. }, .. } => {
                commands.iter().map(|proposed| proposed.command.len()).sum()
            }
            Event::Message { message: Message::Synced { .. }, .. } => 0,
            other => panic!("{other:?} is in the data lane"),
        });
        sizes.sum()
    }

    fn end_stall(&mut self) {
        self.stalled = None;
        let delayed = std::mem::take(&mut self.delayed);
        self.handle_all(delayed);
        self.tick(10);
    }
}

#[test]
fn busy_leader_stays_for_a_limited_time() {
    let (mut cluster, leader, followers) = start();
    cluster.tick_while_busy(&[leader], &followers, 50);
    assert_eq!(cluster.leaders.len(), 1);
    cluster.tick_while_busy(&[leader], &followers, 30);
    assert_eq!(cluster.leaders.len(), 2);
}

#[test]
fn leader_stays_while_its_heartbeats_wait_behind_arriving_bytes() {
    let (mut cluster, leader, followers) = start();
    cluster.tick(2);
    cluster.disconnected = [NodeId(leader)].into_iter().collect();
    for bytes in 1..200 {
        for follower in followers {
            cluster.handle(follower, Event::PartArrived { from: NodeId(leader) });
            cluster.receive(leader, follower, Message::Receiving { bytes });
        }
        cluster.tick(1);
    }
    assert_eq!(cluster.leaders.len(), 1);
    assert!(cluster.node(leader).core.is_leader());
    cluster.tick(60);
    assert_eq!(cluster.leaders.len(), 2);
}

#[test]
fn time_in_which_all_members_are_busy_does_not_count() {
    let (mut cluster, leader, followers) = start();
    for follower in followers {
        cluster.handle(follower, Event::MissedTicks { ticks: 1_000 });
    }
    cluster.tick_while_busy(&[leader], &followers, 50);
    assert_eq!(cluster.leaders.len(), 1);
}

#[test]
fn busy_followers_keep_their_leader_but_confirm_no_read() {
    let (mut cluster, leader, followers) = start();
    cluster.tick_while_busy(&followers, &[leader], 1);
    cluster.handle(leader, Event::Read { sequence: 1, ttl_ticks: 1_000 });
    cluster.tick_while_busy(&followers, &[leader], 200);
    assert_eq!(cluster.leader_now(), Some(leader));
    assert_eq!(cluster.node(leader).ready_reads, []);
}

#[test]
fn leader_stays_while_the_disks_of_all_followers_hang() {
    let (mut cluster, leader, followers) = start();
    cluster.slow = followers.map(NodeId).to_vec();
    cluster.propose(leader, 1);
    cluster.tick(200);
    assert_eq!(cluster.leader_now(), Some(leader));
    assert_eq!(cluster.node(leader).core.resignation(), None);
}

#[test]
fn leader_stays_only_while_a_long_entry_makes_progress() {
    let (mut cluster, leader, [follower, _]) = start();
    let term = cluster.node(leader).core.leadership().term;
    cluster.stalled = Some(NodeId(leader));
    cluster.propose_bytes(leader, 1, 10_000);
    // The second transfer only repeats the first.
    for terms in [1, 2] {
        for bytes in 1..200 {
            cluster.receive(leader, follower, Message::Receiving { bytes });
            cluster.tick(1);
        }
        assert_eq!(cluster.leaders.len(), terms);
    }
    assert_ne!(cluster.leader(), leader);
    for node in cluster.nodes.values() {
        assert_eq!(node.core.resignation(), Some((NodeId(leader), term)));
    }
    cluster.end_stall();
    assert_eq!(cluster.commands(follower), [(1000 + leader, 1)]);
}

#[test]
fn leader_resigns_if_the_writes_of_a_majority_do_not_reach_it() {
    let (mut cluster, leader, [first, second]) = start();
    // After the restart, the member uses the number of this message again.
    cluster.propose_bytes(first, 7, 10);
    cluster.restart(first);
    cluster.node_mut(first).core.config.run_id += 100;
    cluster.node_mut(first).core.proposals = crate::proposals::Proposals::new(1100 + first);
    cluster.tick(4);
    cluster.stalled = Some(NodeId(leader));
    cluster.propose_bytes(first, 1, 10);
    cluster.tick(100);
    assert_eq!(cluster.leaders.len(), 1, "the fault may be that of the one follower");
    cluster.propose_bytes(second, 1, 10);
    cluster.tick(100);
    assert_eq!(cluster.commands(first).len(), 3);
}

#[test]
fn follower_behind_a_narrow_link_gets_one_window_of_entries() {
    let (mut cluster, leader, [follower, _]) = start();
    cluster.stalled = Some(NodeId(follower));
    for sequence in 1..=30 {
        cluster.propose_bytes(leader, sequence, 500_000);
        cluster.tick(4);
    }
    assert!(cluster.delayed_bytes() <= 8 << 20, "{} bytes", cluster.delayed_bytes());
    assert_eq!(cluster.leaders.len(), 1);
    // The leader also notices the loss of a whole window.
    cluster.delayed.clear();
    cluster.end_stall();
    assert_eq!(cluster.commands(follower).len(), 30);
}

#[test]
fn repeated_probes_carry_no_long_entries() {
    let (mut cluster, leader, [follower, _]) = start();
    cluster.disconnected = vec![NodeId(follower)];
    cluster.propose_bytes(leader, 1, 10_000);
    cluster.disconnected.clear();
    cluster.stalled = Some(NodeId(follower));
    cluster.tick(2);
    // The follower rejects this message, so the leader begins to probe.
    let after_gap = std::mem::take(&mut cluster.delayed);
    cluster.handle_all(after_gap);
    cluster.tick(20);
    assert_eq!(cluster.delayed_bytes(), 0);
    cluster.end_stall();
    assert_eq!(cluster.commands(follower).len(), 1);
}

#[test]
fn forwarded_write_is_applied_once_whether_it_is_late_lost_or_overtaken() {
    for fate in ["late", "lost", "overtaken"] {
        let (mut cluster, leader, [follower, _]) = start();
        cluster.stalled = Some(NodeId(follower));
        cluster.propose_bytes(follower, 1, 10_000);
        cluster.tick(50);
        assert!(cluster.delayed_bytes() < 11_000, "the retries repeat the value");
        match fate {
            "lost" => drop(cluster.delayed.pop_front()),
            "overtaken" => cluster.delayed.rotate_left(1),
            _ => {}
        }
        cluster.end_stall();
        assert_eq!(cluster.commands(leader).len(), 1, "{fate}");
    }
}

#[test]
fn election_ends_although_a_needed_vote_takes_longer_than_the_timeout() {
    for sync_ticks in (35..150).step_by(10) {
        let (mut cluster, leader, [slow, _]) = start();
        cluster.disconnected = vec![NodeId(leader)];
        cluster.slow = vec![NodeId(slow)];
        let mut waited_ticks = 0;
        for _ in 0..2_000 {
            cluster.tick(1);
            waited_ticks += usize::from(!cluster.node(slow).unsynced.is_empty());
            if waited_ticks == sync_ticks {
                waited_ticks = 0;
                let node = cluster.node_mut(slow);
                let (number, hard_state, entries) = node.unsynced.pop_front().unwrap();
                node.disk.write(hard_state, entries);
                cluster.handle(slow, Event::Persisted { number });
            }
        }
        // The winner stays, even if it has the slow disk.
        assert_eq!(cluster.leaders.len(), 2, "syncs of {sync_ticks} ticks");
    }
}

#[test]
fn leader_with_a_hung_disk_hands_over_although_it_hears_only_the_successor() {
    let (mut cluster, leader, [unheard, _]) = start();
    cluster.disconnected = vec![NodeId(unheard)];
    cluster.tick(60);
    cluster.slow = vec![NodeId(leader)];
    cluster.propose_bytes(leader, 1, 1);
    cluster.tick(60);
    assert_ne!(cluster.node(leader).core.leadership().role, Role::Leader);
}
