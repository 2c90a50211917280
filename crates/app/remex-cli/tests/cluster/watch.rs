//! Clients that watch keys get every change once, even if nodes fail.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::thread;

use remex::{Config, Node};
use remex_client::{Batch, Client, Options, Watch};
use remex_http::ServerConfig;
use remex_testkit::cluster::{Cluster, SECRET, TEST_TIMEOUT, new_command};
use remex_testkit::wait;
use tokio::net::TcpListener;
use tokio::runtime::Builder;

use crate::cluster::load::Load;
use crate::cluster::{SHORT_TIMEOUT, binary, connect, expect_success, put, run_on, start};

/// Key of the last write.
const LAST_KEY: &str = "last";

/// Revision and changes of an event. Each change is the JSON object that the node sent.
type Seen = (u64, Vec<String>);

/// URL of the node that serves a watch.
type Endpoint = Arc<Mutex<String>>;

/// Returns all events up to the write of [`LAST_KEY`].
async fn read_events(endpoints: String, endpoint: Endpoint) -> Vec<Seen> {
    let client = connect(&endpoints, TEST_TIMEOUT);
    let watch = Watch { from: Some(2), ..Watch::default() };
    let mut stream = client.watch(watch).await.unwrap();
    let mut seen = Vec::new();
    loop {
        let event = match stream.next().await {
            Ok(event) => event,
            Err(error) if error.is_transient() => continue,
            Err(error) => panic!("{error:?}"),
        };
        stream.endpoint().unwrap().clone_into(&mut endpoint.lock().unwrap());
        let is_last = event.changes.iter().any(|change| change.key.to_string() == LAST_KEY);
        seen.push((event.revision, event.changes.into_iter().map(|change| change.json).collect()));
        if is_last {
            return seen;
        }
    }
}

/// Returns the lines that `remex watch` prints up to the write of [`LAST_KEY`].
fn read_command_output(endpoints: &str) -> Vec<String> {
    let mut command = new_command(binary());
    command.args(["watch", "--prefix", "", "--from", "2", "-o", "json", "-q", "-e", endpoints]);
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let mut seen = Vec::new();
    for line in BufReader::new(child.stdout.take().unwrap()).lines() {
        seen.push(line.unwrap());
        if seen.last().unwrap().contains(&format!("\"key\":\"{LAST_KEY}\"")) {
            break;
        }
    }
    child.kill().unwrap();
    child.wait().unwrap();
    seen
}

/// Returns the node that serves a watch.
fn serving_node(cluster: &Cluster, endpoint: &Endpoint) -> usize {
    wait::until("the first event", || !endpoint.lock().unwrap().is_empty());
    let url = endpoint.lock().unwrap().clone();
    let serves = |node: &remex_testkit::cluster::Node| url == format!("http://{}", node.address());
    cluster.nodes().iter().position(serves).expect("the watch has an event")
}

#[test]
fn watches_get_every_revision_once_despite_one_failure_of_each_kind() {
    watch_during_failures(1, 10, false);
}

#[test]
#[ignore = "slow"]
fn watches_get_every_revision_once_despite_failures() {
    watch_during_failures(3, 100, true);
}

