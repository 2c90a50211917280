//! Tests of `remex as etcd --adopt` with the directories of a real etcd.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use remex_testkit::cluster::{CommandOutput, TEST_TIMEOUT, new_command};
use remex_testkit::wait;
use serde_json::Value;

use crate::dialects::Sandbox;
use crate::dialects::accounts::run_tool;
use crate::dialects::as_commands::addresses;

/// With this option, a killed etcd has most writes only in its log.
const LATE_COMMITS: &str = "--backend-batch-interval=1h";

/// Members that run etcd or Remex with the same options.
pub(super) struct Members {
    pub(super) sandbox: Sandbox,
    pub(super) addresses: [[SocketAddr; 2]; 4],
    pub(super) processes: [usize; 4],
    /// Number of members in `--initial-cluster`.
    listed: usize,
    options: &'static str,
    /// The name of etcd in `PATH`.
    program: &'static str,
}

impl Members {
    pub(super) fn start(listed: usize, options: &'static str) -> Self {
        Self::start_release("etcd", listed, options)
    }

    /// `program` is a name such as `etcd-3.4`.
    pub(super) fn start_release(
        program: &'static str,
        listed: usize,
        options: &'static str,
    ) -> Self {
        let addresses = std::array::from_fn(|_| addresses());
        let sandbox = Sandbox::new();
        let mut members = Self { sandbox, addresses, processes: [0; 4], listed, options, program };
        (0..listed).for_each(|at| members.start_etcd(at, ""));
        (0..listed).for_each(|at| drop(members.read(at, "")));
        members
    }

    pub(super) fn line(&self, at: usize, more: &str) -> String {
        let (options, [client, peer]) = (self.options, self.addresses[at]);
        let listed = (0..self.listed).map(|at| format!("n{at}=http://{}", self.addresses[at][1]));
        format!(
            "--name=n{at} --data-dir=n{at} --initial-cluster={} --bcrypt-cost=4 \
             --listen-client-urls=http://{client} --advertise-client-urls=http://{client} \
             --listen-peer-urls=http://{peer} --initial-advertise-peer-urls=http://{peer} \
             {options} {more}",
            listed.collect::<Vec<_>>().join(",")
        )
    }

    fn launch(&mut self, at: usize, mut command: std::process::Command, more: &str) {
        command.args(self.line(at, more).split_whitespace()).current_dir(self.sandbox.path());
        let label = format!("start{}", self.sandbox.processes.len());
        self.processes[at] = self.sandbox.launch(&label, command);
    }

    pub(super) fn start_etcd(&mut self, at: usize, more: &str) {
        self.launch(at, new_command(self.program), &format!("{LATE_COMMITS} {more}"));
    }

    pub(super) fn start_remex(&mut self, at: usize, more: &str) {
        self.launch(at, self.sandbox.command(&["as", "etcd"]), more);
    }

    pub(super) fn kill(&mut self, at: usize) {
        self.sandbox.process(self.processes[at]).kill().unwrap();
    }

    pub(super) fn wait_for_log(&mut self, at: usize, text: &str) {
        wait::until(text, || {
            let log = self.sandbox.stderr(self.processes[at]);
            if log.contains(text) { Ok(()) } else { Err(log) }
        });
    }

    #[track_caller]
    pub(super) fn assert_refused(&mut self, at: usize, more: &str, text: &str) {
        let running = self.processes[at];
        self.start_remex(at, more);
        let refused = std::mem::replace(&mut self.processes[at], running);
        let status = self.sandbox.process(refused).wait_exit(TEST_TIMEOUT).unwrap();
        let log = self.sandbox.stderr(refused);
        assert!(status.code() == Some(9) && log.contains(text), "{status}: {log}");
    }

    pub(super) fn try_etcdctl(&self, at: usize, line: &str) -> Result<String, String> {
        let mut command = new_command("etcdctl");
        command.arg(format!("--endpoints={}", self.addresses[at][0]));
        command.arg(format!("--command-timeout={}s", TEST_TIMEOUT.as_secs()));
        let ended = CommandOutput::from(command.args(line.split_whitespace()).output().unwrap());
        if ended.code == Some(0) { Ok(ended.stdout) } else { Err(ended.stderr) }
    }

