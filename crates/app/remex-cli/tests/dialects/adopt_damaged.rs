//! Tests of a swap in which the members of etcd have different data.

use std::fs;

use remex_testkit::cluster::TEST_TIMEOUT;
use remex_testkit::wait;

use crate::dialects::adopt::Members;

/// Returns members whose databases have an overwritten value, a current one, and a user.
fn start(count: usize) -> Members {
    let members = Members::start(count, "");
    members.write(0, &["user add annabel:a", "put /a former=1", "put /a current=1"]);
    // For etcd 3.5, the replay would repeat a damaged last write, and the difference would be in the revision.
    members.write(0, &["put /last 1"]);
    (0..count).for_each(|at| members.commit(at));
    members
}

/// Replaces a text in the database of a stopped member.
fn replace(members: &Members, at: usize, old: &str, new: &str) {
    let path = members.path(&format!("n{at}/member/snap/db"));
    let mut bytes = fs::read(&path).unwrap();
    while let Some(start) = bytes.windows(old.len()).position(|it| it == old.as_bytes()) {
        bytes[start..][..old.len()].copy_from_slice(new.as_bytes());
    }
    fs::write(path, bytes).unwrap();
}

#[test]
#[ignore = "needs etcd"]
fn damaged_member_gets_the_data_of_the_majority_and_the_doctor_names_it() {
    for (old, new, part) in [
        ("current=1", "current=9", "in the keys or values"),
        ("former=1", "former=9", "in the history"),
        ("annabel", "annabek", "in the users or roles"),
    ] {
        let mut members = start(3);
        let history = members.history(0);
        // Among equal logs, this member would create the cluster.
        let id = |at: &usize| members.read(*at, "")["header"]["member_id"].as_u64();
        let damaged = (0..3).max_by_key(id).unwrap();
        (0..3).for_each(|at| members.kill(at));
        replace(&members, damaged, old, new);
        (0..3).for_each(|at| members.start_remex(at, "--adopt"));
        for at in 0..3 {
            assert_eq!(members.history(at), history, "{part}");
            assert_eq!(members.etcdctl(at, "user list").trim(), "annabel");
        }
        let report = members.remex(0, "doctor").stdout;
        assert!(
            report.contains(&format!("n{damaged} differed")) && report.contains(part),
            "{report}"
        );
    }
}

#[test]
#[ignore = "needs etcd"]
fn without_a_majority_all_members_stop_and_etcd_starts_again() {
    let mut members = start(3);
    (0..3).for_each(|at| members.kill(at));
    replace(&members, 1, "current=1", "current=2");
    replace(&members, 2, "current=1", "current=3");
    (0..3).for_each(|at| members.start_remex(at, "--adopt"));
    for at in 0..3 {
        let status =
            members.sandbox.process(members.processes[at]).wait_exit(TEST_TIMEOUT).unwrap();
        let log = members.log(at);
        assert!(status.code() == Some(9) && log.contains("no majority of the voters"), "{log}");
    }
    (0..3).for_each(|at| members.start_etcd(at, ""));
    assert!(members.etcdctl(0, "get /a").contains("current=1"));
    wait::until("a preparation that reports the difference", || {
        let prepared = members.rehearse(0, "--prepare");
        let is_reported = prepared.code == Some(8) && prepared.stdout.contains("n1 differs");
        if is_reported { Ok(()) } else { Err(prepared.stdout) }
    });
}

#[test]
#[ignore = "needs etcd"]
fn preparation_from_before_a_repair_is_replaced() {
    let mut members = start(1);
    let history = members.history(0);
    members.kill(0);
    replace(&members, 0, "former=1", "former=9");
    assert_eq!(members.rehearse(0, "--prepare").code, Some(0));
    replace(&members, 0, "former=9", "former=1");
    members.start_remex(0, "--adopt");
    assert_eq!(members.history(0), history);
}
