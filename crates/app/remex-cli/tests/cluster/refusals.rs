//! Operators see whatever refuses clients, and users see when their command raises the cluster version.

use std::io::{Read, Write};
use std::net::TcpStream;

use remex_client::Finding;
use remex_model::{ClusterVersion, SupportedVersions};
use remex_testkit::cluster::{Cluster, Node, new_command};
use remex_testkit::wait;

use crate::cluster::doctor::{Doctor, run_fix};
use crate::cluster::users::User;
use crate::cluster::{binary, expect_success, prepare, put, run, run_on, start, wait_for_settings};

fn is_refusing(node: &Node, cause: &str) -> bool {
    node.metric("remex_refusing", &format!("cause=\"{cause}\"")).unwrap() == Some(1.0)
}

/// Checks the metric of the refusing node, and `remex doctor` and `remex status` through the asked node.
fn expect_visible(refusing: &Node, asked: &Node, cause: &str) -> Finding {
    wait::until(cause, || is_refusing(refusing, cause));
    let finding = Doctor::of(asked).find(cause);
    let line = format!("\n! {}; see: ", finding.title);
    wait::until(&line, || {
        run_on(asked, &["status", "-o", "table"]).stdout.matches(&line).count() == 1
    });
    finding
}

fn change_alarm(node: &Node, action: &str, alarm: &str) {
    let body = format!(r#"{{"action":"{action}","alarm":"{alarm}"}}"#);
    let reply = User(node, "").send(&format!("POST /v3/maintenance/alarm {body}"));
    assert_eq!(reply.status, 200, "{}", reply.text());
}

#[test]
fn alarms_and_the_refusals_of_one_follower_are_visible_through_the_leader() {
    let cluster = start(3);
    let leader = cluster.wait_leader().unwrap();
    let [leader, follower] = [leader, (leader + 1) % 3].map(|it| &cluster.nodes()[it]);
    wait_for_settings(follower);
    for (alarm, cause) in [("NOSPACE", "alarm_nospace"), ("CORRUPT", "alarm_corrupt")] {
        change_alarm(leader, "ACTIVATE", alarm);
        let finding = expect_visible(follower, leader, cause);
        assert_eq!(finding.severity, "critical");
        assert!(finding.fix.starts_with("etcdctl alarm disarm --endpoints http"), "{finding:?}");
        let table = run_on(leader, &["doctor", "-o", "table"]).stdout;
        let row = table.lines().find(|row| row.starts_with("clients")).unwrap();
        assert!(row.contains("PROBLEM") && row.ends_with(&finding.title), "{table}");
        change_alarm(leader, "DEACTIVATE", alarm);
    }

    let user = User(follower, "");
    expect_success(user.run("quota set closed --prefix app/ --rate 0", ""));
    wait::until("refused read", || user.send("GET /v1/kv/app/a").status == 429);
    let finding = expect_visible(follower, leader, "rate_limited");
    assert_eq!(finding.member.as_deref(), Some(follower.name()));
    assert!(run_fix(&finding, &cluster).contains("closed"));
    expect_success(user.run("quota remove closed", ""));
    Doctor::of(leader).wait(&[]);
}

#[test]
fn quota_is_visible_when_it_refuses_or_is_used_up_and_only_root_sees_its_name() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let user = User(node, "");
    expect_success(user.run("quota set payroll --prefix hr/ --bytes 5", ""));
    assert_eq!(user.send("PUT /v1/kv/hr/a too long").status, 507);
    assert!(expect_visible(node, node, "quota_exceeded").detail.contains("`hr/`"));
    expect_success(user.run("quota set payroll --prefix hr/ --keys 1 --leases 0", ""));
    wait::until("end of the finding", || !is_refusing(node, "quota_exceeded"));
    put(node, "hr/a", "1");
    assert!(expect_visible(node, node, "quota_exceeded").detail.contains("1 of 1 keys"));

    let root = user.auth("enable");
    let ada = User(node, &root).add_user("ada", "read");
    assert!(User(node, &root).send("GET /v1/doctor").text().contains("payroll"));
    for path in ["/v1/doctor", "/v1/cluster", "/metrics"] {
        let text = User(node, &ada).send(&format!("GET {path}")).text();
        assert!(text.contains("quota_exceeded") && !text.contains("payroll"), "{text}");
    }
}

/// The cause that a full table reports, and a request that adds the entry with the number `#`.
type Table = (&'static str, &'static str);

