//! The findings about the whole cluster: its quorum, its clocks and its versions.

use remex_input::shell::quoted;
use remex_model::backup::BackupAdmin;
use remex_model::monitor::{CheckResult, Finding, LiveCluster, MemberState};
use remex_model::{
    ClusterProblem, ClusterView, MemberRole, MemberView, NodeId, SupportedVersions, VERSION,
};

use super::checks::{
    Check, add_voter, critical_if, disk_hangs, member_command, rough_time, wait_command,
};
use super::members::{Sources, is_absent};
use super::observation::Examination;
use super::{Monitor, backups, mirror, preferred_leaders, swap, timeouts};
use crate::peers::no_leader::has_no_leader_for_long;
use crate::requests::context::NodeContext;

/// Smallest difference of a clock that is a finding, after the round trips were subtracted.
const CLOCK_DIFFERENCE_MS: u64 = 500;

/// The resignation of a leader is a finding for this long, because small writes may not show its cause again.
const RESIGNATION_MINUTES: u64 = 10;

/// Makes all checks. `is_asked` returns whether the collector asks a member for reports.
pub(super) fn examine(
    monitor: &Monitor,
    cluster: &LiveCluster,
    sources: &Sources<'_>,
    is_asked: impl Fn(NodeId) -> bool,
) -> Examination {
    let node = &*monitor.node;
    let LiveCluster { view, problems, .. } = cluster;
    let mut examination = Examination { is_complete: true, ..Examination::default() };
    for (name, expects) in Check::ALL.map(Check::describe) {
        let mut result = CheckResult::default();
        (result.name, result.expects) = (name, expects);
        examination.checks.push(result);
    }
    let mut clocks = Vec::new();
    for member in view.members.iter().filter(|member| !member.pending) {
        let (name, is_absent) = (&member.name, is_absent(member.id, problems));
        let source = sources.get(&member.id).filter(|it| it.recent().is_some() && !is_absent);
        let (is_asked, report) = (is_asked(member.id), source.map(|source| &source.report));
        examination.is_complete &= report.map_or(!is_asked, |report| !report.is_testing);
        examination.reported.extend(report.into_iter().flat_map(|it| it.findings.clone()));
        clocks.extend(source.map(|it| (member, it.clock_offset_ms, it.clock_error_ms)));
        for (check, result) in Check::ALL.into_iter().zip(&mut examination.checks) {
            let reason = match (check, report) {
                (Check::Quorum | Check::Mirror | Check::Swap | Check::Leaders, _) => None,
                _ if is_absent => Some("is down"),
                (Check::Versions, _) => member.version.is_none().then_some("has not connected"),
                (_, None) if is_asked => Some("does not respond"),
                (_, None) => Some("runs an earlier release"),
                // The releases up to 0.3 have this number, and do not report their refusals.
                (Check::Clients, _) if member.version.as_deref() == Some("0.1.0") => {
                    Some("runs an earlier release")
                }
                (Check::Timeouts, _) if !timeouts::is_checked_by(node, member.id) => {
                    Some("runs an earlier release")
                }
                (_, Some(report)) => {
                    report.skipped.iter().any(|it| it == result.name).then_some("has no result")
                }
            };
            match reason {
                Some(reason) => result.skipped.push(format!("{name} {reason}")),
                None => result.ok = Some(true),
            }
        }
    }
    examination.reported.extend(backups::of_cluster(monitor));
    if monitor.backups.known().schedule.is_none() {
        examination.checks.retain(|check| check.name != Check::Backups.name());
    }
    match mirror::findings(node) {
        Some(findings) => examination.public.extend(findings),
        None => examination.checks.retain(|check| check.name != Check::Mirror.name()),
    }
    swap::examine(monitor.comparison.as_ref(), &mut examination);
    preferred_leaders::examine(node, view, &mut examination);
    let public = &mut examination.public;
    public.extend(problems.iter().filter_map(|problem| of_problem(problem, view)));
    public.extend(without_leader(node, cluster).or_else(|| without_margin(node, cluster)));
    public.extend(resignation(node, view));
    public.extend(clock_differences(clocks));
    public.extend(older_releases(node, cluster));
    examination
}

/// Turns a part of a message into a sentence.
fn sentence(text: &str, view: &ClusterView) -> String {
    capitalized(text, view) + "."
}

/// The name of a member keeps its spelling.
fn capitalized(text: &str, view: &ClusterView) -> String {
    let mut text = text.to_owned();
    let is_name = |word| view.members.iter().any(|member| member.name == word);
    if !text.split([' ', ',']).next().is_some_and(is_name)
        && let Some(first) = text.get_mut(..1)
    {
        first.make_ascii_uppercase();
    }
    text
}

