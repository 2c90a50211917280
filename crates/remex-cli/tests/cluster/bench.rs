//! `remex bench` against a real node.

use std::process::Command;

use serde_json::{Value, json};

use super::{binary, start};

#[test]
fn grpc_bench_fills_reads_swaps_and_watches() {
    let cluster = start(1);
    let bench = |load: &str| {
        let address = cluster.nodes()[0].address();
        let line = format!(
            "bench {load} --protocol grpc --clients 2 --keys 300 --warmup 0 --duration 2s -e {address}"
        );
        let output = Command::new(binary()).args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!((&report["errors"], &report["not_found"]), (&json!({}), &json!(0)), "{report}");
        report
    };
    bench("get --fill");
    assert!(bench("cas --watchers 3")["events_per_s"].as_f64() > Some(0.0));
}
