//! Decides whether a member can take log entries. Status, metrics, readiness, the APIs, and membership changes with
//! their dry runs all ask [`Cluster::obstacle`].
//!
//! An [`Obstacle`] is the reason why a member cannot, and each node sends those that it knows in a [`Report`]:
//!
//! 1. Each node reports the state of its own disk.
//! 2. The leader adds the state of its connections and the acknowledgements that it receives, and reports the
//!    result for all members.
//!
//! So all nodes that have contact to the leader give the same answer. Other nodes use their own connections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_consensus::{Leadership, Message, Progress, Role};
use remex_model::{Index, Membership, NodeId, QuorumView, Term};
use remex_tls::dns;

use super::{Cause, Cluster, Obstacle, Peer, Report};
use crate::config::timeouts::{STUCK, VITALS_INTERVAL};
use crate::shared::status::{Resignation, StatusValues};
use crate::unpoisoned::lock;

impl Cluster {
    /// Returns why a member cannot take log entries, or `None` if it can.
    pub(crate) fn obstacle(&self, id: NodeId) -> Option<Obstacle> {
        let leader_report = self.report_of_leader();
        if id == self.local_member.id {
            return self.obstacle_of_this_node(leader_report.as_deref());
        }
        // The report of the leader covers all members, so it also counts if it has no obstacle for this one.
        if let Some(report) = leader_report {
            return report.obstacles.get(&id).cloned();
        }
        match self.peers().get(&id) {
            Some(peer) => self.observe(peer),
            None => Some(self.unreachable(id)),
        }
    }

    /// Returns the most exact reason why this node cannot take entries.
    fn obstacle_of_this_node(&self, leader_report: Option<&Report>) -> Option<Obstacle> {
        if let Some(obstacle) = self.own_obstacle() {
            return Some(obstacle);
        }
        // Only the leader knows whether its messages arrive, and whether this node lags.
        let id = self.local_member.id;
        if let Some(report) = leader_report
            && let Some(obstacle) = report.obstacles.get(&id)
        {
            return Some(obstacle.clone());
        }
        // A full disk comes last, because it is the only obstacle with which a member still takes entries.
        if self.status.read(|values| values.disk.full) {
            return Some(self.disk_full(id));
        }
        None
    }

    /// Returns the kind of a member's obstacle.
    pub(crate) fn cause(&self, id: NodeId) -> Option<Cause> {
        self.obstacle(id).map(|obstacle| obstacle.cause)
    }

    /// Returns whether a member takes entries now, if only into the reserve of a full disk.
    pub(crate) fn takes_entries(&self, id: NodeId) -> bool {
        self.cause(id).is_none_or(|cause| cause == Cause::DiskFull)
    }

    /// Compares the voters that can take entries with the quorum. A voter with a full disk adds nothing to the
    /// margin, but the quorum is not lost while this voter uses its reserve.
    pub(crate) fn quorum(&self, membership: &Membership) -> QuorumView {
        let healthy = membership.quorum(|id| self.obstacle(id).is_none());
        if !healthy.is_lost() {
            return healthy;
        }
        let working = membership.quorum(|id| self.takes_entries(id));
        // The voters with full disks only fill up the quorum, so the margin is at most 0.
        QuorumView { reachable: working.reachable.min(working.needed), ..working }
    }

    /// Returns whether a peer has so many changes in memory that a large delete should wait for its flush.
    pub(crate) fn has_crowded_peer(&self) -> bool {
        let is_crowded = |peer: &Peer| self.report_of(peer).is_some_and(|report| report.is_crowded);
        // A peer that takes no entries may never finish its flush, and would stop the delete for all.
        self.peers().values().any(|peer| is_crowded(peer) && self.takes_entries(peer.id))
    }