fn of_problem(problem: &ClusterProblem, view: &ClusterView) -> Option<Finding> {
    let (code, cause) = (problem.code, sentence(&problem.detail, view));
    let member = view.members.iter().find(|member| Some(member.id) == problem.member);
    let (advice, command) = problem.step_and_command();
    let advice = capitalized(advice, view);
    // An operator in a hurry pastes the fix, so a command that cannot be undone is only named.
    let (step, fix) = match (command, member) {
        (Some(command), _) if code == "quorum_lost" => (
            format!("{advice} `{command}`. To wait for the quorum:"),
            "remex health --wait".to_owned(),
        ),
        (Some(command), _) => (format!("{advice}:"), command.to_owned()),
        (None, Some(member)) if code == "disk_hangs" => {
            return Some(disk_hangs(member, &cause, view));
        }
        // The finding about the quorum names these members.
        (None, Some(_))
            if matches!(code, "unreachable" | "unresolved") && view.quorum.is_lost() =>
        {
            return None;
        }
        // A removal needs a quorum.
        (None, Some(member))
            if matches!(code, "unreachable" | "no_data") && !view.quorum.is_lost() =>
        {
            (
                format!(
                    "{advice}. Only if it is lost permanently, run `{}`. To wait until it is ready:",
                    member_command("remove", member, view)
                ),
                wait_command(member),
            )
        }
        (None, member) => (
            format!("{advice}. Then wait until the node is ready:"),
            member.map_or("remex health --wait".to_owned(), wait_command),
        ),
    };
    let name = member.map(|member| member.name.as_str());
    let (check, title) = match (code, name) {
        ("quorum_lost", _) => (Check::Quorum, "The cluster has lost its quorum".to_owned()),
        (_, None) => (Check::Quorum, "This node is not ready".to_owned()),
        ("unresolved", Some(name)) => (Check::Quorum, format!("{name} is cut off by a DNS lookup")),
        ("unreachable", Some(name)) => (Check::Quorum, format!("{name} is down")),
        ("disk_full" | "no_space" | "no_space_for_snapshot", Some(name)) => {
            (Check::DiskSpace, format!("The disk of {name} is full"))
        }
        (_, Some(name)) => (Check::Quorum, format!("{name} takes no writes")),
    };
    let finding = check.finding(code, name, title, format!("{cause} {step}"), fix);
    Some(critical_if(name.is_none() || check == Check::DiskSpace, finding))
}

fn without_leader(node: &NodeContext, cluster: &LiveCluster) -> Option<Finding> {
    let has_leader = cluster.members.iter().any(|member| member.state == MemberState::Leader);
    let (code, title, cause) = if cluster.view.id.is_none() {
        let cause = node.membership.joiner.problem.get().map(|cause| cause.to_string());
        let cause = cause.unwrap_or_else(|| "add it with `remex cluster add`".into());
        ("no_cluster", "This node belongs to no cluster yet", sentence(&cause, &cluster.view))
    } else if !has_leader && !cluster.view.quorum.is_lost() && has_no_leader_for_long(&node.status)
    {
        let cause = "No election succeeds. Check the network between the voters, and their logs.";
        ("no_leader", "The cluster has no leader", cause.to_owned())
    } else {
        return None;
    };
    let detail = format!("{cause} Then wait until the node is ready:");
    Some(critical_if(true, Check::Quorum.finding(code, None, title, detail, "remex health --wait")))
}

fn resignation(node: &NodeContext, view: &ClusterView) -> Option<Finding> {
    let resignation = node.status.read(|values| values.resignation)?;
    if resignation.at.elapsed().as_secs() / 60 >= RESIGNATION_MINUTES {
        return None;
    }
    let member = view.members.iter().find(|member| member.id == resignation.leader)?;
    let name = &member.name;
    let title = format!("{name} has resigned as the leader");
    let detail = format!(
        "In the last {RESIGNATION_MINUTES} minutes, its heartbeats arrived while log entries did \
         not. The usual cause is a network that loses large packets, as with a wrong MTU. On the \
         machine of another member, test whether they pass:"
    );
    let address = member.peer_address.as_str();
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    // The system splits this size into the largest packets that it believes to pass.
    let fix = format!("ping -c 3 -s 9000 -- {}", quoted(host.trim_matches(['[', ']'])));
    Some(Check::Quorum.finding("leader_resigned", Some(name), title, detail, fix))
}

/// A single node has no margin on purpose, so it gets no finding.
fn without_margin(node: &NodeContext, cluster: &LiveCluster) -> Option<Finding> {
    let LiveCluster { view, problems, summary, .. } = cluster;
    if view.quorum.voters < 2 || view.quorum.margin() != Some(0) {
        return None;
    }
    let works = |member: &&MemberView| !problems.iter().any(|it| it.member == Some(member.id));
    let (voters, learners): (Vec<_>, Vec<_>) =
        view.members.iter().partition(|member| member.role == MemberRole::Voter);
    let failed: Vec<&str> = voters.iter().filter(|it| !works(it)).map(|it| &*it.name).collect();
    let learner = learners.into_iter().filter(works).find(|it| !it.pending);
    let (step, fix) = match (voters.iter().find(|it| !works(it)), learner) {
        // A further voter would also raise the quorum, so it would add no margin.
        (Some(first), _) => {
            let step = format!(
                "Repair {}, or else remove and replace what is lost. To wait until {} is ready:",
                failed.join(" and "),
                first.name
            );
            (step, wait_command(first))
        }
        (None, Some(learner)) => {
            ("To make a learner a voter:".to_owned(), member_command("promote", learner, view))
        }
        (None, None) => add_voter(node, voters.first()?, view),
    };
    let detail = format!("{summary}. One more failure stops all writes. {step}");
    let title = "The cluster cannot lose another voter";
    Some(Check::Quorum.finding("no_margin", None, title, detail, fix))
}

