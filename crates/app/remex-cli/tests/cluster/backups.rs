//! Backups in a directory: the schedule, retention, failures, and restores of a moment.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use remex_testkit::cluster::{Cluster, Node};
use remex_testkit::wait;
use serde_json::Value;

use crate::cluster::users::User;
use crate::cluster::{
    CommandOutput, expect_success, get, put, run, run_on, rust_client, start, wait_for_settings,
};

/// Runs `remex backup` with the words of a line.
pub(super) fn backup(node: &Node, line: &str) -> CommandOutput {
    run_on(node, &format!("backup {line}").split(' ').collect::<Vec<_>>())
}

fn offline(line: &str) -> CommandOutput {
    run(&format!("backup {line} -e 127.0.0.1:1").split(' ').collect::<Vec<_>>())
}

pub(super) fn expect_failure(output: CommandOutput, code: i32, part: &str) {
    assert!(output.code == Some(code) && output.stderr.contains(part), "{output:?}");
}

/// Returns the body of `GET /v1/backups`, or null without a leader.
pub(super) fn state(node: &Node) -> Value {
    node.get("/v1/backups").ok().and_then(|reply| reply.json().ok()).unwrap_or_default()
}

pub(super) fn wait_for_state(node: &Node, wanted: &str) {
    wait::until(wanted, || state(node)["schedule"]["state"] == wanted);
}

pub(super) fn gauge(node: &Node, name: &str) -> f64 {
    node.metric(&format!("remex_backup_{name}"), "").unwrap().unwrap()
}

fn files(folder: &Path) -> Vec<String> {
    let names = fs::read_dir(folder).unwrap().map(|it| it.unwrap().file_name());
    names.map(|name| name.into_string().unwrap()).collect()
}

/// Returns the ids of the jobs whose backups are in a directory, in order.
pub(super) fn stored_jobs(folder: &Path) -> Vec<u64> {
    let listing = expect_success(offline(&format!("ls {}", folder.display())));
    let listing: Value = serde_json::from_str(&listing).unwrap();
    listing["files"].as_array().unwrap().iter().map(|it| it["job"].as_u64().unwrap()).collect()
}

fn scheduled(nodes: usize, options: &str) -> (Cluster, PathBuf) {
    let cluster = start(nodes);
    let (folder, node) = (cluster.directory().join("backups"), &cluster.nodes()[0]);
    wait_for_settings(node);
    put(node, "first", "1");
    expect_success(backup(node, &format!("schedule --to {} {options}", folder.display())));
    wait_for_state(node, "ok");
    (cluster, folder)
}

/// Replaces the data of the first node by a restore, and starts the node.
fn restore(cluster: &mut Cluster, arguments: &str) -> CommandOutput {
    let node = cluster.node(0);
    node.kill().unwrap();
    fs::remove_dir_all(node.data_directory()).unwrap();
    let data = node.data_directory().display();
    let output = offline(&format!("restore {arguments} --data-dir {data} --name n1"));
    assert_eq!(output.code, Some(0), "{output:?}");
    node.start().unwrap();
    node.wait_ready().unwrap();
    output
}

#[test]
#[ignore = "slow"]
fn schedule_continues_with_users_after_a_killed_leader_and_a_restart() {
    let (mut cluster, folder) = scheduled(3, "--every 1s --keep 10000");
    let leader = cluster.wait_leader().unwrap();
    let token = User(&cluster.nodes()[0], "").auth("enable");
    let last = |node: &Node| {
        User(node, &token).send("GET /v1/backups").json().unwrap()["schedule"]["last_success"]
            .clone()
    };
    let (old, other) = (cluster.nodes()[leader].name().to_owned(), (leader + 1) % 3);
    cluster.node(leader).kill().unwrap();
    wait::until("a backup of the next leader", || {
        last(&cluster.nodes()[other])["member"].as_str().is_some_and(|member| member != old)
    });
    let before = stored_jobs(&folder).pop().unwrap();
    cluster.node(leader).start().unwrap();
    crate::cluster::restart_all(&mut cluster);
    let node = &cluster.nodes()[0];
    wait::until("more backups", || last(node)["id"].as_u64() > Some(before + 2));

    let root = User(node, &token);
    let reader = root.add_user("ada", "read");
    for request in ["GET /v1/backups", "POST /v1/backups", "DELETE /v1/backups/schedule"] {
        assert_eq!(User(node, &reader).send(request).status, 403, "{request}");
    }
    let seen = User(node, &reader).send("GET /v1/cluster");
    assert!(seen.json().unwrap()["backup"]["every_ms"] == 1000 && !seen.text().contains("backups"));
    assert_eq!(root.send("DELETE /v1/backups/schedule").status, 204);
    let jobs = stored_jobs(&folder);
    assert!(jobs.is_sorted_by(|a, b| a < b), "each job has one file: {jobs:?}");
    let audit = root.send("GET /v1/audit?page").text();
    assert!(audit.contains("backup.schedule") && audit.contains("backup.succeed"), "{audit}");
}