    /// Returns what keeps this node from taking entries, as far as it knows by itself.
    fn own_obstacle(&self) -> Option<Obstacle> {
        let name = &self.local_member.name;
        if self.status.read(|values| values.waits_for_space) {
            let detail = format!("the disk of {name} is full, and has no space for log entries");
            return Some(Obstacle::new(Cause::NoSpace, detail));
        }
        // The main thread, which is the driver, comes last, because it also stops when it waits for the log.
        let log_busy_since = *lock(&self.status.log_busy_since);
        let waits = self.status.read(|values| {
            [
                ("hangs: its Raft log", log_busy_since),
                ("hangs: its storage engine", values.blocked_since),
                ("hangs, or the node is overloaded: its main thread", values.turned_at),
            ]
        });
        for (problem, since) in waits {
            let Some(since) = since else { continue };
            let waited = since.elapsed();
            if waited >= STUCK {
                let detail =
                    format!("the disk of {name} {problem} has waited {} s", waited.as_secs());
                return Some(Obstacle::new(Cause::DiskHangs, detail));
            }
        }
        lock(&self.snapshot_wait).clone()
    }

    /// Returns what keeps a peer from taking entries from this node.
    fn observe(&self, peer: &Peer) -> Option<Obstacle> {
        // The known causes come first, because they also make the peer silent or let it lag.
        if let Some(report) = self.report_of(peer)
            && let Some(obstacle) = report.obstacles.get(&peer.id)
        {
            return Some(obstacle.clone());
        }
        if let Some(refusal) = peer.refusal() {
            return Some(refusal);
        }
        if !self.is_reachable(peer) {
            return Some(self.unresolved(peer).unwrap_or_else(|| self.unreachable(peer.id)));
        }
        let is_stalled = |member: &Progress| member.id == peer.id && member.has_stalled_link;
        if self.status.read(|values| values.progress.iter().any(is_stalled)) {
            let detail = format!(
                "heartbeats pass between {} and the leader {}, but entries do not",
                self.name(peer.id),
                self.local_member.name
            );
            return Some(Obstacle::new(Cause::LinkStalled, detail));
        }
        // Lagging comes before a full disk, with which alone the peer would count as taking entries.
        let is_full = peer.vitals().is_some_and(|vitals| vitals.disk.full);
        if lock(&self.lags).is_lagging(peer.id) {
            let mut detail = format!("{} has not caught up with the leader", self.name(peer.id));
            if is_full {
                detail.push_str(", and its disk is full");
            }
            return Some(Obstacle::new(Cause::Lagging, detail));
        }
        if is_full {
            return Some(self.disk_full(peer.id));
        }
        None
    }

    /// Returns whether messages pass in both directions, as far as this node can tell.
    fn is_reachable(&self, peer: &Peer) -> bool {
        if !peer.accepts_messages() {
            return false;
        }
        if self.is_alive(peer) {
            return true;
        }
        // The driver thread receives the messages, so silence proves nothing while it waits for a disk.
        self.status.read(|values| has_waited(values, VITALS_INTERVAL))
    }

    /// Returns the current report of the leader, or `None` on the leader itself.
    fn report_of_leader(&self) -> Option<Arc<Report>> {
        let peers = self.peers();
        let leader = peers.get(&self.leader()?)?;
        let report = self.report_of(leader)?;
        // A report from before its election, or after it has stepped down, describes only the sender.
        if !report.leads {
            return None;
        }
        Some(report)
    }

    /// Returns the last report of a peer, unless it may be outdated.
    fn report_of(&self, peer: &Peer) -> Option<Arc<Report>> {
        if !peer.is_connected() {
            return None;
        }
        peer.recent_report()
    }

    /// Returns the lookup that keeps this node and an unreachable peer apart, if there is one.
    fn unresolved(&self, peer: &Peer) -> Option<Obstacle> {
        let (local, name) = (&self.local_member.name, self.name(peer.id));
        let own_address = &self.local_member.peer_address;
        let has_not_connected =
            self.since_contact(peer).is_none() || peer.is_silent_since_restart();
        let detail = if !peer.accepts_messages() {
            let error = dns::find_problem(&peer.info().member.peer_address)?;
            format!("{local} cannot connect to {name}: {error}")
        } else if has_not_connected && dns::is_name(own_address) {
            // The peer cannot report its own lookup, because it needs the missing connection for that.
            format!(
                "{name} runs, but has not connected to {local} at {own_address}: its DNS lookup \
                 is slow or fails, or a firewall drops the packets"
            )
        } else {
            return None;
        };
        Some(Obstacle::new(Cause::Unresolved, detail))
    }

