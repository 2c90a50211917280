//! TLS and the peer secret: changing a running cluster, replacing certificates, and joining with a token.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use remex_client::{Client, ClientTls, Endpoint, Options, Put};
use remex_testkit::cluster::{Cluster, Node, TEST_TIMEOUT};
use remex_testkit::wait;

use super::{CommandOutput, expect_success, prepare, run, run_on, start};

/// Runs `remex` with the words of a line.
pub(super) fn remex(line: &str) -> CommandOutput {
    run(&line.split_whitespace().collect::<Vec<_>>())
}

/// Runs a client command with the CA in `dir`.
pub(super) fn remex_on(node: &Node, dir: &str, line: &str) -> CommandOutput {
    remex(&format!("{line} -e https://{} --cacert {dir}/ca.crt", node.address()))
}

/// Runs `remex cert init`, and returns the directory.
pub(super) fn init(cluster: &Cluster, options: &str) -> String {
    let dir = cluster.directory().join("certs").display().to_string();
    expect_success(remex(&format!("cert init {dir} {options}")));
    dir
}

/// Starts or restarts a node, and waits until the node has a leader.
pub(super) fn start_with(node: &mut Node, flags: &str) {
    if node.is_started() {
        node.terminate().unwrap();
        assert!(node.wait_exit(TEST_TIMEOUT).unwrap().success());
    }
    let banners =
        |node: &Node| node.logs().stdout().unwrap_or_default().matches(" serves ").count();
    let before = banners(node);
    launch(node, flags);
    wait::until("banner", || banners(node) > before);
}

pub(super) fn launch(node: &mut Node, flags: &str) {
    node.set_flags(&flags.split_whitespace().map(str::to_owned).collect::<Vec<_>>());
    node.start().unwrap();
}

/// A pause of [`Load`] that leaves the processor to other tests.
const LIGHT_PAUSE: Duration = Duration::from_millis(150);

