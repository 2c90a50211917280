//! `remex doctor`: prints the problems that a node finds in its cluster, and their fixes.

use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use remex_client::{Call, CheckResult, Client, Code, Diagnosis, Endpoint, Error, Finding, Node};

use super::mixed_clusters;
use super::status::mirror::MirrorStatus;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::width;
use crate::terminal::{shell, target};

/// Time in which an endpoint must show that it runs.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time limit of the diagnosis, if `--timeout` is not given. A node responds within 6 seconds.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Width of the descriptions.
const LINE_CHARS: usize = 78;
/// Maximum length of a text of a node.
const TEXT_MAX: usize = 4000;

/// Find problems, and print the commands that fix them
#[derive(Debug, Args)]
#[command(after_help = "\
Checks the quorum, the speed and the space of the disks, the clocks, the certificates, the versions,
the history, ports without TLS or users, and whatever refuses clients, on all members. One node must
respond, but the cluster needs no quorum. The command changes nothing, and takes up to 6 seconds.
With users, the checks of disk space, certificates and ports need the role root.

Exit code 8 if there is a finding, also if no endpoint responds, or if the endpoints belong to
different clusters.
Output formats: table (default on a terminal), json (default otherwise).

Examples:
  remex doctor
  remex doctor -e http://10.0.0.1:7480,http://10.0.0.2:7480
  remex doctor -o json | jq -r '.findings[].fix'")]
pub(crate) struct Doctor {}

impl Doctor {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let mut diagnosis = diagnose(globals).await?;
        for finding in &mut diagnosis.findings {
            finding.fix = for_this_cluster(&finding.fix, globals);
        }
        match format {
            Format::Json => output::json(&diagnosis)?,
            _ => output::write(shell::runnable(&describe(&diagnosis)).as_bytes())?,
        }
        if diagnosis.findings.is_empty() { Ok(()) } else { Err(Failure::silent(Exit::CheckFailed)) }
    }
}

/// Compares the clusters of all endpoints, and adds the result to the diagnosis of one node.
async fn diagnose(globals: &Globals) -> Result<Diagnosis, Failure> {
    let requester = Requester::open(globals)?;
    let contact = async |endpoint: Endpoint| {
        requester.look_up(&endpoint).await;
        // The other half of the time is for the diagnosis of an endpoint that responds.
        let timeout = (requester.time_left(Duration::MAX) / 2).min(CONTACT_TIMEOUT);
        let node = Client::for_node(endpoint.clone(), timeout).node().await;
        (endpoint, node)
    };
    let nodes = join_all(globals.endpoints()?.into_iter().map(contact)).await;
    let mixed = find_mixed_clusters(&nodes);
    let diagnosis = ask_one_node(&requester, nodes).await;
    let Some(mixed) = mixed else { return diagnosis };
    // The clusters have different users, so the refusal of a token must not hide this finding.
    let mut diagnosis = diagnosis.unwrap_or_default();
    let mut check = CheckResult::default();
    check.name.clone_from(&mixed.check);
    (check.expects, check.ok) = ("all endpoints belong to one cluster".into(), Some(false));
    diagnosis.checks.insert(0, check);
    diagnosis.findings.insert(0, mixed);
    Ok(diagnosis)
}

fn find_mixed_clusters(nodes: &[(Endpoint, Result<Node, Error>)]) -> Option<Finding> {
    let clusters = nodes
        .iter()
        .filter_map(|(endpoint, node)| Some((endpoint, node.as_ref().ok()?.cluster_id.as_deref())));
    let clusters = mixed_clusters::describe(clusters)?;
    let mut finding = Finding::default();
    (finding.code, finding.check) = ("different_clusters".to_owned(), "endpoints".to_owned());
    "critical".clone_into(&mut finding.severity);
    "The endpoints belong to different clusters".clone_into(&mut finding.title);
    finding.detail = format!(
        "Clients get different data from them: {clusters}. The other checks cover only one of \
         these clusters. Correct the list of endpoints. If a node has created a second cluster \
         after the loss of its data, export the keys that you need from it, move its data \
         directory aside, and let it join again. To repeat this check:"
    );
    "remex health".clone_into(&mut finding.fix);
    Some(finding)
}

/// Asks the first endpoint that runs, belongs to a cluster, and can make a diagnosis.
async fn ask_one_node(
    requester: &Requester<'_>,
    mut nodes: Vec<(Endpoint, Result<Node, Error>)>,
) -> Result<Diagnosis, Failure> {
    let globals = requester.globals;
    nodes.sort_by_key(|(_, node)| node.as_ref().map_or(2, |it| u8::from(it.cluster_id.is_none())));
    let (mut silent, mut refusal) = (Vec::new(), None);
    for (endpoint, node) in nodes {
        let response = match node {
            Ok(_) => {
                let call = Call::read("/v1/doctor");
                requester.elsewhere(endpoint.clone())?.send_within(&call, TIMEOUT).await
            }
            Err(error) => Err(error),
        };
        match response {
            Ok(response) => {
                let mut diagnosis = response.json()?;
                add_mirror_lag(&mut diagnosis, &requester.elsewhere(endpoint)?).await;
                return Ok(diagnosis);
            }
            Err(error) if is_silence(&error) => silent.push(no_response(&endpoint, &error)),
            Err(error) => refusal = refusal.or(Some(refused(&endpoint, error, globals))),
        }
    }
    let (mut connection, mut others) = (CheckResult::default(), CheckResult::default());
    (connection.name, connection.expects) = ("connection".into(), "a node responds".into());
    (others.name, others.expects) = ("cluster".into(), "a node finds no problem".into());
    (connection.ok, others.skipped) = (Some(false), vec!["no node responds".into()]);
    let mut diagnosis = Diagnosis::default();
    (diagnosis.findings, diagnosis.checks) = (silent, vec![connection, others]);
    refusal.map_or(Ok(diagnosis), Err)
}

