//! Random faults, reproducible by seed: the network loses, duplicates and reorders messages, nodes
//! crash or are disconnected, logs are trimmed, and the membership changes.
//!
//! [`Cluster`] checks the invariants after each event. These tests check that all nodes agree after
//! the faults have ended.

use super::*;

const STEPS: usize = 250;

/// The smallest id of a member that this test adds before its node starts.
const FIRST_PENDING_ID: u64 = 10_000;

impl Cluster {
    fn any(&mut self) -> u64 {
        let ids: Vec<u64> = self.nodes.keys().map(|id| id.get()).collect();
        ids[usize::try_from(self.random_below(ids.len() as u64)).unwrap()]
    }

    fn random_change(&mut self) -> Vec<MemberChange> {
        let id = self.any();
        match self.random_below(7) {
            0 if self.nodes.len() < 8 => {
                let new = self.nodes.keys().last().unwrap().get() + 1;
                self.join(new);
                vec![MemberChange::Add(member(new))]
            }
            0 | 1 => vec![MemberChange::Promote(NodeId(id))],
            2 => vec![MemberChange::Demote(NodeId(id))],
            3 => vec![MemberChange::Remove(NodeId(id))],
            4 => {
                let other = self.any();
                vec![MemberChange::Remove(NodeId(id)), MemberChange::Promote(NodeId(other))]
            }
            5 => {
                // A node may never start after its member was added.
                let next = self.nodes.keys().last().unwrap().get() + 1;
                vec![MemberChange::Add(pending_member(
                    FIRST_PENDING_ID + self.random_below(1000),
                    next,
                ))]
            }
            _ => vec![MemberChange::Update(member(id))],
        }
    }

    fn install_missing_snapshots(&mut self) {
        let needing = |(id, node): (&NodeId, &Node)| Some((id.get(), node.needed.last()?.2.get()));
        let needing: Vec<_> = self.nodes.iter().filter_map(needing).collect();
        for (id, from) in needing {
            if self.node(from).state.0 > self.node(id).state.0 {
                self.install(id, from);
            } else {
                self.node_mut(id).needed.clear();
            }
        }
    }

    fn random_step(&mut self, sequence: u64) {
        let id = self.any();
        match self.random_below(18) {
            0..=4 => self.tick(3),
            5..=7 => self.propose(id, sequence),
            8 => self.disconnected = vec![NodeId(id)],
            9 => self.disconnected = vec![NodeId(id), NodeId(self.any())],
            10 => self.disconnected.clear(),
            11 => self.restart(id),
            12 => self.flush(id),
            13 => {
                let leader = self.leader_now().unwrap_or(id);
                let changes = self.random_change();
                let force = self.random_below(8) == 0;
                self.change_by(leader, changes, force);
            }
            14 => {
                let peer = NodeId(self.any());
                self.handle(id, Event::PeerExited { peer });
            }
            15 => {
                let applied = self.node(id).state.0.get();
                let keep = self.random_below(10);
                self.flush(id);
                let first_index = (applied + 1).saturating_sub(keep);
                if first_index > self.node(id).disk.first_index.get() {
                    self.trim(id, first_index);
                }
            }
            16 => {
                if self.slow.contains(&NodeId(id)) {
                    self.slow.clear();
                } else {
                    self.slow.push(NodeId(id));
                }
                self.handle(id, Event::Transfer { to: None });
            }
            _ => {
                self.sync(id);
                self.install_missing_snapshots();
            }
        }
    }

    fn heal(&mut self) {
        self.random = None;
        self.disconnected.clear();
        self.slow.clear();
        for _ in 0..400 {
            for id in self.nodes.keys().map(|id| id.get()).collect::<Vec<_>>() {
                while !self.node(id).unsynced.is_empty() {
                    self.sync(id);
                }
            }
            self.tick(1);
            self.install_missing_snapshots();
        }
    }
}

/// Returns the number of membership changes, of joint memberships that were left, and of steps in need of a snapshot.
fn check_random_faults(seeds: u64) -> (usize, usize, usize) {
    let (mut changes, mut snapshots, mut joint) = (0, 0, 0);
    for seed in 0..seeds {
        let mut cluster = Cluster::new(1 + seed % 5);
        cluster.random = Some(seed << 32);
        for sequence in 1..=STEPS as u64 {
            cluster.random_step(sequence + 1000 * seed);
            snapshots += usize::from(cluster.nodes.values().any(|node| !node.needed.is_empty()));
        }
        cluster.heal();
        for (id, node) in &cluster.nodes {
            assert_eq!((&node.fatal, &node.rolled_back), (&None, &None), "{id} in seed {seed}");
        }
        let Some(leader) = cluster.leader_now() else { panic!("no leader in seed {seed}") };
        cluster.propose(leader, u64::MAX);
        cluster.tick(10);
        let run_id = 1000 + leader;
        assert_eq!(cluster.commands(leader).last(), Some(&(run_id, u64::MAX)), "seed {seed}");
        let nodes = cluster.roles(leader).into_iter().filter(|(id, _)| *id < FIRST_PENDING_ID);
        for (id, role) in nodes {
            assert!(
                matches!(role, VotingRole::Voter | VotingRole::Learner),
                "seed {seed}: the membership stays joint"
            );
            assert_eq!(cluster.roles(id), cluster.roles(leader), "{id} in seed {seed}");
            let applied = cluster.node(id).core.applied();
            assert_eq!(applied, cluster.node(leader).core.applied(), "{id} in seed {seed}");
        }
        let change = |entry: &&Entry| entry.kind == EntryKind::Membership;
        changes += cluster.committed.values().filter(change).count();
        let leaving = |entry: &Entry| {
            MembershipChange::decode(entry.data.clone()).unwrap().changes.is_empty()
        };
        joint += cluster.committed.values().filter(change).filter(|entry| leaving(entry)).count();
    }
    (changes, joint, snapshots)
}

#[test]
fn nodes_agree_after_few_random_faults() {
    let (changes, joint, snapshots) = check_random_faults(20);
    assert!(changes > 0 && joint > 0 && snapshots > 0, "{changes} {joint} {snapshots}");
}

#[test]
#[ignore = "slow"]
fn nodes_agree_after_random_faults() {
    let (changes, joint, snapshots) = check_random_faults(150);
    assert!(
        changes > 300 && joint > 80 && snapshots > 700,
        "only {changes} changes, {joint} joint ones left, {snapshots} steps in need of a snapshot"
    );
}