    /// Runs etcdctl once the member serves the request.
    pub(super) fn etcdctl(&self, at: usize, line: &str) -> String {
        wait::until(line, || self.try_etcdctl(at, line))
    }

    /// Returns all keys, with the revision and the ids in the header.
    pub(super) fn read(&self, at: usize, more: &str) -> Value {
        let text = self.etcdctl(at, &format!("get / --prefix -w json {more}"));
        let mut response: Value = serde_json::from_str(&text).unwrap();
        response["header"]["raft_term"].take();
        response
    }

    /// Replaces the directory of the first member by a copy, whose database is its newest file.
    fn copy_directory(&self) {
        let script = "cp -R n0 copy && rm -r n0 && mv copy n0 && touch n0/member/snap/db";
        let mut command = new_command("sh");
        assert!(
            command.args(["-c", script]).current_dir(self.path("")).status().unwrap().success()
        );
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.sandbox.path().join(name)
    }
}

/// Returns when each file and folder below a path was last changed.
fn list_times(path: &Path) -> BTreeMap<PathBuf, SystemTime> {
    let inner =
        path.read_dir().into_iter().flatten().flat_map(|it| list_times(&it.unwrap().path()));
    inner.chain([(path.to_owned(), path.metadata().unwrap().modified().unwrap())]).collect()
}

#[test]
#[ignore = "needs etcd"]
fn killed_member_keeps_its_writes_and_files_and_can_be_adopted_again() {
    let mut members = Members::start(1, "");
    let granted = members.etcdctl(0, "lease grant 3600");
    let lease = granted.split(' ').nth(1).unwrap();
    for line in ["put /a 1", "put /a 2", "put /b 1", "del /b", &format!("put /c 1 --lease={lease}")]
    {
        members.etcdctl(0, line);
    }
    let before = members.read(0, "");
    members.assert_refused(0, "--adopt", "etcd still runs");
    members.kill(0);
    let (all, files) = (list_times(&members.path("n0")), list_times(&members.path("n0/member")));
    members.assert_refused(0, "", "--adopt");
    let check = format!("as etcd {}", members.line(0, "--adopt --check"));
    let checked = members.sandbox.run(&check.split_whitespace().collect::<Vec<_>>());
    assert!(checked.code == Some(0) && checked.stdout.contains("2 keys"), "{checked:?}");
    assert_eq!(list_times(&members.path("n0")), all);

    members.start_remex(0, "--adopt");
    assert_eq!(members.read(0, ""), before);
    members.etcdctl(0, &format!("lease revoke {lease}"));
    let after = members.read(0, "");
    assert_eq!(after["count"], 1);
    for option in ["--adopt", ""] {
        members.kill(0);
        members.start_remex(0, option);
        assert_eq!(members.read(0, ""), after);
    }
    members.kill(0);
    members.start_etcd(0, "");
    members.wait_for_log(0, "member and proxy directories exist");
    assert_eq!(list_times(&members.path("n0/member")), files);

    fs::remove_file(members.path("n0/proxy")).unwrap();
    members.start_etcd(0, "");
    members.etcdctl(0, "put /again 1");
    let again = members.read(0, "");
    members.kill(0);
    members.assert_refused(0, "--adopt", "has changed since Remex adopted it");
    fs::remove_dir_all(members.path("n0/remex")).unwrap();
    members.start_remex(0, "--adopt");
    assert_eq!(members.read(0, ""), again);
}

#[test]
#[ignore = "needs etcd"]
fn killed_members_of_etcd_3_6_are_adopted() {
    adopt_killed_members("etcd-3.6");
}

#[test]
#[ignore = "needs etcd"]
fn killed_members_of_etcd_3_5_are_adopted() {
    adopt_killed_members("etcd-3.5");
}

#[test]
#[ignore = "needs etcd"]
fn killed_members_of_etcd_3_4_are_adopted() {
    adopt_killed_members("etcd-3.4");
}

