//! A node that receives SIGTERM finishes its requests, transfers its leadership and exits with code 0.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use remex_testkit::wait::Deadline;

use crate::cluster::load::{HistoryCounts, Load};
use crate::cluster::members::start_with_steady_leader;
use crate::cluster::{get, put, start};

/// Documented time limit of a graceful stop.
const EXIT_LIMIT: Duration = Duration::from_secs(10);

#[test]
fn u18_one_stop_of_the_leader_loses_no_write() {
    stop_leaders_under_load(1);
}

#[test]
#[ignore = "slow"]
fn u18_stopping_leader_transfers_leadership_without_lost_writes() {
    let counts = stop_leaders_under_load(4);
    assert!(counts.written >= 280 && counts.refused > 0, "{counts:?}");
}

fn stop_leaders_under_load(stops: usize) -> HistoryCounts {
    let mut cluster = start(3);
    let load = Load::start(&mut cluster, 6);
    load.keep_full_speed();
    for _ in 0..stops {
        load.wait_writes(50);
        let leader = cluster.wait_leader().unwrap();
        cluster.nodes()[leader].terminate().unwrap();
        let status = cluster.node(leader).wait_exit(EXIT_LIMIT).unwrap();
        let log = cluster.nodes()[leader].logs().tail();
        assert!(status.success(), "{status}\n{log}");
        load.wait_writes(20);
        let next = cluster.wait_leader().unwrap();
        assert_ne!(next, leader);
        cluster.node(leader).start().unwrap();
        cluster.wait_ready().unwrap();
    }
    load.check_history()
}

#[test]
fn stopping_leader_causes_one_election() {
    let mut cluster = start_with_steady_leader();
    let leader = cluster.wait_leader().unwrap();
    let term = |node: usize, cluster: &remex_testkit::cluster::Cluster| {
        let status = cluster.nodes()[node].get("/v1/status").unwrap().json().unwrap();
        status["term"].as_u64().unwrap()
    };
    let before = term(leader, &cluster);
    cluster.nodes()[leader].terminate().unwrap();
    assert!(cluster.node(leader).wait_exit(EXIT_LIMIT).unwrap().success());
    let next = cluster.wait_leader().unwrap();
    // A leadership transfer needs exactly one election. Without a transfer, several elections can be necessary.
    assert_eq!(term(next, &cluster), before + 1);
    put(&cluster.nodes()[next], "color", "blue");
}

#[test]
fn stopping_node_executes_a_write_that_has_begun_to_arrive() {
    let mut cluster = start(1);
    let (address, body) = (cluster.nodes()[0].address(), r#"{"key":"YQ=="}"#);
    let mut socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(EXIT_LIMIT)).unwrap();
    let head = "POST /v3/kv/put HTTP/1.1\r\nhost: localhost\r\nexpect: 100-continue";
    write!(socket, "{head}\r\ncontent-length: {}\r\n\r\n", body.len()).unwrap();
    socket.read_exact(&mut [0; "HTTP/1.1 100 Continue\r\n\r\n".len()]).unwrap();
    cluster.nodes()[0].terminate().unwrap();
    let is_closed = || Ok(TcpStream::connect(address).is_err());
    Deadline::after(EXIT_LIMIT).until("a closed port", is_closed).unwrap();
    socket.write_all(body.as_bytes()).unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(cluster.node(0).wait_exit(EXIT_LIMIT).unwrap().success());
}

#[test]
fn stopped_node_has_all_writes_after_restart() {
    stop_and_restart_clusters(&[1]);
}

#[test]
#[ignore = "slow"]
fn stopped_cluster_has_all_writes_after_restart() {
    stop_and_restart_clusters(&[1, 3]);
}

fn stop_and_restart_clusters(sizes: &[usize]) {
    for &nodes in sizes {
        let mut cluster = start(nodes);
        let load = Load::start(&mut cluster, 4);
        load.keep_full_speed();
        load.wait_writes(100);
        for node in cluster.nodes() {
            node.terminate().unwrap();
        }
        for node in cluster.nodes_mut() {
            let status = node.wait_exit(EXIT_LIMIT).unwrap();
            assert!(status.success(), "{status}\n{}", node.logs().tail());
        }
        for node in cluster.nodes_mut() {
            node.start().unwrap();
        }
        cluster.wait_ready().unwrap();
        load.wait_writes(20);
        let counts = load.check_history();
        assert!(counts.written >= 120, "{counts:?}");
    }
}

#[test]
fn idle_node_can_be_restarted_repeatedly() {
    let mut cluster = start(1);
    put(&cluster.nodes()[0], "color", "blue");
    for _ in 0..3 {
        cluster.nodes()[0].terminate().unwrap();
        assert!(cluster.node(0).wait_exit(EXIT_LIMIT).unwrap().success());
        cluster.node(0).start().unwrap();
        cluster.wait_ready().unwrap();
        assert_eq!(get(&cluster.nodes()[0], "color"), "blue");
    }
}
