//! Compares the timeouts of this node with the round trips between the voters.

use remex_input::hint::FrontEnd;
use remex_input::hint::NodeOption::{Heartbeat, PeerTimeout};
use remex_model::{MemberView, NodeId};

use super::checks::{Check, wait_command};
use super::report::NodeReport;
use crate::Config;
use crate::config::timeouts::millis;
use crate::requests::context::NodeContext;

/// An election and its first heartbeat take three round trips, and a lost packet adds about two.
const ELECTION_ROUND_TRIPS_MIN: u64 = 5;

/// The advised election timeout has this many heartbeats.
const ELECTION_HEARTBEATS: u64 = 10;

/// Returns whether the release of a member has this check.
pub(super) fn is_checked_by(node: &NodeContext, member: NodeId) -> bool {
    let Some(replica) = node.requests.replica() else { return true };
    replica.cluster.peers().get(&member).is_none_or(|peer| peer.has_protocol_0_6())
}

pub(super) fn check(node: &NodeContext, own: &MemberView, report: &mut NodeReport) {
    let Some(replica) = node.requests.replica() else {
        report.skipped.push(Check::Timeouts.name().to_owned());
        return;
    };
    // Any voter can lead, and all members should have the same timeouts, so the longest link counts for each of them.
    let membership = replica.cluster.membership();
    let links =
        membership.voters().flat_map(|id| replica.cluster.round_trips(id).to_voters.into_values());
    let round_trip_ms = links.max().map_or(0, millis);
    let Some(options) = advise(&node.config, round_trip_ms) else { return };
    // The first few measurements may only show a busy start.
    if !replica.cluster.has_observed_peers() {
        report.is_testing = true;
        return;
    }
    let name = &own.name;
    let Config { heartbeat_ms, election_timeout_ms, .. } = node.config;
    let title = format!("The timeouts of {name} are too short for the network");
    let detail = format!(
        "A round trip between voters takes up to {round_trip_ms} ms. With a heartbeat of {heartbeat_ms} ms \
         and an election timeout of {election_timeout_ms} ms, a short delay can cause an election. Restart \
         the members one at a time with `{options}`. To wait until {name} is ready again:"
    );
    let fix = wait_command(own);
    report.findings.push(Check::Timeouts.finding("timeouts_short", Some(name), title, detail, fix));
}

/// Returns the options for this round trip, or `None` if the current ones suffice.
fn advise(config: &Config, round_trip_ms: u64) -> Option<String> {
    // This limit keeps the advice within the allowed values.
    let round_trip_ms = round_trip_ms.min(Config::TIME_MAX_MS / ELECTION_HEARTBEATS / 2);
    if config.heartbeat_ms >= round_trip_ms
        && config.election_timeout_ms >= round_trip_ms * ELECTION_ROUND_TRIPS_MIN
    {
        return None;
    }
    // The margin keeps the finding from returning with the next measurement.
    let heartbeat_ms = (round_trip_ms * 6 / 5).next_multiple_of(50);
    let election_ms = heartbeat_ms * ELECTION_HEARTBEATS;
    // These two command lines take plain milliseconds.
    let front_end = FrontEnd::of_process();
    let unit = if matches!(front_end, FrontEnd::Etcd | FrontEnd::Raft) { "" } else { "ms" };
    let mut options =
        format!("{Heartbeat} {heartbeat_ms}{unit} --election-timeout {election_ms}{unit}");
    // A node does not start with such a peer timeout. `remex as etcd` raises it by itself.
    if config.peer_timeout_ms <= heartbeat_ms && front_end != FrontEnd::Etcd {
        options.push_str(&format!(" {PeerTimeout} {election_ms}{unit}"));
    }
    Some(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_is_given_for_either_short_timeout_and_ends_the_finding() {
        let advice = Some("--heartbeat 250ms --election-timeout 2500ms");
        for (heartbeat_ms, election_timeout_ms, expected) in
            [(100, 5000, advice), (250, 750, advice), (250, 2500, None)]
        {
            let config = Config { heartbeat_ms, election_timeout_ms, ..Config::new("") };
            assert_eq!(advise(&config, 201).as_deref(), expected);
        }
        assert_eq!(advise(&Config::new(""), 40), None);
        assert!(advise(&Config::new(""), u64::MAX).unwrap().contains("--peer-timeout"));
    }
}
