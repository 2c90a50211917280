//! Random faults, and the restart of nodes after a crash.

use remex_model::NodeId;
use remex_replica::Input;

use super::Simulation;
use crate::environment::SimEvent;
use crate::node::{ExitReason, NodeEvent};
use crate::settings::Fault;

/// A planned failure happens before this many disk operations.
const OPERATIONS_MAX: u64 = 30;

/// Maximum time until a node notices that the address of a peer refuses connections.
pub(super) const NOTICED_US: u64 = 10_000;

impl Simulation {
    /// Starts a random fault and schedules the next one.
    pub(super) fn start_fault(&mut self) {
        let env = &mut self.env;
        if env.faults_ended || env.settings.faults.kinds.is_empty() {
            return;
        }
        let (every_us, length_us) = (env.settings.faults.every_us, env.settings.faults.length_us);
        let pause = env.rng.with_mean(every_us);
        env.after(pause, SimEvent::InjectFault);
        let kinds = env.settings.faults.kinds.len();
        let kind = env.settings.faults.kinds[env.rng.below(kinds)];
        let node = env.rng.below(self.nodes.len());
        let until_us = env.now_us + env.rng.with_mean(length_us);
        self.inject(kind, node, until_us);
    }

    /// Starts a fault of a machine. Some kinds last until a given time.
    pub(super) fn inject(&mut self, kind: Fault, node: usize, until_us: u64) {
        let env = &mut self.env;
        env.trace.record([20, env.now_us, kind as u64, node as u64]);
        env.print(|| format!("FAULT {kind:?} n{node} until {until_us}"));
        env.coverage.faults[kind as usize] += 1;
        match kind {
            Fault::PowerCut => self.crash(node, ExitReason::PowerCut),
            Fault::Kill => self.crash(node, ExitReason::Killed),
            Fault::PowerCutOfAll => {
                (0..self.nodes.len()).for_each(|node| self.crash(node, ExitReason::PowerCut));
            }
            Fault::PowerCutInWriting => {
                let nth = env.rng.between(1, OPERATIONS_MAX);
                self.nodes[node].plan_power_cut(nth);
            }
            Fault::SyncFailure => {
                let nth = env.rng.between(1, OPERATIONS_MAX);
                self.nodes[node].plan_disk_failure(nth);
            }
            Fault::DiskFull => {
                self.nodes[node].set_disk_full(true);
                env.queue.push(until_us, SimEvent::EndFaults { node });
            }
            Fault::OneWayCut => self.cut_one_way(node, until_us),
            Fault::Partition => self.partition(until_us),
            Fault::Pause => {
                if let Some(running) = self.nodes[node].running_mut() {
                    running.pause(until_us);
                }
            }
            Fault::SlowDisk => {
                if let Some(running) = self.nodes[node].running_mut() {
                    running.slow_until_us = until_us;
                }
            }
            Fault::ClockJump => {
                self.nodes[node].clock_ahead_ms = env.rng.between(0, 100_000_000);
            }
            Fault::ClockRate => {
                let percent = env.rng.pick(&[50, 80, 125, 200]);
                if let Some(running) = self.nodes[node].running_mut() {
                    running.clock.set_rate(env.now_us, percent);
                }
                env.queue.push(until_us, SimEvent::EndFaults { node });
            }
            Fault::SlowLink => self.slow_link(node, until_us),
            Fault::TransferLeadership => self.transfer_leadership(),
            Fault::MembershipChange => self.change_members(),
            Fault::LostDisk => self.empty_disk(node),
            Fault::OldDisk => self.back_up_or_restore_disk(node),
            Fault::BitRot => self.corrupt(node),
            Fault::MisdirectedWrite => self.misdirected_write(node),
            Fault::FalseReport => {
                if let Some(running) = self.nodes[node].running() {
                    running.process.schedule(0, NodeEvent::FalseReport, env);
                }
            }
        }
    }

    /// Asks every leader to transfer its leadership, either to a random member or to the best one.
    fn transfer_leadership(&mut self) {
        let env = &mut self.env;
        for node in &mut self.nodes {
            let Some(running) = node.running_mut().filter(|it| it.process.leads()) else {
                continue;
            };
            let members: Vec<_> = running.core().membership().members().collect();
            let to = env.rng.chance(5_000).then(|| members[env.rng.below(members.len())]);
            let to = to.map(|(member, _)| member.id);
            running.process.push_input(Input::TransferLeadership { to }, env);
        }
    }

    /// Delays messages between two machines, in one direction or both.
    fn slow_link(&mut self, node: usize, until_us: u64) {
        let env = &mut self.env;
        let other = env.rng.below(self.nodes.len());
        let slower_us = env.rng.pick(&[20_000, 200_000, 1_000_000]);
        env.network.slow_down(node, other, slower_us, until_us);
        if env.rng.chance(5_000) {
            env.network.slow_down(other, node, slower_us, until_us);
        }
    }

    /// Ends the process of a node and schedules what happens next.
    pub(super) fn crash(&mut self, node: usize, reason: ExitReason) {
        let Some(running) = self.nodes[node].running() else { return };
        let id = running.process.id;
        self.nodes[node].crash(&reason, &mut self.env);
        if reason.is_process_exit() {
            self.notify_peers(node, id);
        }
        self.end_run(node, reason);
    }

    /// Tells other nodes that the address of an exited process refuses connections. Random faults
    /// let some of them miss this.
    fn notify_peers(&mut self, node: usize, peer: NodeId) {
        let env = &mut self.env;
        for (machine, other) in self.nodes.iter().enumerate() {
            let open = !env.network.is_cut(env.now_us, machine, node)
                && !env.network.is_cut(env.now_us, node, machine);
            let notices = env.faults_ended || env.rng.chance(5_000);
            if let Some(other) = other.running().filter(|_| open && machine != node && notices) {
                env.coverage.peers_gone += 1;
                let after_us = env.network.last_arrival(node, machine).saturating_sub(env.now_us);
                let after_us = after_us.min(NOTICED_US) + 1;
                let exited = NodeEvent::Input(Box::new(Input::PeerExited(peer)));
                other.process.schedule(after_us, exited, env);
            }
        }
    }

    /// Cuts the connection between a node and one or all others, in one direction.
    fn cut_one_way(&mut self, node: usize, until_us: u64) {
        let env = &mut self.env;
        let outward = env.rng.chance(5_000);
        let all = env.faults_ended || env.rng.chance(5_000);
        let one = env.rng.below(self.nodes.len());
        for other in (0..self.nodes.len()).filter(|&other| other != node) {
            if all || other == one {
                let (from, to) = if outward { (node, other) } else { (other, node) };
                env.network.cut(from, to, until_us);
            }
        }
    }

    /// Splits the machines into two groups that cannot exchange messages.
    fn partition(&mut self, until_us: u64) {
        let env = &mut self.env;
        let side: Vec<bool> = self.nodes.iter().map(|_| env.rng.chance(5_000)).collect();
        for (from, here) in side.iter().enumerate() {
            for (to, there) in side.iter().enumerate() {
                if here != there {
                    env.network.cut(from, to, until_us);
                }
            }
        }
    }
}
