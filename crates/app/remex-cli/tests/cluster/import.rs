//! `remex import` with a real etcd, and the way back.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use remex_testkit::cluster::ports::free_address;
use remex_testkit::cluster::{Logs, Process, TEST_TIMEOUT, new_command};
use remex_testkit::wait;
use rustix::process::Signal;
use serde_json::Value;

use crate::cluster::{binary, expect_success, prepare, run, run_on, start};

/// An etcd of one member on the loopback interface.
pub(super) struct Etcd {
    pub(super) address: SocketAddr,
    /// The cluster id follows from it.
    pub(super) peer_address: SocketAddr,
    pub(super) process: Process,
}

impl Etcd {
    pub(super) fn start(folder: &Path, name: &str) -> Self {
        Self::start_at(folder, name, (free_address().unwrap(), free_address().unwrap()))
    }

    pub(super) fn start_at(
        folder: &Path,
        name: &str,
        (address, peer_address): (SocketAddr, SocketAddr),
    ) -> Self {
        let (client, peer) = (format!("http://{address}"), format!("http://{peer_address}"));
        let mut command = new_command("etcd");
        command.arg("--data-dir").arg(folder.join(name));
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--initial-cluster", &format!("default={peer}"), "--bcrypt-cost", "4"]);
        let process = Process::launch(command, &Logs::new(folder, name)).unwrap();
        wait::until("etcd starts", || try_etcdctl(address, "get ready").is_ok());
        Self { address, peer_address, process }
    }
}

