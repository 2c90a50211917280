//! The cluster as this node sees it: its members, the connections to them, and their last status messages.
//!
//! A *peer* is a node with which this node exchanges messages. Normally, the peers are the other members of the
//! applied membership ([`Cluster::update`]). There are two exceptions:
//!
//! - A node without a leader may have missed changes of the membership, and all members that it knows may have
//!   been replaced. Therefore it also accepts nodes of the same cluster that are missing in its membership, as
//!   *provisional* peers. A node that has just joined learns the membership from such a peer.
//! - A pending member, which was added before its node started, is no peer until a node *claims* its id.
//!
//! Peers send each other a status message ([`Vitals`]) every second, so silence shows that a peer is gone.
//! The message also has the *marks*: the last known log position of each member. A member whose log ends before its mark has
//! lost synced data and could vote twice, so it is excluded.
//!
//! | module | content |
//! |---|---|
//! | `peer`, `sender` | what this node knows about one peer, and how it sends messages to it |
//! | `admit` | which nodes may connect |
//! | `health`, `lag`, `obstacle` | which members can take log entries |
//! | `placement` | the round trips, and which voter should lead |
//! | `clocks` | the time of the log |
//!
//! Invariant: the map of peers is never modified, only replaced under the lock `claims`. So reading it needs no lock.

mod admit;
mod clocks;
mod health;
mod lag;
mod obstacle;
mod peer;
mod placement;
mod sender;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use remex_consensus::{Mark, Marks};
use remex_model::{ClusterId, Member, Membership, NodeId};
use remex_replica::{RefusedNode, Stamp, Vitals};
use tokio::sync::Notify;

pub(crate) use self::clocks::CLOCK_TAG;
use self::clocks::Clocks;
use self::lag::Lags;
pub(crate) use self::obstacle::{Cause, Obstacle, REPORT_TAG, Report};
pub(crate) use self::peer::{Direction, Peer};
use self::placement::Returns;
pub(crate) use self::placement::{PLACEMENT_TAG, PlacementReport};
pub(crate) use self::sender::PeerSender;
use crate::Security;
use crate::config::timeouts::ALIVE;
use crate::peers::protocol::handshake::{Handshake, Purpose};
use crate::shared::status::PublishedStatus;
use crate::unpoisoned::lock;

pub(crate) type Peers = BTreeMap<NodeId, Arc<Peer>>;

/// The state that the driver, the connections and the requests of one node share about the other nodes.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) id: ClusterId,
    /// The name, addresses and ids of this node. The membership may still have older values.
    pub(crate) local_member: Member,
    /// The address that an administrator has given this member since the replica has started.
    moved_to: Mutex<Option<String>>,
    /// Random number that the replica of this node chooses at each start. It distinguishes two processes with
    /// the same node id.
    pub(crate) run_id: u64,
    pub(crate) security: Security,
    /// The zero point of the timestamps in status messages.
    started: Instant,
    /// Leader, membership and log position, which the driver publishes.
    pub(crate) status: Arc<PublishedStatus>,
    peers: ArcSwap<Peers>,
    /// Nodes that have joined as voters under ids that the cluster had reserved for them. The membership of
    /// this node may not contain them yet. This lock also protects changes of `peers`.
    claims: Mutex<Vec<Member>>,
    /// The status message that this node sends to its peers, without the values that differ for each peer.
    vitals: Mutex<Vitals>,
    /// The last readings of this node's clocks.
    clock: Mutex<Option<Clocks>>,
    /// Which members lag. It is empty unless this node leads.
    lags: Mutex<Lags>,
    /// When the leadership returns to a preferred leader.
    returns: Mutex<Returns>,
    /// Set while this node waits for a snapshot.
    snapshot_wait: Mutex<Option<Obstacle>>,
    /// Signals a change of `peers` to the task that keeps the connections.
    pub(crate) changed: Notify,
    /// Wakes the task that sends the status messages, so that it sends one at once.
    pub(crate) vitals_due: Notify,
}

