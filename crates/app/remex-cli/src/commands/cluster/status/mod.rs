//! `remex status`: shows the leader, the members, and how many more voters may fail.

mod cause;
mod expiry;
pub(super) mod mirror;
mod placement;
mod warnings;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use remex_client::{Call, Cluster, Endpoint, Error, Member, Quorum, Response};
use remex_model::QuorumView;

pub(crate) use self::cause::Cause;
use self::mirror::MirrorStatus;
use super::backup;
use super::membership::{Commits, ago, read_commits, table};
use crate::options::Globals;
use crate::requester::{Requester, request_timeout};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Maximum length of a description or a hint of a node.
const TEXT_MAX: usize = 1000;

/// Time limit of the requests to other nodes. They only add details to the response of the first node.
const FURTHER_TIMEOUT: Duration = Duration::from_secs(2);

/// Show the leader, the members, and how many more may fail
#[derive(Debug, Args)]
#[command(after_help = "\
Asks the endpoint and then all members: the leader knows their lag, and each member knows whether it
refuses clients. Lines that start with ! name a problem and a command that helps.

Exit code 6 if no endpoint responds, 8 if the cluster has no leader or no quorum.
Output formats: table (default on a terminal), json (default otherwise, the object of the API).

Examples:
  remex status
  remex status -e http://127.0.0.1:7490
  remex status -o json | jq .quorum")]
pub(crate) struct Status {}

impl Status {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let requester = Requester::open(globals)?;
        let (mut cluster, mut response) = request(&requester, request_timeout()).await?;
        // A node that was removed or waits for an invitation knows no cluster. Then the other endpoints are queried.
        let mut others = globals.endpoints()?;
        others.retain(|endpoint| endpoint.to_string() != response.endpoint);
        for endpoint in others.into_iter().filter(|_| cluster.id.is_none()) {
            let other = requester.elsewhere(endpoint)?;
            if let Ok((known, from)) = request(&other, FURTHER_TIMEOUT).await
                && known.id.is_some()
            {
                (cluster, response) = (known, from);
                break;
            }
        }
        let first = response.clone();
        if let Some(answer) = find_leader(&cluster, &requester).await {
            (cluster, response) = answer;
        }
        let leader = cluster.members.iter().find(|member| member.leader);
        let leader = leader.filter(|leader| leader.client_url != response.endpoint);
        if let Some(Ok(leader)) = leader.map(|leader| leader.client_url.parse::<Endpoint>()) {
            match request(&requester.elsewhere(leader)?, FURTHER_TIMEOUT).await {
                // A node that has just lost its data belongs to no cluster, so its response is ignored.
                Ok((known, _)) if known.id != cluster.id => {}
                Ok(answer) => (cluster, response) = answer,
                Err(error) => globals.note(&format!(
                    "the leader does not respond, so the lag of the members is unknown: {}",
                    error.problem.detail
                )),
            }
        }
        let cause = Cause::find(&cluster, &response, &requester).await;
        let mut warnings = warnings::collect(&cluster, &first, &requester).await;
        let (backups, backup_problem) = backup::status::describe(&response, &requester).await;
        warnings.extend(backup_problem);
        let mirror = MirrorStatus::read(&response);
        warnings.extend(mirror.iter().flat_map(|mirror| mirror.problems(globals)));
        if format == Format::Json {
            warnings.iter().for_each(|line| globals.note(line));
            output::document(&response.body)?;
        } else {
            let commits = read_commits(&response);
            let backups = backups.map(|text| ("backups", text));
            let more = backups.into_iter().chain(mirror.map(|it| ("mirror", it.describe())));
            let more = more.chain(placement::fields(&response));
            let mut text =
                describe(&cluster, &commits, &cause, &response.endpoint, more.collect(), globals);
            text.extend(warnings.iter().map(|line| format!("! {line}\n")));
            output::write(shell::runnable(&text).as_bytes())?;
        }
        check(&cluster, &cause, globals)
    }
}

async fn request(
    requester: &Requester<'_>,
    timeout: Duration,
) -> Result<(Cluster, Response), Error> {
    let response = requester.send_within(&Call::read("/v1/cluster"), timeout).await?;
    Ok((response.json()?, response))
}

/// Gets the leader from the members, if the responding node knows none although it has not lost the quorum. A node
/// whose disk hangs, or that repairs its data, does not learn the result of an election.
async fn find_leader(cluster: &Cluster, requester: &Requester<'_>) -> Option<(Cluster, Response)> {
    let is_lost = cluster.quorum.voters > 0 && quorum(cluster).is_lost();
    if cluster.id.is_none() || cluster.leader.is_some() || is_lost {
        return None;
    }
    let ask = async |member: &Member| {
        let other = requester.elsewhere(member.client_url.parse().ok()?).ok()?;
        request(&other, FURTHER_TIMEOUT).await.ok()
    };
    let mut answers = join_all(cluster.members.iter().map(ask)).await.into_iter().flatten();
    answers.find(|(known, _)| known.id == cluster.id && known.leader.is_some())
}

