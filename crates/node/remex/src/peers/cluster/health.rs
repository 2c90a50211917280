//! Decides whether a member can take log entries. Status, metrics, readiness, the APIs, and membership changes with their
//! dry runs all ask [`Cluster::obstacle`].
//!
//! Each node reports the state of its own disk. The leader adds the state of its connections and the
//! acknowledgements that it receives, and reports the result for all members. So all nodes that have contact to the
//! leader give the same answer. Other nodes use their own connections.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_consensus::{Leadership, Progress, Role};
use remex_model::{Index, Membership, NodeId, QuorumView};

use super::{Cause, Cluster, Obstacle, Peer, Report};
use crate::config::timeouts::{STUCK, VITALS_INTERVAL};
use crate::shared::status::StatusValues;
use crate::unpoisoned::lock;

impl Cluster {
    /// Returns why a member cannot take log entries.
    pub(crate) fn obstacle(&self, id: NodeId) -> Option<Obstacle> {
        let peers = self.peers();
        let leader = self.leader().and_then(|leader| peers.get(&leader));
        let report = leader.and_then(|leader| self.report_of(leader)).filter(|it| it.leads);
        let reported = report.map(|report| report.obstacles.get(&id).cloned());
        if id == self.local_member.id {
            let is_full = self.status.read(|values| values.disk.full);
            let known = self.own_obstacle().or(reported.flatten());
            return known.or_else(|| is_full.then(|| self.disk_full(id)));
        }
        reported.unwrap_or_else(|| match peers.get(&id) {
            Some(peer) => self.observe(peer),
            None => Some(self.unreachable(id)),
        })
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
        QuorumView { reachable: working.reachable.min(working.needed), ..working }
    }

    /// Returns whether a large delete should wait for the flush of a peer. It never waits for a peer that takes no entries.
    pub(crate) fn has_crowded_peer(&self) -> bool {
        let is_crowded = |peer: &Peer| self.report_of(peer).is_some_and(|it| it.is_crowded);
        self.peers().values().any(|peer| is_crowded(peer) && self.takes_entries(peer.id))
    }

    /// Returns what keeps this node from taking entries, as far as it knows by itself.
    fn own_obstacle(&self) -> Option<Obstacle> {
        let name = &self.local_member.name;
        let (waits_for_space, blocked_since, turned_at) =
            self.status.read(|it| (it.waits_for_space, it.blocked_since, it.turned_at));
        if waits_for_space {
            let detail = format!("the disk of {name} is full, and has no space for log entries");
            return Some(Obstacle::new(Cause::NoSpace, detail));
        }
        let waits = [
            ("hangs: its Raft log", *lock(&self.status.log_busy_since)),
            ("hangs: its storage engine", blocked_since),
            ("hangs, or the node is overloaded: its main thread", turned_at),
        ];
        let hangs = waits.into_iter().find_map(|(problem, since)| {
            let seconds = Some(since?.elapsed()).filter(|waited| *waited >= STUCK)?.as_secs();
            let detail = format!("the disk of {name} {problem} has waited {seconds} s");
            Some(Obstacle::new(Cause::DiskHangs, detail))
        });
        hangs.or_else(|| lock(&self.snapshot_wait).clone())
    }

    /// Returns what keeps a peer from taking entries from this node.
    fn observe(&self, peer: &Peer) -> Option<Obstacle> {
        let own = self.report_of(peer).and_then(|report| report.obstacles.get(&peer.id).cloned());
        if let Some(obstacle) = own.or_else(|| peer.refusal()) {
            return Some(obstacle);
        }
        // The driver thread receives the messages, so silence proves nothing while it waits for a disk.
        let is_stalled = || self.status.read(|values| has_waited(values, VITALS_INTERVAL));
        if !peer.accepts_messages() || !(self.is_alive(peer) || is_stalled()) {
            return Some(self.unreachable(peer.id));
        }
        let is_full = peer.vitals().is_some_and(|vitals| vitals.disk.full);
        if lock(&self.lags).is_lagging(peer.id) {
            let detail = format!("{} has not caught up with the leader", self.name(peer.id));
            let detail = if is_full { format!("{detail}, and its disk is full") } else { detail };
            return Some(Obstacle::new(Cause::Lagging, detail));
        }
        is_full.then(|| self.disk_full(peer.id))
    }

    fn report_of(&self, peer: &Peer) -> Option<Arc<Report>> {
        peer.recent_report().filter(|_| peer.is_connected())
    }

    fn unreachable(&self, id: NodeId) -> Obstacle {
        Obstacle::new(Cause::Unreachable, format!("{} cannot be reached", self.name(id)))
    }

    fn disk_full(&self, id: NodeId) -> Obstacle {
        Obstacle::new(Cause::DiskFull, format!("the disk of {} is full", self.name(id)))
    }

    /// Returns the report of this node for its peers.
    pub(crate) fn report(&self) -> Report {
        let (local, is_crowded) = (self.local_member.id, self.status.read(|it| it.is_crowded));
        if self.leader() != Some(local) {
            let obstacles = self.own_obstacle().map(|own| (local, own)).into_iter().collect();
            return Report { leads: false, is_crowded, obstacles };
        }
        let membership = self.membership();
        let obstacles = membership.members().map(|(member, _)| member.id);
        let obstacles = obstacles.filter_map(|id| Some((id, self.obstacle(id)?))).collect();
        Report { leads: true, is_crowded, obstacles }
    }

    /// Stores the report of a peer. The leader passes a change on at once.
    pub(crate) fn receive_report(&self, peer: &Peer, mut report: Report) {
        let membership = self.membership();
        report.obstacles.retain(|id, _| membership.get(*id).is_some());
        let cause = |report: &Report| report.obstacles.get(&peer.id).map(|it| it.cause);
        let has_changed = peer.recent_report().and_then(|old| cause(&old)) != cause(&report);
        peer.set_report(report);
        if has_changed {
            self.vitals_due.notify_one();
        }
    }

    /// Stores which entries the members have acknowledged. `progress` is empty on a follower.
    pub(crate) fn record_progress(&self, progress: &[Progress], last: Index, now: Instant) {
        if lock(&self.lags).update(progress, last, now) {
            self.vitals_due.notify_one();
        }
    }

    /// Stores whether this node waits for a snapshot.
    pub(crate) fn set_snapshot_wait(&self, obstacle: Option<Obstacle>) {
        *lock(&self.snapshot_wait) = obstacle;
        self.vitals_due.notify_one();
    }

    /// Stops reporting this node as the leader while its driver waits for a disk. The other voters elect a new
    /// leader, of which the driver learns only later.
    pub(crate) fn withdraw_stuck_leader(&self) {
        if self.membership().voters().nth(1).is_none() {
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

/// Returns whether the driver has handled no message for this time.
fn has_waited(values: &StatusValues, time: Duration) -> bool {
    [values.turned_at, values.blocked_since].iter().flatten().any(|since| since.elapsed() >= time)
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
        let (marks, security) = (Marks::default(), crate::Security::default());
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
            (values.leadership.role, values.turned_at) =
                (Role::Leader, Some(Instant::now() - STUCK));
        });
        cluster.withdraw_stuck_leader();
        assert_eq!(cluster.obstacle(NodeId(1)).unwrap().cause, Cause::DiskHangs);
        assert_eq!((margin(&cluster), cluster.leader()), (Some(0), None));
    }
}
