//! `remex import --mirror`, `--follow` after a restart, and `remex serve --mirror`.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;

use remex_testkit::cluster::{Logs, Node, Process, TEST_TIMEOUT, new_command};
use remex_testkit::http::HttpClient;
use remex_testkit::wait;
use rustix::process::Signal;
use serde_json::Value;

use super::import::{Etcd, contents, etcdctl, put_leased, try_etcdctl};
use crate::cluster::{binary, expect_success, prepare, run_on, start};

/// Starts an importer. `options` are separated by spaces.
fn import(source: SocketAddr, node: &Node, options: &str) -> Process {
    let mut command = new_command(binary());
    command.args(["import", "--from", "etcd", &format!("http://{source}")]);
    command.args(["-e", &node.address().to_string()]).args(options.split(' '));
    let logs = Logs::new(node.data_directory().parent().unwrap(), "import");
    Process::launch(command, &logs).unwrap()
}

fn mirror_of(node: &Node) -> Value {
    let text = node.get("/v1/cluster").unwrap().text();
    serde_json::from_str::<Value>(&text).unwrap()["mirror"].take()
}

fn wait_for_revision(node: &Node, revision: u64) {
    wait::until("the revision of etcd", || {
        let mirror = mirror_of(node);
        mirror["revision"] == revision && mirror["state"] == "in_sync"
    });
}

fn exit_code(mut process: Process) -> Option<i32> {
    process.wait_exit(TEST_TIMEOUT).unwrap().code()
}

/// Returns the keys with their metadata at a revision.
fn keys_at(address: SocketAddr, revision: u64) -> Value {
    contents(address, &format!(" --rev {revision}")).1
}

