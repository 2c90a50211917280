//! Wall clocks that step, or that differ between members.

use std::time::Duration;

use remex_testkit::cluster::Node;
use remex_testkit::shim::Shim;
use remex_testkit::wait;

use crate::cluster::backups::{backup, stored_jobs, wait_for_state};
use crate::cluster::users::User;
use crate::cluster::{expect_success, prepare, put, text_at, wait_for_settings};

fn is_accepted(node: &Node, token: &str) -> bool {
    User(node, token).send("GET /v1/backups").status == 200
}

fn check_step(seconds: &str) {
    let (shim, mut cluster) = (Shim::build(), prepare(1));
    let [link, folder] = ["step", "backups"].map(|name| cluster.directory().join(name));
    cluster.node(0).set_variables(shim.step_clock(&link));
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    let node = &cluster.nodes()[0];
    wait_for_settings(node);
    expect_success(backup(node, &format!("schedule --to {} --every 1h", folder.display())));
    wait_for_state(node, "ok");
    let start_time = || node.metric("process_start_time_seconds", "").unwrap();
    let started = start_time();

    std::os::unix::fs::symlink(seconds, link).unwrap();
    // The leader looks for a due backup twice a second.
    std::thread::sleep(Duration::from_secs(2));
    assert!(matches!(stored_jobs(&folder)[..], [1] | [1, 2]), "{:?}", stored_jobs(&folder));
    assert_eq!(start_time(), started);
    let root = User(node, "").auth("enable");
    // One token may expire at the moment at which the log follows the step.
    let new_token = || User(node, &root).auth("token create root --ttl 10m");
    assert!((0..2).any(|_| is_accepted(node, &new_token())));
}

#[test]
fn step_forward_causes_no_burst_of_backups_and_new_tokens_work() {
    check_step("7200");
}

#[test]
#[ignore = "slow"]
fn step_back_causes_no_burst_of_backups_and_new_tokens_work() {
    check_step("-7200");
}

#[test]
#[ignore = "slow"]
fn members_decide_by_the_clock_of_each_leader() {
    let (shim, mut cluster) = (Shim::build(), prepare(2));
    cluster.node(1).set_variables(shim.shift_clock(7200));
    cluster.nodes_mut().iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready().unwrap();
    let (nodes, folder) = (cluster.nodes(), cluster.directory().join("backups"));
    wait_for_settings(&nodes[0]);
    put(&nodes[0], "key", "old");
    expect_success(backup(&nodes[0], &format!("schedule --to {}", folder.display())));
    let root = User(&nodes[0], "").auth("enable");
    for (leader, follower) in [(&nodes[0], &nodes[1]), (&nodes[1], &nodes[0])] {
        let admin = User(follower, &root);
        expect_success(admin.run(&format!("cluster transfer {}", leader.name()), ""));
        assert!(is_accepted(follower, &admin.auth("token create root --ttl 10m")));
        let short = admin.auth("token create root --ttl 1s");
        wait::until("the expiry of a token", || !is_accepted(follower, &short));
        wait::until("a backup in time", || {
            text_at(&admin.send("GET /v1/backups"), "/schedule/state") == "ok"
        });
        let path = format!("/v1/kv/{}", leader.name());
        admin.send(&format!("PUT {path} new"));
        let status_at = |age: &str| admin.send(&format!("GET {path}?at={age}")).status;
        assert_eq!(status_at("10m"), 404);
        wait::until("the age of the key", || status_at("100ms") == 200);
    }
    let jobs = stored_jobs(&folder);
    assert!(jobs.len() <= 3, "each change of the leader causes at most one backup: {jobs:?}");
}

#[test]
fn leader_far_ahead_of_the_majority_keeps_audit_records_and_tokens() {
    let (shim, mut cluster) = (Shim::build(), prepare(3));
    cluster.node(2).set_variables(shim.shift_clock(400 * 86_400));
    cluster.nodes_mut().iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready().unwrap();
    wait_for_settings(&cluster.nodes()[0]);
    let lead = |node: &Node, token: &str| {
        expect_success(User(node, token).run(&format!("cluster transfer {}", node.name()), ""));
    };
    // A member has received the clock of each leader that it has followed.
    for leader in &cluster.nodes()[..2] {
        lead(leader, "");
        put(&cluster.nodes()[2], "key", "value");
    }
    let root = User(&cluster.nodes()[1], "").auth("enable");
    lead(&cluster.nodes()[2], &root);
    cluster.node(0).kill().unwrap();
    for node in &cluster.nodes()[1..] {
        assert!(is_accepted(node, &User(node, &root).auth("token create root --ttl 10m")));
        let records = User(node, &root).send("GET /v1/audit").text();
        assert!(records.contains("auth.enable"), "{records}");
    }
}

#[test]
fn doctor_reports_a_leap_until_it_is_undone() {
    let (shim, mut cluster) = (Shim::build(), prepare(1));
    let link = cluster.directory().join("step");
    cluster.node(0).set_variables(shim.step_clock(&link));
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
    let findings = || cluster.nodes()[0].get("/v1/doctor").unwrap().text();
    std::os::unix::fs::symlink((400 * 86_400).to_string(), &link).unwrap();
    wait::until("the finding", || findings().contains("has jumped 400 days ahead"));
    std::fs::remove_file(link).unwrap();
    wait::until("the end of the finding", || !findings().contains("clock_jumped"));
}