/// Only a finding has the lag of a mirror, so a check without one gets it from the status.
async fn add_mirror_lag(diagnosis: &mut Diagnosis, requester: &Requester<'_>) {
    let Some(check) = diagnosis.checks.iter_mut().find(|it| it.name == "mirror") else { return };
    let response = requester.send_within(&Call::read("/v1/cluster"), CONTACT_TIMEOUT).await;
    if let Some(mirror) = response.ok().as_ref().and_then(MirrorStatus::read) {
        check.expects = format!("{}: {}", check.expects, mirror.describe_lag());
    }
}

fn is_silence(error: &Error) -> bool {
    let codes = [Code::UNREACHABLE, Code::CONNECTION_LOST, Code::TIMEOUT];
    error.status.is_none() && codes.contains(&error.code)
}

fn refused(endpoint: &Endpoint, error: Error, globals: &Globals) -> Failure {
    if error.code != "not_found" {
        return error.into();
    }
    Failure::new(Exit::Failure, format!("{endpoint} runs an earlier release, which has no checks"))
        .hint(format!("use -e with an upgraded node, or run: {}", globals.suggest("status")))
}

fn no_response(endpoint: &Endpoint, error: &Error) -> Finding {
    let step = match error.code == Code::UNREACHABLE {
        true if error.is_unresolved() => {
            "Check the host name and the name servers in /etc/resolv.conf, or use an IP address."
        }
        true => "Check the address, and start the node with its usual command.",
        false => {
            "The node may hang, or a firewall may drop the packets. Check its machine and log."
        }
    };
    let mut finding = Finding::default();
    (finding.code, finding.check) = ("no_response".to_owned(), "connection".to_owned());
    "critical".clone_into(&mut finding.severity);
    finding.title = match error.is_unresolved() {
        true => format!("The host name of {endpoint} cannot be resolved"),
        false => format!("No node responds at {endpoint}"),
    };
    finding.detail = format!(
        "The request has failed: {}. {step} Another member can also make the checks: add its URL \
         to -e. To wait until the node is ready:",
        error.problem.detail
    );
    finding.fix = format!("remex health --wait -e {}", shell::quoted(&endpoint.to_string()));
    finding
}

/// Adds the context, the endpoints and the files of this command line to a command that contacts the cluster.
fn for_this_cluster(fix: &str, globals: &Globals) -> String {
    let contacts_cluster = |command: &&str| {
        let name = command.split(' ').next().unwrap_or_default();
        [
            "auth", "backup", "cluster", "health", "import", "lease", "quota", "settings",
            "status", "top", "tree",
        ]
        .contains(&name)
            && !command.ends_with("--help")
    };
    match fix.strip_prefix("remex ").filter(contacts_cluster) {
        Some(command) if command.starts_with("health --wait -e ") => {
            format!("{fix}{}", globals.tls_arguments())
        }
        Some(command) => {
            let options =
                [("context", target::context()), ("token-file", globals.token_file.as_deref())];
            let option = |(name, value): (&str, Option<&str>)| {
                Some(format!(" --{name} {}", shell::quoted(value?)))
            };
            globals.suggest(command) + &options.into_iter().filter_map(option).collect::<String>()
        }
        None => fix.to_owned(),
    }
}

fn describe(Diagnosis { findings, checks, .. }: &Diagnosis) -> String {
    let row = |check: &CheckResult| {
        let (result, detail) = match check.ok {
            Some(false) => ("PROBLEM", summarize(check, findings)),
            Some(true) if check.skipped.is_empty() => ("ok", check.expects.clone()),
            Some(true) => ("partly ok", check.expects.clone()),
            None => ("not checked", check.skipped.join(", ")),
        };
        vec![check.name.clone(), result.to_owned(), detail]
    };
    let line = |text: &str| output::on_a_line(text, TEXT_MAX);
    let mut text = output::table(&["CHECK", "RESULT", "DETAIL"], checks.iter().map(row).collect());
    let mut reasons: Vec<&String> = checks.iter().flat_map(|check| &check.skipped).collect();
    reasons.sort();
    reasons.dedup();
    text.push_str(if reasons.is_empty() { "" } else { "\nNot checked:\n" });
    for reason in &reasons {
        let names = checks.iter().filter(|it| it.skipped.contains(reason)).map(|it| &*it.name);
        text.push_str(&wrap(&line(&format!(
            "{reason} ({})",
            names.collect::<Vec<_>>().join(", ")
        ))));
    }
    for Finding { severity, title, detail, fix, .. } in findings {
        let (head, fix) = (line(&format!("{severity}: {title}")), line(fix));
        text.push_str(&format!("\n{head}\n{}    {fix}\n", wrap(&line(detail))));
    }
    text + &match findings.len() {
        0 => "\nNo problem found.\n".to_owned(),
        1 => "\n1 problem found.\n".to_owned(),
        count => format!("\n{count} problems found.\n"),
    }
}

/// Returns the title of the first finding of a check, and the number of its other findings.
fn summarize(check: &CheckResult, findings: &[Finding]) -> String {
    let mut titles = findings.iter().filter(|it| it.check == check.name).map(|it| &*it.title);
    let first = titles.next().unwrap_or_default();
    match titles.count() {
        0 => first.to_owned(),
        others => format!("{first} (and {others} more)"),
    }
}

/// Breaks a text into indented lines. A command in backticks stays on one line.
fn wrap(text: &str) -> String {
    let columns = width::of_output().map_or(LINE_CHARS, |it| it.min(LINE_CHARS));
    let lines = width::fill(width::words(text, "`"), columns - 2);
    format!("  {}\n", lines.join("\n  "))
}