/// Compares each clock with the median. The items are a member, the offset of its clock, and the largest error of the offset.
fn clock_differences(mut clocks: Vec<(&MemberView, i64, u64)>) -> Vec<Finding> {
    clocks.sort_by_key(|(_, offset_ms, _)| *offset_ms);
    // Of two medians, the one near the clock of this node counts.
    let medians = [clocks.len().saturating_sub(1) / 2, clocks.len() / 2];
    let medians = medians.into_iter().filter_map(|position| clocks.get(position));
    let Some(&(other, median_ms, median_error_ms)) = medians.min_by_key(|it| it.1.unsigned_abs())
    else {
        return Vec::new();
    };
    let finding = |&(member, offset_ms, error_ms): &(&MemberView, i64, u64)| {
        let (name, difference_ms) = (&member.name, offset_ms.abs_diff(median_ms));
        if difference_ms.saturating_sub(error_ms + median_error_ms) < CLOCK_DIFFERENCE_MS {
            return None;
        }
        let step_ms = if difference_ms < 2000 { 100 } else { 1000 };
        let difference = rough_time(difference_ms.saturating_add(step_ms / 2) / step_ms * step_ms);
        let direction = if offset_ms > median_ms { "ahead" } else { "behind" };
        let detail = format!(
            "It was compared with the clock of {}. Certificates and tokens can expire too early or \
             too late, and the history can get wrong times. On the machine with the wrong time, \
             synchronize the clock:",
            other.name
        );
        let title = format!("The clock of {name} is {difference} {direction}");
        let fix = "sudo timedatectl set-ntp true";
        Some(Check::Clocks.finding("clock_differs", Some(name), title, detail, fix))
    };
    clocks.iter().filter_map(finding).collect()
}

/// Releases can have the same version number, so their cluster versions and their features are compared too.
fn older_releases(node: &NodeContext, cluster: &LiveCluster) -> Vec<Finding> {
    let Some(replica) = node.requests.replica() else { return Vec::new() };
    let peers = replica.cluster.peers();
    let release = |member: &MemberView| {
        let (version, supports, has_reports) = match peers.get(&member.id).map(|peer| peer.info()) {
            Some(info) => (info.version?, info.supports?, info.is_observable),
            None if member.pending => return None,
            None => (VERSION.to_owned(), SupportedVersions::OWN, true),
        };
        let numbers: Vec<u64> = version.split('.').map(|it| it.parse().unwrap_or(0)).collect();
        Some((supports.newest, has_reports, numbers, version))
    };
    let running = cluster.view.members.iter().filter(|it| !is_absent(it.id, &cluster.problems));
    let releases: Vec<_> = running.filter_map(|member| Some((release(member)?, member))).collect();
    let Some((newest, model)) = releases.iter().max_by_key(|(release, _)| release.clone()) else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    for ((supported, .., version), member) in releases.iter().filter(|(it, _)| it != newest) {
        let (name, model, (newest_supported, .., newest_version)) =
            (&member.name, &model.name, newest);
        let detail = format!(
            "{name} runs Remex {version} with cluster versions up to {supported}, and {model} runs a \
             later release, {newest_version} with versions up to {newest_supported}. New features \
             can fail until all members are upgraded. Stop {name}, replace its program with that \
             of {model}, start it, and wait until it is ready:"
        );
        let (title, fix) = (format!("{name} runs an earlier release"), wait_command(member));
        findings.push(Check::Versions.finding("mixed_versions", Some(name), title, detail, fix));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str) -> MemberView {
        MemberView {
            id: NodeId(1),
            name: name.to_owned(),
            role: MemberRole::Voter,
            auto_promote: false,
            pending: false,
            leader: false,
            client_url: String::new(),
            peer_address: String::new(),
            version: None,
            match_index: None,
            lag: None,
            last_contact_ms: None,
            disk: None,
        }
    }

    #[test]
    fn clock_differs_from_the_median_by_more_than_the_round_trip_explains() {
        let members = ["n1", "n2", "n3"].map(member);
        let titles = |clocks: &[(i64, u64)]| {
            let clocks = members.iter().zip(clocks).map(|(member, it)| (member, it.0, it.1));
            clock_differences(clocks.collect()).into_iter().map(|it| it.title).collect::<Vec<_>>()
        };
        assert_eq!(titles(&[(0, 0), (900, 600), (-3, 1)]), [""; 0]);
        assert_eq!(titles(&[(0, 0), (4990, 1), (5003, 1)]), ["The clock of n1 is 5s behind"]);
        assert_eq!(titles(&[(0, 0), (-700, 1)]), ["The clock of n2 is 700ms behind"]);
        assert_eq!(titles(&[(0, 0), (i64::MAX, 1), (i64::MIN, 1)]).len(), 2);
    }
}