/// These releases keep their members in files `*.snap`, and the last writes only in their logs.
fn adopt_killed_members(program: &'static str) {
    let mut members = Members::start_release(program, 3, "--snapshot-count=5");
    let granted = members.etcdctl(0, "lease grant 3600");
    let lease = granted.split(' ').nth(1).unwrap();
    members.write(0, &["user add ann:a", "role add app", "user grant-role ann app"]);
    members.write(0, &["put /a 1", "put /a 2", "put /b 1", "del /b"]);
    (0..3).for_each(|at| members.commit(at));
    members.write(0, &[&format!("put /c 1 --lease={lease}"), "put /d 1"]);
    let describe = |members: &Members| {
        let lists = ["member list", "user get ann", "lease list"];
        (members.read(0, ""), members.history(0), lists.map(|line| members.etcdctl(0, line)))
    };
    let before = describe(&members);
    assert_eq!(members.rehearse(1, "--prepare").code, Some(0));
    (0..3).for_each(|at| members.kill(at));
    (0..3).for_each(|at| members.start_remex(at, "--adopt"));
    assert_eq!(describe(&members), before);
}

#[test]
#[ignore = "needs etcd"]
fn restored_directory_is_adopted_and_a_second_restore_is_noticed() {
    let mut members = Members::start(1, "");
    members.etcdctl(0, "put /a 1");
    let (before, file) = (members.read(0, ""), members.path("db").display().to_string());
    members.etcdctl(0, &format!("snapshot save {file}"));
    let restore = |members: &mut Members, name: &str| {
        members.kill(0);
        let restored = members.path(name);
        let peer = format!("http://{}", members.addresses[0][1]);
        let line = format!(
            "snapshot restore {file} --data-dir={} --name=n0 --initial-cluster=n0={peer} \
             --initial-advertise-peer-urls={peer}",
            restored.display()
        );
        run_tool(&members.sandbox, "etcdutl", &Vec::from_iter(line.split_whitespace()));
        fs::remove_dir_all(members.path("n0/member")).unwrap();
        fs::rename(restored.join("member"), members.path("n0/member")).unwrap();
    };
    restore(&mut members, "first");
    members.start_remex(0, "--adopt");
    assert_eq!(members.read(0, ""), before);

    // A copy also has new files, but it is no restore.
    members.etcdctl(0, "put /b 1");
    members.kill(0);
    members.copy_directory();
    fs::rename(members.path("n0/remex"), members.path("kept")).unwrap();
    members.assert_refused(0, "--adopt", "lacks all writes since");
    fs::rename(members.path("kept"), members.path("n0/remex")).unwrap();
    members.start_remex(0, "--adopt");
    assert_eq!(members.read(0, "")["count"], 2);

    crate::cluster::file_modes::assert_private(&members.path("n0/remex/log"));

    // kubeadm rolls back by replacing `member`, and by writing over all other files.
    members.kill(0);
    run_tool(&members.sandbox, "sh", &["-ec", "cp -R n0 copy; rm -r n0/member; cp -R copy/. n0"]);
    members.start_remex(0, "--adopt");
    assert_eq!(members.read(0, "")["count"], 2);

    // `mv` puts a restore into the existing folder `member`.
    members.kill(0);
    fs::rename(members.path("copy/member"), members.path("n0/member/member")).unwrap();
    members.assert_refused(0, "--adopt", "one level too deep");
    fs::remove_dir_all(members.path("n0/member/member")).unwrap();
    members.start_remex(0, "--adopt");

    // A restore with `cp` writes into the existing files.
    members.kill(0);
    let database = members.path("n0/member/snap/db");
    fs::write(&database, fs::read(&database).unwrap()).unwrap();
    members.assert_refused(0, "--adopt", "has changed since Remex adopted it");

    restore(&mut members, "second");
    members.assert_refused(0, "--adopt", "has changed since Remex adopted it");
    fs::remove_dir_all(members.path("n0/remex")).unwrap();
    fs::remove_file(members.path("n0/proxy")).unwrap();
    members.start_remex(0, "--adopt");
    assert_eq!(members.read(0, ""), before);
}

