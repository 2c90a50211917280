//! Tests of `remex as etcd --check` and `--prepare` beside a running etcd, and of the swap after them.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};

use remex_testkit::cluster::CommandOutput;
use remex_testkit::http::HttpClient;
use serde_json::{Value, json};

use crate::dialects::adopt::Members;

impl Members {
    pub(super) fn rehearse(&self, at: usize, option: &str) -> CommandOutput {
        let line = format!("as etcd {}", self.line(at, option));
        self.sandbox.run(&line.split_whitespace().collect::<Vec<_>>())
    }

    #[track_caller]
    fn prepare(&self, at: usize) {
        self.commit(at);
        let prepared = self.rehearse(at, "--prepare");
        assert!(
            prepared.code == Some(0) && prepared.stdout.contains("is prepared"),
            "{prepared:?}"
        );
    }

    /// Makes etcd write its database, which these members otherwise do only once an hour.
    pub(super) fn commit(&self, at: usize) {
        self.read(at, "");
        self.etcdctl(at, &format!("snapshot save {}", self.path("saved").display()));
    }

    fn swap(&mut self, at: usize) {
        self.kill(at);
        self.start_remex(at, "--adopt");
    }

    pub(super) fn write(&self, at: usize, lines: &[&str]) {
        for line in lines {
            self.etcdctl(at, line);
        }
    }

    /// Returns the keys at each revision, or `None` where etcd's API has no history.
    pub(super) fn history(&self, at: usize) -> Vec<Option<Value>> {
        let newest = self.read(at, "")["header"]["revision"].as_u64().unwrap();
        let read = |revision| match self
            .try_etcdctl(at, &format!("get / --prefix -w json --rev={revision}"))
        {
            Ok(text) => Some(serde_json::from_str::<Value>(&text).unwrap()["kvs"].take()),
            Err(error) if error.contains("compacted") => None,
            Err(error) => panic!("{error}"),
        };
        (1..=newest).map(read).collect()
    }

    pub(super) fn log(&mut self, at: usize) -> String {
        self.sandbox.stderr(self.processes[at])
    }

    pub(super) fn remex(&self, at: usize, line: &str) -> CommandOutput {
        let line = format!("{line} -e http://{}", self.addresses[at][0]);
        self.sandbox.run(&line.split_whitespace().collect::<Vec<_>>())
    }
}

#[test]
#[ignore = "needs etcd"]
fn prepared_members_fetch_only_later_revisions_and_have_the_whole_history() {
    let mut members = Members::start(3, "");
    let granted = members.etcdctl(0, "lease grant 3600");
    let lease = granted.split(' ').nth(1).unwrap();
    members.write(0, &["put /a 1", "put /a 2", &format!("put /b 1 --lease={lease}")]);
    members.prepare(0);
    members.write(0, &["del /a", "put /c 1"]);
    members.prepare(1);
    members.swap(0);
    members.wait_for_log(0, "waiting until all voters");
    members.write(1, &[&format!("lease revoke {lease}"), "put /c 2", "put /a 3"]);
    let history = members.history(1);
    members.swap(1);
    members.swap(2);
    for at in 0..3 {
        assert_eq!(members.history(at), history, "member {at}");
        let log = members.log(at);
        assert!(!log.contains("snapshot") && !log.contains("is replaced"), "{log}");
    }
    assert!(members.log(0).contains("has all its revisions"));

    // The members have built their states separately, and must still agree after a write.
    members.write(0, &["put /d 1"]);
    let hash = |at| {
        members.read(at, "");
        let text = members.etcdctl(at, "endpoint hashkv -w json");
        serde_json::from_str::<Value>(&text).unwrap()[0]["HashKV"]["hash"].take()
    };
    assert_eq!([hash(1), hash(2)], [hash(0), hash(0)]);

    // etcd has not recorded any times, so no earlier revision may stand for one.
    let earlier = members.remex(0, "get /a --at 1h");
    assert!(earlier.stderr.contains("before the stored history"), "{earlier:?}");
}

#[test]
#[ignore = "needs etcd"]
fn delete_that_etcd_has_compacted_since_the_preparation_takes_effect() {
    let mut members = Members::start(1, "");
    members.write(0, &["put /same 1", "put /changed 1", "put /deleted 1"]);
    members.prepare(0);
    members.write(0, &["put /changed 2", "del /deleted", "put /new 1", "put /last 1"]);
    members.write(0, &["compact 8 --physical", "put /later 1"]);
    members.commit(0);
    let history = members.history(0);
    members.swap(0);
    assert_eq!(members.history(0), history);
    let log = members.log(0);
    assert!(log.contains("prepared up to the revision 4; converting 4 changes"), "{log}");
}