/// Returns an error if the cluster cannot accept writes.
pub(crate) fn check(cluster: &Cluster, cause: &Cause, globals: &Globals) -> Result<(), Failure> {
    let failed = |why: String| Failure::new(Exit::CheckFailed, why);
    if cluster.id.is_none() {
        let hint = cause
            .waits_for
            .as_deref()
            .unwrap_or("add the node to a cluster; see: remex cluster add --help");
        return Err(failed("the node belongs to no cluster yet".to_owned()).hint(hint));
    }
    if let Some((detail, hint)) = cause.not_ready() {
        return Err(failed(detail).hint(hint));
    }
    let quorum = quorum(cluster);
    let state = quorum.describe_voters(has_stuck_voter(cluster, cause));
    if quorum.is_lost() {
        let running = cause.problems.iter().filter(|problem| problem.is_of_running_member());
        let causes = running.map(|it| format!("; {}", output::on_a_line(&it.detail, TEXT_MAX)));
        let causes: String = causes.collect();
        return Err(failed(format!("quorum lost: {state}, {} needed{causes}", quorum.needed))
            .hint(restore_quorum(cause)));
    }
    if cluster.leader.is_none() {
        return Err(failed(format!("no leader: {state}, an election is in progress"))
            .hint(format!("wait for a leader: {}", globals.suggest("health --wait"))));
    }
    Ok(())
}

/// Returns the steps that restore the quorum. Without a quorum, the membership cannot change.
fn restore_quorum(cause: &Cause) -> String {
    let general =
        "start the stopped voters; if they are lost permanently: remex cluster recover --help";
    output::on_a_line(cause.problem(None).map_or(general, |problem| &problem.hint), TEXT_MAX)
}

