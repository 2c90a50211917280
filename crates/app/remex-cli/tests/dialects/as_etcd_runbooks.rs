//! Tests of what runbooks and charts expect from `remex as etcd`: log lines, metrics, and huge values.

use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_testkit::{random_text, wait};
use serde_json::{Value, json};

use crate::dialects::accounts::run_tool;
use crate::dialects::as_commands::addresses;
use crate::dialects::as_etcd::{gateway, plain_urls, start, wait_for_log, wait_until_healthy};
use crate::dialects::{Sandbox, send};

const CONNECTED: &str = "established TCP streaming connection with remote peer";
const REMOVED: &str = "the member has been permanently removed from the cluster";

/// The small log segments of other tests could not hold such a request.
const HUGE: &str = "--max-request-bytes 33554432 --segment-bytes 16MiB";

fn call(address: SocketAddr, method: &str, body: &Value) -> Value {
    send(address, "POST", &format!("/v3/{method}"), &body.to_string()).json().unwrap()
}

fn pair(key: &str, value: &str) -> Value {
    json!({"key": STANDARD.encode(key), "value": STANDARD.encode(value)})
}

fn key(key: &str) -> Value {
    json!({"key": STANDARD.encode(key)})
}

/// Returns the numbers of puts, deletes, ranges and transactions.
fn count_operations(address: SocketAddr) -> [u64; 4] {
    let text = send(address, "GET", "/metrics", "").text();
    ["put", "delete", "range", "txn"].map(|name| {
        let start = format!("etcd_mvcc_{name}_total ");
        text.lines().find_map(|line| line.strip_prefix(&start)).unwrap().parse().unwrap()
    })
}

fn is_too_large(response: &Value) -> bool {
    response["message"] == "etcdserver: request is too large"
}

#[test]
fn log_of_a_restarted_member_shows_whether_it_was_removed() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 3] = std::array::from_fn(|_| addresses());
    let cluster = [0, 1, 2].map(|at| format!("n{at}=http://{}", all[at][1])).join(",");
    let start = |sandbox: &mut Sandbox, at: usize| {
        let line = format!("{} --initial-cluster {cluster} --log-format json", plain_urls(all[at]));
        start(sandbox, &format!("n{at}"), &line)
    };
    let [_, _, last] = [0, 1, 2].map(|at| start(sandbox, at));
    wait_until_healthy(sandbox, last, all[2][0]);
    wait_for_log(sandbox, last, CONNECTED);
    let id = call(all[2][0], "maintenance/status", &json!({}))["header"]["member_id"].clone();
    sandbox.process(last).stop().unwrap();
    let earlier_log = sandbox.stderr(last);
    assert!(!earlier_log.contains(REMOVED), "{earlier_log}");
    wait::until("the removal", || {
        gateway(all[0][0], "remove", &json!({"ID": id}));
        let listed = gateway(all[1][0], "list", &json!({"linearizable": true}));
        (listed["members"].as_array()?.len() == 2).then_some(())
    });
    // The node learns of its removal from a peer, and at the second start from its own data.
    for _ in 0..2 {
        let node = start(sandbox, 2);
        wait::until("the exit", || sandbox.process(node).exit_status().unwrap());
        let log = sandbox.stderr(node);
        let log = log.strip_prefix(&earlier_log).unwrap_or(&log);
        let lines: Vec<Value> = log.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
        assert!(lines.iter().any(|it| it["msg"] == REMOVED && it["level"] == "warn"), "{log}");
        assert!(lines.iter().all(|it| it["ts"].is_string() && it["msg"] != CONNECTED), "{log}");
    }
}

#[test]
fn metrics_count_operations_as_etcd_does() {
    let (sandbox, [client, peer]) = (&mut Sandbox::new(), addresses());
    let node = start(sandbox, "one", &plain_urls([client, peer]));
    wait_until_healthy(sandbox, node, client);
    let text = send(client, "GET", "/metrics", "").text();
    let version =
        format!("\netcd_server_version{{server_version=\"{}\"}} 1\n", remex_etcd::VERSION);
    assert!(text.contains(&version) && text.contains("\netcd_server_is_learner 0\n"), "{text}");

    let put = |name| json!({"request_put": pair(name, "1")});
    let get = |name| json!({"request_range": key(name)});
    let exists = json!({"key": STANDARD.encode("a"), "target": "MOD", "result": "GREATER"});
    for (method, request, expected) in [
        ("put", pair("a", "1"), [1, 0, 0, 0]),
        ("range", key("a"), [0, 0, 1, 0]),
        ("txn", json!({"compare": [exists], "success": [put("b")]}), [1, 0, 1, 0]),
        ("txn", json!({"success": [put("b"), put("c"), get("a")]}), [2, 0, 1, 1]),
        ("txn", json!({"success": [get("a"), get("b")]}), [0, 0, 2, 1]),
        ("deleterange", key("missing"), [0, 1, 0, 0]),
        ("deleterange", json!({"key": "AA==", "range_end": "AA=="}), [0, 1, 0, 0]),
    ] {
        let before = count_operations(client);
        let response = call(client, &format!("kv/{method}"), &request);
        assert!(response["header"].is_object(), "{response}");
        let after = count_operations(client);
        assert_eq!(std::array::from_fn(|at| after[at] - before[at]), expected, "{request}");
    }
    sandbox.process(node).kill().unwrap();
    let node = start(sandbox, "one", &plain_urls([client, peer]));
    wait_until_healthy(sandbox, node, client);
    assert_eq!(count_operations(client)[..2], [0, 0], "the replay of the log does not count");
}

