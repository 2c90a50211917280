//! `remex doctor` finds problems that the tests cause in real processes, and its commands fix them.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use remex_client::{Diagnosis, Finding};
use remex_testkit::cluster::{Cluster, Logs, Node, Process, new_command};
use remex_testkit::http::HttpClient;
use remex_testkit::shim::{Shim, SlowDisk};
use remex_testkit::wait;

use crate::cluster::events::Events;
use crate::cluster::tls::{remex, start_with};
use crate::cluster::users::User;
use crate::cluster::{
    binary, expect_success, prepare, put, run_on, start, wait_for_log_line, wait_for_settings,
};

/// `remex doctor` with its options.
pub(crate) struct Doctor(String);

impl Doctor {
    pub(crate) fn of(node: &Node) -> Self {
        Self(format!("-e http://{}", node.address()))
    }

    /// Waits until the findings have exactly these codes.
    pub(crate) fn wait(&self, codes: &[&str]) -> Diagnosis {
        wait::until(&format!("the findings {codes:?}"), || {
            let output = remex(&format!("doctor {}", self.0));
            let diagnosis = serde_json::from_str::<Diagnosis>(&output.stdout).ok();
            diagnosis
                .filter(|it| it.findings.iter().map(|it| &it.code).eq(codes))
                .inspect(|_| assert_eq!(output.code, Some(if codes.is_empty() { 0 } else { 8 })))
                .ok_or_else(|| format!("{output:?}"))
        })
    }

    /// Waits until there is only one finding, with this code.
    pub(crate) fn find(&self, code: &str) -> Finding {
        self.wait(&[code]).findings.remove(0)
    }
}

/// Returns a shell that runs a command as it was printed.
fn shell(command: &str, cluster: &Cluster) -> Command {
    let path = format!("{}:{}", binary().parent().unwrap().display(), env!("PATH"));
    let mut shell = new_command("sh");
    shell.args(["-c", &format!("exec {command}")]).env("PATH", path).stdin(Stdio::null());
    shell.current_dir(cluster.directory());
    shell
}

