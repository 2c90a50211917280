//! `remex bench` against real nodes.

use std::process::Command;

use remex_testkit::cluster::Cluster;
use serde_json::{Value, json};

use super::{binary, start};

/// Runs a benchmark against all nodes, and returns its report. No request may fail.
fn bench(cluster: &Cluster, load: &str) -> Value {
    let addresses: Vec<String> =
        cluster.nodes().iter().map(|it| it.address().to_string()).collect();
    let line = format!("bench {load} --warmup 0 --timeout 60s -e {}", addresses.join(","));
    let output = Command::new(binary()).args(line.split(' ')).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["errors"], json!({}), "{report}");
    report
}

#[test]
fn bench_fills_reads_swaps_and_watches_through_both_apis() {
    let cluster = start(1);
    for protocol in ["grpc", "http"] {
        let options = format!("--protocol {protocol} --prefix {protocol}/ --clients 2 --keys 700");
        let run = |load| bench(&cluster, &format!("{load} {options} --duration 2s"));
        assert_eq!(run("get --fill")["not_found"], 0);
        assert!(run("cas --watchers 3")["events_per_s"].as_f64() > Some(0.0));
    }
}

#[test]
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
    let line = "bench heartbeat --keys 1 --timeout 100ms -e 127.0.0.1:1";
    let output = Command::new(binary()).args(line.split(' ')).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(6) && error.contains(" status -e "), "{error}");
}
