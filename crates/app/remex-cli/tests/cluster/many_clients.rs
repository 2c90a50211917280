//! Nodes with many connections and watches.

use std::net::TcpStream;

use crate::cluster::{expect_success, get, prepare, put, run_on, start};

#[test]
fn idle_connections_cannot_use_all_open_files() {
    let mut cluster = prepare(1);
    cluster.node(0).start_after("ulimit -Sn 64; ulimit -Hn 300").unwrap();
    cluster.wait_ready().unwrap();
    let node = &cluster.nodes()[0];
    // The node finds all connections at once, like a node that has had no processor time.
    node.pause().unwrap();
    let _idle: Vec<_> = (0..600).map(|_| TcpStream::connect(node.address()).unwrap()).collect();
    node.resume().unwrap();
    put(node, "color", "blue");
    assert_eq!(get(node, "color"), "blue");
    assert_eq!(node.metric("process_max_fds", "").unwrap(), Some(300.0));
    assert!(!cluster.log_tails().contains("cannot accept"), "{}", cluster.log_tails());
}

#[test]
fn bench_counts_events_of_watchers() {
    let cluster = start(1);
    let arguments =
        ["bench", "put", "--clients", "1", "--watchers", "50", "--duration", "6s", "--rate", "20"];
    let report = expect_success(run_on(&cluster.nodes()[0], &arguments));
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["errors"], serde_json::json!({}));
    assert!(report["events_per_s"].as_f64() > report["ops_per_s"].as_f64(), "{report}");
}