pub(super) fn try_etcdctl(address: SocketAddr, line: &str) -> Result<String, String> {
    let mut command = new_command("etcdctl");
    command.arg(format!("--endpoints={address}"));
    command.arg(format!("--command-timeout={}s", TEST_TIMEOUT.as_secs()));
    let output = command.args(line.split(' ')).output().unwrap();
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

pub(super) fn etcdctl(address: SocketAddr, line: &str) -> String {
    try_etcdctl(address, line).unwrap()
}

/// Returns the revision, and all keys under `/` with their metadata. `login` is empty, or options after a space.
pub(super) fn contents(address: SocketAddr, login: &str) -> (u64, Value) {
    let text = etcdctl(address, &format!("get / --prefix -w json{login}"));
    let response: Value = serde_json::from_str(&text).unwrap();
    (response["header"]["revision"].as_u64().unwrap(), response["kvs"].clone())
}

/// Grants a lease, attaches a key to it, and returns its id.
pub(super) fn put_leased(address: SocketAddr, key: &str) -> String {
    let lease = etcdctl(address, "lease grant 600").split(' ').nth(1).unwrap().to_owned();
    etcdctl(address, &format!("put {key} leased --lease {lease}"));
    lease
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn snapshot_of_etcd_keeps_keys_leases_and_users() {
    let (running, mut offline) = (start(1), prepare(1));
    let etcd = Etcd::start(running.directory(), "etcd");
    let lease = put_leased(etcd.address, "/leased");
    let large = format!("put /large {}", "x".repeat(12_000));
    for line in ["put /a 1", "put /a 2", "put /gone 1", &large, "del /gone", "compact 7"]
        .into_iter()
        .chain(["user add root:secret", "role add root", "user grant-role root root"])
        .chain(["user add app:word", "role add reader", "user grant-role app reader"])
        .chain(["role grant-permission reader read /a", "auth enable"])
    {
        etcdctl(etcd.address, line);
    }
    let (root, file) = (" --user root:secret", running.directory().join("etcd.db"));
    let file = file.to_str().unwrap();
    etcdctl(etcd.address, &format!("snapshot save {file}{root}"));
    let refused = run(&["snapshot", "verify", file]);
    assert!(refused.stderr.contains(" import --from etcd-snapshot "), "{refused:?}");

    let import = ["import", "--from", "etcd-snapshot", file];
    let imported = run_on(&running.nodes()[0], &import);
    assert_eq!(imported.code, Some(0), "{imported:?}");
    let node = offline.node(0);
    let options = ["--data-dir", node.data_directory().to_str().unwrap(), "--name", node.name()];
    let imported = run(&[import, options].concat());
    assert_eq!(imported.code, Some(0), "{imported:?}");
    node.start().unwrap();
    offline.wait_ready().unwrap();

    let (revision, keys) = contents(etcd.address, root);
    for address in [running.nodes()[0].address(), offline.nodes()[0].address()] {
        let moved = contents(address, root);
        assert!(moved.0 > revision, "{moved:?}");
        assert_eq!(moved.1, keys);
        let shown = etcdctl(address, &format!("lease timetolive {lease} --keys{root}"));
        assert!(shown.contains("TTL(600s)") && shown.contains("[/leased]"), "{shown}");
        assert_eq!(etcdctl(address, "get /a --user app:word"), "/a\n2\n");
        assert!(try_etcdctl(address, "get /large --user app:word").is_err());
        assert!(try_etcdctl(address, "get /a").is_err());
    }
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn import_follows_etcd_until_the_switch() {
    follow_until_the_switch(false);
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn import_follows_etcd_without_a_history_if_the_cluster_is_ahead() {
    follow_until_the_switch(true);
}

fn follow_until_the_switch(is_ahead: bool) {
    let cluster = start(1);
    let (folder, node) = (cluster.directory(), &cluster.nodes()[0]);
    let mut etcd = Etcd::start(folder, "etcd");
    let (source, remex) = (etcd.address, node.address());
    let first_lease = put_leased(source, "/first");
    etcdctl(source, "put /a 1");
    etcdctl(source, "user add early:word");
    put_leased(remex, "/old");
    if is_ahead {
        etcdctl(remex, "put /old 2");
    }
    let url = format!("http://{source}");
    assert_eq!(run_on(node, &["import", "--from", "etcd", &url]).code, Some(9));
    let mut command = new_command(binary());
    command.args([
        "import",
        "--from",
        "etcd",
        &url,
        "--follow",
        "--replace",
        "-e",
        &remex.to_string(),
    ]);
    let mut import = Process::launch(command, &Logs::new(folder, "import")).unwrap();
    let is_equal = || contents(remex, "").1 == contents(source, "").1;
    let progress = if is_ahead { "without a history" } else { "in sync" };
    wait::until("the copy", || import.logs().stderr().unwrap().contains(progress));
    assert_eq!(import.logs().stderr().unwrap().contains("in sync"), !is_ahead);

    let second_lease = put_leased(source, "/second");
    etcdctl(source, &format!("lease revoke {first_lease}"));
    wait::until("the changes", is_equal);
    wait::until("the end of the lease", || !etcdctl(remex, "lease list").contains(&first_lease));

    let missed_lease = etcdctl(source, "lease grant 600").split(' ').nth(1).unwrap().to_owned();
    wait::until("the lease", || etcdctl(remex, "lease list").contains(&missed_lease));

    // The import misses changes, because etcd restarts and compacts them.
    import.signal(Signal::STOP).unwrap();
    etcd.process.kill().unwrap();
    let _etcd = Etcd::start_at(folder, "etcd", (source, etcd.peer_address));
    etcdctl(source, &format!("lease revoke {missed_lease}"));
    for line in ["put /b 1", "del /a", "put /b 2", "put /b 3", "compact 9"] {
        etcdctl(source, line);
    }
    import.signal(Signal::CONT).unwrap();
    wait::until("the second copy", is_equal);

    etcdctl(source, "put /last 1");
    etcdctl(source, "user delete early");
    etcdctl(source, "user add late:word");
    import.signal(Signal::TERM).unwrap();
    assert!(import.wait_exit(TEST_TIMEOUT).unwrap().success(), "{}", import.logs().tail());
    let (revision, keys) = contents(source, "");
    assert_eq!(contents(remex, ""), (revision + 1_000_000_000, keys));
    assert!(etcdctl(remex, &format!("lease timetolive {second_lease}")).contains("TTL(600s)"));
    for line in ["lease list", "user list"] {
        assert_eq!(etcdctl(remex, line), etcdctl(source, line));
    }
    let summary = import.logs().stdout().unwrap();
    assert!(summary.contains(&format!(" 3 at revision {revision}")), "{summary}");
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn replacing_import_takes_back_the_access_that_etcd_does_not_grant() {
    let cluster = start(1);
    let (node, etcd) = (&cluster.nodes()[0], Etcd::start(cluster.directory(), "etcd"));
    let (remex, url) = (node.address(), format!("http://{}", etcd.address));
    for line in ["user add app --no-password", "role add old", "user grant-role app old"]
        .into_iter()
        .chain(["role add reader", "role grant-permission reader read /old"])
        .chain(["user add former --no-password", "user grant-role former root"])
    {
        etcdctl(remex, line);
    }
    for line in ["user add app:word", "role add reader", "user grant-role app reader"]
        .into_iter()
        .chain(["role grant-permission reader read /a", "put /a 1"])
        .chain(["user add root:secret", "role add root", "user grant-role root root"])
    {
        etcdctl(etcd.address, line);
    }
    let imported = run_on(node, &["import", "--from", "etcd", &url]);
    assert!(imported.stderr.contains("the role `old` stays"), "{imported:?}");
    assert_eq!(imported.code, Some(8), "app lacks its password of etcd");
    expect_success(run_on(node, &["import", "--from", "etcd", &url, "--replace"]));
    for line in ["user get app", "role get reader", "user list", "role list"] {
        assert_eq!(etcdctl(remex, line), etcdctl(etcd.address, line));
    }
    etcdctl(remex, "auth enable");
    assert_eq!(etcdctl(remex, "get /a --user app:word"), "/a\n1\n");
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn import_into_a_cluster_that_is_ahead_ends_its_history() {
    let cluster = start(1);
    let (node, etcd) = (&cluster.nodes()[0], Etcd::start(cluster.directory(), "etcd"));
    let (remex, url) = (node.address(), format!("http://{}", etcd.address));
    etcdctl(etcd.address, "put /a 1");
    etcdctl(remex, "put /old 1");
    let imported = run_on(node, &["import", "--from", "etcd", &url, "--replace"]);
    assert_eq!(imported.code, Some(0), "{imported:?}");
    assert_eq!(contents(remex, "").1, contents(etcd.address, "").1);
    // The delete has the revision 3, and the copy 4. A watch must not continue from there.
    assert!(try_etcdctl(remex, "get /a --rev 4").unwrap_err().contains("compacted"));
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn etcdctl_saves_and_mirrors_remex() {
    let cluster = start(1);
    let (folder, remex) = (cluster.directory(), cluster.nodes()[0].address());
    etcdctl(remex, "put /a 1");
    let (file, restored) = (folder.join("remex.db"), folder.join("restored"));
    let file = file.to_str().unwrap();
    etcdctl(remex, &format!("snapshot save {file}"));
    let done = run(&["snapshot", "restore", file, "--data-dir", restored.to_str().unwrap()]);
    assert_eq!(done.code, Some(0), "{done:?}");
    assert!(fs::exists(restored.join("identity")).unwrap());
    let native = format!("{file}.snapshot");
    assert_eq!(run_on(&cluster.nodes()[0], &["snapshot", "save", &native]).code, Some(0));
    let refused = run(&["import", "--from", "etcd-snapshot", &native]);
    assert!(refused.stderr.contains(" snapshot restore "), "{refused:?}");

    let etcd = Etcd::start(folder, "etcd");
    let mut command = new_command("etcdctl");
    command.args([format!("--endpoints={remex}"), "make-mirror".into(), etcd.address.to_string()]);
    let _mirror = Process::launch(command, &Logs::new(folder, "mirror")).unwrap();
    wait::until("the copy", || etcdctl(etcd.address, "get /a") == "/a\n1\n");
    etcdctl(remex, "del /a");
    etcdctl(remex, "put /b 2");
    wait::until("the changes", || etcdctl(etcd.address, "get / --prefix") == "/b\n2\n");
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn import_reads_the_json_of_etcdctl() {
    let cluster = start(1);
    let (node, etcd) = (&cluster.nodes()[0], Etcd::start(cluster.directory(), "etcd"));
    etcdctl(etcd.address, "put /a {\"a\":1}");
    etcdctl(etcd.address, "put /empty ");
    let lease = put_leased(etcd.address, "/leased");
    let url = format!("http://{}", etcd.address);
    let preview = run_on(node, &["import", "--from", "etcd", &url, "--dry-run"]);
    assert_eq!(preview.stdout, "would delete 0 keys and copy 3\n", "{preview:?}");

    let file = cluster.directory().join("keys");
    fs::write(&file, etcdctl(etcd.address, "get / --prefix -w json")).unwrap();
    let imported = run_on(node, &["import", "--from", "etcd", file.to_str().unwrap()]);
    assert!(imported.stdout.contains("3 added"), "{imported:?}");
    assert_eq!(etcdctl(node.address(), "get / --prefix"), etcdctl(etcd.address, "get / --prefix"));
    let shown = etcdctl(node.address(), &format!("lease timetolive {lease} --keys"));
    assert!(shown.contains("TTL(3600s)") && shown.contains("[/leased]"), "{shown}");
}
