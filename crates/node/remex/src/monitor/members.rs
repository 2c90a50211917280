//! The state of each member, from the view of this node and the reports of the members.

use std::collections::BTreeMap;
use std::sync::MutexGuard;

use remex_model::monitor::{LiveCluster, LiveMember, MemberState};
use remex_model::{ClusterProblem, ClusterView, MemberRole, MemberView, NodeId};

use super::fetch::Source;
use super::report::NodeReport;
use crate::peers::cluster::Cause;

/// The reports of all members, including this node.
pub(super) type Sources<'a> = BTreeMap<NodeId, MutexGuard<'a, Source>>;

/// Returns whether no node responds as this member, so that asking it for a report is useless.
pub(super) fn is_absent(id: NodeId, problems: &[ClusterProblem]) -> bool {
    let causes = [
        Cause::Unreachable,
        Cause::Unresolved,
        Cause::NoData,
        Cause::Certificate,
        Cause::Authentication,
    ];
    has_problem(id, &causes, problems)
}

fn has_problem(id: NodeId, causes: &[Cause], problems: &[ClusterProblem]) -> bool {
    let mut own = problems.iter().filter(|problem| problem.member == Some(id));
    own.any(|problem| causes.iter().any(|cause| cause.code() == problem.code))
}

pub(super) fn live_cluster(
    mut view: ClusterView,
    problems: Vec<ClusterProblem>,
    sources: &Sources<'_>,
) -> LiveCluster {
    let report = |id: NodeId| sources.get(&id)?.recent().filter(|_| !is_absent(id, &problems));
    let live = |member: &MemberView| {
        let (report, mut live) = (report(member.id), LiveMember::default());
        live.state = state(member, report, &view, &problems);
        live.revision = report.map(|report| report.revision);
        live.uptime_ms = report.map(|report| report.uptime_ms);
        live
    };
    let members = view.members.iter().map(live).collect();
    if let Some(leader) = view.leader.and_then(report) {
        for member in &mut view.members {
            member.lag = member.lag.or(leader.lags.get(&member.id).copied());
        }
    }
    LiveCluster::new(view, problems, members)
}

fn state(
    member: &MemberView,
    report: Option<&NodeReport>,
    view: &ClusterView,
    problems: &[ClusterProblem],
) -> MemberState {
    // A node without a replica has no connections, so only reports show which members run.
    let is_doubtful =
        view.quorum.voters == 0 || has_problem(member.id, &[Cause::Refused], problems);
    // A node whose disk hangs does not learn the result of an election.
    let reported = report.filter(|report| view.leader.is_none() && report.term >= view.term);
    match (report.map(|report| report.state), reported.map(|report| report.state)) {
        _ if member.pending || view.id.is_none() => MemberState::Pending,
        _ if is_absent(member.id, problems) => MemberState::Down,
        (None, _) if is_doubtful => MemberState::Down,
        (Some(MemberState::Repairing), _) => MemberState::Repairing,
        _ if member.leader => MemberState::Leader,
        (_, Some(state @ (MemberState::Leader | MemberState::Candidate))) => state,
        _ if member.role == MemberRole::Learner => MemberState::Learner,
        _ => MemberState::Follower,
    }
}