/// Remex is the source here, so that the first tier needs no etcd.
#[test]
fn node_mirrors_its_source_across_a_kill_until_the_end() {
    let (sources, mut cluster) = (start(1), prepare(1));
    let (source, node) = (&sources.nodes()[0], cluster.node(0));
    let put = |node: &Node, value: &str| run_on(node, &["put", "color", value]);
    let mirror = ["--mirror".to_owned(), format!("http://{}", source.address())];
    node.set_flags(&[node.flags(), &mirror].concat());
    expect_success(put(source, "red"));
    node.start().unwrap();
    node.wait_ready().unwrap();
    let refused = put(node, "local");
    assert!(refused.stderr.contains("read-only mirror of etcd"), "{refused:?}");
    wait_for_revision(node, 2);

    node.kill().unwrap();
    expect_success(put(source, "green"));
    expect_success(put(source, "blue"));
    node.start().unwrap();
    node.wait_ready().unwrap();
    wait_for_revision(node, 4);
    assert!(
        expect_success(run_on(node, &["status", "-o", "table"])).contains("at revision 4, lag")
    );
    assert_eq!(node.metric("remex_mirror", "").unwrap(), Some(1.0));

    expect_success(run_on(node, &["import", "--end-mirror"]));
    expect_success(put(node, "local"));
    assert_eq!(node.get("/v1/kv/color?rev=3").unwrap().text(), "green");
    node.kill().unwrap();
    node.start().unwrap();
    assert_eq!(node.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(9), "it is no mirror any more");
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn mirror_needs_only_read_access_and_keeps_its_history_after_a_compaction() {
    let cluster = start(1);
    let (folder, node) = (cluster.directory(), &cluster.nodes()[0]);
    let etcd = Etcd::start(folder, "etcd");
    let (source, remex) = (etcd.address, node.address());
    let lease = put_leased(source, "/leased");
    for line in ["put /a 1", "user add root:secret", "role add root", "user grant-role root root"]
        .into_iter()
        .chain(["user add reader:word", "role add reader", "user grant-role reader reader"])
        .chain(["role grant-permission reader read  --prefix", "auth enable"])
    {
        etcdctl(source, line);
    }
    let root = " --user root:secret";
    let write = |line: &str| etcdctl(source, &format!("{line}{root}"));
    let password = folder.join("password");
    std::fs::write(&password, "word").unwrap();
    let options =
        format!("--mirror --source-user reader --source-password-file {}", password.display());
    let first = import(source, node, &options);
    wait_for_revision(node, 3);
    write("put /a 2");
    wait_for_revision(node, 4);
    let before = contents(source, root).1;
    for line in ["put /a 3", "del /a", "lease grant 5", "compact 4"] {
        assert!(try_etcdctl(remex, line).unwrap_err().contains("read-only mirror"), "{line}");
    }

    let mut second = import(source, node, &options);
    assert_eq!(exit_code(first), Some(1), "the later importer takes over");
    second.kill().unwrap();
    wait::until("the missing importer", || mirror_of(node)["state"] == "stopped");
    assert!(node.metric("remex_mirror_lag_seconds", "").unwrap() > Some(4.0));
    assert!(run_on(node, &["doctor"]).stdout.contains("mirror_stopped"));
    for line in ["put /a 3", &format!("lease revoke {lease}"), "put /b 1", "put /b 2", "compact 7"]
    {
        write(line);
    }
    let _third = import(source, node, &options);
    wait_for_revision(node, 8);
    assert_eq!(contents(remex, ""), contents(source, root));
    assert_eq!(keys_at(remex, 4), before);
    assert_eq!(keys_at(remex, 7), contents(source, &format!(" --rev 7{root}")).1);
    assert!(try_etcdctl(remex, "get /a --rev 5").unwrap_err().contains("compacted"));
    // Only the compaction ends this watch.
    let mut watch = new_command("etcdctl");
    watch.args([&format!("--endpoints={remex}"), "watch", "/a", "--rev", "4"]);
    assert_eq!(String::from_utf8_lossy(&watch.output().unwrap().stdout), "PUT\n/a\n2\n");
    assert!(run_on(node, &["doctor"]).stdout.contains("between the revisions 4 and 7"));
    wait::until("the end of the lease", || !etcdctl(remex, "lease list").contains(&lease));
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn mirror_stops_at_another_etcd_even_with_the_same_id_and_a_later_revision() {
    let cluster = start(1);
    let (folder, node) = (cluster.directory(), &cluster.nodes()[0]);
    let mut etcd = Etcd::start(folder, "etcd");
    let source = etcd.address;
    etcdctl(source, "put /a first");
    etcdctl(source, "put /b same");
    let mut importer = import(source, node, "--mirror");
    wait_for_revision(node, 3);
    importer.kill().unwrap();
    let other = Etcd::start(folder, "other");
    assert_eq!(exit_code(import(other.address, node, "--mirror")), Some(8));
    let mut importer = import(source, node, "--mirror");
    wait_for_revision(node, 3);
    importer.kill().unwrap();

    etcd.process.kill().unwrap();
    let _replaced = Etcd::start_at(folder, "replaced", (source, etcd.peer_address));
    for line in ["put /a second", "put /b same", "put /c 1", "put /c 2", "compact 5"] {
        etcdctl(source, line);
        assert_eq!(exit_code(import(source, node, "--mirror")), Some(8), "after {line}");
    }
    assert_eq!(mirror_of(node)["state"], "diverged");
    assert_eq!(etcdctl(node.address(), "get /a"), "/a\nfirst\n");
    let _importer = import(source, node, "--mirror --replace");
    wait_for_revision(node, 5);
    assert_eq!(contents(node.address(), ""), contents(source, ""));
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn follow_continues_after_a_kill_and_stops_after_a_local_write() {
    let cluster = start(1);
    let (node, etcd) = (&cluster.nodes()[0], Etcd::start(cluster.directory(), "etcd"));
    let (source, remex) = (etcd.address, node.address());
    for (revision, options) in (2..).zip(["--follow", "--follow", "--follow --replace"]) {
        etcdctl(source, &format!("put /a {revision}"));
        let mut importer = import(source, node, options);
        wait_for_revision(node, revision);
        importer.kill().unwrap();
    }
    let importer = import(source, node, "--follow");
    etcdctl(source, "put /a 5");
    wait_for_revision(node, 5);
    (2..=5).for_each(|at| assert_eq!(keys_at(remex, at), keys_at(source, at)));
    etcdctl(remex, "put /local 1");
    assert_eq!(exit_code(importer), Some(8));
}

/// Returns an address that leads to etcd. After each `bytes` of responses, `pause` runs, and says whether the connection lasts.
fn relay(
    etcd: SocketAddr,
    bytes: u64,
    mut pause: impl FnMut() -> bool + Send + 'static,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(etcd) else { return };
            thread::scope(|scope| {
                scope.spawn(|| {
                    io::copy(&mut &client, &mut &server).ok();
                    server.shutdown(Shutdown::Both).ok();
                });
                while io::copy(&mut (&server).take(bytes), &mut &client).ok() == Some(bytes)
                    && pause()
                {}
                client.shutdown(Shutdown::Write).ok();
            });
        }
    });
    address
}

