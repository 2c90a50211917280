//! `remex bench` against real nodes.

use std::process::Output;

use remex_testkit::cluster::{Cluster, new_command};
use serde_json::{Value, json};

use super::{binary, start};

/// Runs a benchmark, and returns its exit code, its report and its messages.
fn run(line: &str) -> (Option<i32>, Value, String) {
    let Output { status, stdout, stderr } =
        new_command(binary()).arg("bench").args(line.split(' ')).output().unwrap();
    let report = serde_json::from_slice(&stdout).unwrap_or_default();
    (status.code(), report, String::from_utf8(stderr).unwrap())
}

/// Runs a benchmark against all nodes, and returns its report. No request may fail.
fn bench(cluster: &Cluster, load: &str) -> Value {
    let addresses: Vec<String> =
        cluster.nodes().iter().map(|it| it.address().to_string()).collect();
    let warmup = if load.contains("--warmup") { "" } else { " --warmup 0" };
    let line = format!("{load}{warmup} -e {}", addresses.join(","));
    let (code, report, messages) = run(&line);
    assert_eq!(code, Some(0), "{line}: {messages}");
    assert_eq!(report["errors"], json!({}), "{report}");
    report
}

#[test]
fn bench_fills_reads_swaps_and_watches_through_both_apis() {
    let cluster = start(1);
    let check = |protocol: &str| {
        let options = format!("--protocol {protocol} --prefix {protocol}/ --clients 2 --keys 700");
        let run = |load: &str| bench(&cluster, &format!("{load} {options}"));
        assert_eq!(run("get --fill --duration 2s")["not_found"], 0);
        // The duration outlasts a stall of a busy machine, and the rate keeps it cheap.
        let report = run("cas --watchers 3 --rate 20 --duration 6s");
        assert!(report["events_per_s"].as_f64() > Some(0.0));
    };
    std::thread::scope(|scope| {
        scope.spawn(|| check("grpc"));
        check("http");
    });
}

#[test]
#[ignore = "slow"]
fn bench_notices_whether_pages_and_streams_have_all_keys() {
    let cluster = start(1);
    for (protocol, keys) in [("grpc", 50), ("http", 5), ("http", 50)] {
        // At this rate, the benchmark sends one request.
        let load = format!(
            "list --protocol {protocol} --prefix {protocol}{keys}/ --keys {keys} --list-keys {keys} \
             --value-bytes 100KiB --rate 0.01 --duration 1s"
        );
        for (option, not_found) in [("", 1), (" --fill", 0)] {
            let report = bench(&cluster, &format!("{load}{option}"));
            assert_eq!((&report["ops"], &report["not_found"]), (&json!(1), &json!(not_found)));
        }
    }
}

#[test]
#[ignore = "slow"]
fn heartbeats_update_every_key_in_turn_and_reach_every_watcher() {
    let cluster = start(3);
    for protocol in ["grpc", "http"] {
        let load = format!("heartbeat --protocol {protocol} --keys 20 --watchers 3");
        let report = bench(&cluster, &format!("{load} --rate 100 --duration 1s"));
        let updates = report["ops"].as_u64().unwrap();
        assert_eq!(report["heartbeats"]["missing_events"], 0, "{report}");
        assert_eq!(report["heartbeats"]["deliveries"], 3 * updates, "{report}");

        let listing = cluster.nodes()[0].get("/v1/kv").unwrap().json().unwrap();
        let items = listing["items"].as_array().unwrap();
        assert_eq!(items.len(), 20);
        assert_eq!(items[0]["key"], "bench/registry/leases/kube-node-lease/00000000");
        assert_eq!(items[0]["value"].as_str().unwrap().len(), 500);
        let versions = items.iter().map(|item| item["version"].as_u64().unwrap());
        let versions: Vec<u64> = versions.collect();
        assert!(versions.is_sorted_by(|a, b| a >= b) && versions[0] <= versions[19] + 2);
    }
}

#[test]
fn heartbeats_without_a_connection_suggest_the_status() {
    let (code, _, error) = run("heartbeat --keys 1 --timeout 100ms -e 127.0.0.1:1");
    assert!(code == Some(6) && error.contains(" status -e "), "{error}");
}

#[test]
#[ignore = "slow"]
fn heartbeats_that_wait_since_the_warmup_have_a_delivery_time() {
    // One client cannot send the 200,000 updates of the warm-up.
    let load = "heartbeat --keys 1 --rate 1000000 --warmup 200ms --duration 2s";
    let report = bench(&start(1), load);
    assert!(report["heartbeats"]["delivery_ms"]["p99"].as_f64() > Some(0.0), "{report}");
}

#[test]
fn watcher_of_heartbeats_moves_to_a_node_that_responds() {
    let cluster = start(1);
    let options = format!("-e 127.0.0.1:1,{}", cluster.nodes()[0].address());
    for protocol in ["grpc", "http"] {
        let load = format!("heartbeat --protocol {protocol} --keys 20 --rate 100 --duration 1s");
        let (code, report, messages) = run(&format!("{load} {options}"));
        assert_eq!(code, Some(0), "{messages}");
        assert_eq!(report["heartbeats"]["missing_events"], 0, "{report}");
        assert_eq!(report["errors"]["watch_failed"], 1, "{report}");
    }
}

#[test]
fn bench_reports_a_dead_endpoint_although_its_clients_leave_it_at_once() {
    let cluster = start(1);
    let endpoints = format!("127.0.0.1:1,{}", cluster.nodes()[0].address());
    let (code, report, messages) = run(&format!("get --clients 2 --duration 2s -e {endpoints}"));
    // On a busy machine, the request can fail after the warm-up.
    let is_reported =
        messages.contains("reach http://127.0.0.1:1") || report["errors"]["unreachable"] == 1;
    assert!(code == Some(0) && is_reported, "{messages}");
}

#[test]
fn bench_without_a_due_request_suggests_a_longer_duration() {
    let cluster = start(1);
    for protocol in ["grpc", "http"] {
        let options = format!("--protocol {protocol} -e {}", cluster.nodes()[0].address());
        let (code, _, error) = run(&format!("get --rate 1e-300 --duration 1ms {options}"));
        assert!(code == Some(6) && error.contains("raise --duration"), "{error}");
    }
}