#[test]
fn backup_on_a_dead_or_removed_member_is_reported_until_the_next_one() {
    let (mut cluster, _) = scheduled(3, "--keep 2");
    let backups = state(&cluster.nodes()[0]);
    let name = backups["schedule"]["last_success"]["member"].as_str().unwrap();
    let dead = cluster.nodes().iter().position(|node| node.name() == name).unwrap();
    cluster.node(dead).kill().unwrap();
    let leader = cluster.wait_leader().unwrap();
    let node = &cluster.nodes()[leader];
    wait_for_state(node, "unreachable");

    expect_success(run_on(node, &["cluster", "remove", name]));
    assert_eq!(gauge(node, "unreachable"), 1.0);
    let status = run_on(node, &["status", "-o", "table"]).stdout;
    assert!(status.contains("! the last backup is on a member that is down"), "{status}");
    assert!(run_on(node, &["doctor", "-o", "json"]).stdout.contains("backup_unreachable"));
    expect_success(backup(node, "create"));
    wait_for_state(node, "ok");
}

#[test]
fn member_that_returns_without_the_last_backup_causes_a_new_one() {
    let (mut cluster, folder) = scheduled(1, "--keep 2");
    let node = cluster.node(0);
    node.kill().unwrap();
    fs::remove_dir_all(&folder).unwrap();
    node.start().unwrap();
    wait::until("a new backup", || state(node)["schedule"]["last_success"]["id"] == 2);
    assert_eq!(stored_jobs(&folder), [2]);
}

#[test]
fn failed_backup_is_reported_and_deletes_nothing() {
    let (cluster, folder) = scheduled(1, "--keep 2");
    let node = &cluster.nodes()[0];
    let foreign = "remex-0000000000000001-20200101T000000Z-1-r1.snapshot";
    fs::write(folder.join(foreign), "").unwrap();
    (0..2).for_each(|_| drop(expect_success(backup(node, "create"))));
    assert_eq!(stored_jobs(&folder), [1, 1, 3], "the foreign file, and the ends of the burst");
    assert!(files(&folder).contains(&foreign.to_owned()));
    expect_failure(offline(&format!("verify {}", folder.display())), 2, "several clusters");
    assert!(expect_success(backup(node, "verify")).contains("-3-r"));
    assert!(expect_success(backup(node, "ls -o table")).contains("snapshot  n1"));
    assert_eq!([gauge(node, "interval_seconds"), gauge(node, "failing")], [3600.0, 0.0]);

    let moved = folder.with_extension("moved");
    fs::rename(&folder, &moved).unwrap();
    fs::write(&folder, "").unwrap();
    expect_failure(backup(node, "create"), 1, "n1 has stored no backup");
    assert!(gauge(node, "failing") == 1.0 && gauge(node, "last_success_timestamp_seconds") > 0.0);
    let status = expect_success(run_on(node, &["status", "-o", "table"]));
    assert!(status.contains("! the last backup has failed: Not a directory"), "{status}");
    assert!(run_on(node, &["doctor", "-o", "json"]).stdout.contains("backup_failing"));

    fs::remove_file(&folder).unwrap();
    fs::rename(&moved, &folder).unwrap();
    assert_eq!(stored_jobs(&folder), [1, 1, 3]);
    expect_success(backup(node, "create"));
    assert_eq!((gauge(node, "failing"), stored_jobs(&folder)), (0.0, vec![1, 1, 5]));
}