/// Writes 40 keys of 20 kB, each in a revision of its own.
fn put_many(etcd: SocketAddr, letter: &str) {
    for number in 0..40 {
        etcdctl(etcd, &format!("put /{number} {}", letter.repeat(20_000)));
    }
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn mirror_keeps_its_work_when_each_connection_breaks() {
    let cluster = start(1);
    let (node, etcd) = (&cluster.nodes()[0], Etcd::start(cluster.directory(), "etcd"));
    let link = relay(etcd.address, 500_000, || false);
    // First a copy, and then a backlog, which etcd sends as one response.
    for (letter, revision) in [("a", 41), ("b", 81)] {
        put_many(etcd.address, letter);
        let mut importer = import(link, node, "--mirror");
        wait_for_revision(node, revision);
        importer.kill().unwrap();
    }
    for revision in [41, 60, 81] {
        assert!(keys_at(node.address(), revision) == keys_at(etcd.address, revision));
    }
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn copy_ends_although_etcd_changes_and_compacts_between_its_pages() {
    let cluster = start(1);
    let (node, etcd) = (&cluster.nodes()[0], Etcd::start(cluster.directory(), "etcd"));
    let source = etcd.address;
    let compact =
        move || etcdctl(source, &format!("compact {}", contents(source, " --keys-only").0));
    let mut random = fastrand::Rng::with_seed(1);
    let link = relay(source, 100_000, move || {
        etcdctl(source, &format!("del /{}", random.u8(..50)));
        etcdctl(source, &format!("put /{} changed", random.u8(..50)));
        compact();
        true
    });
    // First a copy, and then a gap.
    for letter in ["a", "b"] {
        put_many(source, letter);
        compact();
        let mut importer = import(link, node, "--mirror");
        wait::until("the copy", || {
            mirror_of(node)["state"] == "in_sync"
                && contents(node.address(), "") == contents(source, "")
        });
        importer.kill().unwrap();
    }
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn remedies_for_another_etcd_work_after_a_compaction() {
    let cluster = start(1);
    let (folder, node) = (cluster.directory(), &cluster.nodes()[0]);
    let mut etcd = Etcd::start(folder, "etcd");
    let source = etcd.address;
    let follow = |value: &str, revisions: std::ops::RangeInclusive<u64>, options| {
        for revision in revisions.clone() {
            etcdctl(source, &format!("put /{revision} {value}"));
        }
        etcdctl(source, &format!("compact {}", revisions.end()));
        let mut importer = import(source, node, options);
        wait_for_revision(node, *revisions.end());
        importer.kill().unwrap();
        assert_eq!(contents(node.address(), ""), contents(source, ""));
    };
    follow("first", 2..=3, "--mirror");
    let other = Etcd::start(folder, "other");
    assert_eq!(exit_code(import(other.address, node, "--mirror")), Some(8));
    follow("first", 4..=6, "--mirror");

    etcd.process.kill().unwrap();
    let _replaced = Etcd::start_at(folder, "replaced", (source, etcd.peer_address));
    follow("second", 2..=9, "--mirror --replace");
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn follow_without_a_history_notices_a_local_write_and_another_etcd() {
    let cluster = start(1);
    let (folder, node) = (cluster.directory(), &cluster.nodes()[0]);
    let mut etcd = Etcd::start(folder, "etcd");
    let (source, remex) = (etcd.address, node.address());
    etcdctl(source, "put /a 1");
    etcdctl(remex, "put /old 1");
    let follow = || {
        let importer = import(source, node, "--follow --replace");
        // The second value can only come from the watch.
        for value in ["copied", "followed"] {
            wait::until("the keys", || contents(remex, "").1 == contents(source, "").1);
            etcdctl(source, &format!("put /b {value}"));
        }
        wait::until("the keys", || contents(remex, "").1 == contents(source, "").1);
        importer
    };
    let importer = follow();
    etcdctl(remex, "del /a");
    assert_eq!(exit_code(importer), Some(8));

    let importer = follow();
    importer.signal(Signal::STOP).unwrap();
    etcd.process.kill().unwrap();
    let _replaced = Etcd::start_at(folder, "replaced", (source, etcd.peer_address));
    for _ in 0..8 {
        etcdctl(source, "put /other 1");
    }
    importer.signal(Signal::CONT).unwrap();
    assert_eq!(exit_code(importer), Some(1));
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn dry_run_and_mirror_name_the_setting_for_a_large_value() {
    let cluster = start(1);
    let (node, etcd) = (&cluster.nodes()[0], Etcd::start(cluster.directory(), "etcd"));
    etcdctl(etcd.address, &format!("put /a {}", "x".repeat(5000)));
    expect_success(run_on(node, &["settings", "max-value-bytes", "4096"]));
    let preview = run_on(
        node,
        &["import", "--from", "etcd", &format!("http://{}", etcd.address), "--dry-run"],
    );
    assert!(preview.stderr.contains("max-value-bytes 5000"), "{preview:?}");
    let _importer = import(etcd.address, node, "--mirror");
    wait::until("the remedy", || {
        mirror_of(node)["problem"].to_string().contains("max-value-bytes 5002")
    });
    expect_success(run_on(node, &["settings", "max-value-bytes", "5002"]));
    wait_for_revision(node, 2);
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn only_a_large_backlog_becomes_a_gap() {
    let cluster = start(1);
    let (node, etcd) = (&cluster.nodes()[0], Etcd::start(cluster.directory(), "etcd"));
    let mut revision = 2;
    let mut catch_up_after = |puts| {
        for _ in 0..puts {
            etcdctl(etcd.address, "put /large --ignore-value");
        }
        revision += puts;
        let mut importer = import(etcd.address, node, "--mirror");
        wait_for_revision(node, revision);
        importer.kill().unwrap();
        assert!(contents(node.address(), "") == contents(etcd.address, ""));
        node.metric("remex_mirror_gaps", "").unwrap()
    };
    let value = cluster.directory().join("value");
    std::fs::write(&value, vec![b'x'; 1_000_000]).unwrap();
    let mut put = new_command("etcdctl");
    put.args([&format!("--endpoints={}", etcd.address), "put", "/large"]);
    assert!(put.stdin(std::fs::File::open(value).unwrap()).output().unwrap().status.success());

    assert_eq!(catch_up_after(35), Some(0.0), "the first copy");
    assert_eq!(catch_up_after(18), Some(0.0), "only the database is large");
    assert_eq!(catch_up_after(45), Some(1.0));
}

#[test]
fn mirror_of_itself_is_not_in_sync() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let _importer = import(node.address(), node, "--mirror");
    wait::until("the problem", || mirror_of(node).to_string().contains("this mirror itself"));
    assert_ne!(mirror_of(node)["state"], "in_sync");
}

#[test]
#[ignore = "needs etcd and etcdctl"]
fn follow_warns_about_a_client_that_still_writes() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let etcd = Etcd::start(cluster.directory(), "etcd");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut importer = import(listener.local_addr().unwrap(), node, "--follow");
    let client = listener.accept().unwrap().0;
    let server = TcpStream::connect(etcd.address).unwrap();
    let mut responses = server.try_clone().unwrap();
    let mut to_client = client.try_clone().unwrap();
    thread::spawn(move || io::copy(&mut responses, &mut to_client));
    // A put precedes each request of the import, so the result does not depend on timing.
    let mut writer = HttpClient::new(etcd.address, TEST_TIMEOUT);
    thread::spawn(move || {
        let mut bytes = [0; 4096];
        while let Ok(length @ 1..) = (&client).read(&mut bytes) {
            writer.request("POST", "/v3/kv/put", &[], br#"{"key":"YQ=="}"#).ok();
            (&server).write_all(&bytes[..length]).ok();
        }
    });
    wait::until("the copy", || importer.logs().stderr().unwrap().contains("Following etcd"));
    importer.signal(Signal::TERM).unwrap();
    assert!(importer.wait_exit(TEST_TIMEOUT).unwrap().success(), "{}", importer.logs().tail());
    assert!(importer.logs().stderr().unwrap().contains("a client still writes to etcd"));
}