    fn unreachable(&self, id: NodeId) -> Obstacle {
        Obstacle::new(Cause::Unreachable, format!("{} cannot be reached", self.name(id)))
    }

    fn disk_full(&self, id: NodeId) -> Obstacle {
        Obstacle::new(Cause::DiskFull, format!("the disk of {} is full", self.name(id)))
    }

    /// Returns the report of this node for its peers.
    pub(crate) fn report(&self) -> Report {
        let own_id = self.local_member.id;
        let is_crowded = self.status.read(|values| values.is_crowded);
        let leads = self.leader() == Some(own_id);
        let mut obstacles = BTreeMap::new();
        if leads {
            for (member, _) in self.membership().members() {
                if let Some(obstacle) = self.obstacle(member.id) {
                    obstacles.insert(member.id, obstacle);
                }
            }
        } else if let Some(obstacle) = self.own_obstacle() {
            // Not `obstacle`, which includes the report of the leader. The two nodes would echo it forever.
            obstacles.insert(own_id, obstacle);
        }
        Report { leads, is_crowded, obstacles }
    }

    /// Stores the report of a peer. The leader passes a change on at once.
    pub(crate) fn receive_report(&self, peer: &Peer, mut report: Report) {
        let membership = self.membership();
        report.obstacles.retain(|id, _| membership.get(*id).is_some());
        // Only the cause counts as a change, because the detail can contain a time that differs in each report.
        let cause_in =
            |report: &Report| report.obstacles.get(&peer.id).map(|obstacle| obstacle.cause);
        let old_cause = peer.recent_report().and_then(|old| cause_in(&old));
        let new_cause = cause_in(&report);
        peer.set_report(report);
        if new_cause != old_cause {
            self.vitals_due.notify_one();
        }
    }

    /// Stores which entries the members have acknowledged. `progress` is empty on a follower.
    pub(crate) fn record_progress(&self, progress: &[Progress], last: Index, now: Instant) {
        let has_changed = lock(&self.lags).update(progress, last, now);
        if has_changed {
            self.vitals_due.notify_one();
        }
    }

    /// Stores whether this node waits for a snapshot.
    pub(crate) fn set_snapshot_wait(&self, obstacle: Option<Obstacle>) {
        *lock(&self.snapshot_wait) = obstacle;
        self.vitals_due.notify_one();
    }

    /// Logs the resignation of a leader and keeps it for `remex doctor`, unless it is already known.
    pub(crate) fn record_resignation(&self, leader: NodeId, term: Term) {
        let known = self.status.read(|values| values.resignation);
        if known.is_some_and(|known| known.term == term) {
            return;
        }
        let resignation = Resignation { leader, term, at: Instant::now() };
        self.status.update(|values| values.resignation = Some(resignation));
        tracing::warn!(
            leader = %self.name(leader), %term,
            "leader has resigned, because heartbeats arrived while entries did not; check its network for lost large packets"
        );
    }

    /// Sends a sign of life to all peers if the driver has handled no message for the time `interval`.
    pub(crate) fn announce_if_busy(&self, interval: Duration) {
        // A full disk does not recover by waiting.
        let is_busy =
            |values: &StatusValues| has_waited(values, interval) && !values.waits_for_space;
        if !self.status.read(is_busy) {
            return;
        }
        let term = self.status.read(|values| values.leadership.term);
        for peer in self.peers().values() {
            peer.send(&Message::Busy { term });
        }
    }

    /// Stops reporting this node as the leader while its driver waits for a disk. The other voters elect a new
    /// leader, of which the driver learns only later.
    pub(crate) fn withdraw_stuck_leader(&self) {
        // No other node can replace the only voter.
        if self.membership().voters().count() < 2 {
            return;
        }
        self.status.update(|values| {
            let is_stuck = values.turned_at.is_some_and(|at| at.elapsed() >= STUCK);
            if is_stuck && values.leadership.role == Role::Leader {
                values.leadership =
                    Leadership { term: values.leadership.term, ..Leadership::default() };
            }
        });
    }
}

/// Returns whether the driver has handled no message for this time. An idle driver still turns at each tick of the Raft clock.
fn has_waited(values: &StatusValues, time: Duration) -> bool {
    let is_long_ago = |since: Instant| since.elapsed() >= time;
    values.turned_at.is_some_and(is_long_ago) || values.blocked_since.is_some_and(is_long_ago)
}