fn describe(
    cluster: &Cluster,
    commits: &Commits,
    cause: &Cause,
    endpoint: &str,
    more_fields: Vec<(&'static str, String)>,
    globals: &Globals,
) -> String {
    let leader = cluster.members.iter().find(|member| member.leader);
    let fields = [
        ("cluster", cluster.id.clone().unwrap_or_else(|| "none".to_owned())),
        ("leader", leader.map_or("none".to_owned(), |leader| leader.name.clone())),
        ("version", cluster.cluster_version.to_string()),
        ("term", cluster.term.to_string()),
        ("quorum", margin(cluster, cause)),
        ("seen by", endpoint.to_owned()),
    ];
    let tls = cluster.certificate.as_ref().map(|it| ("tls", expiry::describe(it)));
    let mut text = output::fields(fields.into_iter().chain(tls).chain(more_fields));
    text.push('\n');
    text.push_str(&table(&cluster.members, commits));
    let problems = problems(cluster, cause, globals);
    if !problems.is_empty() {
        text.push('\n');
        problems.iter().for_each(|problem| text.push_str(&format!("! {problem}\n")));
    }
    text
}

/// Returns one line per problem, with a command that helps.
fn problems(cluster: &Cluster, cause: &Cause, globals: &Globals) -> Vec<String> {
    if cluster.id.is_none() {
        let address =
            cluster.members.first().map_or("HOST:PORT", |node| node.peer_address.as_str());
        let step = cause.waits_for.clone().unwrap_or_else(|| {
            let address = output::on_a_line(address, 80);
            format!("add it with remex cluster add {address} -e URL_OF_A_MEMBER")
        });
        return vec![format!("this node belongs to no cluster yet: {step}")];
    }
    if let Some((detail, hint)) = cause.not_ready() {
        return vec![format!("{detail}: {hint}")];
    }
    let mut lines = Vec::new();
    if quorum(cluster).is_lost() {
        lines.push(format!("no writes are possible: {}", restore_quorum(cause)));
    } else if cluster.leader.is_none() {
        let wait = globals.suggest("health --wait");
        lines.push(format!("no leader: an election is in progress; to wait for a leader: {wait}"));
    }
    if cluster.changing {
        lines.push("a membership change is in progress; further changes must wait".to_owned());
    }
    if cause.problems.is_empty() && cluster.quorum.reachable < cluster.quorum.voters {
        lines.push("the node does not name the voters that fail: compare LAST CONTACT".to_owned());
    }
    lines.extend(
        cluster.members.iter().filter_map(|it| member_problem(it, cluster, cause, globals)),
    );
    let versions: BTreeSet<&str> =
        cluster.members.iter().filter_map(|member| member.version.as_deref()).collect();
    if versions.len() > 1 {
        let versions: Vec<&str> = versions.into_iter().collect();
        lines.push(format!("the members run different versions: {}", versions.join(", ")));
    }
    lines
}

/// Returns the line for a member for which the node reports a problem.
fn member_problem(
    member: &Member,
    cluster: &Cluster,
    cause: &Cause,
    globals: &Globals,
) -> Option<String> {
    let problem = cause.problem(Some(&member.id))?;
    if problem.is_of_running_member() {
        return Some(output::on_a_line(&format!("{}: {}", problem.detail, problem.hint), TEXT_MAX));
    }
    let name = output::on_a_line(&member.name, 80);
    let silence = match member.last_contact_ms {
        None if member.pending => "has not started yet".to_owned(),
        None => "has never responded".to_owned(),
        Some(ms) => format!("cannot be reached, and last responded {}", ago(ms)),
    };
    // Without a quorum, no member can be removed.
    if quorum(cluster).is_lost() {
        return Some(format!("{name} {silence}; start it"));
    }
    let is_unique = cluster.members.iter().filter(|it| it.name == member.name).count() == 1;
    let id = if is_unique { &name } else { &member.id };
    let remove = globals.suggest(&format!("cluster remove {id}"));
    Some(format!("{name} {silence}; start it, or if it is lost permanently: {remove}"))
}

/// Returns the quorum as the node has counted it.
pub(super) fn quorum(cluster: &Cluster) -> QuorumView {
    let Quorum { voters, reachable, needed } = cluster.quorum;
    QuorumView { voters, reachable, needed }
}

/// Returns whether a voter runs but takes no log entries.
fn has_stuck_voter(cluster: &Cluster, cause: &Cause) -> bool {
    let mut voters = cluster.members.iter().filter(|member| member.role == "voter");
    voters.any(|member| {
        cause.problem(Some(&member.id)).is_some_and(cause::Problem::is_of_running_member)
    })
}

/// Describes how many more voters may fail.
fn margin(cluster: &Cluster, cause: &Cause) -> String {
    if cluster.id.is_none() {
        return "none".to_owned();
    }
    if cause.not_ready().is_some() {
        return "unknown".to_owned();
    }
    quorum(cluster).describe_margin(has_stuck_voter(cluster, cause))
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;

    fn cluster(voters: usize, reachable: usize) -> Cluster {
        let needed = voters / 2 + 1;
        serde_json::from_value(serde_json::json!({
            "id": "c1", "term": 7, "leader": "a1",
            "quorum": {"voters": voters, "reachable": reachable, "needed": needed, "margin": null},
            "members": [
                {"id": "a1", "name": "n1", "role": "voter", "leader": true,
                 "client_url": "http://h:1", "peer_address": "h:2", "version": "0.1.0",
                 "match_index": 90, "lag": 0, "last_contact_ms": 0},
                {"id": "a2", "name": "n2", "role": "learner", "leader": false, "client_url": "",
                 "peer_address": "h:4", "version": null, "match_index": 80, "lag": 10,
                 "last_contact_ms": null},
            ],
        }))
        .unwrap()
    }

    /// Returns a report in which n2 has this problem.
    fn reported(code: &str) -> Cause {
        let problem =
            serde_json::json!({"member": "a2", "code": code, "detail": "cause", "hint": "remedy"});
        Cause { problems: vec![serde_json::from_value(problem).unwrap()], waits_for: None }
    }

    fn globals(options: &[&str]) -> Globals {
        let command = Globals::augment_args(clap::Command::new("remex").no_binary_name(true));
        Globals::from_arg_matches(&command.get_matches_from(options)).unwrap()
    }

    #[test]
    fn suggested_commands_use_the_same_endpoint() {
        let globals = globals(&["-e", "http://10.0.0.1:7480"]);
        let leaderless = Cluster { leader: None, ..cluster(3, 3) };
        let text = problems(&leaderless, &reported("unreachable"), &globals).join("\n");
        for command in ["remex health --wait", "remex cluster remove n2"] {
            assert!(text.contains(&format!("{command} -e http://10.0.0.1:7480")), "{text}");
        }
        let hint = check(&leaderless, &Cause::default(), &globals).unwrap_err().hint.unwrap();
        assert!(hint.ends_with("remex health --wait -e http://10.0.0.1:7480"), "{hint}");
    }

    #[test]
    fn margin_tells_how_many_voters_may_fail() {
        let margin = |cluster: &Cluster| margin(cluster, &Cause::default());
        assert_eq!(margin(&cluster(3, 3)), "3 of 3 voters reachable; can lose 1 more");
        assert_eq!(margin(&cluster(3, 2)), "2 of 3 voters reachable; can lose none");
        assert_eq!(margin(&cluster(3, 1)), "LOST: 1 of 3 voters reachable, 2 needed");
        assert_eq!(margin(&cluster(5, 5)), "5 of 5 voters reachable; can lose 2 more");
        assert!(margin(&cluster(1, 1)).ends_with("a single node: can lose none"));
    }

    #[test]
    fn check_fails_without_quorum_or_leader() {
        assert_eq!(check(&cluster(3, 2), &Cause::default(), &globals(&[])), Ok(()));
        assert_eq!(
            check(&cluster(3, 1), &Cause::default(), &globals(&[])).unwrap_err().exit,
            Exit::CheckFailed
        );
        let leaderless = Cluster { leader: None, ..cluster(3, 3) };
        assert_eq!(
            check(&leaderless, &Cause::default(), &globals(&[])).unwrap_err().exit,
            Exit::CheckFailed
        );
    }

    #[test]
    fn only_the_node_decides_which_members_have_problems() {
        let mut cluster = cluster(3, 3);
        (cluster.members[1].last_contact_ms, cluster.members[1].lag) =
            (Some(180_000), Some(99_999));
        assert_eq!(problems(&cluster, &Cause::default(), &globals(&[])), [""; 0]);
        assert_eq!(problems(&cluster, &reported("lagging"), &globals(&[])), ["cause: remedy"]);
        cluster.quorum.reachable = 2;
        let lines = problems(&cluster, &Cause::default(), &globals(&[]));
        assert!(lines[0].contains("does not name the voters"), "{lines:?}");
    }

    #[test]
    fn problems_name_members_and_commands() {
        let (mut cluster, cause) = (cluster(3, 3), reported("unreachable"));
        cluster.members[1].pending = true;
        let text = problems(&cluster, &cause, &globals(&[])).join("\n");
        assert!(text.starts_with("n2 has not started yet; start it"), "{text}");

        cluster.changing = true;
        cluster.members[1].last_contact_ms = Some(180_000);
        cluster.members[1].version = Some("0.2.0".to_owned());
        let text = problems(&cluster, &cause, &globals(&[])).join("\n");
        for part in [
            "change is in progress",
            "last responded 3 min ago",
            "remex cluster remove n2",
            "0.1.0, 0.2.0",
        ] {
            assert!(text.contains(part), "no {part:?} in {text}");
        }
        cluster.quorum.reachable = 1;
        let text = problems(&cluster, &cause, &globals(&[])).join("\n");
        assert!(text.contains("remex cluster recover"), "{text}");
        assert!(!text.contains("remex cluster remove"), "impossible without a quorum: {text}");
    }

    #[test]
    fn node_without_cluster_is_neither_started_nor_removed() {
        let mut cluster = cluster(0, 0);
        cluster.id = None;
        cluster.leader = None;
        cluster.members.remove(0);
        let text = describe(
            &cluster,
            &Commits::new(),
            &Cause::default(),
            "http://h:3",
            Vec::new(),
            &globals(&[]),
        );
        assert!(text.contains("quorum   none\n"), "{text}");
        assert!(text.contains("\n! this node belongs to no cluster yet: add it"), "{text}");
        assert!(text.contains("remex cluster add h:4 -e URL"), "{text}");
        assert!(!text.contains("has never responded"), "{text}");
        let failure = check(&cluster, &Cause::default(), &globals(&[])).unwrap_err();
        assert_eq!(
            (failure.exit, failure.message.as_str()),
            (Exit::CheckFailed, "the node belongs to no cluster yet")
        );
    }

    #[test]
    fn describe_shows_leader_members_and_problems() {
        let text = describe(
            &cluster(3, 3),
            &Commits::new(),
            &reported("unreachable"),
            "http://h:1",
            Vec::new(),
            &globals(&[]),
        );
        assert!(text.contains("leader   n1\n"), "{text}");
        assert!(text.contains("n2      a2  learner  -"), "{text}");
        assert!(
            text.ends_with(
                "! n2 has never responded; start it, or if it is lost permanently: \
            remex cluster remove n2\n"
            ),
            "{text}"
        );
    }

    #[test]
    fn node_without_cluster_shows_what_it_waits_for() {
        let mut cluster = cluster(0, 0);
        cluster.id = None;
        let waits_for = Some("start the nodes at h:5".to_owned());
        let cause = Cause { waits_for, ..Cause::default() };
        let want = ["this node belongs to no cluster yet: start the nodes at h:5"];
        assert_eq!(problems(&cluster, &cause, &globals(&[])), want);
        let failure = check(&cluster, &cause, &globals(&[])).unwrap_err();
        assert_eq!(failure.hint.as_deref(), Some("start the nodes at h:5"));
    }
}