#[test]
#[ignore = "slow"]
fn option_allows_huge_values_in_an_existing_cluster_and_their_work_stays_bounded() {
    let (sandbox, [client, peer]) = (&mut Sandbox::new(), addresses());
    let mut running = None;
    let mut restart = |sandbox: &mut Sandbox, options: &str| {
        if let Some(node) = running {
            sandbox.process(node).stop().unwrap();
        }
        let node = start(sandbox, "one", &format!("{} {options}", plain_urls([client, peer])));
        wait_until_healthy(sandbox, node, client);
        running = Some(node);
    };
    let version = || {
        let cluster: Value = send(client, "GET", "/v1/cluster", "").json().unwrap();
        cluster["cluster_version"].as_u64().unwrap()
    };
    let value = random_text(&mut fastrand::Rng::with_seed(1), 10 << 20);
    restart(sandbox, "");
    wait::until("the first settings", || {
        (send(client, "GET", "/v1/settings/max-value-bytes", "").status == 200).then_some(())
    });
    assert!(is_too_large(&call(client, "kv/put", &pair("a", &value[..1600 << 10]))));

    restart(sandbox, HUGE);
    assert!(is_too_large(&call(client, "kv/put", &pair("a", &format!("{value}x")))));
    assert!(version() < 8, "only a stored value ends the way back");
    for name in ["a", "b", "c"] {
        assert_eq!(call(client, "kv/put", &pair(name, &value))["message"], Value::Null);
    }
    assert_eq!(version(), 8);
    let exists =
        |target| json!({"key": STANDARD.encode("a"), "target": target, "result": "GREATER"});
    let swap = json!({
        "compare": [exists("MOD"), exists("CREATE"), exists("VERSION")],
        "success": [{"request_put": pair("a", &value)}],
        "failure": [{"request_range": key("a")}],
    });
    assert_eq!(call(client, "kv/txn", &swap)["succeeded"], true);

    // The second start replays no value, so the node has not seen their sizes.
    restart(sandbox, "");
    restart(sandbox, "");
    let replace = |names: &[&str]| {
        let puts: Vec<_> = names.iter().map(|it| json!({"request_put": pair(it, "1")})).collect();
        call(client, "kv/txn", &json!({"success": puts}))
    };
    assert!(is_too_large(&replace(&["a", "b", "c"])));
    assert_eq!(replace(&["a"])["succeeded"], true);
    assert!(call(client, "kv/range", &key("b"))["kvs"][0]["value"] == STANDARD.encode(&value));

    restart(sandbox, HUGE);
    let quotes = "\"".repeat(10 << 20);
    assert_eq!(call(client, "kv/put", &pair("quotes", &quotes))["message"], Value::Null);
    let address = client.to_string();
    let export = sandbox.run(&["export", "--prefix", "quotes", "-e", &address]);
    assert_eq!(export.code, Some(0), "{}", export.stderr);
    std::fs::write(sandbox.path().join("export.ndjson"), &export.stdout).unwrap();
    call(client, "kv/deleterange", &key("quotes"));
    let import = sandbox.run(&["import", "export.ndjson", "-e", &address]);
    assert_eq!(import.code, Some(0), "{}", import.stderr);
    assert!(send(client, "GET", "/v1/kv/quotes", "").text() == quotes);
}

/// kubeadm copies the directory of the running member. To roll back, it deletes the folder `member`, and copies the files back.
#[test]
fn member_has_the_keys_of_the_copy_after_a_rollback_of_kubeadm() {
    let (sandbox, [client, peer]) = (&mut Sandbox::new(), addresses());
    let line = format!("{} --data-dir=data", plain_urls([client, peer]));
    let shell = |sandbox: &Sandbox, script| run_tool(sandbox, "sh", &["-ec", script]);
    let node = start(sandbox, "one", &line);
    wait_until_healthy(sandbox, node, client);
    call(client, "kv/put", &pair("before", "1"));
    shell(sandbox, "cp -a data copy");
    // These values fill further segments of the log.
    let random = &mut fastrand::Rng::with_seed(1);
    for number in 0..8 {
        call(client, "kv/put", &pair(&format!("after{number}"), &random_text(random, 1 << 20)));
    }
    sandbox.process(node).stop().unwrap();
    shell(sandbox, "test -d copy/member; rm -r data/member; cp -R copy/. data");
    let node = start(sandbox, "one", &line);
    wait_until_healthy(sandbox, node, client);
    assert_eq!(call(client, "kv/range", &key("before"))["count"], "1");
}

#[test]
fn probes_have_the_text_of_etcd_and_remex_still_gets_its_own() {
    let (sandbox, [client, peer]) = (&mut Sandbox::new(), addresses());
    let node = start(sandbox, "one", &plain_urls([client, peer]));
    wait_until_healthy(sandbox, node, client);
    let get = |target| send(client, "GET", target, "");
    assert_eq!(get("/readyz").text(), "ok\n");
    assert_eq!(get("/readyz/non_learner?verbose").text(), "[+]non_learner ok\nok\n");
    assert_eq!(get("/readyz/leader").status, 200, "a check of the native API");
    assert_eq!(sandbox.run(&["health", "-e", &client.to_string()]).code, Some(0));
    call(client, "maintenance/alarm", &json!({"action": "ACTIVATE", "alarm": "CORRUPT"}));
    assert_eq!(get("/readyz").status, 503);
    assert_eq!(get("/readyz?exclude=data_corruption").status, 200);
}
