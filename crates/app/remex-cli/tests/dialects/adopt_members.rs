//! Tests that `--adopt` finds the members that a real etcd lists, after each operation on members.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use remex_migrate::import::EtcdMember;
use remex_model::MemberRole;
use remex_testkit::cluster::{CommandOutput, new_command};
use remex_testkit::wait;
use serde_json::Value;

use crate::dialects::Sandbox;
use crate::dialects::accounts::run_tool;
use crate::dialects::as_commands::addresses;

/// The id, the name, the peer address, the client URL, and whether the member is a learner.
pub(super) type Row = (u64, String, String, String, bool);

/// The options of a member.
#[derive(Clone)]
pub(super) struct Options {
    pub(super) name: String,
    pub(super) client: SocketAddr,
    pub(super) peer: SocketAddr,
    /// The options for its first start.
    pub(super) initial: String,
}

/// Members that run etcd or Remex. Each has the name of its data directory as its key.
pub(super) struct Members {
    pub(super) sandbox: Sandbox,
    pub(super) options: BTreeMap<&'static str, Options>,
    pub(super) running: BTreeMap<&'static str, usize>,
}

impl Members {
    /// Prepares the options of the founding members, and starts nothing.
    pub(super) fn new(keys: &[&'static str]) -> Self {
        let mut members =
            Self { sandbox: Sandbox::new(), options: BTreeMap::new(), running: BTreeMap::new() };
        keys.iter().for_each(|key| members.create_options(key));
        let listed = members.list_peers(keys);
        for options in members.options.values_mut() {
            options.initial = format!("--initial-cluster={listed}");
        }
        members
    }

    fn create_options(&mut self, key: &'static str) {
        let [client, peer] = addresses();
        let options = Options { name: key.to_owned(), client, peer, initial: String::new() };
        self.options.entry(key).or_insert(options);
    }

    fn list_peers(&self, keys: &[&str]) -> String {
        let entries = keys.iter().map(|key| &self.options[key]);
        Vec::from_iter(entries.map(|it| format!("{}=http://{}", it.name, it.peer))).join(",")
    }

    pub(super) fn line(&self, key: &str, more: &str) -> String {
        let Options { name, client, peer, initial } = &self.options[key];
        format!(
            "--name={name} --data-dir={key} {initial} --strict-reconfig-check=false \
             --listen-client-urls=http://{client} --advertise-client-urls=http://{client} \
             --listen-peer-urls=http://{peer} --initial-advertise-peer-urls=http://{peer} {more}"
        )
    }

    fn launch(&mut self, key: &'static str, mut command: Command, more: &str) {
        self.kill(key);
        command.args(self.line(key, more).split_whitespace()).current_dir(self.sandbox.path());
        let label = format!("{key}{}", self.sandbox.processes.len());
        self.running.insert(key, self.sandbox.launch(&label, command));
    }

    pub(super) fn start_etcd(&mut self, key: &'static str, more: &str) {
        self.launch(key, new_command("etcd"), more);
    }

    pub(super) fn start_remex(&mut self, key: &'static str, more: &str) {
        self.launch(key, self.sandbox.command(&["as", "etcd"]), more);
    }

    pub(super) fn kill(&mut self, key: &str) {
        if let Some(process) = self.running.remove(key) {
            self.sandbox.process(process).kill().unwrap();
        }
    }

    pub(super) fn try_etcdctl(&self, key: &str, line: &str) -> Result<String, String> {
        let mut command = new_command("etcdctl");
        command.arg(format!("--endpoints={}", self.options[key].client));
        command.args(line.split_whitespace()).current_dir(self.sandbox.path());
        let ended = CommandOutput::from(command.output().unwrap());
        if ended.code == Some(0) { Ok(ended.stdout) } else { Err(ended.stderr) }
    }

    /// Runs etcdctl once the member serves the request.
    pub(super) fn etcdctl(&self, key: &str, line: &str) -> String {
        wait::until(line, || self.try_etcdctl(key, line))
    }

    /// Adds a member beside the running ones, prepares its options, and returns its id as etcdctl takes it.
    pub(super) fn add(&mut self, through: &str, key: &'static str, more: &str) -> String {
        self.create_options(key);
        let peer = self.options[key].peer;
        let line = format!("member add {key} --peer-urls=http://{peer} {more}");
        let added = self.etcdctl(through, &line);
        // A new member of etcd exits if it asks a member that has not applied the change. This read waits until it is applied.
        for other in self.running.keys().filter(|other| **other != through) {
            self.list(other);
        }
        let keys = Vec::from_iter(self.running.keys().copied().chain([key]));
        self.options.get_mut(key).unwrap().initial = format!(
            "--initial-cluster-state=existing --initial-cluster={}",
            self.list_peers(&keys)
        );
        added.split_whitespace().nth(1).unwrap().to_owned()
    }

    pub(super) fn list(&self, key: &str) -> Vec<Row> {
        let list: Value = serde_json::from_str(&self.etcdctl(key, "member list -w json")).unwrap();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let convert = |it: &Value| {
            let peer = text(&it["peerURLs"][0]).replace("http://", "");
            let client = text(&it["clientURLs"][0]);
            (it["ID"].as_u64().unwrap(), text(&it["name"]), peer, client, it["isLearner"] == true)
        };
        let mut rows = Vec::from_iter(list["members"].as_array().unwrap().iter().map(convert));
        rows.sort();
        rows
    }

    fn read_files(&self, key: &str) -> Result<Vec<Row>, String> {
        let folder = self.sandbox.path().join(key).join("member");
        let read = EtcdMember::read(&folder.join("snap/db"), &folder.join("wal"));
        let members = read.map_err(|error| error.to_string())?.members.into_iter();
        let rows = members.map(|(it, role)| {
            (it.id.get(), it.name, it.peer_address, it.client_url, role == MemberRole::Learner)
        });
        Ok(rows.collect())
    }

    /// Waits until etcd lists each running member with its options, and the files of each have the same list.
    fn compare_files(&self, step: &str) -> Vec<Row> {
        let through = self.running.keys().next().unwrap();
        let listed = wait::until(step, || {
            let listed = self.list(through);
            let has_started = |it: &Options| {
                listed
                    .iter()
                    .any(|row| row.1 == it.name && row.3 == format!("http://{}", it.client))
            };
            self.running.keys().all(|key| has_started(&self.options[key])).then_some(listed)
        });
        for key in self.running.keys() {
            wait::until(step, || match self.read_files(key)? {
                found if found == listed => Ok(()),
                found => Err(format!("{key} has {found:?}, but etcd lists {listed:?}")),
            });
        }
        listed
    }

    /// Starts Remex on all running members.
    fn swap(&mut self) {
        let keys = Vec::from_iter(self.running.keys().copied());
        keys.iter().for_each(|key| self.start_remex(key, "--adopt"));
    }

    fn assert_check_advises_no_removal(&self, key: &str) {
        let line = format!("as etcd --check {}", self.line(key, ""));
        let checked = self.sandbox.run(&Vec::from_iter(line.split_whitespace()));
        assert!(
            checked.code == Some(0) && !checked.stdout.contains("member remove"),
            "{checked:?}"
        );
    }
}

fn change_members_and_swap(snapshots: &str) {
    let mut members = Members::new(&["a"]);
    let compare = |members: &Members, step: &str| {
        // With a low count, these entries move the step into a snapshot.
        members.compare_files(step);
        let through = members.running.keys().next().unwrap();
        (0..3).for_each(|_| drop(members.etcdctl(through, "put k v")));
        members.compare_files(step)
    };
    members.start_etcd("a", snapshots);
    let first = compare(&members, "first start")[0].0;

    let b = members.add("a", "b", "--learner");
    compare(&members, "add a learner");
    let used = members.options["a"].peer;
    let [unused, _] = addresses();
    for refused in [
        format!("member add x --learner --peer-urls=http://{unused}"),
        format!("member add x --peer-urls=http://{unused},http://{used}"),
    ] {
        members.try_etcdctl("a", &refused).unwrap_err();
    }
    compare(&members, "refused changes");
    members.start_etcd("b", snapshots);
    compare(&members, "start of the learner");
    members.etcdctl("a", &format!("member promote {b}"));
    compare(&members, "promote");

    let c = members.add("a", "c", "");
    compare(&members, "add a voter");
    members.start_etcd("c", snapshots);
    compare(&members, "start of the voter");

    members.kill("c");
    let [client, peer] = addresses();
    members.etcdctl("a", &format!("member update {c} --peer-urls=http://{peer}"));
    compare(&members, "update of the peer URL");
    let options = Options { name: "renamed".into(), client, peer, initial: String::new() };
    members.options.insert("c", options);
    members.start_etcd("c", snapshots);
    compare(&members, "another name and client URL");

    // This comes after the restart: etcd 3.7 would then list the refused address, and a new member that asks there exits.
    members.try_etcdctl("a", &format!("member update {b} --peer-urls=http://{used}")).unwrap_err();
    compare(&members, "refused update");

    members.kill("a");
    members.etcdctl("b", &format!("member remove {first:x}"));
    compare(&members, "remove");
    members.add("b", "d", "--learner");
    members.start_etcd("d", snapshots);
    let listed = compare(&members, "another learner");

    ["b", "c", "d"].iter().for_each(|key| members.assert_check_advises_no_removal(key));
    members.swap();
    members.etcdctl("c", "put k swapped");
    assert_eq!(members.list("c"), listed);
}

#[test]
#[ignore = "needs etcd"]
fn members_are_found_in_the_log() {
    change_members_and_swap("");
}

#[test]
#[ignore = "needs etcd"]
fn members_are_found_in_snapshots() {
    change_members_and_swap("--snapshot-count=2");
}

#[test]
#[ignore = "needs etcd"]
fn members_of_a_restore_replace_those_of_the_saved_cluster() {
    let mut members = Members::new(&["a", "b"]);
    let founders = std::mem::take(&mut members.options.get_mut("a").unwrap().initial);
    members.options.get_mut("a").unwrap().initial =
        format!("--initial-cluster={}", members.list_peers(&["a"]));
    members.start_etcd("a", "");
    members.add("a", "old", "--learner");
    members.etcdctl("a", "put k v");
    members.etcdctl("a", "snapshot save saved.db");
    members.kill("a");
    fs::remove_dir_all(members.sandbox.path().join("a")).unwrap();
    for key in ["a", "b"] {
        let peer = members.options[key].peer;
        let line = format!(
            "snapshot restore saved.db --data-dir={key} --name={key} {founders} \
             --initial-advertise-peer-urls=http://{peer}"
        );
        run_tool(&members.sandbox, "etcdutl", &Vec::from_iter(line.split_whitespace()));
        let mut names = Vec::from_iter(members.read_files(key).unwrap().into_iter().map(|it| it.1));
        names.sort();
        assert_eq!(names, ["a", "b"]);
        members.start_etcd(key, "");
    }
    members.compare_files("start after the restore");
    members.add("a", "c", "");
    members.start_etcd("c", "");
    let listed = members.compare_files("add after the restore");
    members.assert_check_advises_no_removal("a");
    members.swap();
    assert!(members.etcdctl("c", "get k").ends_with("v\n"));
    assert_eq!(members.list("c"), listed);
}