impl Cluster {
    /// Creates a cluster without peers. `status` must already contain the end of this node's log. `marks` are
    /// the last known log positions of the other members.
    pub(crate) fn new(
        id: ClusterId,
        local_member: Member,
        run_id: u64,
        status: Arc<PublishedStatus>,
        marks: Marks,
        security: Security,
    ) -> Self {
        Self {
            id,
            local_member,
            moved_to: Mutex::default(),
            run_id,
            security,
            started: Instant::now(),
            status,
            peers: ArcSwap::default(),
            claims: Mutex::default(),
            vitals: Mutex::new(Vitals { marks, ..Vitals::default() }),
            clock: Mutex::default(),
            lags: Mutex::default(),
            returns: Mutex::default(),
            snapshot_wait: Mutex::default(),
            changed: Notify::new(),
            vitals_due: Notify::new(),
        }
    }

    /// Returns the handshake for a connection that replicates the log.
    pub(crate) fn handshake(&self) -> Handshake {
        Handshake {
            purpose: Purpose::Replicate,
            run_id: self.run_id,
            position: self.position(),
            ..Handshake::idle(Some(self.id), self.local_member.clone())
        }
    }

    /// Returns what the membership should contain about this node.
    pub(crate) fn own_entry(&self) -> Member {
        let mut entry = self.local_member.clone();
        if let Some(address) = lock(&self.moved_to).as_ref() {
            entry.peer_address.clone_from(address);
        }
        entry
    }

    /// Returns the newest term and the last entry of this node's log. The log contains at least all entries
    /// that the node has acknowledged.
    pub(crate) fn position(&self) -> Mark {
        let values = self.status.values();
        Mark { term: values.leadership.term, index: values.last }
    }

    /// Returns the facts with which this node decides whether to believe a peer that refuses its connection.
    pub(crate) fn refused_by(&self, peer: NodeId) -> RefusedNode {
        let has_other_leader = self.leader().is_some_and(|leader| leader != peer);
        RefusedNode { position: self.position(), has_other_leader }
    }

