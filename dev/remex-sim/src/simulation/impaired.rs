//! One node keeps a fault after all other faults have ended. The other nodes must serve without it.

use super::Simulation;
use super::recovery::RECOVERY_MAX_US;
use crate::node::{ExitReason, Node};
use crate::settings::Fault;

/// A duration that no run reaches.
pub(super) const PERMANENT_US: u64 = 1 << 50;

/// Faults that last until the impaired node must recover.
const KINDS: [Fault; 4] = [Fault::OneWayCut, Fault::Pause, Fault::SlowDisk, Fault::DiskFull];

impl Simulation {
    /// Selects a node without which the cluster keeps its quorum, and gives it a permanent fault.
    pub(super) fn impair_one(&mut self) {
        let first = self.env.rng.below(self.nodes.len());
        let mut machines = (first..self.nodes.len()).chain(0..first);
        let Some(node) = machines.find(|&machine| self.can_lose_disk(machine).is_some()) else {
            return;
        };
        let env = &mut self.env;
        let kind = env.rng.pick(&KINDS);
        env.coverage.impaired += 1;
        self.impaired = Some(node);
        self.inject(kind, node, self.env.now_us + PERMANENT_US);
    }

    /// Ends the fault of the impaired node after the other nodes have recovered. The node must then
    /// recover too.
    pub(super) fn recover_impaired(&mut self, node: usize) {
        self.impaired = None;
        self.env.print(|| format!("n{node} recovers"));
        self.env.network.heal();
        self.nodes.iter().for_each(Node::end_space_limits);
        let now_us = self.env.now_us;
        if self.nodes[node].running().is_some_and(|running| running.hangs(now_us)) {
            // A process that hangs does not end by itself.
            self.crash(node, ExitReason::Killed);
        }
        self.recover(node);
        self.set_deadline(RECOVERY_MAX_US);
    }

    /// Ends all faults of a node, and starts a client that checks it.
    pub(super) fn recover(&mut self, node: usize) {
        self.nodes[node].end_faults(self.env.now_us);
        if self.env.node_ids.on_machine(node).is_some() {
            self.schedule_step(node, self.nodes[node].step.clone(), 1);
            self.probe_node(node, 1, u64::MAX, 1);
        }
    }
}
