//! The errors for requests while the cluster has no leader or no quorum.

use remex_model::{ClusterProblem, Error, ErrorCode, NodeId, QuorumView, VotingRole};

use crate::config::timeouts::ELECTION_MAX;
use crate::peers::cluster::{Cause, Cluster, Obstacle};
use crate::shared::status::PublishedStatus;

/// Returns whether the node has had no leader for so long that a request should not wait for one.
pub(crate) fn has_no_leader_for_long(status: &PublishedStatus) -> bool {
    let since = status.values().leaderless_since;
    since.is_some_and(|since| since.elapsed() > ELECTION_MAX)
}

/// Returns an error that tells how long there has been no leader, and which voters are missing.
pub(crate) fn no_leader(cluster: &Cluster) -> Error {
    let snapshot = cluster.status.values();
    let seconds = snapshot.leaderless_since.map_or(0, |since| since.elapsed().as_secs());
    let (local, term) = (&cluster.local_member.name, snapshot.leadership.term);
    let (detail, hint) = match lost_quorum(cluster) {
        Some(problem) => (problem.detail, problem.hint),
        None => {
            let hint = "an election is in progress: retry in a moment";
            (describe(cluster.quorum(&cluster.membership())), hint.to_owned())
        }
    };
    let detail = format!("{local} has had no leader for {seconds} s (term {term}); {detail}");
    Error::new(ErrorCode::NoLeader, detail).hint(hint).retry_after(1000)
}

/// Returns the error for a request without an effect that has missed its deadline although the node knows a leader.
pub(crate) fn unconfirmed(cluster: &Cluster, leader: NodeId) -> Error {
    let (local, name) = (&cluster.local_member.name, cluster.name(leader));
    let error = if cluster.obstacle(leader).is_some_and(|it| it.cause == Cause::Unreachable) {
        let term = cluster.status.values().leadership.term;
        let detail = format!("the leader {name} (term {term}) did not respond to {local} in time");
        Error::new(ErrorCode::NoLeader, detail)
            .hint("an election may be in progress: retry in a moment")
    } else if let Some(stall) = cluster.obstacle(cluster.local_member.id)
        && stall.cause == Cause::LinkStalled
    {
        let detail = format!("{local} did not complete the request in time: {}", stall.detail);
        Error::new(ErrorCode::Timeout, detail).hint("use another member, and run: remex doctor")
    } else {
        let detail =
            format!("{local} did not complete the request in time, although {name} is the leader");
        let hint = "retry; if the nodes or their disks are busy, send fewer requests at a time";
        explain_timeout(cluster, Error::new(ErrorCode::Timeout, detail).hint(hint))
    };
    error.retry_after(1000)
}

/// Adds the cause to the error of a request that cannot finish because the quorum is lost. The leader stays in
/// office while the voters respond to its heartbeats, even if they take no entries.
pub(crate) fn explain_timeout(cluster: &Cluster, error: Error) -> Error {
    let Some(ClusterProblem { detail, hint, .. }) = lost_quorum(cluster) else { return error };
    Error { detail: format!("{}; {detail}; {hint}", error.detail), ..error }
}

fn describe(quorum: QuorumView) -> String {
    format!("{} of {} voters are reachable", quorum.reachable, quorum.voters)
}

/// Returns why the quorum is lost, and what restores it. Returns `None` if the cluster has a quorum.
pub(crate) fn lost_quorum(cluster: &Cluster) -> Option<ClusterProblem> {
    let membership = cluster.membership();
    let quorum = Some(cluster.quorum(&membership)).filter(QuorumView::is_lost)?;
    let (mut down, mut empty, mut details, mut steps) = (vec![], vec![], vec![], vec![]);
    let mut voters: Vec<_> =
        membership.members().filter(|(_, role)| *role != VotingRole::Learner).collect();
    voters.sort_by_key(|(member, _)| &member.name);
    let mut has_unresolved = false;
    for (member, _) in voters {
        let Some(Obstacle { cause, detail }) = cluster.obstacle(member.id) else { continue };
        let name = cluster.name(member.id);
        has_unresolved |= cause == Cause::Unresolved;
        match cause {
            Cause::DiskFull => {}
            Cause::Unreachable => down.push(name),
            Cause::NoData => empty.push(name),
            _ => {
                details.push(detail);
                steps.push(cause.hint(&name));
            }
        }
    }
    steps.dedup();
    let state = match details.is_empty() {
        true => describe(quorum),
        false => format!("{} of {} voters can take writes", quorum.reachable, quorum.voters),
    };
    if !(down.is_empty() && empty.is_empty()) {
        details.push(format!("{} cannot be reached", [&down[..], &empty[..]].concat().join(", ")));
    }
    let missing = quorum.needed - quorum.reachable;
    match down.len() {
        0 => {}
        count if count <= missing => steps.push(format!("start {}", down.join(" and "))),
        _ if missing == 1 => steps.push(format!("start {}", down.join(" or "))),
        _ => steps.push(format!("start {missing} of these nodes: {}", down.join(", "))),
    }
    if down.len() < missing && !empty.is_empty() {
        let names = empty.join(", ");
        steps.push(format!(
            "{names}: running without data; start with the data directory of this cluster"
        ));
    }
    details.insert(0, format!("quorum lost: {state}, {} are needed", quorum.needed));
    // Voters whose names are not resolved may still form a quorum, beside which a recovery would create a second cluster.
    let command = (!has_unresolved).then_some("remex cluster recover --help");
    if command.is_some() {
        steps.push("if they are lost permanently, run".to_owned());
    }
    let problem = ClusterProblem::new(None, "quorum_lost", details.join("; "), steps.join("; "));
    Some(problem.with_command(command))
}