    /// Updates the status message that this node sends to its peers.
    pub(crate) fn update_vitals(&self, update: impl FnOnce(&mut Vitals)) {
        update(&mut lock(&self.vitals));
    }

    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.status.leader()
    }

    /// Returns the last known log position of each member.
    pub(crate) fn marks(&self) -> Marks {
        lock(&self.vitals).marks.clone()
    }

    /// Returns the membership that this node has applied. It is empty before the first entry.
    pub(crate) fn membership(&self) -> Arc<Membership> {
        self.status.membership()
    }

    /// Returns all nodes with which this node exchanges messages.
    pub(crate) fn peers(&self) -> Arc<Peers> {
        self.peers.load_full()
    }

    /// Publishes an applied membership. Closes connections to removed members.
    pub(crate) fn update(&self, membership: &Arc<Membership>) {
        let claims = lock(&self.claims);
        let previous = self.status.membership();
        if let Some(address) = find_assigned_address(&self.own_entry(), &previous, membership) {
            *lock(&self.moved_to) = Some(address);
        }

        let old_peers = self.peers.load_full();
        let mut peers = Peers::new();
        for (mut member, _) in membership.members() {
            if member.id == self.local_member.id {
                continue;
            }
            // A member that was added before its node started is no peer until a node joins under its id.
            if member.is_pending() {
                let Some(claim) = claims.iter().find(|claim| claim.id == member.id) else {
                    continue;
                };
                member = claim;
            }
            let peer = match old_peers.get(&member.id) {
                // The same `Peer` stays, because it has the open connections.
                Some(peer) => {
                    update_peer(peer, member, &previous, membership);
                    Arc::clone(peer)
                }
                None => Arc::new(Peer::new(member.clone(), false)),
            };
            peers.insert(member.id, peer);
        }

        self.status.set_membership(Arc::clone(membership));
        // An empty membership only means that no entry is applied yet, so the stored log positions must stay.
        if !membership.is_empty() {
            lock(&self.vitals).marks.keep_members(membership);
        }
        self.replace(peers);
    }

    /// Adds nodes as peers that have joined as voters under ids that the cluster had reserved for them.
    pub(crate) fn add_claims(&self, claims: &[Member]) {
        let mut known_claims = lock(&self.claims);
        let membership = self.status.membership();
        let mut peers = Peers::clone(&self.peers.load());
        for claim in claims {
            // `update` needs the claim again, because it builds all peers anew.
            if !known_claims.iter().any(|known| known.id == claim.id) {
                known_claims.push(claim.clone());
            }
            let is_pending =
                membership.get(claim.id).is_some_and(|(member, _)| member.is_pending());
            if is_pending && claim.id != self.local_member.id {
                let create_peer = || Arc::new(Peer::new(claim.clone(), false));
                let peer = peers.entry(claim.id).or_insert_with(create_peer);
                // The node may have connected before its claim was known.
                peer.set_provisional(false);
            }
        }
        self.replace(peers);
    }

    /// Replaces all peers, and closes the connections to the removed ones. The caller must hold the lock
    /// `claims`.
    fn replace(&self, peers: Peers) {
        let old = self.peers.swap(Arc::new(peers));
        let peers = self.peers.load();
        for peer in old.values() {
            if !peers.contains_key(&peer.id) {
                peer.retire();
            }
        }
        self.changed.notify_one();
        self.vitals_due.notify_one();
    }

    /// Closes all connections, because the replica of this node stops.
    pub(crate) fn close(&self) {
        let _lock = lock(&self.claims);
        self.replace(Peers::new());
    }

    /// Adds a peer that is missing in the applied membership.
    pub(crate) fn add_provisional(&self, member: &Member) -> Arc<Peer> {
        let _lock = lock(&self.claims);
        let old = self.peers.load_full();
        // Another connection may have added the peer since the caller has looked.
        if let Some(peer) = old.get(&member.id) {
            return Arc::clone(peer);
        }
        let peer = Arc::new(Peer::new(member.clone(), true));
        let mut peers = Peers::clone(&old);
        peers.insert(member.id, Arc::clone(&peer));
        self.replace(peers);
        peer
    }

    /// Once a leader is known, removes all peers that are missing in the membership, except the leader. The
    /// log of the leader contains the current members.
    pub(crate) fn drop_provisional(&self) {
        let Some(leader) = self.leader() else { return };
        let _lock = lock(&self.claims);
        let old = self.peers.load_full();
        let stays = |peer: &Peer| !peer.is_provisional() || peer.id == leader;
        // This runs every second, and each replacement wakes the task of the connections.
        if old.values().all(|peer| stays(peer)) {
            return;
        }
        let mut peers = Peers::clone(&old);
        peers.retain(|_, peer| stays(peer));
        self.replace(peers);
    }

    /// Returns the name of a node for messages and logs.
    pub(crate) fn name(&self, id: NodeId) -> String {
        if id == self.local_member.id {
            return self.local_member.name.clone();
        }
        // A peer reports its own name, which may be newer than that in the membership.
        if let Some(peer) = self.peers.load().get(&id) {
            return peer.info().member.name;
        }
        match self.membership().get(id) {
            Some((member, _)) => member.name.clone(),
            None => id.to_string(),
        }
    }

    /// Returns the time since the replica has started.
    fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns whether the replica has run for longer than [`ALIVE`]. After that time, every running peer has
    /// sent a message.
    pub(crate) fn has_observed_peers(&self) -> bool {
        self.uptime() > ALIVE
    }

    /// Stores the time at which a message from the peer arrived.
    pub(crate) fn record_contact(&self, peer: &Peer) {
        *lock(&peer.contact) = Some(Instant::now());
    }

    /// Returns the time since the last message from the peer, or `None` if there was none.
    pub(crate) fn since_contact(&self, peer: &Peer) -> Option<Duration> {
        lock(&peer.contact).map(|at| at.elapsed())
    }

    /// Returns whether the peer is connected and has sent a message within [`ALIVE`].
    pub(crate) fn is_alive(&self, peer: &Peer) -> bool {
        peer.is_connected() && self.has_recent_contact(peer)
    }

    /// Returns whether the peer has sent a message within [`ALIVE`].
    pub(crate) fn has_recent_contact(&self, peer: &Peer) -> bool {
        self.since_contact(peer).is_some_and(|since| since < ALIVE)
    }

    /// Returns whether the node of a member might be running, in which case no other node may replace it.
    pub(crate) fn may_be_running(&self, id: NodeId) -> bool {
        // `update` publishes the membership before the peers. Without the lock, a new member could seem to be no peer.
        let _lock = lock(&self.claims);
        if id == self.local_member.id {
            return true;
        }
        let peers = self.peers();
        // A voter whose node has never started is not a peer.
        let Some(peer) = peers.get(&id) else { return false };
        // A new peer may not have connected yet, so its silence proves nothing.
        let is_new = peer.known_since.elapsed() < ALIVE;
        is_new || self.has_recent_contact(peer)
    }

    /// Returns the peers that have reported a connection to the member `id`.
    pub(crate) fn connected_to(&self, id: NodeId) -> Vec<Arc<Peer>> {
        let mut connected = Vec::new();
        for peer in self.peers.load().values() {
            if peer.id == id || !self.is_alive(peer) {
                continue;
            }
            let Some(vitals) = peer.vitals() else { continue };
            if vitals.run_ids.iter().any(|(other, _)| *other == id) {
                connected.push(Arc::clone(peer));
            }
        }
        connected
    }

    /// Returns the status message of this node for a peer.
    pub(crate) fn vitals_for(&self, peer: &Peer) -> Vitals {
        // From this list, the receiver learns whether it is connected to the same process of each node.
        let mut run_ids = Vec::new();
        for other in self.peers.load().values() {
            if let Some(run_id) = other.run_id()
                && self.has_recent_contact(other)
            {
                run_ids.push((other.id, run_id));
            }
        }
        let stamp = self.stamp_for(peer);
        let leads = self.leader() == Some(self.local_member.id);
        Vitals { leads, stamp, run_ids, ..lock(&self.vitals).clone() }
    }

    /// Returns the timestamps from which a peer computes the round trip.
    fn stamp_for(&self, peer: &Peer) -> Stamp {
        let received = peer.received_vitals();
        // The peer echoes this time, and an echo of 0 means that no message has arrived.
        let sent_us = micros(self.uptime()).max(1);
        let Some(received) = received else { return Stamp { sent_us, echo_us: 0, held_us: 0 } };
        Stamp {
            sent_us,
            echo_us: received.vitals.stamp.sent_us,
            held_us: micros(received.at.elapsed()),
        }
    }

    /// Stores the status message of a peer.
    pub(crate) fn receive_vitals(&self, peer: &Peer, vitals: Vitals) {
        self.measure_round_trip(peer, vitals.stamp);
        // A false log position would exclude a healthy member, so only those from the leader count (decision 004).
        if self.leader() == Some(peer.id) {
            let membership = self.membership();
            lock(&self.vitals).marks.learn(&vitals.marks, &membership);
        }
        peer.set_vitals(vitals);
        // The message can reveal that any other peer runs twice, and that this node is connected to the wrong process.
        for other in self.peers.load().values() {
            other.close_runs(|run_id| self.find_conflicting_peer(other.id, run_id).is_some());
        }
    }
}

/// Updates a peer that stays when the membership changes from `previous` to `next`. `member` is its new description.
fn update_peer(peer: &Peer, member: &Member, previous: &Membership, next: &Membership) {
    let previous_entry = previous.get(member.id).map(|(entry, _)| entry);
    let has_changed = previous_entry != Some(member);
    // A connected peer has sent its current name and addresses, which may be newer than those in the membership.
    if has_changed && !peer.is_connected() {
        peer.set_member(member);
    } else if let Some(address) = find_assigned_address(&peer.info().member, previous, next) {
        peer.set_peer_address(address);
    }
    peer.set_provisional(false);
}

/// Returns the address that an administrator has given a running node with the change from `previous` to `next`.
/// `announced` is what the node itself has announced.
fn find_assigned_address(
    announced: &Member,
    previous: &Membership,
    next: &Membership,
) -> Option<String> {
    let (before, _) = previous.get(announced.id)?;
    let (after, _) = next.get(announced.id)?;
    // If the membership did not have the announced address yet, it may only be catching up with the node.
    if before.is_pending() || before.peer_address != announced.peer_address {
        return None;
    }
    if after.peer_address == announced.peer_address {
        return None;
    }
    Some(after.peer_address.clone())
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