#[test]
#[ignore = "needs etcd"]
fn change_of_users_in_the_log_is_refused_until_etcd_has_applied_it() {
    let mut members = Members::start(1, "--wal-dir=wal");
    for line in ["user add root:secret", "auth enable", "put /a 1 --user=root:secret"] {
        members.etcdctl(0, line);
    }
    let database = fs::read(members.path("n0/member/snap/db")).unwrap();
    members.etcdctl(0, "user add ann:other --user=root:secret");
    members.kill(0);
    fs::write(members.path("n0/member/snap/db"), database).unwrap();
    members.assert_refused(0, "--adopt", "start etcd again on all members, write any key");

    members.start_etcd(0, "");
    members.etcdctl(0, "put /b 1 --user=root:secret");
    let before = members.read(0, "--user=root:secret");
    let etcd = members.sandbox.process(members.processes[0]);
    etcd.signal(rustix::process::Signal::TERM).unwrap();
    etcd.wait_exit(TEST_TIMEOUT).unwrap();
    members.start_remex(0, "--adopt");
    assert_eq!(members.read(0, "--user=root:secret"), before);
    let refusal = members.try_etcdctl(0, "get /a --user=ann:other").unwrap_err();
    assert!(refusal.contains("permission denied"), "{refusal}");
    assert!(members.path("wal/remex/log").exists());
}

#[test]
#[ignore = "needs etcd"]
fn members_that_are_swapped_in_turn_serve_the_newest_data_under_their_ids() {
    let mut members = Members::start(3, "--snapshot-count=5 --strict-reconfig-check=false");
    let url = format!("http://{}", members.addresses[3][1]);
    members.etcdctl(0, &format!("member add n3 --learner --peer-urls={url}"));
    (0..3).for_each(|at| drop(members.read(at, "")));
    members.listed = 4;
    members.start_etcd(3, "--initial-cluster-state=existing");
    members.read(3, "--consistency=s");
    members.read(0, "");
    let listed = members.etcdctl(0, "member list");

    // The first member of kubeadm lists only itself.
    members.listed = 1;
    members.kill(0);
    members.start_remex(0, "--adopt");
    members.wait_for_log(0, "waiting until all voters");
    for key in 0..8 {
        members.etcdctl(1, &format!("put /{key} late"));
    }
    let before = members.read(2, "");
    for at in [1, 0] {
        members.kill(at);
        members.start_remex(at, "--adopt");
        members.wait_for_log(at, "waiting until all voters");
    }
    members.kill(2);
    members.start_remex(2, "--adopt");
    assert_eq!(members.read(2, ""), before);
    assert_eq!(members.read(0, "")["kvs"], before["kvs"]);

    members.kill(3);
    members.start_remex(3, "--adopt");
    wait::until("the learner", || members.read(3, "--consistency=s")["kvs"] == before["kvs"]);
    assert_eq!(members.etcdctl(0, "member list"), listed);

    // A voter that has lost its log must not vote again under its id.
    members.kill(1);
    fs::remove_dir_all(members.path("n1/remex")).unwrap();
    members.assert_refused(1, "--adopt", "lacks all writes since");
    fs::remove_file(members.path("n1/proxy")).unwrap();
    members.assert_refused(1, "--adopt", "an earlier adoption");
    members.etcdctl(0, "put /new 1");
}

#[test]
#[ignore = "needs etcd"]
fn swap_reports_ready_when_it_serves_or_needs_the_next_member() {
    for size in [1, 2] {
        let mut members = Members::start(size, "");
        members.write(0, &["put /a 1"]);
        members.kill(0);
        let systemd = std::os::unix::net::UnixDatagram::bind(members.path("notify")).unwrap();
        systemd.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        let mut command = members.sandbox.command(&["as", "etcd"]);
        command.env("NOTIFY_SOCKET", members.path("notify"));
        members.launch(0, command, "--adopt");
        let mut message = [0; 4096];
        while !message.starts_with(b"READY=1") {
            systemd.recv(&mut message).unwrap();
        }
        let is_serving = std::net::TcpStream::connect(members.addresses[0][0]).is_ok();
        assert_eq!(is_serving, size == 1);
    }
}