#[test]
#[ignore = "needs etcd"]
fn preparation_from_another_history_with_the_same_revisions_is_replaced() {
    let histories = [
        // Only the history shows the difference.
        vec!["put /b old", "put /a other", "put /a new"],
        // Only the sum of the keys shows it.
        vec!["put /b other", "put /a old", "put /a new"],
        // Only the keys at the compaction show it.
        vec!["put /b other", "put /a old", "put /c 1", "put /c 2", "compact 5", "put /b new"],
    ];
    for history in histories {
        let mut members = Members::start(1, "");
        members.write(0, &["put /b old", "put /a old"]);
        members.prepare(0);
        members.kill(0);
        fs::remove_dir_all(members.path("n0/member")).unwrap();
        members.start_etcd(0, "");
        members.write(0, &history);
        members.commit(0);
        let history = members.history(0);
        members.swap(0);
        assert_eq!(members.history(0), history);
        assert!(members.log(0).contains("is replaced"));
    }
}

#[test]
#[ignore = "needs etcd"]
fn damaged_preparation_only_makes_the_swap_longer() {
    let mut members = Members::start(1, "");
    members.write(0, &["put /a 1", "put /a 2"]);
    members.prepare(0);
    let history = members.history(0);
    for table in members.path("n0/remex.new/engine/tables").read_dir().unwrap() {
        fs::write(table.unwrap().path(), "damaged").unwrap();
    }
    members.swap(0);
    assert_eq!(members.history(0), history);
    assert!(members.log(0).contains("nothing is prepared; converting 2 changes with"));
}

#[test]
#[ignore = "needs etcd"]
fn check_reads_an_etcd_that_keeps_writing_and_compacting() {
    let mut members = Members::start(1, "");
    members.kill(0);
    members.start_etcd(0, "--backend-batch-interval=2ms");
    members.read(0, "");
    let mut client = HttpClient::new(members.addresses[0][0], remex_testkit::cluster::TEST_TIMEOUT);
    let mut call = move |path: &str, body: Value| {
        let reply =
            client.request("POST", &format!("/v3/kv/{path}"), &[], body.to_string().as_bytes());
        let reply = reply.unwrap();
        assert_eq!(reply.status, 200, "{}", reply.text());
        serde_json::from_str::<Value>(&reply.text()).unwrap()
    };
    // Four digits are valid base64. The copy needs several reads for these values.
    let value = "abcd".repeat(10_000);
    for key in 0..200 {
        call("put", json!({ "key": format!("{key:04}"), "value": value }));
    }
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for round in (0..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                // One transaction moves a key, so every consistent copy has 200 of them.
                let delete = json!({ "request_delete_range": { "key": format!("{:04}", round % 10_000) } });
                let put = json!({ "request_put": { "key": format!("{:04}", (round + 200) % 10_000), "value": value } });
                let written = call("txn", json!({ "success": [delete, put] }));
                if round % 100 == 99 {
                    call("compaction", json!({ "revision": written["header"]["revision"] }));
                }
            }
        });
        let checks = [(); 3].map(|()| members.rehearse(0, "--check"));
        is_done.store(true, Ordering::Relaxed);
        for checked in checks {
            assert!(
                checked.code == Some(0) && checked.stdout.contains("adopt 200 keys"),
                "{checked:?}"
            );
        }
    });
    assert!(!members.path("n0/remex.new").exists());
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs etcd, and root to mount a file system"]
fn check_and_preparation_fail_exactly_while_the_disk_lacks_the_reserve() {
    use crate::fault_injection::disks::{Kind, Mount};

    let mut members = Members::start(1, "--wal-dir=wal");
    members.write(0, &["put /a 1"]);
    members.kill(0);
    fs::rename(members.path("n0"), members.path("original")).unwrap();
    let mount = Mount::make(Kind::Tmpfs, 128, &members.path("n0"), &members.path(""));
    let mut copy = remex_testkit::cluster::new_command("cp");
    copy.args(["-a", "original/member", "n0"]).current_dir(members.path(""));
    assert!(copy.status().unwrap().success());
    fs::write(members.path("n0/member/ballast"), vec![1; 100 << 20]).unwrap();
    for option in ["--check", "--prepare"] {
        let refused = members.rehearse(0, option);
        assert!(
            refused.code == Some(8) && refused.stdout.contains("reserve of 40.0 MiB"),
            "{refused:?}"
        );
    }
    members.assert_refused(0, "--adopt", "the free disk space is not enough");

    fs::write(members.path("n0/member/ballast"), vec![1; 80 << 20]).unwrap();
    assert_eq!(members.rehearse(0, "--check").code, Some(0));
    members.start_remex(0, "--adopt");
    members.write(0, &["put /a 2"]);
    members.kill(0);
    drop(mount);
}

