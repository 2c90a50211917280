//! Connections between nodes, and the status messages that members exchange.
//!
//! The simulated network transfers single messages. When the first message of a new process
//! arrives, both nodes check each other as in a real handshake, and both can refuse.

use bytes::Bytes;
use remex_consensus::{Lane, Mark, Marks, Message};
use remex_model::{Incarnation, NodeId};
use remex_replica::{
    Admission, Damage, Damaged, Ending, Input, PeerClaim, PeerRefusal, RefusedNode, Vitals,
};

use super::process::Process;
use super::running::Running;
use crate::codec;
use crate::environment::{Environment, SimEvent};
use crate::network::Packet;
use crate::planted_bug::PlantedBug;
use crate::violation::{CheckResult, NodeError};

/// Ticks between two status messages of a member, about one second.
const VITALS_TICKS: u64 = 20;

/// Interval at which a node reports a message that is still arriving.
const PROGRESS_US: usize = 100_000;

impl Running {
    /// Returns what this process sends when it connects to a peer.
    pub(crate) fn claim(&self) -> PeerClaim {
        let (core, id) = (self.core(), self.process.id);
        let (term, last_index) = (core.leadership().term, core.last_index());
        PeerClaim { id, incarnation: Incarnation(id.get()), term, last_index }
    }

    /// Decides whether to accept a connection from a peer.
    pub(crate) fn admit(
        &self,
        them: &PeerClaim,
        bug: Option<PlantedBug>,
    ) -> Result<(), PeerRefusal> {
        let (membership, leader) = (self.core().membership(), self.core().leadership().leader);
        let is_peer = leader == Some(them.id) || membership.get(them.id).is_some();
        let marks = &self.process.vitals.marks;
        let admission = Admission { membership, has_leader: leader.is_some(), marks };
        match admission.check(them, is_peer.then_some(them.incarnation)) {
            Err(PeerRefusal::Removed) if bug == Some(PlantedBug::RemovedNotTold) => {
                Err(PeerRefusal::NotAMember)
            }
            Err(PeerRefusal::RolledBack(_)) if bug == Some(PlantedBug::OldDiskAdmitted) => Ok(()),
            checked => checked,
        }
    }

    /// Handles a permanent refusal by a peer.
    pub(super) fn refused(
        &self,
        by: NodeId,
        refusal: PeerRefusal,
        env: &Environment,
    ) -> Result<(), NodeError> {
        let PeerClaim { term, last_index: index, .. } = self.claim();
        let has_other_leader = self.core().leadership().leader.is_some_and(|leader| leader != by);
        let node = RefusedNode { position: Mark { term, index }, has_other_leader };
        let ending = match refusal {
            PeerRefusal::Removed if node.is_removed() => {
                Ending::Removed("a peer refused the node".to_owned())
            }
            PeerRefusal::RolledBack(found) if node.has_lost(found.mark) => {
                let part = Damaged::RolledBack;
                Ending::Damaged(Damage { part, detail: found.to_string() })
            }
            PeerRefusal::Removed
            | PeerRefusal::RolledBack(_)
            | PeerRefusal::NotAMember
            | PeerRefusal::OtherDisk(_) => return Ok(()),
        };
        Err(self.explain_ending(ending, env))
    }

    /// Updates the status of this node after a tick. Sends it to all members once per second.
    pub(super) fn send_vitals(&mut self, env: &mut Environment) {
        let process = &mut self.process;
        self.replica.report(&mut process.vitals);
        if !self.ticks.is_multiple_of(VITALS_TICKS) {
            return;
        }
        process.vitals.run_ids = process.connected.iter().map(|(&id, &run)| (id, run)).collect();
        let mut out = Vec::new();
        process.vitals.encode(&mut out);
        let bytes = Bytes::from(out);
        let (id, members) = (process.id, self.replica.core().membership().members());
        for (member, _) in members.filter(|(member, _)| member.id != id) {
            process.transmit(member.id, Lane::Control, bytes.clone(), env);
        }
    }

    /// Handles the status message of a member.
    pub(super) fn receive_vitals(
        &mut self,
        from: NodeId,
        bytes: &Bytes,
        env: &mut Environment,
    ) -> CheckResult {
        let Vitals { disk, checkpoint, marks, .. } = codec::decode(bytes, Vitals::decode)?;
        self.learn_marks(from, &marks, env);
        let disk_is_full = disk.full;
        self.process.push_input(Input::PeerStatus { from, disk_is_full, checkpoint }, env);
        Ok(())
    }

    /// Learns what a peer has reported about the disks of all members.
    pub(super) fn learn_marks(&mut self, from: NodeId, reported: &Marks, env: &Environment) {
        let (marks, core) = (&mut self.process.vitals.marks, self.replica.core());
        if env.bug == Some(PlantedBug::FalseMarkBelieved) {
            marks.merge(reported);
        } else if core.leadership().leader == Some(from) {
            marks.learn(reported, core.membership());
        }
    }
}

impl Process {
    /// Whether this node can send messages to a peer.
    pub(super) fn has_connection_to(&self, peer: NodeId) -> bool {
        self.membership.get(peer).is_some() || self.connected.contains_key(&peer)
    }

    /// Sends a message that comes from the host, and not from the replica.
    pub(crate) fn send_directly(&self, to: NodeId, message: &Message, env: &mut Environment) {
        let mut out = Vec::new();
        message.encode(&mut out);
        self.transmit(to, message.lane(), out.into(), env);
    }

    /// Sends bytes to a peer.
    pub(super) fn transmit(&self, to: NodeId, mut lane: Lane, bytes: Bytes, env: &mut Environment) {
        let has_one_lane = env.bug == Some(PlantedBug::HeartbeatsBehindEntries);
        if has_one_lane {
            lane = Lane::Data;
        }
        let (sender, receiver, run) = (self.id, to, self.run);
        let (from, to) = (self.machine, env.node_ids.machine(to));
        env.trace.record([1, from as u64, to as u64]);
        env.trace.record_bytes(&bytes);
        let length = bytes.len() as u64;
        let packet = Packet { from, to, sender, receiver, run, number: 0, lane, bytes };
        let Some(passage_us) = env.network.occupy(env.now_us, &packet) else {
            return env.send(packet);
        };
        env.queue.push(passage_us.end, SimEvent::Send(packet));
        // Only a separate data lane reports its progress.
        if has_one_lane {
            return;
        }
        let duration_us = passage_us.end - passage_us.start;
        for elapsed_us in (0..duration_us).step_by(PROGRESS_US).skip(1) {
            let bytes = length * elapsed_us / duration_us;
            env.queue.push(
                passage_us.start + elapsed_us,
                SimEvent::PartArrived { node: to, sender, bytes },
            );
        }
    }
}