#[cfg(test)]
mod tests {
    use remex_consensus::Marks;
    use remex_model::{ClusterId, DiskUsage};
    use remex_replica::Vitals;

    use super::*;
    use crate::peers::cluster::Direction;
    use crate::shared::samples::member;

    /// Returns node 1 of three connected nodes.
    fn cluster(leader: u64) -> Cluster {
        let marks = Marks::default();
        let security = crate::Security::default();
        let cluster = Cluster::new(ClusterId(9), member(1), 1, Arc::default(), marks, security);
        cluster.update(&Arc::new(Membership::initial([1, 2, 3].map(member))));
        cluster.status.update(|values| values.leadership.leader = Some(NodeId(leader)));
        for peer in cluster.peers().values() {
            peer.connect(Direction::Inbound, 1);
            peer.connect(Direction::Outbound, 1);
            cluster.record_contact(peer);
        }
        cluster
    }

    fn margin(cluster: &Cluster) -> Option<usize> {
        cluster.quorum(&cluster.membership()).margin()
    }

    fn report(cluster: &Cluster, from: u64, leads: bool, stuck: &[u64]) {
        let hangs = |id: &u64| (NodeId(*id), Obstacle::new(Cause::DiskHangs, "hangs"));
        let report =
            Report { leads, is_crowded: true, obstacles: stuck.iter().map(hangs).collect() };
        cluster.receive_report(&cluster.peers()[&NodeId(from)], report);
    }

    #[test]
    fn new_member_may_be_running_before_it_connects() {
        let cluster = cluster(1);
        assert!(!cluster.may_be_running(NodeId(4)));
        cluster.update(&Arc::new(Membership::initial([1, 2, 3, 4].map(member))));
        assert!(cluster.may_be_running(NodeId(4)));
    }

    #[test]
    fn leader_counts_no_voter_that_reports_an_obstacle() {
        let cluster = cluster(1);
        report(&cluster, 2, false, &[3]);
        assert_eq!(margin(&cluster), Some(1), "a follower reports only for itself");
        report(&cluster, 3, false, &[3]);
        assert_eq!(margin(&cluster), Some(0));
        assert!(cluster.report().obstacles.keys().eq([&NodeId(3)]));
        report(&cluster, 3, false, &[]);
        assert_eq!(margin(&cluster), Some(1));
    }

    #[test]
    fn large_deletes_wait_for_a_crowded_peer_unless_it_is_stuck() {
        let cluster = cluster(1);
        assert!(!cluster.has_crowded_peer());
        report(&cluster, 3, false, &[]);
        assert!(cluster.has_crowded_peer());
        report(&cluster, 3, false, &[3]);
        assert!(!cluster.has_crowded_peer());
    }

    #[test]
    fn follower_gives_the_answer_of_the_leader_also_for_itself() {
        let cluster = cluster(2);
        report(&cluster, 2, true, &[1, 3]);
        assert_eq!(margin(&cluster), None);
        report(&cluster, 2, true, &[]);
        assert_eq!(margin(&cluster), Some(1));
    }

    #[test]
    fn full_disks_use_up_the_margin_but_not_the_quorum() {
        let cluster = cluster(1);
        for peer in cluster.peers().values() {
            let disk = DiskUsage { full: true, ..DiskUsage::default() };
            cluster.receive_vitals(peer, Vitals { disk, ..Vitals::default() });
            assert_eq!(margin(&cluster), Some(0));
        }
    }

    #[test]
    fn node_with_stuck_driver_blames_itself_and_not_its_silent_peers() {
        let cluster = cluster(1);
        cluster.peers().values().for_each(|peer| *lock(&peer.contact) = None);
        cluster.status.update(|values| {
            values.leadership.role = Role::Leader;
            values.turned_at = Some(Instant::now() - STUCK);
        });
        cluster.withdraw_stuck_leader();
        assert_eq!(cluster.obstacle(NodeId(1)).unwrap().cause, Cause::DiskHangs);
        assert_eq!((margin(&cluster), cluster.leader()), (Some(0), None));
    }
}
