//! Membership changes by an operator.

use remex_model::{Member, MemberChange, NodeId, VotingRole};
use remex_replica::{Input, Step};

use super::Simulation;
use crate::node::ExitReason;
use crate::planted_bug::PlantedBug;

impl Simulation {
    /// Requests a random membership change, usually from the leader.
    pub(super) fn change_members(&mut self) {
        // The simulator changes no members while a member has a lost disk. An operator would also
        // wait until the cluster has replaced this member.
        if self.has_lost_disk() {
            return;
        }
        let env = &mut self.env;
        if env.rng.chance(3_000) && self.add_unused_machine() {
            return;
        }
        let Some(machine) = self.find_leader() else { return };
        let env = &mut self.env;
        let leader = self.nodes[machine].running_mut().expect("the node runs");
        let membership = leader.core().membership().clone();
        let members: Vec<(&Member, VotingRole)> = membership.members().collect();
        if members.is_empty() {
            return;
        }
        let (member, role) = members[env.rng.below(members.len())];
        let change = match env.rng.below(10) {
            0..5 => MemberChange::Remove(member.id),
            5..7 => MemberChange::Demote(member.id),
            _ => MemberChange::Update(Member {
                promote: role == VotingRole::Learner,
                ..member.clone()
            }),
        };
        let force = env.rng.chance(2_000);
        if !force && member.id == leader.process.id && env.rng.chance(7_000) {
            // The change concerns the leader itself. So the operator first transfers the
            // leadership, and may request the change later.
            leader.process.push_input(Input::TransferLeadership { to: None }, env);
            return;
        }
        env.coverage.changes_requested += 1;
        env.print(|| format!("n{machine} receives the request {change:?}"));
        leader.change(vec![change], force, env);
    }

    /// Starts to add a node on an unused machine. Returns false if all machines are used.
    fn add_unused_machine(&mut self) -> bool {
        let unused: Vec<usize> = (0..self.nodes.len())
            .filter(|&machine| self.env.node_ids.on_machine(machine).is_none())
            .collect();
        if unused.is_empty() {
            return false;
        }
        let machine = unused[self.env.rng.below(unused.len())];
        self.assign_new_id(machine);
        self.schedule_step(machine, Step::Join, 1);
        true
    }

    /// Returns the current member on a machine.
    pub(super) fn member_at(&self, node: usize) -> Option<NodeId> {
        let id = self.env.node_ids.on_machine(node)?;
        self.env.checks.memberships.latest().get(id).map(|_| id)
    }

    /// Replaces a disk by an empty one. The node then rejoins under a new node id.
    pub(super) fn lose_disk(&mut self, machine: usize) {
        self.crash(machine, ExitReason::PowerCut);
        self.env.coverage.disks_lost += 1;
        self.nodes[machine].lose_disk();
        if self.env.bug != Some(PlantedBug::WipedKeepsId) {
            self.assign_new_id(machine);
            self.schedule_step(machine, Step::Join, 1);
        }
    }
}
