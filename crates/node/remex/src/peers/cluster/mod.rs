//! The cluster as this node sees it: its members, the connections to them, and their last status messages.
//!
//! The peers follow the applied membership ([`Cluster::update`]). A node without a leader may have missed
//! changes of the membership, and all members that it knows may have been replaced. Therefore it also accepts
//! nodes of the same cluster that are missing in its membership. They are *provisional* peers. A node that
//! has just joined learns the membership from such a peer. The module `admit` decides which nodes are
//! accepted, and the module `health` decides which members can take log entries.

mod admit;
mod clocks;
mod health;
mod lag;
mod obstacle;
mod peer;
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
use crate::Security;
use crate::config::timeouts::ALIVE;
use crate::peers::protocol::handshake::{Handshake, Purpose};
use crate::shared::status::PublishedStatus;
use crate::unpoisoned::lock;

pub(crate) type Peers = BTreeMap<NodeId, Arc<Peer>>;

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) id: ClusterId,
    /// The name, addresses and ids of this node. The membership may still have older values.
    pub(crate) local_member: Member,
    /// The address that an administrator has given this member since the replica has started.
    moved_to: Mutex<Option<String>>,
    /// Random number that the replica of this node chooses at each start. It distinguishes two processes with
    /// the same node id.
    pub(crate) session: u64,
    pub(crate) security: Security,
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
    lags: Mutex<Lags>,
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
        session: u64,
        status: Arc<PublishedStatus>,
        marks: Marks,
        security: Security,
    ) -> Self {
        Self {
            id,
            local_member,
            moved_to: Mutex::default(),
            session,
            security,
            started: Instant::now(),
            status,
            peers: ArcSwap::default(),
            claims: Mutex::default(),
            vitals: Mutex::new(Vitals { marks, ..Vitals::default() }),
            clock: Mutex::default(),
            lags: Mutex::default(),
            snapshot_wait: Mutex::default(),
            changed: Notify::new(),
            vitals_due: Notify::new(),
        }
    }

    /// Returns the handshake for a connection that replicates the log.
    pub(crate) fn handshake(&self) -> Handshake {
        Handshake {
            purpose: Purpose::Replicate,
            session: self.session,
            position: self.position(),
            ..Handshake::idle(Some(self.id), self.local_member.clone())
        }
    }

    /// Returns what the membership should contain about this node.
    pub(crate) fn own_entry(&self) -> Member {
        let Member { peer_address, .. } = &self.local_member;
        let peer_address = lock(&self.moved_to).as_ref().unwrap_or(peer_address).clone();
        Member { peer_address, ..self.local_member.clone() }
    }

    /// Returns the newest term and the last entry of this node's log. The log contains at least all entries
    /// that the node has acknowledged.
    pub(crate) fn position(&self) -> Mark {
        let values = self.status.values();
        Mark { term: values.leadership.term, index: values.last }
    }

    /// Returns what this node knows when a peer refuses its connection.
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
        let current = self.status.membership();
        let old = self.peers.load_full();
        let mut peers = Peers::new();
        // Only an administrator replaces the address that a running node has announced.
        let moved = |known: Member| {
            let (before, after) = (current.get(known.id)?.0, membership.get(known.id)?.0);
            let was_current = !before.is_pending() && before.peer_address == known.peer_address;
            Some(after.peer_address.clone()).filter(|new| was_current && *new != known.peer_address)
        };
        if let Some(address) = moved(self.own_entry()) {
            *lock(&self.moved_to) = Some(address);
        }
        let others = membership.members().filter(|(member, _)| member.id != self.local_member.id);
        for (member, _) in others {
            // A member that was added before its node started is no peer until a node joins under its id.
            let member = match member.is_pending() {
                false => member,
                true => match claims.iter().find(|claim| claim.id == member.id) {
                    Some(claim) => claim,
                    None => continue,
                },
            };
            let peer = match old.get(&member.id) {
                Some(peer) => {
                    // A connected peer has sent its current name and addresses, which may be newer than those
                    // in the membership.
                    let changed = current.get(member.id).map(|(info, _)| info) != Some(member);
                    if changed && !peer.is_connected() {
                        peer.set_member(member);
                    } else if let Some(address) = moved(peer.info().member) {
                        peer.set_peer_address(address);
                    }
                    peer.set_provisional(false);
                    Arc::clone(peer)
                }
                None => Arc::new(Peer::new(member.clone(), false)),
            };
            peers.insert(member.id, peer);
        }
        self.status.set_membership(Arc::clone(membership));
        if !membership.is_empty() {
            lock(&self.vitals).marks.keep_members(membership);
        }
        self.replace(peers);
    }

    /// Adds nodes as peers that have joined as voters under ids that the cluster had reserved for them.
    pub(crate) fn add_claims(&self, claims: &[Member]) {
        let mut info = lock(&self.claims);
        let current = self.status.membership();
        let mut peers = Peers::clone(&self.peers.load());
        for claim in claims {
            if !info.iter().any(|info| info.id == claim.id) {
                info.push(claim.clone());
            }
            let pending = current.get(claim.id).filter(|(member, _)| member.is_pending());
            if pending.is_some() && claim.id != self.local_member.id {
                let new = || Arc::new(Peer::new(claim.clone(), false));
                peers.entry(claim.id).or_insert_with(new).set_provisional(false);
            }
        }
        self.replace(peers);
    }

    /// Replaces all peers, and closes the connections to the removed ones. The caller must hold the lock
    /// `claims`.
    fn replace(&self, peers: Peers) {
        let old = self.peers.swap(Arc::new(peers));
        let peers = self.peers.load();
        for peer in old.values().filter(|peer| !peers.contains_key(&peer.id)) {
            peer.retire();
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
        if old.values().all(|peer| stays(peer)) {
            return;
        }
        let peers = old.iter().filter(|(_, peer)| stays(peer));
        self.replace(peers.map(|(&id, peer)| (id, Arc::clone(peer))).collect());
    }

    /// Returns the name of a node for messages and logs.
    pub(crate) fn name(&self, id: NodeId) -> String {
        if id == self.local_member.id {
            return self.local_member.name.clone();
        }
        match self.peers.load().get(&id) {
            Some(peer) => peer.info().member.name,
            None => self.membership().get(id).map_or(id.to_string(), |(it, _)| it.name.clone()),
        }
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns whether the replica has run for longer than [`ALIVE`]. After that time, every running peer has
    /// sent a message.
    pub(crate) fn has_observed_peers(&self) -> bool {
        self.now() > ALIVE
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

    /// Returns whether the node of a member might be running, in which case no other node may replace it. A member that this node has known
    /// for less than [`ALIVE`] may not have connected yet.
    pub(crate) fn may_be_running(&self, id: NodeId) -> bool {
        // `update` publishes the membership before the peers.
        let _lock = lock(&self.claims);
        let may_run =
            |peer: &Arc<Peer>| peer.known_since.elapsed() < ALIVE || self.has_recent_contact(peer);
        // A voter whose node has never started is not a peer.
        id == self.local_member.id || self.peers().get(&id).is_some_and(may_run)
    }

    /// Returns the peers that have reported a connection to the member `id`.
    pub(crate) fn connected_to(&self, id: NodeId) -> Vec<Arc<Peer>> {
        let is_connected_to = |peer: &&Arc<Peer>| {
            let received = peer.vitals().filter(|_| peer.id != id && self.is_alive(peer));
            received.is_some_and(|vitals| vitals.sessions.iter().any(|(other, _)| *other == id))
        };
        self.peers.load().values().filter(is_connected_to).cloned().collect()
    }

    /// Returns the status message of this node for a peer.
    pub(crate) fn vitals_for(&self, peer: &Peer) -> Vitals {
        let session = |peer: &Arc<Peer>| {
            let session = peer.session().filter(|_| self.has_recent_contact(peer))?;
            Some((peer.id, session))
        };
        let sessions = self.peers.load().values().filter_map(session).collect();
        let received = peer.received_vitals();
        let stamp = Stamp {
            sent_us: micros(self.now()).max(1),
            echo_us: received.as_ref().map_or(0, |received| received.vitals.stamp.sent_us),
            held_us: received.map_or(0, |received| micros(received.at.elapsed())),
        };
        let leads = self.leader() == Some(self.local_member.id);
        Vitals { leads, stamp, sessions, ..lock(&self.vitals).clone() }
    }

    /// Stores the status message of a peer.
    pub(crate) fn receive_vitals(&self, peer: &Peer, vitals: Vitals) {
        if let Some(round_trip_us) = vitals.stamp.round_trip_us(micros(self.now())) {
            peer.set_round_trip_us(round_trip_us);
        }
        if self.leader() == Some(peer.id) {
            let membership = self.membership();
            lock(&self.vitals).marks.learn(&vitals.marks, &membership);
        }
        peer.set_vitals(vitals);
        for peer in self.peers.load().values() {
            peer.close_sessions(|session| self.find_conflicting_peer(peer.id, session).is_some());
        }
    }

    /// Detects two processes with the same node id. Returns a peer that is connected to another process of
    /// node `id` than `session`, if that process takes precedence. The process that is connected to the
    /// leader takes precedence. Without a leader, it is the process with the higher session number, so that
    /// all nodes decide alike.
    ///
    /// A faulty peer may report a false session number. Then the process `session` usually has a connection
    /// from this peer, which shows that the report is false.
    pub(crate) fn find_conflicting_peer(&self, id: NodeId, session: u64) -> Option<NodeId> {
        let leader = self.leader();
        if leader == Some(self.local_member.id) {
            return None;
        }
        let peers = self.peers.load();
        let named = peers.get(&id);
        let conflicts = |peer: &&Arc<Peer>| {
            let vitals = peer.recent_vitals().filter(|_| peer.id != id && self.is_alive(peer));
            let Some(vitals) = vitals else { return false };
            let other = vitals.sessions.iter().find(|(of, _)| *of == id).map(|(_, other)| *other);
            other.is_some_and(|other| match leader {
                Some(leader) => leader == peer.id && vitals.leads && other != session,
                None => {
                    other > session
                        && named.is_some_and(|named| named.lacks_connection_from(peer.id, session))
                }
            })
        };
        peers.values().find(conflicts).map(|peer| peer.id)
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