/// A client that writes and reads. It pauses between rounds, unless the test waits for them.
/// A failed request fails the test.
struct Load {
    rounds: Arc<AtomicU64>,
    stops: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Load {
    fn start(nodes: &[Node], dir: Option<&str>, retries: u32, pause: Duration) -> Self {
        let tls =
            dir.map(|dir| ClientTls::load(Some(&Path::new(dir).join("ca.crt")), None).unwrap());
        let endpoint = |node: &Node| node.address().to_string().parse::<Endpoint>().unwrap();
        let endpoints = nodes.iter().map(|node| endpoint(node).with_optional_tls(tls.clone()));
        let options = Options {
            timeout: TEST_TIMEOUT,
            connect_timeout: TEST_TIMEOUT,
            retries,
            ..Options::default()
        };
        let client = Client::new(endpoints.collect(), options).unwrap();
        let (rounds, stops) = (Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
        let (done, stopped, key) = (rounds.clone(), stops.clone(), nodes[0].name().to_owned());
        let work = async move {
            while !stopped.load(Ordering::Relaxed) {
                let written = client.put(&key, "1", &Put::default()).await.unwrap();
                assert_eq!(client.get(&key).await.unwrap().unwrap().revision, written.revision);
                done.fetch_add(1, Ordering::Relaxed);
                thread::park_timeout(pause);
            }
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let load = Self { rounds, stops, thread: thread::spawn(move || runtime.block_on(work)) };
        load.advance();
        load
    }

    fn advance(&self) {
        let goal = self.rounds.load(Ordering::Relaxed) + 3;
        wait::until("requests", || {
            self.thread.thread().unpark();
            self.thread.is_finished() || self.rounds.load(Ordering::Relaxed) >= goal
        });
    }

    fn finish(self) {
        self.advance();
        self.stops.store(true, Ordering::Relaxed);
        self.thread.thread().unpark();
        self.thread.join().expect("no request fails");
    }
}

fn restart_under_load(cluster: &mut Cluster, dir: Option<&str>, flags: &str, pause: Duration) {
    let load = Load::start(cluster.nodes(), dir, 100, pause);
    for node in cluster.nodes_mut() {
        start_with(node, flags);
        load.advance();
    }
    load.finish();
}

#[test]
#[ignore = "slow"]
fn change_to_tls_and_rotation_under_light_load_fail_no_request() {
    change_to_tls_and_rotate(LIGHT_PAUSE);
}

#[test]
#[ignore = "slow"]
fn change_to_tls_and_rotation_of_certificates_and_ca_fail_no_request() {
    change_to_tls_and_rotate(Duration::ZERO);
}

fn change_to_tls_and_rotate(pause: Duration) {
    let mut cluster = start(3);
    let dir = init(&cluster, "--node n1 --node n2 --node n3");
    restart_under_load(&mut cluster, None, &format!("--tls {dir} --security-transition"), pause);
    restart_under_load(&mut cluster, Some(&dir), &format!("--tls {dir}"), pause);
    let nodes = cluster.nodes();
    let plain = run_on(&nodes[0], &["get", "n1"]);
    assert!(plain.stderr.contains("requires TLS"), "{plain:?}");

    // Each client has one endpoint and never retries.
    let loads: Vec<Load> =
        nodes.chunks(1).map(|node| Load::start(node, Some(&dir), 0, pause)).collect();
    let old = cluster.directory().display().to_string();
    fs::copy(format!("{dir}/ca.crt"), format!("{old}/ca.crt")).unwrap();
    let count = |node: &Node, text| node.logs().stderr().unwrap().matches(text).count();
    for (before, step) in ["add-ca", "renew", "drop-ca"].into_iter().enumerate() {
        if step == "renew" {
            assert_eq!(remex(&format!("cert rotate drop-ca {dir}")).code, Some(9));
        }
        expect_success(remex(&format!("cert rotate {step} {dir}")));
        wait::until(step, || {
            nodes.iter().all(|node| count(node, "loaded new certificates") > before)
        });
        loads.iter().for_each(Load::advance);
    }
    wait::until("closed connection", || {
        nodes.iter().any(|node| count(node, "no longer trusted") > 0)
    });
    loads.into_iter().for_each(Load::finish);
    for node in nodes {
        expect_success(remex_on(node, &dir, "get n1"));
        assert_eq!(remex_on(node, &old, "get n1").code, Some(5));
    }
}

#[test]
fn change_to_peer_secret_under_light_load_fails_no_request() {
    change_to_peer_secret(LIGHT_PAUSE);
}

#[test]
#[ignore = "slow"]
fn change_to_peer_secret_fails_no_request_and_keeps_other_nodes_out() {
    change_to_peer_secret(Duration::ZERO);
}

fn change_to_peer_secret(pause: Duration) {
    let mut cluster = start(3);
    let file = cluster.directory().join("secret");
    fs::write(&file, "0123456789abcdef\n").unwrap();
    let flags = format!("--peer-secret-file {}", file.display());
    restart_under_load(&mut cluster, None, &format!("{flags} --security-transition"), pause);
    restart_under_load(&mut cluster, None, &flags, pause);
    fs::write(&file, "another secret of a stranger").unwrap();
    let member = cluster.node(0).peer_address();
    for flags in [&flags, ""] {
        let index = cluster.add(&[]).unwrap();
        let node = cluster.node(index);
        launch(node, &format!("--join {member} {flags}"));
        wait::until("refusal", || node.logs().stderr().unwrap().contains("authentication failed"));
    }
}

#[test]
fn join_token_works_at_any_member_but_not_for_the_name_of_a_member() {
    let mut cluster = prepare(1);
    let dir = init(&cluster, "");
    start_with(cluster.node(0), &format!("--tls {dir}"));
    let file = format!("{dir}/token");
    // n2 does not have the key of the CA.
    for member in 0..2 {
        let token = expect_success(remex_on(cluster.node(member), &dir, "cluster join-token"));
        fs::write(&file, &token).unwrap();
        let flags = format!("--join {} --token-file {file}", cluster.node(member).peer_address());
        let new = cluster.add(&[]).unwrap();
        start_with(cluster.node(new), &flags);
        expect_success(remex_on(cluster.node(new), &dir, "put a 1"));
        let ports = "--listen 127.0.0.1:0 --single-port";
        let twin = remex(&format!("serve --name n1 --data-dir {dir}/twin {ports} {flags}"));
        assert!(twin.code == Some(5) && twin.stderr.contains("already has a member"), "{twin:?}");
        assert!(!cluster.log_tails().contains(token.split('.').nth(2).unwrap()));
        fs::remove_file(&file).unwrap();
        start_with(cluster.node(new), &flags);
    }

    // After the loss of its data, the first node must not create a second cluster with the same CA.
    let node = cluster.node(0);
    node.kill().unwrap();
    fs::remove_dir_all(node.data_directory()).unwrap();
    node.start().unwrap();
    assert!(!node.wait_exit(TEST_TIMEOUT).unwrap().success());
    assert!(node.logs().stderr().unwrap().contains("belongs to an existing cluster"));
    assert!(remex(&format!("cert rotate renew {dir}")).stderr.contains("n3.key"));
}

#[test]
fn join_token_does_not_outlast_the_securing_of_a_cluster() {
    let mut cluster = prepare(1);
    let dir = init(&cluster, "");
    let (node, create) = (cluster.node(0), "cluster join-token");
    start_with(node, &format!("--tls {dir} --security-transition"));
    assert!(remex_on(node, &dir, create).stderr.contains("clients without TLS"));

    start_with(node, &format!("--tls {dir}"));
    let token = expect_success(remex_on(node, &dir, create));
    fs::write(format!("{dir}/token"), &token).unwrap();
    let root = expect_success(remex_on(node, &dir, "auth enable"));
    fs::write(format!("{dir}/root"), root).unwrap();
    let join = format!("--listen 127.0.0.1:0 --single-port --join {}", node.peer_address());
    let serve = format!("serve --name new --data-dir {dir}/new {join} --token-file");
    assert_eq!(remex(&format!("{serve} {dir}/token")).code, Some(5));
    let pasted = remex(&format!("{serve} {token}"));
    assert!(pasted.code == Some(2) && !pasted.stderr.contains(token.trim()), "{pasted:?}");

    expect_success(remex(&format!("cert rotate add-ca {dir}")));
    wait::until("two CAs", || node.logs().stderr().unwrap().contains("loaded new certificates"));
    let refused = remex_on(node, &dir, &format!("{create} --token-file {dir}/root"));
    assert!(refused.stderr.contains("several CAs"), "{refused:?}");
}

#[test]
fn renewal_keeps_the_validity_and_skips_certificates_of_other_cas() {
    let (own, other) = (prepare(1), prepare(1));
    let (own, other) = (init(&own, "--node n1 --ttl 60h"), init(&other, "--client root"));
    fs::copy(format!("{other}/client-root.crt"), format!("{own}/other.crt")).unwrap();
    expect_success(remex(&format!("cert rotate renew {own}")));
    assert!(!Path::new(&own).join("client-root.key").exists());
    let shown = expect_success(remex(&format!("cert show {own}/n1.crt -o table")));
    assert!(shown.contains("(2 days left)"), "{shown}");
}

#[test]
fn client_certificate_names_user_and_expiry_is_reported() {
    let mut cluster = prepare(1);
    let dir = init(&cluster, "--node n1 --node root --client root --client ada --ttl 10d");
    let node = cluster.node(0);
    start_with(node, &format!("--tls {dir} --require-client-cert"));
    let with = |name: &str, line: &str| {
        remex_on(node, &dir, &format!("{line} --cert {dir}/{name}.crt --key {dir}/{name}.key"))
    };
    let without = remex_on(node, &dir, "get a");
    assert!(without.stderr.contains("requires a client certificate"), "{without:?}");
    assert!(with("client-root", "get a").stderr.contains("--cacert"), "the hint needs the option");
    expect_success(with("client-root", "auth enable"));
    expect_success(with("client-root", "auth user add ada --no-password"));
    assert!(expect_success(with("client-ada", "auth whoami")).contains("ada"));
    for (name, code) in [("client-root", 0), ("client-ada", 5), ("root", 5)] {
        assert_eq!(with(name, "cluster join-token").code, Some(code), "{name}");
    }
    let status = expect_success(with("client-root", "status -o table"));
    assert!(status.contains("certificate expires in"), "{status}");
    wait::until("warning", || node.logs().stderr().unwrap().contains("certificate expires soon"));
}