pub(crate) fn run_fix(finding: &Finding, cluster: &Cluster) -> String {
    let output = shell(&finding.fix, cluster).output().unwrap();
    assert!(output.status.success(), "{finding:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn restart(node: &mut Node, variables: Vec<(String, String)>) {
    node.kill().unwrap();
    node.set_variables(variables);
    node.start().unwrap();
}

#[test]
#[ignore = "slow"]
fn stopped_member_is_awaited_and_a_removed_one_is_replaced() {
    let mut cluster = start(3);
    let doctor = Doctor::of(&cluster.nodes()[0]);
    let healthy = doctor.wait(&[]);
    assert!(healthy.checks.iter().all(|it| it.ok == Some(true) && it.skipped.is_empty()));
    cluster.node(2).kill().unwrap();
    let diagnosis = doctor.wait(&["unreachable", "no_margin"]);
    assert_eq!(diagnosis.checks[1].skipped, ["n3 is down"]);
    cluster.node(2).start().unwrap();
    for finding in &diagnosis.findings {
        assert!(finding.fix.starts_with("remex health --wait -e "), "{finding:?}");
        run_fix(finding, &cluster);
    }
    doctor.wait(&[]);

    cluster.node(2).kill().unwrap();
    let down = doctor.wait(&["unreachable", "no_margin"]).findings.remove(0);
    cluster.wait_leader().unwrap();
    expect_success(run_on(&cluster.nodes()[0], &["cluster", "remove", "n3"]));
    assert!(down.detail.contains("`remex cluster remove n3`"), "{down:?}");
    let add = shell(&doctor.find("no_margin").fix, &cluster);
    let _added = Process::launch(add, &Logs::new(cluster.directory(), "added")).unwrap();
    doctor.wait(&[]);
}

#[test]
fn doctor_explains_a_lost_quorum_and_a_node_that_does_not_respond() {
    let mut cluster = start(3);
    (1..3).for_each(|node| cluster.node(node).kill().unwrap());
    let doctor = Doctor::of(&cluster.nodes()[0]);
    let lost = doctor.find("quorum_lost");
    assert!(lost.severity == "critical" && lost.detail.contains("Start n2 or n3"), "{lost:?}");
    assert!(lost.detail.contains("`remex cluster recover --help`"), "{lost:?}");
    let table = run_on(&cluster.nodes()[0], &["doctor", "-o", "table"]).stdout;
    for part in ["partly ok", "n2 is down (", "\ncritical: The cluster has lost", "1 problem found"]
    {
        assert!(table.contains(part), "no {part:?} in {table}");
    }
    assert!(table.contains("remex cluster recover --help`"), "{table}");
    let stopped = Doctor::of(&cluster.nodes()[1]);
    let silent = stopped.find("no_response");
    Doctor(format!("{},{}", stopped.0, cluster.nodes()[0].address())).find("quorum_lost");
    (1..3).for_each(|node| cluster.node(node).start().unwrap());
    run_fix(&lost, &cluster);
    run_fix(&silent, &cluster);
    stopped.wait(&[]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn slow_disk_and_shifted_clock_of_an_idle_member_are_found() {
    let (shim, mut cluster) = (Shim::build(), prepare(3));
    SlowDisk::attach_to(&shim, cluster.node(1), Duration::from_millis(30), "/log");
    cluster.node(2).set_variables(shim.shift_clock(-90));
    cluster.nodes_mut().iter_mut().for_each(|node| node.start().unwrap());
    // The node with the wrong clock makes the checks.
    let findings = Doctor::of(&cluster.nodes()[2]).wait(&["disk_slow", "clock_differs"]).findings;
    let titles = findings.iter().map(|finding| &finding.title);
    assert!(titles.eq(["The disk of n2 is slow", "The clock of n3 is 90s behind"]), "{findings:?}");
    assert!(!findings[0].fix.contains("remove"), "{findings:?}");
    (1..3).for_each(|node| restart(cluster.node(node), Vec::new()));
    Doctor::of(&cluster.nodes()[0]).wait(&[]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn hung_disk_is_found_although_nothing_waits_for_it() {
    let (shim, mut cluster) = (Shim::build(), prepare(1));
    let disk = SlowDisk::attach_to(&shim, cluster.node(0), Duration::ZERO, "/engine");
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    let doctor = Doctor::of(&cluster.nodes()[0]);
    disk.hang();
    assert!(doctor.find("disk_hangs").detail.starts_with("A test write has waited"));
    disk.resume();
    doctor.wait(&[]);
}

#[test]
#[ignore = "slow"]
fn leader_whose_disk_hangs_streams_the_next_leader() {
    let (shim, mut cluster) = (Shim::build(), prepare(3));
    let nodes = cluster.nodes_mut().iter_mut();
    let disks: Vec<_> = nodes.map(|node| SlowDisk::attach(&shim, node, Duration::ZERO)).collect();
    cluster.nodes_mut().iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready().unwrap();
    let first = cluster.wait_leader().unwrap();
    let node = &cluster.nodes()[first];
    let (token, file) = (User(node, "").auth("enable"), cluster.directory().join("token"));
    std::fs::write(&file, &token).unwrap();
    disks[first].hang();
    // The write blocks the thread that writes the log, and may get no response.
    let authorization = format!("Bearer {token}");
    let mut impatient = HttpClient::new(node.address(), Duration::from_secs(5));
    drop(impatient.request("PUT", "/v1/kv/a", &[("authorization", &authorization)], b"1"));
    let mut events = Events::open(&[node], Some(&token));
    events.cluster(|it| it.members.iter().any(|it| it.state == "leader" && it.name != node.name()));
    events.sample(|sample| sample.members.len() == 3);
    let doctor = Doctor(format!("{} --token-file {}", Doctor::of(node).0, file.display()));
    let hangs = doctor.wait(&["disk_hangs", "no_margin"]).findings.remove(0);
    assert!(hangs.detail.contains("Replace the member only if"), "{hangs:?}");
    assert_eq!(hangs.fix, "sudo dmesg | tail -n 30");
    events.findings(&["disk_hangs", "no_margin"]);
    disks[first].resume();
    events.findings(&[]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn expiring_certificates_are_found_until_they_are_replaced() {
    let (shim, mut cluster) = (Shim::build(), prepare(1));
    let dir = cluster.directory().join("certs").display().to_string();
    let mut init = shell("remex cert init certs --node n1=127.0.0.1", &cluster);
    assert!(init.envs(shim.shift_clock(-3630 * 86_400)).output().unwrap().status.success());
    expect_success(remex(&format!("cert issue {dir} --node n1 --ttl 60h")));
    start_with(cluster.node(0), &format!("--tls {dir}"));
    let doctor =
        Doctor(format!("-e https://{} --cacert {dir}/ca.crt", cluster.nodes()[0].address()));
    let findings = doctor.wait(&["certificate_expires", "ca_expires"]).findings;
    assert_eq!(findings[0].title, "The certificate of n1 expires in 2 days");
    assert_eq!([&findings[0].severity, &findings[1].severity], ["critical", "warning"]);
    run_fix(&findings[1], &cluster);
    run_fix(&findings[0], &cluster);
    doctor.wait(&[]);
}

#[test]
fn history_is_short_only_while_another_limit_than_its_age_ends_it() {
    let cluster = start(1);
    let (node, doctor) = (&cluster.nodes()[0], Doctor::of(&cluster.nodes()[0]));
    wait_for_settings(node);
    let settings = |words: &[&str]| expect_success(run_on(node, &[&["settings"], words].concat()));
    settings(&["history-age", "1h", "--prefix", "it's/"]);
    for (limit, cause) in [
        (&["history-bytes", "16KiB"][..], "16.0 KiB of history-bytes"),
        (
            &["history-revisions", "5", "--prefix", "it's/"],
            "instead of 1h, because history-revisions",
        ),
    ] {
        settings(limit);
        (0..10).for_each(|_| put(node, "it's/a", &"v".repeat(4000)));
        let short = doctor.find("history_short");
        assert!(short.detail.contains(cause), "{short:?}");
        run_fix(&short, &cluster);
        doctor.wait(&[]);
    }
}

#[test]
fn fix_names_the_context_and_the_token_file() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    expect_success(run_on(node, &["settings", "history-revisions", "2"]));
    (0..10).for_each(|_| put(node, "a", "1"));
    Doctor::of(node).find("history_short");
    std::fs::write(cluster.directory().join("token"), User(node, "").auth("enable")).unwrap();
    let run = |line: &str| {
        shell(line, &cluster).env("XDG_CONFIG_HOME", cluster.directory()).output().unwrap()
    };
    assert!(run(&format!("remex context add prod {}", Doctor::of(node).0)).status.success());
    let output = run("remex doctor --context prod --token-file token");
    let fix = serde_json::from_slice::<Diagnosis>(&output.stdout).unwrap().findings.remove(0).fix;
    assert!(fix.ends_with("--context prod --token-file token"), "{fix}");
    assert!(run(&fix).status.success(), "{fix}");
}

#[test]
#[ignore = "needs a network interface"]
fn port_beyond_loopback_needs_tls_and_users() {
    let mut cluster = prepare(1);
    let node = cluster.node(0);
    let address = (crate::dialects::own_ip(), node.address().port()).into();
    node.move_to((address, node.peer_address()));
    start_with(node, "");
    wait_for_log_line(&[&*node], &["WARN", "without TLS"]);
    let findings = Doctor::of(node).wait(&["no_tls", "no_users"]).findings;
    run_fix(&findings[0], &cluster);

    let dir = cluster.directory().join("remex-tls").display().to_string();
    start_with(cluster.node(0), &format!("--tls {dir}"));
    wait_for_log_line(&[&cluster.nodes()[0]], &["WARN", "without credentials"]);
    let doctor = Doctor(format!("-e https://{address} --cacert {dir}/ca.crt"));
    let token = cluster.directory().join("token");
    std::fs::write(&token, run_fix(&doctor.find("no_users"), &cluster)).unwrap();
    Doctor(format!("{} --token-file {}", doctor.0, token.display())).wait(&[]);
}

#[test]
#[ignore = "needs another build of Remex in REMEX_PREVIOUS; run it with: cargo xtask upgrade COMMIT"]
fn upgrade_and_downgrade_show_as_mixed_versions() {
    let previous = PathBuf::from(std::env::var_os("REMEX_PREVIOUS").unwrap());
    let mut cluster = prepare(3);
    (1..3).for_each(|node| cluster.node(node).set_binary(&previous));
    cluster.nodes_mut().iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready().unwrap();
    let log = |cluster: &Cluster| cluster.nodes()[2].logs().stderr().unwrap();
    let (doctor, before) = (Doctor::of(&cluster.nodes()[0]), log(&cluster).len());
    let diagnosis = doctor.wait(&["mixed_versions"; 2]);
    assert_eq!(diagnosis.findings[0].title, "n2 runs an earlier release");
    // Releases without `remex doctor` send no reports, so their members cannot be checked.
    let has_reports = cluster.nodes()[1].get("/v1/doctor").unwrap().status != 404;
    assert_eq!(diagnosis.checks[1].skipped.len(), if has_reports { 0 } else { 2 }, "{diagnosis:?}");
    assert!(!log(&cluster)[before..].contains("refused"), "{}", log(&cluster));
    for (node, finding) in (1..3).zip(&diagnosis.findings) {
        cluster.node(node).set_binary(binary());
        restart(cluster.node(node), Vec::new());
        run_fix(finding, &cluster);
    }
    doctor.wait(&[]);
}