#[test]
fn calendar_raises_the_version_and_survives_other_options_and_a_restore() {
    let (mut cluster, folder) = scheduled(1, "--keep 1 --keep-daily 0");
    let version =
        |node: &Node| node.get("/v1/cluster").unwrap().json().unwrap()["cluster_version"].clone();
    let calendar = |node: &Node| {
        let schedule = &state(node)["schedule"];
        format!("{} {} {}", schedule["at"], schedule["keep_daily"], schedule["keep_weekly"])
    };
    let node = &cluster.nodes()[0];
    expect_failure(backup(node, "schedule --at 25:00"), 2, "a time of day");
    expect_failure(backup(node, "schedule --at 03:00 --every 7h"), 2, "divide a day");
    assert_eq!(version(node), 6);
    expect_success(backup(node, "schedule --every 1d --at 3:00+02:00 --keep-weekly 3"));
    expect_success(backup(node, "schedule --keep-daily 1"));
    assert!(state(node)["schedule"]["next"].as_str().unwrap().contains("T01:00:00"));

    let id = state(node)["cluster_id"].as_str().unwrap().to_owned();
    let old = [("0107", 1), ("0108", 2)].map(|(day, revision)| {
        folder.join(format!("remex-{id}-2020{day}T120000Z-0-r{revision}.snapshot"))
    });
    old.iter().for_each(|path| fs::write(path, "").unwrap());
    expect_success(backup(node, "create"));
    assert_eq!(old.map(|path| path.exists()), [false, true], "the last backup of a week stays");

    restore(&mut cluster, &folder.display().to_string());
    let node = &cluster.nodes()[0];
    assert_eq!((calendar(node).as_str(), version(node)), (r#""03:00+02:00" 1 3"#, 7.into()));
    expect_success(backup(node, "schedule --at off --keep-weekly 0"));
    assert_eq!(calendar(node), "null 1 0");
}

#[test]
fn unusable_destinations_are_refused_without_their_secrets() {
    let cluster = start(2);
    let node = &cluster.nodes()[0];
    let link = cluster.directory().join("link");
    std::os::unix::fs::symlink(cluster.nodes()[1].data_directory(), &link).unwrap();
    for to in [node.data_directory().join("log/backups"), link.join("new")] {
        let output = backup(node, &format!("schedule --to {}", to.display()));
        expect_failure(output, 8, "inside the data directory");
        expect_failure(
            backup(node, &format!("create --to {}", to.display())),
            1,
            "inside the data",
        );
        assert!(!to.exists());
    }
    for line in
        ["schedule --to s3://a:hidden@b", "ls s3://b?key=hidden", "create --to https://hidden"]
    {
        let output = backup(node, line);
        assert!(output.code == Some(2) && !output.stderr.contains("hidden"), "{output:?}");
    }
    expect_failure(backup(node, "schedule --keep 7d"), 2, "the number of backups");
    if cfg!(not(feature = "s3")) {
        expect_failure(backup(node, "schedule --to s3://bucket"), 8, "--features s3");
        expect_failure(backup(node, "schedule --to s3://bucket"), 8, "with S3 on every node");
        expect_failure(offline("ls s3://bucket"), 1, "--features s3");
    }
    assert_eq!(state(node)["schedule"], Value::Null);
}

#[test]
fn restore_has_the_keys_of_a_moment_and_leaves_the_original_backups_alone() {
    let (mut cluster, folder) = scheduled(1, "--keep 3");
    let (node, place) = (&cluster.nodes()[0], folder.display().to_string());
    let command = |line: &str| expect_success(run_on(node, &line.split(' ').collect::<Vec<_>>()));
    for line in ["put a 1", "put deleted 1", "put secret 1", "put leased 1 --ttl 1h"] {
        command(line);
    }
    let expected = command("ls -o value");
    let moment = node.get("/v1/kv/leased?meta").unwrap().json().unwrap()["revision"].clone();
    let time = node.get("/v1/history/leased").unwrap().json().unwrap()["items"][0]["time"].clone();
    let time = time.as_str().unwrap();
    wait::until("a later time", || {
        jiff::Timestamp::now().as_millisecond()
            > time.parse::<jiff::Timestamp>().unwrap().as_millisecond()
    });
    for line in
        ["put a 2", "del deleted", "del leased", "put new 1", "put secret 2", "forget secret --yes"]
    {
        command(line);
    }
    let [damaged, newest] =
        [(); 2].map(|()| expect_success(backup(node, "create")).trim().to_owned());
    let mut bytes = fs::read(&damaged).unwrap();
    bytes[300] ^= 1;
    fs::write(&damaged, &bytes).unwrap();
    expect_failure(offline(&format!("verify {place} --all")), 8, "1 of 3 backups are damaged");
    let unused = cluster.directory().join("unused");
    for (at, part) in [("2001-01-01", " covers 20"), ("2999-01-01", "ends at 20")] {
        let output = offline(&format!("restore {place} --at {at} --data-dir {}", unused.display()));
        expect_failure(output, 3, part);
        assert!(!unused.exists());
    }

    for at in [time.to_owned(), moment.to_string()] {
        let notes = restore(&mut cluster, &format!("{place} --at {at}")).stderr;
        assert!(notes.contains("damaged") && notes.contains("'secret' keeps"), "{notes}");
        let node = &cluster.nodes()[0];
        assert_eq!(expect_success(run_on(node, &["ls", "-o", "value"])), expected);
        assert_eq!(["a", "deleted", "secret"].map(|key| get(node, key)), ["1", "1", "2"]);
        let leased = node.get("/v1/kv/leased?meta").unwrap().json().unwrap();
        assert!(
            leased["lease"].is_string() && leased["revision"].as_u64() > Some(1 << 40),
            "{leased}"
        );
    }
    let node = &cluster.nodes()[0];
    assert_eq!(
        (state(node)["schedule"]["state"].as_str(), gauge(node, "late")),
        (Some("paused"), 1.0)
    );
    expect_success(backup(node, "schedule --keep 1"));
    wait_for_state(node, "ok");
    assert_eq!(stored_jobs(&folder).len(), 4);

    fs::write(&newest, &bytes[..200]).unwrap();
    let id = &newest[place.len() + "/remex-".len()..][..16];
    let options = format!("--data-dir {} --name n1", unused.display());
    let line = format!("restore {place} --cluster {id} {options}");
    expect_failure(offline(&line), 8, &format!("remex backup restore {damaged} {options}"));
}

#[test]
fn time_between_a_backup_and_its_restore_is_not_covered() {
    let (mut cluster, folder) = scheduled(1, "--keep 3");
    put(&cluster.nodes()[0], "lost", "1");
    let lost = jiff::Timestamp::now();
    restore(&mut cluster, &folder.display().to_string());
    let (node, unused) = (&cluster.nodes()[0], cluster.directory().join("unused"));
    let later = jiff::Timestamp::now();
    expect_success(backup(node, "schedule --keep 3"));
    wait_for_state(node, "ok");
    let line = |at| format!("restore --at {at:.3} --data-dir {} --dry-run", unused.display());
    expect_failure(backup(node, &line(lost)), 3, "until the restore at");
    expect_success(backup(node, &line(later)));
}

#[test]
fn rust_client_manages_backups() {
    let cluster = start(1);
    let folder = cluster.directory().join("backups").display().to_string();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let client = rust_client(&[&cluster.nodes()[0]]);
    let job = runtime.block_on(client.create_backup(Some(&folder))).unwrap();
    let file = || runtime.block_on(client.backup_job(job.id)).unwrap().file;
    wait::until("the end of the job", || file().is_some());
    let set = runtime.block_on(client.schedule_backups(&folder, Duration::from_secs(600), 5));
    assert_eq!(set.unwrap().schedule.map(|it| (it.every_ms, it.keep)), Some((600_000, 5)));
    assert_eq!(runtime.block_on(client.backup_files()).unwrap().first(), file().as_ref());
    runtime.block_on(client.remove_backup_schedule()).unwrap();
    assert_eq!(runtime.block_on(client.backups()).unwrap().schedule, None);
}
