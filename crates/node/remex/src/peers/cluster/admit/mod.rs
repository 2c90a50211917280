//! Checks whether another node may exchange messages with this node. The same checks apply to connections in
//! both directions.
//!
//! Raft assumes that each member is one process, which never forgets its votes and its acknowledged entries. So a
//! node is refused if it has another or an older data directory than the member, or if a second process runs with a
//! copy of that directory. It must also belong to this cluster, and support its version.
//!
//! - An *incarnation* is the random number that identifies a data directory.
//! - A *mark* is the term and the entry that a member is known to have synced. A node below its mark has an older directory.
//! - A *provisional* peer is missing in the membership that this node has applied.
//! - *Vitals* are the status message of a peer, with the run ids of the processes to which it is connected. So a third node,
//!   the *witness*, can reveal a second process.

use std::sync::Arc;

use remex_consensus::Mark;
use remex_model::{Member, NodeId};
use remex_replica::{Admission, PeerClaim, PeerRefusal};

use super::{Cluster, Peer};
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::refusal::{Refusal, RefusalCode};

impl Cluster {
    /// Returns the peer for the node that sent the handshake. If the node is not admitted, returns the
    /// reason, which names both nodes.
    pub(crate) fn admit(&self, remote: &Handshake) -> Result<Arc<Peer>, Refusal> {
        let local = self.handshake();
        // This comes first, because node ids and log positions of another cluster mean nothing here.
        if remote.cluster != Some(self.id) {
            return Err(Refusal::new(
                RefusalCode::OtherCluster,
                format!(
                    "{local} and {remote} do not belong to the same cluster; correct their lists \
                     of nodes, or move the data directory of one of them away to let it join \
                     the other cluster"
                ),
            ));
        }
        if remote.node.id == self.local_member.id {
            return Err(self.refuse_own_id(remote));
        }
        local.check_support(remote, self.membership().version())?;
        let known_peer = self.peers().get(&remote.node.id).cloned();
        self.check_member(known_peer.as_deref(), remote)
            .map_err(|refusal| refusal_for(&refusal, &local, remote))?;
        // An unknown node passes that check only while no leader is known. This node may then have missed the log
        // entry that added it.
        let peer = known_peer.unwrap_or_else(|| self.add_provisional(&remote.node));
        // This comes last, so that a second process with an old copy gives up the node id instead of retrying with it.
        self.check_single(&peer, remote)?;
        Ok(peer)
    }

    /// Checks that the remote node may be a member, and still has the data of that member. The rules are in
    /// [`Admission`], which does no I/O.
    fn check_member(
        &self,
        known_peer: Option<&Peer>,
        remote: &Handshake,
    ) -> Result<(), PeerRefusal> {
        let Mark { term, index: last_index } = remote.position;
        let Member { id, incarnation, .. } = remote.node;
        let claim = PeerClaim { id, incarnation, term, last_index };
        let membership = self.membership();
        let marks = self.marks();
        let has_leader = self.leader().is_some();
        let known_incarnation = known_peer.map(|peer| peer.info().member.incarnation);
        Admission { membership: &membership, has_leader, marks: &marks }
            .check(&claim, known_incarnation)
    }

    /// Returns the refusal for a remote node that has the node id of this node.
    fn refuse_own_id(&self, remote: &Handshake) -> Refusal {
        if remote.run_id == self.run_id {
            let reason = format!("{} has connected to its own address", self.local_member.name);
            return Refusal::new(RefusalCode::Other, reason);
        }
        Refusal::new(RefusalCode::Clone, self.describe_duplicate(remote, &self.local_member.name))
    }

    /// Explains that the remote node runs twice. `reached` is the name of the node that has the other connection.
    fn describe_duplicate(&self, remote: &Handshake, reached: &str) -> String {
        let first = match self.peers().get(&remote.node.id) {
            Some(peer) => peer.info().member.peer_address,
            // The remote node is a copy of this node.
            None => self.local_member.peer_address.clone(),
        };
        format!(
            "{} runs twice with copies of one data directory: at {first}, which is connected to \
             {reached}, and at {}; stop one of these nodes, and start it with an empty data directory",
            remote.node.name, remote.node.peer_address
        )
    }

    /// Checks that no other process is connected as the same member.
    ///
    /// Two processes with copies of one data directory would vote twice, and acknowledge entries that only
    /// one of them has. The process that connected first stays, and the second one is refused while the first
    /// one is alive. If two members are connected to different processes, the process that is connected to
    /// the leader stays.
    fn check_single(&self, peer: &Peer, remote: &Handshake) -> Result<(), Refusal> {
        let refuse = |reached: &str| {
            Refusal::new(RefusalCode::Clone, self.describe_duplicate(remote, reached))
        };
        let has_other_process = peer.run_id().is_some_and(|run_id| run_id != remote.run_id);
        // An open connection alone proves nothing, because a machine that has lost its power does not close it.
        if has_other_process && self.has_recent_contact(peer) {
            return Err(refuse(&self.local_member.name));
        }
        if let Some(witness) = self.find_conflicting_peer(peer.id, remote.run_id) {
            return Err(refuse(&self.name(witness)));
        }
        Ok(())
    }

    /// Detects two processes with the same node id. Returns a peer that is connected to another process of
    /// node `id` than `run_id`, if that process takes precedence.
    pub(crate) fn find_conflicting_peer(&self, id: NodeId, run_id: u64) -> Option<NodeId> {
        let leader = self.leader();
        // The process that is connected to the leader takes precedence, so the leader keeps its own connection.
        if leader == Some(self.local_member.id) {
            return None;
        }
        let peers = self.peers.load();
        for witness in peers.values() {
            if witness.id == id || !self.is_alive(witness) {
                continue;
            }
            let Some(vitals) = witness.recent_vitals() else { continue };
            let connection = vitals.run_ids.iter().find(|(node, _)| *node == id);
            let Some(&(_, other_run_id)) = connection else { continue };
            let other_takes_precedence = match leader {
                Some(leader) => witness.id == leader && vitals.leads && other_run_id != run_id,
                // Without a leader, the higher run id takes precedence, so that all nodes decide alike. A faulty witness
                // may report a false run id while it is really connected to the process `run_id`. So that process must confirm
                // that it has no connection from the witness.
                None => {
                    other_run_id > run_id
                        && peers.get(&id).is_some_and(|suspect| {
                            suspect.lacks_connection_from(witness.id, run_id)
                        })
                }
            };
            if other_takes_precedence {
                return Some(witness.id);
            }
        }
        None
    }
}

/// Returns the refusal that is sent to the remote node. Its reason names both nodes.
fn refusal_for(refusal: &PeerRefusal, local: &Handshake, remote: &Handshake) -> Refusal {
    let (code, reason) = match refusal {
        PeerRefusal::Removed => {
            (RefusalCode::Removed, format!("{remote} was removed from the cluster of {local}"))
        }
        PeerRefusal::NotAMember => {
            (RefusalCode::NotAMember, format!("{remote} is not a member of the cluster of {local}"))
        }
        PeerRefusal::OtherDisk(known) => {
            let reason = format!(
                "{remote} uses a data directory with incarnation {}, but {local} knows this node \
                 with incarnation {known}",
                remote.node.incarnation
            );
            (RefusalCode::Other, reason)
        }
        PeerRefusal::RolledBack(rolled_back) => {
            let reason = format!("{rolled_back} ({local} refuses {remote})");
            (RefusalCode::RolledBack(rolled_back.mark), reason)
        }
    };
    Refusal::new(code, reason)
}

#[cfg(test)]
mod tests;
