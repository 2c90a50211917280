//! Creation of clusters, and starts that `remex serve` must refuse.

use std::fs;
use std::path::Path;

use remex_testkit::cluster::{Cluster, Logs, Node, Process, TEST_TIMEOUT, ports};
use remex_testkit::wait;

use crate::cluster::{binary, cluster_id, copy_folder, get, prepare, put, run_on, start};

#[test]
fn any_start_order_creates_one_cluster() {
    for order in [[0, 1, 2], [2, 0, 1]] {
        let mut cluster = prepare(3);
        let [first, second, last] = order;
        for early in [first, second] {
            cluster.node(early).start().unwrap();
            cluster.node(early).wait_reply("/livez", |reply| reply.status == 200).unwrap();
        }
        for early in [first, second] {
            // With `--expect 3`, two nodes do not create a cluster.
            let ready = cluster.nodes()[early].get("/readyz").unwrap();
            assert_eq!(ready.status, 503, "{}", ready.text());
        }
        cluster.node(last).start().unwrap();
        cluster.wait_ready().unwrap();
        let id = common_cluster_id(&cluster);
        put(&cluster.nodes()[last], "color", "blue");

        for node in [last, first, second] {
            cluster.node(node).kill().unwrap();
        }
        for node in [second, last, first] {
            cluster.node(node).start().unwrap();
        }
        cluster.wait_ready().unwrap();
        assert_eq!(common_cluster_id(&cluster), id);
        for node in cluster.nodes() {
            assert_eq!(get(node, "color"), "blue");
        }
    }
}

#[test]
fn status_names_option_that_prevents_cluster_creation() {
    let mut cluster = prepare(3);
    let list = |address: fn(&Node) -> String| {
        cluster.nodes().iter().map(address).collect::<Vec<_>>().join(",")
    };
    let peers = list(|node| node.peer_address().to_string());
    let clients = list(|node| node.address().to_string());
    for (flags, part) in [
        (vec!["--join".to_owned(), peers], "--expect 3"),
        (
            vec!["--join".to_owned(), clients, "--expect".to_owned(), "3".to_owned()],
            "--peer-listen",
        ),
    ] {
        for node in 0..3 {
            cluster.node(node).set_flags(&flags);
            cluster.node(node).start().unwrap();
        }
        for node in cluster.nodes() {
            wait::until(part, || node.logs().stdout().unwrap().contains(part));
            let status = run_on(node, &["status"]);
            assert_eq!(status.code, Some(8), "{status:?}");
            assert!(status.stderr.contains(part), "{status:?}");
        }
        for node in 0..3 {
            cluster.node(node).kill().unwrap();
        }
    }
}

/// Checks that all nodes are in one cluster with three voters. Returns the cluster id.
fn common_cluster_id(cluster: &Cluster) -> String {
    let ids: Vec<String> = cluster.nodes().iter().map(cluster_id).collect();
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    for node in cluster.nodes() {
        let view = node.get("/v1/cluster").unwrap().json().unwrap();
        let members = view["members"].as_array().unwrap();
        let mut names: Vec<&str> = members.iter().filter_map(|m| m["name"].as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, ["n1", "n2", "n3"], "{view}");
        assert!(members.iter().all(|member| member["role"] == "voter"), "{view}");
    }
    ids[0].clone()
}

#[test]
fn serve_without_join_is_ready_after_every_restart() {
    let mut cluster = start(1);
    let id = cluster_id(&cluster.nodes()[0]);
    for round in 0..3 {
        put(&cluster.nodes()[0], "round", &round.to_string());
        cluster.node(0).kill().unwrap();
        cluster.node(0).start().unwrap();
        cluster.wait_ready().unwrap();
        assert_eq!(get(&cluster.nodes()[0], "round"), round.to_string());
        assert_eq!(cluster_id(&cluster.nodes()[0]), id);
    }
}

#[test]
fn node_of_another_cluster_is_refused_with_both_cluster_ids() {
    let mut cluster = start(3);
    let ours = cluster_id(&cluster.nodes()[0]);
    cluster.node(2).kill().unwrap();
    // Start a node of another cluster at the addresses of the killed node.
    let addresses = (cluster.nodes()[2].address(), cluster.nodes()[2].peer_address());
    let directory = tempfile::tempdir().unwrap();
    let mut other_node = Node::new("other_node", binary(), directory.path(), addresses, &[]);
    other_node.start().unwrap();
    other_node.wait_ready().unwrap();
    let theirs = cluster_id(&other_node);
    assert_ne!(ours, theirs);
    let names_both =
        |log: &str| log.lines().any(|line| line.contains(&ours) && line.contains(&theirs));
    wait::until("log line with both cluster ids", || {
        let logs = [other_node.logs(), cluster.nodes()[0].logs(), cluster.nodes()[1].logs()];
        logs.iter().any(|logs| names_both(&logs.stderr().unwrap()))
    });
    // Both clusters still serve requests, although their nodes have contacted each other.
    put(&cluster.nodes()[0], "color", "blue");
    assert_eq!(get(&cluster.nodes()[1], "color"), "blue");
    put(&other_node, "color", "red");
    let other_endpoint = other_node.address().to_string();
    for command in ["health", "doctor"] {
        let output = super::run_on(&cluster.nodes()[0], &[command, "-e", &other_endpoint]);
        assert_eq!(output.code, Some(8), "{output:?}");
        assert!(names_both(&format!("{}{}", output.stdout, output.stderr)), "{output:?}");
    }
    other_node.kill().unwrap();
    cluster.node(2).start().unwrap();
    cluster.wait_ready().unwrap();
    assert_eq!(get(&cluster.nodes()[2], "color"), "blue");
}

