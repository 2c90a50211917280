//! Follows the advice of nodes that have the command line of another store.

use std::fs;
use std::net::SocketAddr;

use remex_testkit::cluster::TEST_TIMEOUT;
use remex_testkit::wait;
use serde_json::json;

use crate::dialects::as_commands::addresses;
use crate::dialects::as_etcd::{gateway, wait_for_log};
use crate::dialects::{Sandbox, send};

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Returns a directory with the snapshot `saved`, in which `color` is `blue`.
fn sandbox_with_snapshot() -> Sandbox {
    let (mut sandbox, [client]) = (Sandbox::new(), addresses());
    let line = format!("serve --data-dir former --listen {client} --single-port");
    let node = sandbox.start("former", &words(&line));
    sandbox.until(node, client, ("PUT", "/v1/kv/color", "blue"), |reply| reply.status < 300);
    assert_eq!(sandbox.run(&words(&format!("snapshot save saved -e {client}"))).code, Some(0));
    sandbox.process(node).kill().unwrap();
    sandbox
}

fn wait_for_color(sandbox: &mut Sandbox, node: usize, address: SocketAddr) {
    sandbox.until(node, address, ("GET", "/v1/kv/color", ""), |reply| reply.text() == "blue");
}

fn wait_for_error(sandbox: &mut Sandbox, node: usize) -> String {
    assert!(!sandbox.process(node).wait_exit(TEST_TIMEOUT).unwrap().success());
    sandbox.stderr(node).lines().find(|line| line.starts_with("error:")).unwrap().to_owned()
}

#[test]
#[ignore = "slow"]
fn etcd_members_recover_from_the_wrong_order_of_starts_and_from_a_removal() {
    let sandbox = &mut sandbox_with_snapshot();
    let (clients, peers) = (addresses::<3>(), addresses::<3>());
    let cluster = [0, 1, 2].map(|at| format!("n{at}=http://{}", peers[at])).join(",");
    let start = |sandbox: &mut Sandbox, at: usize, more: &str| {
        let line = format!(
            "as etcd --name n{at} --listen-client-urls http://{} --listen-peer-urls http://{} \
             --initial-cluster {cluster} {more}",
            clients[at], peers[at]
        );
        sandbox.start(&format!("n{at}"), &words(&line))
    };
    let restored = sandbox.run(&words("snapshot restore saved --data-dir n0.etcd --name n0"));
    assert!(restored.stderr.contains("Start this one first"), "{restored:?}");

    let (one, list) = (start(sandbox, 1, ""), "with the same --initial-cluster list");
    sandbox.until(one, clients[1], ("GET", "/readyz", ""), |reply| reply.text().contains(list));
    wait::until("the advice in the log", || sandbox.stderr(one).contains(list).then_some(()));
    let two = start(sandbox, 2, "");
    sandbox.until(one, clients[1], ("GET", "/readyz", ""), |reply| reply.status == 200);
    let late = start(sandbox, 0, "");
    let error = wait_for_error(sandbox, late);
    assert!(error.contains("stop all other nodes, start n0 first"), "{error}");
    let advice = "start n0 with an empty --data-dir (and --wal-dir)";
    sandbox.until(two, clients[2], ("GET", "/v1/doctor", ""), |it| it.text().contains(advice));

    for node in [one, two] {
        sandbox.process(node).kill().unwrap();
    }
    let first = start(sandbox, 0, "");
    wait_for_color(sandbox, first, clients[0]);
    let [_, two] = [1, 2].map(|at| {
        let node = start(sandbox, at, &format!("--data-dir empty{at}"));
        wait_for_color(sandbox, node, clients[at]);
        node
    });

    let remove = || send(clients[0], "DELETE", "/v1/cluster/members/n2", "").status;
    wait::until("the removal", || matches!(remove(), ..300 | 404).then_some(()));
    let error = wait_for_error(sandbox, two);
    assert!(
        error.contains("--initial-cluster-state existing") && !error.contains("--wait"),
        "{error}"
    );
    let again = start(sandbox, 2, "--data-dir again --initial-cluster-state existing");
    let url = format!("http://{}", peers[2]);
    let advice = format!("etcdctl member add n2 --peer-urls {url}");
    wait_for_log(sandbox, again, &advice);
    // The options of the first start do not bring a removed member back either.
    sandbox.process(again).kill().unwrap();
    let again = start(sandbox, 2, "--data-dir new");
    sandbox.until(again, clients[2], ("GET", "/readyz", ""), |it| it.text().contains(&advice));
    let listed = gateway(clients[0], "list", &json!({"linearizable": true}));
    assert_eq!(listed["members"].as_array().unwrap().len(), 2);
    wait::until("the new member", || {
        gateway(clients[0], "add", &json!({"peerURLs": [url]})).get("member").cloned()
    });
    wait_for_color(sandbox, again, clients[2]);

    // The earlier removal does not prevent a repair.
    sandbox.process(again).kill().unwrap();
    let repaired = start(sandbox, 2, "--data-dir lost");
    wait_for_color(sandbox, repaired, clients[2]);
}

