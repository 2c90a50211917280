//! Disk faults that destroy synced data. They happen only if an intact majority of the voters
//! remains.

use remex_model::NodeId;
use remex_replica::Step;

use super::Simulation;
use crate::node::{ExitReason, Node, Running};

impl Simulation {
    /// Returns the node on a machine if the cluster can survive the loss of its disk.
    ///
    /// The cluster survives a lost disk only if no membership change is in progress, because the
    /// change could need this node for its majority. All other voters must also have the latest
    /// membership in their engine. Otherwise, a voter could return to an earlier membership when it
    /// restarts.
    pub(super) fn can_lose_disk(&self, machine: usize) -> Option<NodeId> {
        let checks = &self.env.checks;
        let membership = checks.memberships.latest();
        let id = self.member_at(machine)?;
        let damaged =
            |id: NodeId| checks.disks.is_lost(id) || self.node_of(id).is_none_or(Node::is_damaged);
        let settled = |id: NodeId| {
            damaged(id) || self.node_of(id).is_some_and(|it| self.has_latest_membership(it))
        };
        let asked = |node: &Node| node.running().is_some_and(Running::is_asked_to_change);
        let fits = !damaged(id)
            && self.nodes[machine].step == Step::Run
            && !membership.is_joint()
            && !checks.is_changing()
            && !self.nodes.iter().any(asked)
            && checks.disks.can_lose(id, membership, damaged)
            && membership.voters().all(settled);
        fits.then_some(id)
    }

    /// Returns the machine of a node, if the node still exists.
    fn node_of(&self, id: NodeId) -> Option<&Node> {
        let machine = self.env.node_ids.machine(id);
        (self.env.node_ids.on_machine(machine) == Some(id)).then(|| &self.nodes[machine])
    }

    /// Whether the engine of a node contains the latest membership.
    fn has_latest_membership(&self, node: &Node) -> bool {
        node.durable() >= self.env.checks.memberships.latest_index()
    }

    /// Whether a member is damaged, or has lost its disk and was not replaced yet.
    pub(super) fn has_lost_disk(&self) -> bool {
        let checks = &self.env.checks;
        checks.disks.any_among(checks.memberships.latest())
            || self.nodes.iter().any(Node::is_damaged)
    }

    /// Whether any node uses an outdated disk and has not detected that.
    pub(super) fn uses_old_disk(&self) -> bool {
        let (node_ids, disks) = (&self.env.node_ids, &self.env.checks.disks);
        let is_used = |machine: usize| self.nodes[machine].step != Step::Rejoin;
        (0..self.nodes.len()).any(|machine| {
            is_used(machine) && node_ids.on_machine(machine).is_some_and(|id| disks.is_old(id))
        })
    }

    /// Replaces a disk by an empty one.
    pub(super) fn empty_disk(&mut self, machine: usize) {
        if self.can_lose_disk(machine).is_some() {
            self.lose_disk(machine);
        }
    }

    /// Replaces a disk by its backup if the cluster can survive that. Otherwise makes a backup.
    pub(super) fn back_up_or_restore_disk(&mut self, machine: usize) {
        let machines = self.nodes.len();
        let others = (machine..machines).chain(0..machine);
        if let Some((machine, id)) =
            others.into_iter().find_map(|at| Some((at, self.can_restore_backup(at)?)))
        {
            self.crash(machine, ExitReason::PowerCut);
            self.env.coverage.disks_restored += 1;
            self.nodes[machine].restore_backup();
            let run = self.nodes[machine].runs + 1;
            self.env.checks.old_disk_restored(id, run);
            return;
        }
        let Some(id) = self.env.node_ids.on_machine(machine) else { return };
        self.nodes[machine].back_up_disk(id, &self.env);
    }

    /// Returns the node on a machine if the simulator may replace its disk by an older backup.
    ///
    /// Members detect an outdated disk only if one of them knows a later log position of that disk.
    /// Members exchange their known positions once per second. So the simulator restores a backup
    /// only when all other members would detect it. It restores no backup from a time when the node
    /// was the only voter. Such a node contacts no other member before it becomes leader.
    fn can_restore_backup(&self, machine: usize) -> Option<NodeId> {
        let id = self.can_lose_disk(machine)?;
        let (backup, began) = self.nodes[machine].backup_position(id)?;
        let knows_enough = |other: NodeId| {
            let node = self.node_of(other).filter(|_| other != id);
            node.is_none_or(|node| {
                self.has_latest_membership(node) && node.would_refuse(id, backup)
            })
        };
        let memberships = &self.env.checks.memberships;
        let alone = memberships.is_alone(id, began, backup.1);
        let all_know = memberships.latest().members().all(|(member, _)| knows_enough(member.id));
        (all_know && !alone).then_some(id)
    }

    /// Flips a bit in the log or in the engine. A node with a damaged log must rejoin the cluster.
    /// A damaged engine is replaced by a snapshot.
    pub(super) fn corrupt(&mut self, machine: usize) {
        let Some(id) = self.can_lose_disk(machine) else { return };
        if self.env.rng.chance(5_000) {
            self.env.coverage.corrupted_engines += 1;
            self.nodes[machine].corrupt_engine();
        } else if self.nodes[machine].corrupt_log() {
            self.env.coverage.corrupted_logs += 1;
            self.env.checks.disks.lose(id);
        }
    }

    /// Simulates a power failure during which a block of the log is written to the wrong position.
    pub(super) fn misdirected_write(&mut self, machine: usize) {
        let Some(id) = self.can_lose_disk(machine) else { return };
        self.crash(machine, ExitReason::PowerCut);
        if self.nodes[machine].misdirect_write() {
            self.env.coverage.misdirected_writes += 1;
            self.env.checks.disks.lose(id);
        }
    }
}
