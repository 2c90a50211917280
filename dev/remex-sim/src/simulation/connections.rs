//! Delivers messages, connects nodes, and transfers snapshots.

use remex_model::Index;
use remex_replica::{PeerRefusal, Step};

use super::Simulation;
use crate::environment::SimEvent;
use crate::network::Packet;
use crate::node::NodeEvent;
use crate::violation::{BrokenInvariant, CheckResult, NodeError};

/// Minimum time before a node retries a snapshot request that found no source, in microseconds.
const FETCH_PAUSE_US: u64 = 100_000;

impl Simulation {
    /// Delivers a message to a machine. Connects the nodes first if necessary.
    pub(super) fn deliver(&mut self, packet: Packet) -> CheckResult {
        let node = packet.to;
        let Some(receiver) = self.nodes[node].running() else { return Ok(()) };
        let is_connected = receiver.process.connected.get(&packet.sender) == Some(&packet.run);
        if !is_connected && !self.connect(&packet) {
            return Ok(());
        }
        let done = self.nodes[node].receive(packet, &mut self.env);
        self.stopped(node, done)
    }

    /// Connects two nodes when the first message of a process arrives. Both nodes must run, reach
    /// each other and accept the connection.
    fn connect(&mut self, packet: &Packet) -> bool {
        let (from, to) = (packet.from, packet.to);
        let process = |node: usize| {
            self.nodes[node].running().map(|running| (running.process.id, running.process.run))
        };
        let (Some(theirs), Some(mine)) = (process(from), process(to)) else { return false };
        let is_cut = self.env.network.is_cut(self.env.now_us, to, from);
        if is_cut || theirs != (packet.sender, packet.run) {
            return false;
        }
        // If the machine has another node than the sender expects, only that node can refuse the
        // connection.
        let admitted = self.admit(to, from) && mine.0 == packet.receiver && self.admit(from, to);
        if admitted {
            for (node, (id, run)) in [(to, theirs), (from, mine)] {
                let running = self.nodes[node].running_mut().expect("both nodes run");
                running.process.connected.insert(id, run);
            }
        }
        admitted
    }

    /// Lets a node accept or refuse a peer. Tells the peer if it refuses permanently.
    fn admit(&mut self, node: usize, other: usize) -> bool {
        let env = &mut self.env;
        let them = self.nodes[other].running().expect("the peer runs");
        let running = self.nodes[node].running().expect("the node runs");
        let Err(refusal) = running.admit(&them.claim(), env.bug) else { return true };
        env.coverage.peers_refused += 1;
        env.trace.record([31, node as u64, other as u64]);
        env.print(|| format!("n{node} refuses n{other}: {refusal:?}"));
        if matches!(refusal, PeerRefusal::Removed | PeerRefusal::RolledBack(_)) {
            let delay = env.network.round_trip();
            let by = running.process.id;
            them.process.schedule(delay, NodeEvent::Refused { by, refusal }, env);
        }
        false
    }

    /// Transfers the next part of a snapshot to a running node.
    pub(super) fn fetch_snapshot(&mut self, node: usize, run: u64) -> CheckResult {
        let running = self.nodes[node].in_run(run);
        let Some((from, at_least)) = running.and_then(|it| it.process.snapshot_fetch) else {
            return Ok(());
        };
        let machine = self.env.node_ids.machine(from);
        let is_there = self.env.node_ids.on_machine(machine) == Some(from);
        let part = if is_there { self.fetch_part(node, machine, at_least)? } else { None };
        let env = &mut self.env;
        let pause = match part {
            Some(true) => return Ok(()),
            Some(false) => env.rng.with_mean(env.settings.snapshot_piece_us),
            None => FETCH_PAUSE_US + env.rng.with_mean(FETCH_PAUSE_US),
        };
        let delay = pause + env.network.round_trip();
        env.after(delay, SimEvent::FetchSnapshot { node, run });
        Ok(())
    }

    /// Transfers the next part of the snapshot that replaces a damaged engine. The first machine
    /// that has a snapshot sends it.
    pub(super) fn fetch_engine(
        &mut self,
        node: usize,
        step: &Step,
        at_least: Index,
    ) -> Result<Step, BrokenInvariant> {
        for from in (0..self.nodes.len()).filter(|&from| from != node) {
            match self.fetch_part(node, from, at_least)? {
                Some(true) => {
                    self.nodes[node].remove_engine();
                    return Ok(step.next());
                }
                Some(false) => break,
                None => {}
            }
        }
        Ok(step.clone())
    }

    /// Transfers the next part of a snapshot between two machines. Returns whether the snapshot is
    /// complete, or `None` if the other machine sends no snapshot or the snapshot does not fit.
    fn fetch_part(
        &mut self,
        node: usize,
        from: usize,
        at_least: Index,
    ) -> Result<Option<bool>, BrokenInvariant> {
        let env = &mut self.env;
        let is_cut = env.network.is_cut(env.now_us, node, from)
            || env.network.is_cut(env.now_us, from, node);
        let receiver = self.nodes[node].start_receiver(at_least);
        let source = self.nodes[from].running_mut().filter(|_| !is_cut && from != node);
        let offer = match source.map(|source| source.offer(receiver.request(), env)).transpose() {
            Ok(offer) => offer.flatten(),
            Err(NodeError::BrokenInvariant(broken)) => return Err(broken),
            Err(NodeError::Exited(reason)) => {
                self.crash(from, reason);
                None
            }
        };
        let Some(offer) = offer.filter(|offer| self.nodes[node].has_space_for(offer)) else {
            self.env.coverage.snapshot_sources_missing += 1;
            self.nodes[node].fetch_interrupted = true;
            return Ok(None);
        };
        self.nodes[node].receive_part(receiver, &offer, &mut self.env).map(Some)
    }
}