#[test]
fn removed_etcd_members_create_no_cluster_while_the_last_member_restarts() {
    let sandbox = &mut Sandbox::new();
    let clients = addresses::<3>();
    let peers = addresses::<3>();
    let members = [0, 1, 2].map(|at| format!("n{at}=http://{}", peers[at]));
    let start = |sandbox: &mut Sandbox, at: usize, directory: &str| {
        let cluster = if at == 0 { members[0].clone() } else { members.join(",") };
        let line = format!(
            "as etcd --name n{at} --listen-client-urls http://{} --listen-peer-urls http://{} \
             --initial-cluster {cluster} --data-dir {directory}{at}",
            clients[at], peers[at]
        );
        sandbox.start(&format!("n{at}"), &words(&line))
    };
    let last = start(sandbox, 0, "data");
    sandbox.until(last, clients[0], ("PUT", "/v1/kv/color", "blue"), |reply| reply.status < 300);
    let removed = [1, 2].map(|at| {
        let node = start(sandbox, at, "data");
        wait_for_color(sandbox, node, clients[at]);
        let remove =
            || send(clients[0], "DELETE", &format!("/v1/cluster/members/n{at}"), "").status;
        wait::until("the removal", || matches!(remove(), ..300 | 404).then_some(()));
        wait_for_error(sandbox, node);
        let node = start(sandbox, at, "empty");
        wait_for_log(sandbox, node, &format!("etcdctl member add n{at}"));
        node
    });
    // After this write, the last member knows that it needs no other vote.
    sandbox.until(last, clients[0], ("PUT", "/v1/kv/color", "blue"), |reply| reply.status < 300);

    sandbox.process(last).kill().unwrap();
    for node in removed {
        wait_for_log(sandbox, node, "a cluster exists, but its member at");
    }
    let last = start(sandbox, 0, "data");
    wait_for_color(sandbox, last, clients[0]);
}

#[test]
fn restored_node_of_raftexample_gets_its_name_and_runs_alone() {
    let sandbox = &mut sandbox_with_snapshot();
    let [own, absent, http] = addresses();
    let directory = sandbox.path().join("raftexample-1");
    let line =
        format!("as raftexample --cluster http://{own},http://{absent} --port {}", http.port());
    sandbox.run(&words("snapshot restore saved --data-dir raftexample-1 --name host"));
    let misnamed = sandbox.start("misnamed", &words(&line));
    let error = wait_for_error(sandbox, misnamed).replace("FILE", "saved");
    fs::remove_dir_all(&directory).unwrap();
    let command = &error[error.find("snapshot restore").expect(&error)..];
    assert_eq!(sandbox.run(&words(command)).code, Some(0), "{error}");

    let (node, advice) = (sandbox.start("waiting", &words(&line)), "delete the file `restored`");
    sandbox.until(node, own, ("GET", "/readyz", ""), |reply| reply.text().contains(advice));
    sandbox.process(node).kill().unwrap();
    fs::remove_file(directory.join("restored")).unwrap();
    let node = sandbox.start("alone", &words(&line));
    wait_for_color(sandbox, node, own);
    sandbox.until(node, http, ("PUT", "/size", "3"), |reply| reply.status == 204);
}