#[test]
#[ignore = "needs etcd"]
fn check_names_the_keys_of_the_old_api() {
    let members = Members::start_release("etcd-3.4", 1, "--enable-v2 --snapshot-count=10");
    let names_them = || members.rehearse(0, "--check").stdout.contains("keys of the old API v2");
    assert!(!names_them());
    let mut client = HttpClient::new(members.addresses[0][0], remex_testkit::cluster::TEST_TIMEOUT);
    assert_eq!(client.request("PUT", "/v2/keys/a?value=1", &[], b"").unwrap().status, 201);
    assert!(names_them(), "the key is in the log");
    members.write(0, &["put /a 1"; 25]);
    assert!(names_them(), "the key is in a snapshot");
}

#[test]
#[ignore = "needs etcd"]
fn requests_about_accounts_without_an_effect_block_no_step() {
    let mut members = Members::start(1, "");
    members.write(
        0,
        &["user add root:r", "user add ann:a", "role add app", "user grant-role ann app"],
    );
    members.write(0, &["auth enable"]);
    for line in [
        "user add ann:other",
        "user delete root",
        "user delete missing",
        "user grant-role ann missing",
        "user grant-role missing app",
        "user revoke-role root root",
        "user revoke-role root app",
        "role add app",
        "role delete root",
        "role delete missing",
        "role grant-permission missing read /a",
        "role revoke-permission app /a",
    ] {
        members.try_etcdctl(0, &format!("{line} --user=root:r")).unwrap_err();
    }
    for line in ["auth disable", "user add bob:b"] {
        members.try_etcdctl(0, &format!("{line} --user=ann:a")).unwrap_err();
    }
    members.write(0, &["user grant-role ann app --user=root:r", "put /a 1 --user=root:r"]);
    assert_eq!(members.rehearse(0, "--prepare").code, Some(0));
    members.swap(0);
    assert_eq!(members.read(0, "--user=root:r")["count"], 1);
}

#[test]
#[ignore = "needs etcd"]
fn wrong_port_or_directory_shows_before_the_swap() {
    let mut members = Members::start(1, "");
    let checked = members.rehearse(0, "--check --listen-peer-urls=http://127.0.0.1:1");
    assert!(checked.stdout.contains("is not in --listen-peer-urls"), "{checked:?}");

    members.kill(0);
    let busy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let refused = members.rehearse(
        0,
        &format!("--adopt --listen-metrics-urls=http://{}", busy.local_addr().unwrap()),
    );
    assert!(refused.stderr.contains("the port is in use"), "{refused:?}");
    assert!(members.rehearse(0, "--check").stdout.contains("Remex will adopt"));

    members.start_remex(0, "--adopt --data-dir=mistyped");
    remex_testkit::wait::until("the warning", || {
        members.log(0).contains("--adopt has found no data")
    });
}

#[test]
#[ignore = "needs etcd"]
fn preparation_needs_the_peer_address_of_etcd_among_its_listeners() {
    let members = Members::start(2, "");
    let right = members.addresses[0][1];
    for wrong in ["127.0.0.1:1".to_owned(), format!("127.0.0.2:{}", right.port())] {
        let refused = members.rehearse(0, &format!("--prepare --listen-peer-urls=http://{wrong}"));
        assert_ne!(refused.code, Some(0));
        assert!(refused.stdout.contains(&format!("would listen on {wrong}")), "{refused:?}");
    }
    let option = format!("--check --listen-peer-urls=http://127.0.0.1:1,http://{right}");
    let checked = members.rehearse(0, &option);
    assert!(checked.stdout.contains("Remex will adopt"), "{checked:?}");
    assert!(!checked.stdout.contains("is not in --listen-peer-urls"), "{checked:?}");
}

#[test]
#[ignore = "needs etcd"]
fn preparation_needs_no_route_to_the_own_peer_url_but_needs_its_tls() {
    let members = Members::start(1, "");
    let id = members.read(0, "")["header"]["member_id"].as_u64().unwrap();
    // A learner makes this a cluster without taking part in its quorum.
    members.etcdctl(0, "member add late --learner --peer-urls=http://127.0.0.1:2");
    for (scheme, expected) in [("http", "Remex will adopt"), ("https", "the members use TLS")] {
        members.etcdctl(0, &format!("member update {id:x} --peer-urls={scheme}://127.0.0.1:1"));
        let checked = members.rehearse(0, "--check");
        assert!(checked.stdout.contains(expected), "{checked:?}");
    }
}