/// Checks that `remex serve` exits with one error line that contains all parts.
fn assert_serve_refuses(directory: &Path, arguments: &[&str], parts: &[&str]) {
    let logs = Logs::new(directory, "refused");
    let arguments: Vec<&str> = ["serve"].iter().chain(arguments).copied().collect();
    let mut process = Process::start(binary(), &arguments, &logs).unwrap();
    let status = process.wait_exit(TEST_TIMEOUT).unwrap();
    let text = logs.stderr().unwrap();
    assert!(status.code().is_some_and(|code| code != 0), "{status}: {text}");
    let error = text.lines().last().unwrap_or_default();
    for part in parts {
        assert!(error.contains(part), "no {part:?} in the last line of {text:?}");
    }
    assert!(!text.contains("panicked"), "{text}");
    assert_eq!(text.lines().count(), 1, "more than one line: {text}");
    assert_eq!(logs.stdout().unwrap(), "");
}

/// Returns a free address for clients and one for peers.
fn free_addresses() -> (String, String) {
    let free = || ports::free_address().unwrap().to_string();
    (free(), free())
}

#[test]
fn port_in_use_error_names_address_and_option() {
    let mut cluster = start(1);
    let (taken, taken_peer) =
        (cluster.node(0).address().to_string(), cluster.node(0).peer_address().to_string());
    let (listen, peer) = free_addresses();
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data").display().to_string();
    let flags = |listen: &str, peer: &str| {
        ["--data-dir", &data, "--listen", listen, "--peer-listen", peer].map(str::to_owned)
    };
    let client_port = flags(&taken, &peer);
    let client_port: Vec<&str> = client_port.iter().map(String::as_str).collect();
    assert_serve_refuses(directory.path(), &client_port, &[&taken, "--listen"]);
    let directory = tempfile::tempdir().unwrap();
    let peer_port = flags(&listen, &taken_peer);
    let peer_port: Vec<&str> = peer_port.iter().map(String::as_str).collect();
    assert_serve_refuses(directory.path(), &peer_port, &[&taken_peer, "--peer-listen"]);
}

/// Checks that `remex serve` refuses this data directory.
fn assert_directory_refused(data: &Path, name: &str, parts: &[&str]) {
    let directory = tempfile::tempdir().unwrap();
    let (listen, peer) = free_addresses();
    let data = data.display().to_string();
    let flags = ["--name", name, "--data-dir", &data, "--listen", &listen, "--peer-listen", &peer];
    assert_serve_refuses(directory.path(), &flags, parts);
}

#[test]
fn unusable_data_dir_error_names_path_and_option() {
    let directory = tempfile::tempdir().unwrap();
    // A regular file cannot contain a directory, not even for root.
    let file = directory.path().join("file");
    fs::write(&file, "").unwrap();
    let data = file.join("data");
    assert_directory_refused(&data, "n1", &[&data.display().to_string(), "--data-dir"]);
}

#[test]
fn data_dir_in_use_error_names_process() {
    let cluster = start(1);
    let data = cluster.nodes()[0].data_directory();
    assert_directory_refused(data, "n1", &[&data.display().to_string(), "in use", "process"]);
    put(&cluster.nodes()[0], "still", "alive");
}

#[test]
fn data_dir_of_another_node_is_refused() {
    let mut cluster = start(1);
    cluster.node(0).kill().unwrap();
    let data = cluster.nodes()[0].data_directory();
    assert_directory_refused(data, "n2", &[&data.display().to_string(), "n1", "n2"]);
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();
}

#[test]
fn copy_of_running_node_is_refused() {
    let mut cluster = start(3);
    cluster.node(2).kill().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let addresses = (ports::free_address().unwrap(), ports::free_address().unwrap());
    let peers: Vec<String> =
        cluster.nodes().iter().map(|node| node.peer_address().to_string()).collect();
    let join = ["--join".to_owned(), peers.join(","), "--expect".to_owned(), "3".to_owned()];
    let mut copy = Node::new("n3", binary(), directory.path(), addresses, &join);
    copy_folder(cluster.nodes()[2].data_directory(), copy.data_directory());
    cluster.node(2).start().unwrap();
    cluster.wait_ready().unwrap();
    copy.start().unwrap();
    let (original, copied) = (cluster.nodes()[2].peer_address(), copy.peer_address());
    wait::until("log line with both addresses", || {
        let logs = [copy.logs(), cluster.nodes()[0].logs(), cluster.nodes()[1].logs()];
        let names_both =
            |line: &str| line.contains(&original.to_string()) && line.contains(&copied.to_string());
        logs.iter().any(|logs| logs.stderr().unwrap().lines().any(names_both))
    });
    put(&cluster.nodes()[2], "color", "blue");
    assert_eq!(get(&cluster.nodes()[0], "color"), "blue");
}
