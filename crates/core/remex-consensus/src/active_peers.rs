//! Peers that this node has received messages from recently.
//!
//! The Raft library has a similar flag (`recent_active`), but resets it at every quorum check. Here
//! a peer stays active for some heartbeats after its last message, unless its connection breaks.

use std::collections::BTreeMap;

use remex_model::NodeId;

/// The peers that have sent a message recently.
#[derive(Debug)]
pub(crate) struct ActivePeers {
    /// A peer without a message for this many ticks is inactive.
    ticks_max: u64,
    /// Ticks since the last message of each active peer.
    silent_ticks: BTreeMap<NodeId, u64>,
}

impl ActivePeers {
    pub(crate) fn new(ticks_max: u64) -> Self {
        Self { ticks_max, silent_ticks: BTreeMap::new() }
    }

    /// Marks a peer as active because it has sent a message.
    pub(crate) fn record_message(&mut self, peer: NodeId) {
        self.silent_ticks.insert(peer, 0);
    }

    /// Marks a peer as inactive because its process has ended or its connection broke.
    pub(crate) fn remove(&mut self, peer: NodeId) {
        self.silent_ticks.remove(&peer);
    }

    pub(crate) fn tick(&mut self) {
        let ticks_max = self.ticks_max;
        self.silent_ticks.retain(|_, ticks| {
            *ticks += 1;
            *ticks <= ticks_max
        });
    }

    pub(crate) fn is_active(&self, peer: NodeId) -> bool {
        self.silent_ticks.contains_key(&peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_is_active_for_some_ticks_after_its_last_message() {
        let mut active_peers = ActivePeers::new(2);
        active_peers.record_message(NodeId(1));
        active_peers.tick();
        active_peers.record_message(NodeId(1));
        active_peers.tick();
        active_peers.tick();
        assert!(active_peers.is_active(NodeId(1)));
        active_peers.tick();
        assert!(!active_peers.is_active(NodeId(1)));
    }

    #[test]
    fn removed_peer_is_inactive_until_its_next_message() {
        let mut active_peers = ActivePeers::new(2);
        active_peers.record_message(NodeId(1));
        active_peers.remove(NodeId(1));
        assert!(!active_peers.is_active(NodeId(1)));
        active_peers.record_message(NodeId(1));
        assert!(active_peers.is_active(NodeId(1)));
    }
}