#[test]
#[ignore = "needs etcd"]
fn old_copy_of_the_log_and_linked_folder_show_before_the_swap() {
    let mut members = Members::start(1, "");
    members.read(0, "");
    crate::cluster::copy_folder(&members.path("n0/member/wal"), &members.path("old"));
    members.write(0, &["put /a 1"]);
    members.commit(0);
    members.kill(0);
    let warning = "ends before its database";
    assert!(!members.rehearse(0, "--check").stdout.contains(warning));
    crate::cluster::copy_folder(&members.path("old"), &members.path("n0/member/wal"));
    assert!(members.rehearse(0, "--check").stdout.contains(warning));
    let preview = members.sandbox.run(&["import", "n0", "--data-dir", "new", "--dry-run"]);
    assert!(preview.stderr.contains(warning), "{preview:?}");

    fs::create_dir(members.path("disk")).unwrap();
    std::os::unix::fs::symlink(members.path("disk"), members.path("n0/remex")).unwrap();
    assert!(members.rehearse(0, "--prepare").stdout.contains("is a link or a mount point"));
}

#[test]
#[ignore = "needs etcd"]
fn preparation_refuses_a_copy_beside_the_running_etcd() {
    let members = Members::start(1, "");
    let mut copy = remex_testkit::cluster::new_command("cp");
    copy.arg("-R").args([members.path("n0"), members.path("old")]);
    assert!(copy.status().unwrap().success());
    let refused = members.rehearse(0, "--prepare --data-dir=old");
    assert!(refused.stdout.contains("may be an old copy"), "{refused:?}");
}

#[test]
#[ignore = "needs etcd"]
fn import_of_a_directory_has_all_writes_or_fails() {
    let mut members = Members::start(1, "");
    let import = |members: &Members, to| members.sandbox.run(&["import", "n0", "--data-dir", to]);
    members.write(0, &["put /a 1", "put /b 1"]);
    assert!(import(&members, "running").stderr.contains("etcd still runs"));
    members.kill(0);
    let imported = import(&members, "killed");
    assert!(imported.stdout.contains("2 at revision 3"), "{imported:?}");
    members.start_remex(0, "--adopt");
    members.read(0, "");
    assert!(import(&members, "adopted").stderr.contains("since Remex adopted it"));
    members.kill(0);
    std::fs::remove_dir_all(members.path("n0/remex")).unwrap();
    assert!(import(&members, "guarded").stderr.contains("since Remex adopted it"));
}

#[test]
#[ignore = "needs etcd"]
fn import_of_one_member_of_several_names_the_end_of_its_log() {
    let mut members = Members::start(2, "");
    members.write(0, &["put /a 1"]);
    members.kill(0);
    let preview = members.sandbox.run(&["import", "n0", "--data-dir", "new", "--dry-run"]);
    assert!(preview.stderr.contains("the log of this member ends in term"), "{preview:?}");
}

#[test]
#[ignore = "needs etcd"]
fn rehearsal_names_a_wrong_allowed_name_a_missing_client_ca_and_a_shared_port() {
    let mut members = Members::start(0, "");
    super::as_etcd::authority(members.sandbox.path(), "ca")("own", "127.0.0.1");
    let peers = members.addresses.map(|[_, peer]| format!("https://{peer}"));
    let [first, second, ..] = &peers;
    let options = [first, second].map(|peer| {
        format!(
            "--listen-peer-urls={peer} --initial-advertise-peer-urls={peer} \
             --initial-cluster=n0={first},n1={second} --peer-trusted-ca-file=ca.crt \
             --peer-cert-file=own.crt --peer-key-file=own.key"
        )
    });
    members.start_etcd(0, &options[0]);
    members.start_etcd(1, &options[1]);
    members.read(0, "");
    let check = |more: &str| members.rehearse(0, &format!("--check {} {more}", options[0]));

    // This member refuses its own certificate too, and must still try the other voter.
    let refused = check("--peer-cert-allowed-cn=other");
    assert_eq!(refused.code, Some(8), "{refused:?}");
    assert!(refused.stdout.contains("none of the allowed names"), "{refused:?}");
    assert!(check("").stdout.contains("clients will need no certificate"));
    let [client, peer] = members.addresses[0];
    for options in [
        format!("--listen-metrics-urls=http://0.0.0.0:{}", peer.port()),
        format!("--listen-metrics-urls=http://{client}"),
        format!("--listen-client-http-urls=http://0.0.0.0:{}", client.port()),
        format!("--listen-client-urls=http://{client},unix://s --listen-metrics-urls=unix://s"),
    ] {
        let clash = check(&options);
        assert!(clash.stdout.contains(" overlaps "), "{clash:?}");
    }
}
