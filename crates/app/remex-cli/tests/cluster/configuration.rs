//! Options for ports and directories: `--cluster-file`, `--single-port`, `--log-dir` and `--dialect`.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

use remex_testkit::cluster::{Cluster, Logs, Node, Process, TEST_TIMEOUT, new_command, ports};
use remex_testkit::http::HttpClient;
use remex_testkit::wait;

use crate::cluster::{binary, prepare};

/// Three nodes that read their addresses from one cluster file.
struct FileCluster(Cluster);

impl FileCluster {
    /// Writes the cluster file. `single_port` gives clients and peers of a node the same port.
    fn new(single_port: bool) -> Self {
        let cluster = prepare(3);
        let line = |(index, node): (usize, &Node)| {
            let api = node.address();
            let rpc = if single_port { api } else { node.peer_address() };
            let name = format!("node-{}", index + 1);
            serde_json::json!({
                "node_id": name,
                "rpc_url": format!("localhost:{}", rpc.port()),
                "api_url": format!("http://localhost:{}", api.port()),
            })
        };
        let nodes: Vec<serde_json::Value> = cluster.nodes().iter().enumerate().map(line).collect();
        let text = serde_json::to_string(&nodes).unwrap();
        fs::write(cluster.directory().join("cluster.json"), text).unwrap();
        Self(cluster)
    }

    /// Starts a node with its name, the cluster file and these options.
    fn start(&mut self, index: usize, options: &[&str]) {
        let name = format!("node-{}", index + 1);
        let mut command = new_command(binary());
        command.current_dir(self.0.directory());
        command.args(["serve", "--name", &name, "--data-dir", &name]);
        command.args(["--cluster-file", "cluster.json"]).args(options);
        self.0.node(index).launch(command).unwrap();
    }

    fn request(&self, index: usize, method: &str, path: &str, body: &str) -> Option<(u16, String)> {
        let mut client = self.0.nodes()[index].client();
        let reply = client.request(method, path, &[], body.as_bytes()).ok()?;
        Some((reply.status, reply.text()))
    }

    /// Writes a value through the first node, and waits until every node returns it.
    fn write_and_read(&self, value: &str) {
        let put = || self.request(0, "PUT", "/v1/kv/color", value);
        wait::until("successful write", || put().is_some_and(|(status, _)| status / 100 == 2));
        for index in 0..3 {
            let get = || self.request(index, "GET", "/v1/kv/color", "");
            wait::until("read of the new value", || get() == Some((200, value.to_owned())));
        }
    }
}

#[test]
fn u12_nodes_start_from_cluster_file_and_name() {
    let mut nodes = FileCluster::new(false);
    for index in 0..3 {
        nodes.start(index, &[]);
    }
    nodes.write_and_read("blue");
    // A restart can add options that the cluster file does not contain.
    nodes.0.node(1).kill().unwrap();
    nodes.start(1, &["--election-timeout", "2s", "--heartbeat", "500ms"]);
    nodes.write_and_read("green");
}

#[test]
fn single_port_serves_clients_and_peers() {
    let mut nodes = FileCluster::new(true);
    for index in 0..3 {
        nodes.start(index, &[]);
    }
    nodes.write_and_read("blue");
    let (status, cluster) = nodes.request(2, "GET", "/v1/cluster", "").unwrap();
    assert_eq!(status, 200, "{cluster}");
    let cluster: serde_json::Value = serde_json::from_str(&cluster).unwrap();
    for (index, member) in cluster["members"].as_array().unwrap().iter().enumerate() {
        let port = format!("localhost:{}", nodes.0.nodes()[index].address().port());
        assert_eq!(member["peer_address"], port, "{cluster}");
    }
    nodes.0.node(0).kill().unwrap();
    nodes.start(0, &[]);
    nodes.write_and_read("green");
}

#[test]
fn log_directory_is_remembered_and_required_at_start() {
    let mut nodes = FileCluster::new(false);
    let fast = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let log_directory = fast.path().join("node-1");
    let log_directory = log_directory.to_str().unwrap();
    nodes.start(0, &["--log-dir", log_directory, "--snapshot-dir", log_directory]);
    nodes.start(1, &[]);
    nodes.start(2, &[]);
    nodes.write_and_read("blue");
    assert!(Path::new(log_directory).join("log").is_dir());
    let id = |nodes: &FileCluster| {
        let (_, text) = nodes.request(0, "GET", "/v1/node", "").unwrap();
        let node: serde_json::Value = serde_json::from_str(&text).unwrap();
        node["id"].clone()
    };
    let before = id(&nodes);
    nodes.0.node(0).kill().unwrap();

    let moved_directory = fast.path().join("moved_directory");
    fs::rename(log_directory, &moved_directory).unwrap();
    for options in [&[][..], &["--log-dir", log_directory]] {
        nodes.start(0, options);
        let exit = nodes.0.node(0).wait_exit(TEST_TIMEOUT).unwrap();
        let log = nodes.0.node(0).logs().stderr().unwrap();
        assert_eq!(exit.code(), Some(1), "{log}");
        assert!(log.contains("mounted") && log.contains(log_directory), "{log}");
    }
    nodes.start(0, &["--log-dir", "elsewhere"]);
    assert_eq!(nodes.0.node(0).wait_exit(TEST_TIMEOUT).unwrap().code(), Some(1));
    fs::rename(&moved_directory, log_directory).unwrap();
    nodes.start(0, &[]);
    nodes.write_and_read("green");
    assert_eq!(id(&nodes), before, "the node has a new id");
}

#[test]
fn dialect_port_is_printed_and_serves_only_the_dialect() {
    let directory = tempfile::tempdir().unwrap();
    let (native, dialect) = (ports::free_address().unwrap(), ports::free_address().unwrap());
    let mut command = new_command(binary());
    command.current_dir(directory.path()).stdin(Stdio::null());
    command.args(["serve", "--listen", &native.to_string(), "--peer-listen", "127.0.0.1:0"]);
    command.args(["--dialect", &format!("hraftd={dialect}")]);
    let mut process = Process::launch(command, &Logs::new(directory.path(), "n1")).unwrap();
    let request = |address: SocketAddr, method: &str, path: &str, body: &str| {
        let reply =
            HttpClient::new(address, TEST_TIMEOUT).request(method, path, &[], body.as_bytes());
        reply.map(|reply| (reply.status, reply.text())).ok()
    };
    wait::until("response of the dialect", || {
        let response = request(dialect, "POST", "/key", r#"{"user1":"batman"}"#);
        response.is_some_and(|(status, _)| status == 200)
    });
    assert_eq!(request(native, "GET", "/v1/kv/user1", ""), Some((200, "batman".to_owned())));
    assert_eq!(
        request(dialect, "GET", "/v1/kv/user1", "").unwrap().0,
        404,
        "the native API is on the port of the dialect"
    );
    let banner = process.logs().stdout().unwrap();
    let example = banner.lines().find(|line| line.contains("curl") && line.contains("/key"));
    assert!(banner.contains(&format!("hraftd  http://{dialect}")), "{banner}");
    assert!(example.is_some_and(|line| line.contains(&dialect.to_string())), "{banner}");
    // After a graceful stop, the port for the API of hraftd must be closed, too.
    process.stop().unwrap();
    assert_eq!(request(dialect, "GET", "/key/user1", ""), None);
}
