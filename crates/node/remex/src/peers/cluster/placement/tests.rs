use std::sync::Arc;

use remex_consensus::Marks;
use remex_model::{ClusterId, DiskUsage, MemberChange, Membership, Term};
use remex_replica::Vitals;

use super::*;
use crate::Security;
use crate::peers::cluster::Direction;
use crate::shared::samples::member;

const NEAR: NodeId = NodeId(2);
const FAR: NodeId = NodeId(3);

/// Returns the leader n1, whose peers have reported nothing, like those of release 0.5.
fn leader() -> Cluster {
    let cluster = Cluster::new(
        ClusterId(9),
        member(1),
        1,
        Arc::default(),
        Marks::default(),
        Security::default(),
    );
    cluster.update(&Arc::new(Membership::initial([1, 2, 3].map(member))));
    cluster.status.update(|values| values.leadership.leader = Some(NodeId(1)));
    connect(&cluster, NEAR, 1);
    connect(&cluster, FAR, 40);
    cluster
}

fn connect(cluster: &Cluster, id: NodeId, round_trip_ms: u64) {
    let peer = &cluster.peers()[&id];
    peer.connect(Direction::Inbound, 1);
    peer.connect(Direction::Outbound, 1);
    cluster.record_contact(peer);
    lock(&peer.round_trips).record(Duration::from_millis(round_trip_ms), Instant::now());
}

fn receive(cluster: &Cluster, from: NodeId, report: &PlacementReport) {
    let mut bytes = Vec::new();
    report.encode(&mut bytes);
    let decoded = PlacementReport::decode(bytes.into()).unwrap();
    assert_eq!(decoded, *report);
    cluster.receive_placement(&cluster.peers()[&from], decoded);
}

#[test]
fn successor_is_near_to_a_majority_and_not_only_to_the_leader() {
    let cluster = leader();
    assert_eq!(cluster.likely_successors(&[NEAR, FAR]), [NEAR]);
    cluster.update(&Arc::new(Membership::initial([1, 2, 3, 4, 5].map(member))));
    for (from, ms) in [(NEAR, 40), (FAR, 2)] {
        let round_trips = [4, 5].map(|id| (NodeId(id), Duration::from_millis(ms))).into();
        receive(&cluster, from, &PlacementReport { round_trips, ..PlacementReport::default() });
    }
    assert_eq!(cluster.peer_facts(NEAR).majority_round_trip_us, Some(40_000));
    assert_eq!(cluster.likely_successors(&[NEAR, FAR]), [FAR]);
}

#[test]
fn preferred_voter_gets_the_leadership_unless_it_stops_is_full_or_would_cut_off_a_voter() {
    for (is_stopping, full, is_cut, successor) in [
        (false, false, false, FAR),
        (true, false, false, NEAR),
        (false, true, false, NEAR),
        (false, false, true, NEAR),
    ] {
        let cluster = leader();
        let start = Instant::now();
        let round_trips = [(NEAR, Duration::from_millis(40))].into();
        let report = PlacementReport { round_trips, ..PlacementReport::default() };
        receive(&cluster, FAR, &report);
        if !is_cut {
            let round_trips = [(FAR, Duration::from_millis(40))].into();
            receive(&cluster, NEAR, &PlacementReport { round_trips, ..PlacementReport::default() });
        }
        let setting = PreferredLeaders::from_stored(b"gone,n3");
        cluster.observe_voters(&setting, start);
        receive(&cluster, FAR, &PlacementReport { is_stopping, ..report });
        let disk = DiskUsage { full, ..DiskUsage::default() };
        cluster.receive_vitals(&cluster.peers()[&FAR], Vitals { disk, ..Vitals::default() });
        let later = start + Duration::from_secs(10);
        cluster.observe_voters(&setting, later);
        assert_eq!(cluster.likely_successors(&[NEAR, FAR]), [successor]);
        assert_eq!(lock(&cluster.returns).is_due(FAR, later), successor == FAR);
    }
}

#[test]
fn election_needs_a_majority_of_healthy_voters_with_quick_syncs() {
    let cluster = leader();
    let timeout = Duration::from_millis(750);
    receive(&cluster, NEAR, &PlacementReport { last_sync: timeout, ..PlacementReport::default() });
    assert!(cluster.can_elect(timeout));
    receive(&cluster, FAR, &PlacementReport { is_stopping: true, ..PlacementReport::default() });
    assert!(!cluster.can_elect(timeout));
    receive(&cluster, NEAR, &PlacementReport::default());
    assert!(cluster.can_elect(timeout));
}