/// Kills the nodes of up to three watches, stops a node, and changes the leader. `writes` lie between two failures.
fn watch_during_failures(kills: usize, writes: u64, is_long: bool) {
    let mut cluster = start(3);
    let urls: Vec<String> =
        cluster.nodes().iter().map(|node| format!("http://{}", node.address())).collect();
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let mut readers = Vec::new();
    for first in 0..3 {
        // A client prefers its first endpoint.
        let mut urls = urls.clone();
        urls.rotate_left(first);
        let endpoint = Endpoint::default();
        let reader = runtime.spawn(read_events(urls.join(","), Arc::clone(&endpoint)));
        readers.push((reader, endpoint));
    }
    let endpoints = urls.join(",");
    let command = thread::spawn(move || read_command_output(&endpoints));
    let load = Load::start(&mut cluster, 3);
    if is_long {
        load.keep_full_speed();
    }
    load.wait_writes(writes);
    for (_, endpoint) in &readers[..kills] {
        let node = serving_node(&cluster, endpoint);
        cluster.node(node).kill().unwrap();
        load.wait_writes(writes);
        cluster.node(node).start().unwrap();
        cluster.node(node).wait_ready().unwrap();
    }
    let node = serving_node(&cluster, &readers[0].1);
    cluster.nodes()[node].terminate().unwrap();
    assert!(cluster.node(node).wait_exit(TEST_TIMEOUT).unwrap().success());
    load.wait_writes(writes);
    cluster.node(node).start().unwrap();
    cluster.wait_ready().unwrap();
    let leader = cluster.wait_leader().unwrap();
    let next = cluster.nodes()[(leader + 1) % 3].name().to_owned();
    expect_success(run_on(&cluster.nodes()[leader], &["cluster", "transfer", &next]));
    load.wait_writes(writes);
    load.check_history();
    put(&cluster.nodes()[0], LAST_KEY, "1");
    let idle = run_on(&cluster.nodes()[0], &["watch", "absent", "--timeout", "1s"]);
    assert_eq!(expect_success(idle), "", "the watch ends after its time limit");

    // This watch reads the whole history from one node, without a failure.
    let expected = runtime.block_on(read_events(urls[0].clone(), Endpoint::default()));
    let revisions: Vec<u64> = expected.iter().map(|(revision, _)| *revision).collect();
    assert!(revisions.iter().copied().eq(2..=*revisions.last().unwrap()), "{revisions:?}");
    for (reader, _) in readers {
        assert!(
            runtime.block_on(reader).unwrap() == expected,
            "a watch missed or repeated a change"
        );
    }
    let lines: Vec<String> = expected.into_iter().flat_map(|(_, changes)| changes).collect();
    assert!(command.join().unwrap() == lines, "remex watch missed or repeated a change");
}

/// Writes 32 MiB while a client does not read its watch. Returns the revisions that the client gets afterwards, and the error
/// code at the end.
async fn read_late(history_bytes: u64) -> (Vec<u64>, Option<String>) {
    let directory = tempfile::tempdir().unwrap();
    let config = Config { history_bytes, ..Config::new(directory.path()) };
    let node = Node::open(config).await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let mut config = ServerConfig::new(node.service(), node.admin());
    config.options.request_timeout_ms = TEST_TIMEOUT.as_millis().try_into().unwrap();
    let server = tokio::spawn(remex_http::serve([listener.into()], config, std::future::pending()));
    let client = connect(&address, TEST_TIMEOUT);
    let mut stream = client.watch(Watch::prefix("key")).await.unwrap();
    let value = format!("{SECRET}{}", "v".repeat(16_000));
    for _ in 0..64 {
        let batch = (0..32)
            .fold(Batch::new(), |batch, key| batch.put(&format!("key{key}"), value.as_str()));
        client.batch(&batch).await.unwrap();
    }
    let mut revisions = Vec::new();
    let mut code = None;
    while revisions.last() != Some(&65) && code.is_none() {
        match stream.next().await {
            Ok(event) => {
                assert_eq!(event.changes.len(), 32, "all changes of a revision arrive together");
                revisions.push(event.revision);
            }
            Err(error) => code = Some(error.code.as_str().to_owned()),
        }
    }
    server.abort();
    node.shutdown().await.unwrap();
    (revisions, code)
}

#[tokio::test]
#[ignore = "slow"]
async fn slow_watch_continues_from_history_or_ends_as_compacted() {
    let all: Vec<u64> = (2..=65).collect();
    let (revisions, code) = read_late(1 << 30).await;
    assert_eq!((revisions, code), (all.clone(), None));
    let (revisions, code) = read_late(2_000).await;
    assert_eq!(code.as_deref(), Some("compacted"));
    assert!(revisions.len() < all.len() && all.starts_with(&revisions), "{revisions:?}");
}

#[tokio::test]
async fn watch_does_not_return_to_silent_node() {
    let cluster = start(3);
    let nodes = cluster.nodes();
    let endpoints = nodes.iter().map(|node| node.address().to_string().parse().unwrap());
    // With this timeout, another attempt at the paused node would take longer than the test.
    let options = Options { timeout: TEST_TIMEOUT * 10, ..Options::default() };
    let client = Client::new(endpoints.collect(), options).unwrap();
    let mut stream = client.watch(Watch::key("a")).await.unwrap();
    nodes[0].pause().unwrap();
    // A write that is forwarded to the paused node gets no response.
    let write = || nodes[1].client().request("PUT", "/v1/kv/a", &[SHORT_TIMEOUT], b"1");
    wait::until("write", || write().is_ok_and(|reply| reply.status < 300));
    let event = tokio::time::timeout(TEST_TIMEOUT, stream.next()).await.unwrap().unwrap();
    assert_eq!(event.changes[0].value_bytes(), "1");
}