const ROLES: Table = ("auth_table_full", r#"POST /v1/auth/roles {"name":"r#x"}"#);
const QUOTAS: Table = ("quota_table_full", r#"PUT /v1/quotas/q# {"prefix":"p#/","keys":5}"#);
const SETTINGS: Table = ("settings_table_full", "PUT /v1/settings/history-age?prefix=#/ 1h");

#[test]
fn full_tables_of_quotas_and_settings_are_visible() {
    fill_tables([QUOTAS, SETTINGS]);
}

#[test]
#[ignore = "slow"]
fn full_tables_are_visible() {
    fill_tables([ROLES, QUOTAS, SETTINGS]);
}

fn fill_tables<const N: usize>(tables: [Table; N]) {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for (cause, request) in tables {
        assert!(!is_refusing(node, cause));
        let send = |number: usize| User(node, "").send(&request.replace('#', &number.to_string()));
        let refused = (0..=10_000).map(send).find(|reply| reply.status >= 400).unwrap();
        assert!(is_refusing(node, cause), "{}", refused.text());
    }
    for finding in Doctor::of(node).wait(&tables.map(|(cause, _)| cause)).findings {
        run_fix(&finding, &cluster);
    }
}

#[test]
#[ignore = "slow"]
fn full_table_of_erased_keys_is_visible_before_it_refuses_a_request() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let token = User(node, "").auth("enable");
    let root = User(node, &token);
    for number in 0..66 {
        let key = format!("{number}{}", "🔑".repeat(4000));
        let put = format!(r#"POST /v1/batch [{{"put":{{"key":"{key}","text":"v"}}}}]"#);
        for request in [&put, &put, &format!(r#"POST /v1/forget {{"key":"{key}"}}"#)] {
            let reply = root.send(request);
            assert_eq!(reply.status, 200, "{}", reply.text());
        }
    }
    wait::until("finding", || root.send("GET /v1/doctor").text().contains("forget_table_full"));
}

#[test]
fn tiny_limit_for_open_files_is_named() {
    for limit in 6..10 {
        let script = format!("ulimit -n {limit}; exec \"$0\" get a -e 127.0.0.1:1");
        let output = new_command("sh").args(["-c", &script]).arg(binary()).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains("ulimit -n"), "{output:?}");
    }
}

#[test]
fn exhausted_streams_and_connections_are_visible() {
    let mut cluster = prepare(1);
    cluster.node(0).start_after("ulimit -n 300").unwrap();
    cluster.wait_ready().unwrap();
    let node = &cluster.nodes()[0];
    let watches = (0..300).map(|_| User(node, "").watch());
    let watches: Vec<_> = watches.take_while(|(_, text)| text.contains("sync")).collect();
    expect_visible(node, node, "streams_full");
    drop(watches);

    // A connection is in use once the node has asked for the body. Before that, the next connection would replace it.
    let head = "PUT /v1/kv/a HTTP/1.1\r\nhost: localhost\r\nexpect: 100-continue\r\ncontent-length: 1\r\n\r\n";
    let mut busy = Vec::new();
    wait::until("refused connection", || {
        let (mut stream, mut status) = (TcpStream::connect(node.address()).unwrap(), [0; 12]);
        stream.write_all(head.as_bytes()).unwrap();
        stream.read_exact(&mut status).unwrap();
        busy.push(stream);
        status == *b"HTTP/1.1 429"
    });
    assert!(is_refusing(node, "connections_full"));
    Doctor::of(node).wait(&["connections_full", "streams_full"]);
}

#[test]
fn learner_is_visible_until_its_promotion_and_so_is_a_missing_leader() {
    let mut cluster = start(1);
    let added = cluster.add(&["--wait"]).unwrap();
    cluster.node(added).start().unwrap();
    cluster.node(added).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    let [voter, learner] = [0, added].map(|it| &cluster.nodes()[it]);
    let change = |line: String| expect_success(User(voter, "").run(&line, ""));
    change(format!("cluster add {} --learner", learner.peer_address()));
    wait::until("refused put", || {
        User(learner, "").send(r#"POST /v3/kv/put {"key":"YQ=="}"#).text().contains("for learner")
    });
    expect_visible(learner, voter, "learner");
    change(format!("cluster promote {}", learner.name()));
    put(learner, "a", "1");
    assert!(!is_refusing(learner, "learner"));
    cluster.node(0).kill().unwrap();
    wait::until("no_leader", || is_refusing(&cluster.nodes()[added], "no_leader"));
}

#[test]
fn missing_cluster_version_is_visible_until_all_members_support_it() {
    let mut cluster = start(3);
    wait_for_settings(&cluster.nodes()[0]);
    // After its restart, the first node does not know the release of the last one.
    for node in [2, 0] {
        cluster.node(node).kill().unwrap();
    }
    cluster.node(0).start().unwrap();
    cluster.node(0).wait_ready().unwrap();
    let increment = |node: &Node| User(node, "").send("PATCH /v1/kv/a?incr");
    let node = &cluster.nodes()[0];
    wait::until("refused patch", || increment(node).text().contains("needs cluster version"));
    assert!(is_refusing(node, "cluster_version"));
    wait::until("warning", || {
        run_on(node, &["status", "-o", "table"]).stdout.contains("need a higher cluster version")
    });
    cluster.node(2).start().unwrap();
    wait::until("patch", || increment(&cluster.nodes()[0]).status < 300);
    assert!(!is_refusing(&cluster.nodes()[0], "cluster_version"));
}

#[test]
fn waiting_node_reports_that_it_is_not_ready_and_the_guide_lists_all_causes() {
    let mut cluster = prepare(3);
    cluster.node(0).start().unwrap();
    cluster.node(0).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    let node = &cluster.nodes()[0];
    assert!(is_refusing(node, "not_ready"));
    let guide = include_str!("../../../../../docs/how-to/monitoring.md");
    for series in node.get("/metrics").unwrap().text().split("remex_refusing{cause=\"").skip(1) {
        let cause = series.split('"').next().unwrap();
        assert!(guide.contains(&format!("\n| `{cause}` |")), "{cause} is not documented");
    }
}

/// Commands that raise the cluster version, with that version. `FIRST` is a revision at which `count` exists.
const RAISING_COMMANDS: [(&str, u32); 4] = [
    ("incr count --quiet", 5),
    ("revert count --to FIRST --yes", 5),
    ("forget count --yes", 5),
    ("backup schedule --every 1h --to DIR/backups", 6),
];

/// Writes a key, and runs a command twice. Returns how many notes about the version each of the three steps has printed.
fn count_version_notes(cluster: &Cluster, command: &str, version: u32) -> [usize; 3] {
    let node = &cluster.nodes()[0];
    put(node, "count", "1");
    let first = node.get("/v1/kv/count?meta").unwrap().json().unwrap()["revision"].to_string();
    ["put count 2", command, command].map(|line| {
        let line =
            line.replace("FIRST", &first).replace("DIR", cluster.directory().to_str().unwrap());
        let output = User(node, "").run(&line, "");
        assert_eq!(output.code, Some(0), "{output:?}");
        output.stderr.matches(&format!("cluster version has risen to {version}, so")).count()
    })
}

/// Starts a new cluster with the data of a snapshot.
fn start_from(snapshot: &str) -> Cluster {
    let mut cluster = prepare(1);
    let node = cluster.node(0);
    let directory = node.data_directory().to_str().unwrap();
    expect_success(run(&[
        "snapshot",
        "restore",
        snapshot,
        "--name",
        "n1",
        "--data-dir",
        directory,
    ]));
    node.start().unwrap();
    node.wait_ready().unwrap();
    cluster
}

#[test]
fn only_the_command_that_ends_the_way_back_to_an_earlier_release_prints_a_note() {
    let of_first_release =
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/releases/e368541c/backup.snapshot");
    for (command, version) in RAISING_COMMANDS {
        let cluster = start_from(of_first_release);
        assert_eq!(count_version_notes(&cluster, command, version), [0, 1, 0], "{command}");
    }
}

#[test]
fn cluster_of_this_release_prints_no_note_about_downgrades_even_after_a_restore() {
    let created = start(3);
    let snapshot = created.directory().join("new.snapshot");
    let snapshot = snapshot.to_str().unwrap();
    expect_success(run_on(&created.nodes()[0], &["snapshot", "save", snapshot]));
    for cluster in [&created, &start_from(snapshot)] {
        for (command, version) in RAISING_COMMANDS {
            assert_eq!(count_version_notes(cluster, command, version), [0, 0, 0], "{command}");
        }
    }
}

#[test]
fn first_release_of_each_cluster_version_matches_the_guide() {
    let guide = include_str!("../../../../../docs/how-to/upgrade.md");
    for version in (1..=SupportedVersions::OWN.newest.0).map(ClusterVersion) {
        let row = format!("\n| {version} | {} |", version.first_release());
        assert!(guide.contains(&row), "no row {row}");
    }
}