#[test]
fn nearest_voter_is_no_successor_if_only_another_one_reaches_a_learner() {
    let cluster = leader();
    let learner = NodeId(4);
    let membership = cluster.membership().after(&[MemberChange::Add(member(4))]).unwrap();
    cluster.update(&Arc::new(membership));
    connect(&cluster, learner, 1);
    for (from, heard) in [(NEAR, vec![FAR]), (FAR, vec![NEAR, learner]), (learner, vec![FAR])] {
        let round_trips = heard.into_iter().map(|id| (id, Duration::from_millis(40))).collect();
        receive(&cluster, from, &PlacementReport { round_trips, ..PlacementReport::default() });
    }
    assert_eq!(cluster.list_cut_off(NEAR), [learner]);
    assert_eq!(cluster.likely_successors(&[NEAR, FAR]), [FAR]);

    // Now each successor would cut off some member.
    let membership = cluster.membership().after(&[MemberChange::Add(member(5))]).unwrap();
    cluster.update(&Arc::new(membership));
    connect(&cluster, NodeId(5), 1);
    assert_eq!(cluster.likely_successors(&[NEAR, FAR]), [FAR]);
}

/// The view of whichever node leads, on a simulated clock.
struct Office {
    returns: Returns,
    leader: NodeId,
    term: u64,
    named: Vec<NodeId>,
    run_id: u64,
    now: Instant,
}

impl Office {
    fn new(named: &[NodeId]) -> Self {
        Self {
            returns: Returns::default(),
            leader: NodeId(1),
            term: 1,
            named: named.to_vec(),
            run_id: 1,
            now: Instant::now(),
        }
    }

    fn observe(&mut self) {
        let voters = [NodeId(1), NEAR, FAR].map(|id| {
            let is_named = self.named.contains(&id);
            (id, Observed { is_named, leads: id == self.leader, healthy_run: Some(self.run_id) })
        });
        self.returns.observe(self.leader, Term(self.term), &voters.into(), self.now);
    }

    /// The new leader knows only what its predecessor has reported.
    fn elect(&mut self, leader: NodeId) {
        let reported = std::mem::take(&mut self.returns).backoffs();
        self.leader = leader;
        self.term += 1;
        self.observe();
        self.returns.learn(&reported);
    }

    /// Returns the seconds until the next attempt to return to `FAR`.
    fn next_attempt(&mut self, seconds_max: u32) -> Option<u32> {
        for second in 0..seconds_max {
            self.observe();
            if self.returns.is_due(FAR, self.now) {
                self.returns.record_attempt(FAR, self.now);
                return Some(second);
            }
            self.now += Duration::from_secs(1);
        }
        None
    }
}

#[test]
fn failed_returns_double_the_wait_until_the_setting_is_renewed() {
    let mut office = Office::new(&[FAR]);
    for wait in [10, 20, 40, 80, 160, 320, 640, 640] {
        assert_eq!(office.next_attempt(1000), Some(wait));
    }
    office.named.clear();
    assert_eq!(office.next_attempt(1000), None);
    office.named.push(FAR);
    for wait in [0, 10, 20] {
        assert_eq!(office.next_attempt(1000), Some(wait));
    }
}

#[test]
fn wait_grows_across_leaders_until_a_return_lasts() {
    let mut office = Office::new(&[FAR]);
    for (wait, tenure) in [(10, 5), (20, 200), (40, 301), (10, 5)] {
        assert_eq!(office.next_attempt(1000), Some(wait));
        office.elect(FAR);
        assert_eq!(office.next_attempt(tenure), None);
        office.elect(NEAR);
    }
}

#[test]
fn restart_begins_the_wait_again() {
    let mut office = Office::new(&[FAR]);
    assert_eq!(office.next_attempt(9), None);
    office.run_id += 1;
    assert_eq!(office.next_attempt(1000), Some(10));
}

#[test]
fn leadership_does_not_move_among_preferred_voters() {
    assert_eq!(Office::new(&[FAR, NodeId(1)]).next_attempt(1000), None);
}
