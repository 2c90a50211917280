//! Which voter should lead: a preferred leader, or else the one with the shortest round trip to a majority.
//!
//! The consensus chooses each successor from [`Cluster::peer_facts`]. Members exchange their measurements, so each of them
//! can show all round trips and forecast that choice. Distance alone never causes a handover, and no guarantee relies on it.
//!
//! | module | content |
//! |---|---|
//! | `samples` | the round trip to one peer |
//! | `report` | the message between members |
//! | `returns` | when the leadership returns to a preferred leader |

mod report;
mod returns;
mod samples;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use remex_consensus::{Core, PeerFacts};
use remex_model::{NodeId, PreferredLeaders, RoundTrips, majority};
use remex_replica::Stamp;

pub(crate) use self::report::{PLACEMENT_TAG, PlacementReport};
use self::returns::Observed;
pub(super) use self::returns::Returns;
pub(super) use self::samples::RoundTripSamples;
use super::{Cluster, Peer, micros};
use crate::config::timeouts::ALIVE;
use crate::unpoisoned::lock;

/// Round trips that differ by less than this can swap their order with the next measurement.
const JITTER_US: u64 = 1000;

impl Cluster {
    /// Measures the round trip with a status message that has just arrived.
    pub(super) fn measure_round_trip(&self, peer: &Peer, stamp: Stamp) {
        let Some(round_trip_us) = stamp.round_trip_us(micros(self.uptime())) else { return };
        peer.set_round_trip_us(round_trip_us);
        // During a long separation, the two clocks drift apart by more than a short round trip.
        if stamp.held_us > micros(ALIVE) {
            return;
        }
        let mut samples = lock(&peer.round_trips);
        if samples.estimate().is_none() {
            self.vitals_due.notify_one();
        }
        samples.record(Duration::from_micros(round_trip_us), Instant::now());
    }

    pub(crate) fn placement_report(&self) -> PlacementReport {
        let local = self.local_member.id;
        let peers = self.peers();
        let round_trips =
            peers.keys().filter_map(|id| Some((*id, self.measured_by(local, *id)?))).collect();
        let backoffs = lock(&self.returns).backoffs();
        PlacementReport {
            is_stopping: self.is_stopping(local),
            last_sync: self.last_sync(local),
            round_trips,
            backoffs,
        }
    }

    pub(crate) fn receive_placement(&self, peer: &Peer, report: PlacementReport) {
        lock(&self.returns).learn(&report.backoffs);
        *lock(&peer.placement) = report;
    }

    /// Tells the peers that this node should no longer get the leadership.
    pub(crate) fn announce_stop(&self) {
        self.status.update(|values| values.is_stopping = true);
        self.vitals_due.notify_one();
    }

    fn is_stopping(&self, id: NodeId) -> bool {
        if id == self.local_member.id {
            return self.status.read(|values| values.is_stopping);
        }
        self.peers().get(&id).is_some_and(|peer| lock(&peer.placement).is_stopping)
    }

    fn last_sync(&self, id: NodeId) -> Duration {
        if id == self.local_member.id {
            return *lock(&self.status.last_sync);
        }
        self.peers().get(&id).map_or(Duration::ZERO, |peer| lock(&peer.placement).last_sync)
    }

    /// Returns the round trip that the member `from` has measured, unless it is outdated.
    fn measured_by(&self, from: NodeId, to: NodeId) -> Option<Duration> {
        let peers = self.peers();
        let alive = |id: NodeId| peers.get(&id).filter(|peer| self.is_alive(peer));
        if from == self.local_member.id {
            return lock(&alive(to)?.round_trips).estimate();
        }
        lock(&alive(from)?.placement).round_trips.get(&to).copied()
    }

    pub(crate) fn round_trips(&self, id: NodeId) -> RoundTrips {
        let voters: Vec<NodeId> = self.membership().voters().collect();
        let mut trips = RoundTrips::default();
        for &voter in voters.iter().filter(|voter| **voter != id) {
            // One end is enough, so this also covers members of earlier releases, which report nothing.
            let ends = [self.measured_by(id, voter), self.measured_by(voter, id)];
            if let Some(shorter) = ends.into_iter().flatten().min() {
                trips.to_voters.insert(voter, shorter);
            }
        }
        if voters.contains(&id) {
            // A voter has its own response at once.
            let mut responses = vec![Duration::ZERO];
            responses.extend(trips.to_voters.values());
            responses.sort_unstable();
            trips.to_majority = responses.get(majority(voters.len()) - 1).copied();
        }
        trips
    }

    pub(crate) fn preferred_voters(&self, setting: &PreferredLeaders) -> Vec<NodeId> {
        let is_named = |id: &NodeId| {
            setting.entries().any(|entry| PreferredLeaders::matches(entry, *id, &self.name(*id)))
        };
        self.membership().voters().filter(is_named).collect()
    }

    /// Returns whether nothing is known against a voter as the leader.
    pub(crate) fn is_healthy(&self, id: NodeId) -> bool {
        self.obstacle(id).is_none() && !self.is_stopping(id)
    }

