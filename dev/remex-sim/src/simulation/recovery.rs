//! Ends all faults and checks that the cluster recovers.

use std::time::Duration;

use remex_consensus::Progress;
use remex_model::VotingRole;

use super::Simulation;
use crate::client::Client;
use crate::environment::SimEvent;
use crate::node::{ExitReason, Running};
use crate::violation::BrokenInvariant;

/// Minimum time limit for client requests after the faults have ended.
const CLIENT_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Time limit for the recovery of the cluster in virtual time, in microseconds.
pub(super) const RECOVERY_MAX_US: u64 = 120_000_000;

impl Simulation {
    /// Ends the load and the random faults, and starts all nodes. In half of the simulations, all
    /// machines lose power first. Then every node must serve writes and reads. Extreme settings end
    /// too, because a cluster may stay overloaded if its network or disks are too slow.
    pub(super) fn stop_faults(&mut self) {
        self.env.trace.record([21, self.env.now_us]);
        self.env.print(|| "FAULTS END".to_owned());
        if self.env.rng.chance(5_000) {
            (0..self.nodes.len()).for_each(|node| self.crash(node, ExitReason::PowerCut));
        }
        let env = &mut self.env;
        env.faults_ended = true;
        env.network.heal();
        env.settings.disk.power_cut_in_recovery = 0;
        env.settings.disk.sync_us = env.settings.disk.sync_us.min(500);
        env.settings.disk.read_us_max = 0;
        env.settings.disk.flush_us = env.settings.disk.flush_us.min(1_000);
        env.settings.snapshot_piece_us = env.settings.snapshot_piece_us.min(1_000);
        env.settings.pause_us = env.settings.pause_us.min(20_000);
        env.settings.client_timeout = env.settings.client_timeout.max(CLIENT_TIMEOUT_MIN);
        self.impair_one();
        let impaired = self.impaired;
        for node in (0..self.nodes.len()).filter(|&node| impaired != Some(node)) {
            self.recover(node);
        }
        if impaired.is_none() {
            self.env.checks.leases.faults_ended(self.last_pause_ends_us());
        }
        self.set_deadline(RECOVERY_MAX_US);
    }

    /// Returns when the last pause or slow disk ends, because these faults outlast the others.
    fn last_pause_ends_us(&self) -> u64 {
        let running = self.nodes.iter().filter_map(|node| node.running());
        let ends = running.map(|it| it.process.paused_until_us.max(it.slow_until_us));
        ends.fold(self.env.now_us, u64::max)
    }

    /// Sets the time limit for the recovery.
    pub(super) fn set_deadline(&mut self, within_us: u64) {
        self.deadline_us = self.env.now_us + within_us;
        self.env.queue.push(self.deadline_us, SimEvent::Deadline);
    }

    /// Whether the cluster has recovered: all nodes have joined or left, all members have applied
    /// the same entries, all leases have ended, and all test requests have succeeded. Ignores a node whose fault does not
    /// end.
    pub(super) fn has_recovered(&self) -> bool {
        let membership = self.env.checks.memberships.latest();
        let is_member = |node: usize| self.member_at(node).is_some();
        let served =
            |client: &Client| !client.is_waiting() || !client.probed_node().is_none_or(is_member);
        !membership.is_joint()
            && self.env.checks.leases.are_unused()
            && self.is_scenario_done()
            && self.clients.iter().all(served)
            && (0..self.nodes.len())
                .all(|node| self.impaired == Some(node) || self.node_has_recovered(node))
    }

    fn node_has_recovered(&self, node: usize) -> bool {
        let (checks, node_ids) = (&self.env.checks, &self.env.node_ids);
        let Some(id) = node_ids.on_machine(node) else { return true };
        let running = self.nodes[node].running();
        match checks.memberships.latest().get(id) {
            Some((member, role)) => {
                let is_in =
                    role == VotingRole::Voter || (role == VotingRole::Learner && !member.promote);
                let has_recovered = |running: &Running| {
                    let has_leader = running.core().leadership().leader.is_some();
                    let is_served = |member: &Progress| {
                        !member.needs_snapshot || self.impaired == Some(node_ids.machine(member.id))
                    };
                    // Uncommitted entries would delay the requests of the next scenario.
                    let is_busy =
                        running.process.leads() && running.core().last_index() > running.applied();
                    has_leader
                        && !is_busy
                        && running.core().progress().iter().all(is_served)
                        && running.applied() == checks.committed_log.last()
                        && running.state().lease_count() == 0
                        && running.process.snapshot_fetch.is_none()
                        && !running.process.flushes.is_refused
                };
                is_in && running.is_some_and(has_recovered)
            }
            // The node was removed, but no current member is among the members that it knows. So no
            // node can tell it.
            None => running.is_some_and(|running| {
                let mut known = running.core().membership().members();
                known.all(|(member, _)| checks.memberships.latest().get(member.id).is_none())
            }),
        }
    }

    /// Describes which nodes and clients have not recovered.
    pub(super) fn recovery_failure(&self) -> BrokenInvariant {
        let mut detail = "the cluster has not recovered in time:".to_owned();
        for node in &self.nodes {
            let text = match node.running() {
                Some(running) => format!("{:?}", running.core()),
                None => format!("{:?}", node.step),
            };
            detail.push_str(&format!(" n{}: {text};", node.machine));
        }
        detail.push_str(&format!(" {:?};", self.env.checks.memberships.latest()));
        let waiting = self.clients.iter().filter(|client| client.is_waiting()).count();
        detail.push_str(&format!(" {waiting} clients are still waiting"));
        for watcher in &self.watchers {
            detail.push_str(&format!("; {:?} on {:?}", watcher.expected, watcher.node()));
        }
        detail.push_str(&format!("; revision {}", self.env.checks.replay.revision()));
        ("liveness", detail)
    }
}