    /// Returns the members that have contact with the leader but not with this voter, so that a handover would cut them off.
    pub(crate) fn list_cut_off(&self, id: NodeId) -> Vec<NodeId> {
        let Some(leader) = self.leader() else { return Vec::new() };
        let hears = |from, to| self.measured_by(from, to).is_some();
        let membership = self.membership();
        let members = membership.members().map(|(member, _)| member.id);
        let others = members.filter(|other| *other != id && hears(leader, *other));
        others.filter(|other| !hears(id, *other) || !hears(*other, id)).collect()
    }

    /// Returns whether some handover would cut off fewer members than `cut_off`. Voters count first, and then learners.
    fn can_cut_off_fewer(&self, cut_off: &[NodeId]) -> bool {
        if cut_off.is_empty() {
            return false;
        }
        let membership = self.membership();
        let harm = |members: &[NodeId]| {
            let voters = membership.voters().filter(|voter| members.contains(voter)).count();
            (voters, members.len())
        };
        let mut followers = membership.voters().filter(|id| self.leader() != Some(*id));
        followers.any(|id| self.is_healthy(id) && harm(&self.list_cut_off(id)) < harm(cut_off))
    }

    /// Returns whether a majority would finish an election at the first attempt. Further attempts make clients wait for seconds.
    fn can_elect(&self, election_timeout: Duration) -> bool {
        let membership = self.membership();
        // The candidate syncs its vote first, and then the other voters sync theirs.
        let is_quick =
            |id: &NodeId| self.is_healthy(*id) && self.last_sync(*id) < election_timeout / 2;
        membership.voters().filter(is_quick).count() >= majority(membership.voters().count())
    }

    /// Returns what the consensus needs to know about a member. A member that would soon hand over again
    /// gets no advantage as a successor.
    pub(crate) fn peer_facts(&self, id: NodeId) -> PeerFacts {
        let has_protocol_0_6 = self.peers().get(&id).is_some_and(|peer| peer.has_protocol_0_6());
        let mut facts = PeerFacts { has_protocol_0_6, ..PeerFacts::default() };
        let cut_off = self.list_cut_off(id);
        if self.is_healthy(id)
            && !self.can_cut_off_fewer(&cut_off)
            && let Some(round_trip) = self.round_trips(id).to_majority
        {
            facts.majority_round_trip_us = Some(micros(round_trip));
            let is_preferred = lock(&self.returns).is_preferred(id, Instant::now());
            facts.is_preferred = is_preferred && cut_off.is_empty();
        }
        facts
    }

    /// Returns the candidates that [`Core::successor`] may choose if all of them keep up with the log.
    pub(crate) fn likely_successors(&self, candidates: &[NodeId]) -> Vec<NodeId> {
        let mut likely: BTreeMap<NodeId, PeerFacts> =
            candidates.iter().map(|id| (*id, self.peer_facts(*id))).collect();
        if likely.values().any(|facts| facts.is_preferred) {
            likely.retain(|_, facts| facts.is_preferred);
        }
        if let Some(shortest) =
            likely.values().filter_map(|facts| facts.majority_round_trip_us).min()
        {
            likely.retain(|_, facts| {
                facts.majority_round_trip_us.is_some_and(|us| us - shortest < JITTER_US)
            });
        }
        likely.into_keys().collect()
    }

    /// Tracks for how long each voter has been healthy. Followers do so too, because they may lead next.
    pub(crate) fn observe_voters(&self, setting: &PreferredLeaders, now: Instant) {
        let local = self.local_member.id;
        let named = self.preferred_voters(setting);
        let mut voters = BTreeMap::new();
        for id in self.membership().voters() {
            let run_id = match id == local {
                true => Some(self.run_id),
                false => self.peers().get(&id).and_then(|peer| peer.run_id()),
            };
            let could_lead = self.is_healthy(id)
                && self.round_trips(id).to_majority.is_some()
                && self.list_cut_off(id).is_empty();
            let observed = Observed {
                is_named: named.contains(&id),
                leads: self.leader() == Some(id),
                healthy_run: if could_lead { run_id } else { None },
            };
            voters.insert(id, observed);
        }
        lock(&self.returns).observe(local, self.status.term(), &voters, now);
    }

    /// Returns the preferred leader to which the caller must transfer the leadership now, if there is one.
    pub(crate) fn begin_return(
        &self,
        core: &Core,
        election_timeout: Duration,
        now: Instant,
    ) -> Option<NodeId> {
        // Both may already have begun a transfer, which a second one would abort.
        if core.membership().is_joint() || self.is_stopping(self.local_member.id) {
            return None;
        }
        // Writes wait until the successor has all entries.
        let successor = core.successor(|member| {
            member.matched >= core.recent_end() && lock(&self.returns).is_due(member.id, now)
        })?;
        if !self.can_elect(election_timeout) {
            return None;
        }
        let next_wait_s = lock(&self.returns).record_attempt(successor, now).as_secs();
        self.vitals_due.notify_one();
        tracing::info!(member = %self.name(successor), next_wait_s, "transferring leadership to a preferred leader");
        Some(successor)
    }
}
