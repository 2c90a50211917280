//! Backups in a real S3 server, SeaweedFS. Every process gets `AWS_ENDPOINT` with a loopback address, and static credentials.

use std::fs;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use remex_testkit::cluster::{
    Cluster, Logs, Node, Process, TEST_TIMEOUT, free_address, new_command,
};
use remex_testkit::http::HttpClient;
use remex_testkit::wait;
use serde_json::json;

use super::backups::{backup, expect_failure, gauge, state, wait_for_state};
use super::nginx::Nginx;
use crate::cluster::{binary, expect_success, prepare, put, run_on};

const KEY: &str = "AKIAOFTHETEST";
const SECRET: &str = "secret-of-the-test";

fn variables(endpoint: SocketAddr, key: &str) -> Vec<(String, String)> {
    let url = format!("http://{endpoint}");
    let names =
        ["AWS_ENDPOINT", "AWS_ENDPOINT_URL_S3", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
    names.into_iter().zip([&url, &url, key, SECRET]).map(|it| (it.0.into(), it.1.into())).collect()
}

struct Seaweed {
    folder: PathBuf,
    /// The addresses of the master, the volume server, the filer and S3, and then those for their gRPC.
    addresses: [SocketAddr; 8],
    process: Option<Process>,
}

impl Seaweed {
    fn new(folder: &Path) -> Self {
        let folder = folder.join("seaweed");
        fs::create_dir(&folder).unwrap();
        let credentials = json!([{ "accessKey": KEY, "secretKey": SECRET }]);
        let user = json!({ "name": "remex", "credentials": credentials, "actions": ["Admin"] });
        fs::write(folder.join("s3.json"), json!({ "identities": [user] }).to_string()).unwrap();
        let addresses = [(); 8].map(|()| free_address().unwrap());
        let mut server = Self { folder, addresses, process: None };
        server.start();
        server
    }

    fn start(&mut self) {
        let mut command = new_command("weed");
        command.current_dir(&self.folder).args(
            "server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none \
             -master.volumeSizeLimitMB=256 -volume.max=30 -volume.minFreeSpace=0 -s3 -s3.config=s3.json \
             -s3.port.iceberg=0 -s3.localSocket=s3.sock -filer.localSocket=filer.sock"
                .split_whitespace(),
        );
        let options = ["", ".grpc"]
            .map(|kind| ["master", "volume", "filer", "s3"].map(|it| format!("-{it}.port{kind}")));
        command.args(
            options
                .as_flattened()
                .iter()
                .zip(self.addresses)
                .map(|(name, it)| format!("{name}={}", it.port())),
        );
        let launched = Process::launch(command, &Logs::new(&self.folder, "weed"));
        self.process =
            Some(launched.expect("this test needs `weed` of SeaweedFS: see .ci/install-tools"));
        // A file through the filer creates the bucket, and proves that the volume server is ready.
        wait::until("SeaweedFS", || {
            let stored =
                self.filer().request("PUT", "/buckets/backups/remex/foreign", &[], &[7; 4096]);
            stored.is_ok_and(|reply| reply.status == 201)
                && TcpStream::connect(self.addresses[3]).is_ok()
        });
    }

    fn filer(&self) -> HttpClient {
        HttpClient::new(self.addresses[2], TEST_TIMEOUT)
    }

    /// Returns the names in a folder of the bucket.
    fn names(&self, folder: &str) -> Vec<String> {
        let (path, accept) =
            (format!("/buckets/backups/{folder}/"), [("accept", "application/json")]);
        let listing =
            self.filer().request("GET", &path, &accept, b"").unwrap().json().unwrap_or_default();
        let entries = listing["Entries"].as_array().cloned().unwrap_or_default();
        entries.iter().map(|it| it["FullPath"].as_str().unwrap()[path.len()..].to_owned()).collect()
    }

    /// Checks that the backup of a job is the only file of Remex that stays. Each member tests its access at times of its own,
    /// with a file that it deletes again.
    fn expect_only_backup(&self, job: &serde_json::Value) {
        let mut names = Vec::new();
        wait::until("the removal of the test files", || {
            names = self.names("remex");
            !names.iter().any(|name| name.starts_with(".remex-test-"))
        });
        assert_eq!(names, ["foreign", job["file"]["name"].as_str().unwrap()]);
    }

    /// Runs `remex backup` without a cluster, and returns its output.
    fn run(&self, line: &str) -> String {
        let mut command = new_command(binary());
        command.arg("backup").args(line.split(' ')).envs(variables(self.addresses[3], KEY));
        let output = command.stdin(Stdio::null()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

/// Forwards connections, and stops a connection after it has sent a number of bytes, so that an upload waits in its middle.
struct Gate {
    address: SocketAddr,
    /// The limit for new connections, and the number of connections that have reached it.
    counts: Arc<(AtomicU64, AtomicU64)>,
}

impl Gate {
    fn new(server: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, counts) =
            (listener.local_addr().unwrap(), Arc::new((u64::MAX.into(), 0.into())));
        let gate = Self { address, counts: Arc::clone(&counts) };
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(server) else { continue };
                let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
                let counts = Arc::clone(&counts);
                thread::spawn(move || {
                    let mut limited = (&mut from).take(counts.0.load(Ordering::SeqCst));
                    drop(io::copy(&mut limited, &mut to).and_then(|_| to.flush()));
                    counts.1.fetch_add(u64::from(limited.limit() == 0), Ordering::SeqCst);
                });
                thread::spawn(move || {
                    drop(io::copy(&mut &server, &mut &client));
                    drop(client.shutdown(Shutdown::Both));
                });
            }
        });
        gate
    }

    /// Requests a backup, and returns while the server has received its first part and some of the second.
    fn hold_upload(&self, node: &Node) -> u64 {
        self.counts.1.store(0, Ordering::SeqCst);
        self.counts.0.store(9 << 20, Ordering::SeqCst);
        let job = node.client().request("POST", "/v1/backups", &[], b"").unwrap().json().unwrap();
        wait::until("a held upload", || self.counts.1.load(Ordering::SeqCst) > 0);
        self.counts.0.store(u64::MAX, Ordering::SeqCst);
        job["id"].as_u64().unwrap()
    }
}

/// Writes 11 MB that cannot be compressed, which is more than one part.
fn fill(node: &Node) {
    expect_success(run_on(node, &["settings", "max-value-bytes", "1MiB"]));
    let mut random = fastrand::Rng::with_seed(1);
    for number in 0..22 {
        put(node, &format!("large/{number}"), &remex_testkit::random_text(&mut random, 500_000));
    }
}

fn start_node(cluster: &mut Cluster, index: usize, endpoint: SocketAddr, key: &str) {
    cluster.node(index).set_variables(variables(endpoint, key));
    cluster.node(index).start().unwrap();
}

#[test]
#[ignore = "needs `weed` of SeaweedFS"]
fn interrupted_uploads_never_look_complete_and_are_removed() {
    let mut cluster = prepare(3);
    let mut server = Seaweed::new(cluster.directory());
    let gate = Gate::new(server.addresses[3]);
    for (index, key) in [KEY, KEY, "AKIAWRONG"].into_iter().enumerate() {
        start_node(&mut cluster, index, gate.address, key);
    }
    cluster.wait_ready().unwrap();
    let schedule = "schedule --to s3://backups/remex --keep 1";
    let refused = backup(&cluster.nodes()[0], schedule);
    assert!(
        !refused.stderr.contains("AKIA") && !refused.stderr.contains("n1 cannot"),
        "{refused:?}"
    );
    expect_failure(refused, 8, "n3 cannot use s3://backups/remex: S3 responded with 403");
    cluster.node(2).kill().unwrap();
    start_node(&mut cluster, 2, gate.address, KEY);
    cluster.wait_ready().unwrap();
    let node = &cluster.nodes()[0];
    expect_success(backup(node, schedule));
    wait_for_state(node, "ok");
    let good = server.run("ls s3://backups/remex -o value");
    fill(node);

    gate.hold_upload(node);
    server.process.take().unwrap().kill().unwrap();
    wait_for_state(node, "failing");
    assert_eq!(gauge(node, "failing"), 1.0);
    server.start();
    assert_eq!(server.run("ls s3://backups/remex -o value"), good);
    server.run("verify s3://backups/remex");
    assert_eq!(server.names(".uploads").len(), 1, "the parts are still there");

    let job = gate.hold_upload(node);
    let leader = cluster.wait_leader().unwrap();
    cluster.node(leader).kill().unwrap();
    let node = &cluster.nodes()[(leader + 1) % 3];
    wait_for_state(node, "ok");
    let success = state(node)["schedule"]["last_success"].clone();
    assert!(
        success["id"] == job && success["member"] != cluster.nodes()[leader].name(),
        "{success}"
    );
    server.expect_only_backup(&success);
    assert_eq!(server.names(".uploads"), [""; 0]);

    let snapshot = cluster.directory().join("state.snapshot");
    expect_success(run_on(node, &["snapshot", "save", snapshot.to_str().unwrap()]));
    let mut texts = vec![String::from_utf8_lossy(&fs::read(snapshot).unwrap()).into_owned()];
    texts.extend(cluster.nodes().iter().map(|node| node.logs().stderr().unwrap()));
    assert!(
        texts.iter().all(|text| [KEY, SECRET, "AKIAWRONG"].iter().all(|it| !text.contains(it)))
    );
    cluster.nodes_mut().iter_mut().filter(|it| it.is_started()).for_each(|it| it.kill().unwrap());
    let restored = cluster.directory().join("restored");
    server.run(&format!("restore s3://backups/remex --at 2 --data-dir {}", restored.display()));
}

/// nginx adds TLS to the server, removes `DeleteObjects`, and requires checksums as AWS does with Object Lock.
#[test]
#[ignore = "needs `weed` of SeaweedFS, `nginx` and `openssl`"]
fn backups_work_with_private_ca_required_checksums_and_single_deletes() {
    let mut cluster = prepare(1);
    let folder = cluster.directory().to_owned();
    let server = Seaweed::new(&folder);
    for name in ["s3", "other"] {
        let line = format!(
            "req -x509 -newkey ed25519 -nodes -subj /CN={name} -keyout {name}.key -out {name}.crt \
             -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        );
        let output =
            new_command("openssl").current_dir(&folder).args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    let settings = format!(
        "ssl_certificate s3.crt; ssl_certificate_key s3.key;
         set $method_and_checksum $request_method$http_x_amz_checksum_sha256;
         if ($method_and_checksum = PUT) {{ return 400; }}
         if ($args ~ ^delete) {{ return 501; }}
         location / {{ proxy_set_header Host $http_host; proxy_pass http://{}; }}",
        server.addresses[3]
    );
    let proxy = Nginx::start(&folder, "ssl", &settings);
    let bundle = folder.join("bundle.pem");
    let trust = |names: &[&str]| {
        let files: Vec<_> = names.iter().map(|it| fs::read(folder.join(it)).unwrap()).collect();
        fs::write(&bundle, files.concat()).unwrap();
    };
    let plain = variables(proxy.address, KEY).into_iter();
    let mut variables: Vec<_> = plain.map(|it| (it.0, it.1.replace("http:", "https:"))).collect();
    variables.push(("AWS_CA_BUNDLE".into(), bundle.display().to_string()));
    cluster.node(0).set_variables(variables);
    cluster.node(0).start().unwrap();
    cluster.wait_ready().unwrap();

    let (node, schedule) = (&cluster.nodes()[0], "schedule --to s3://backups/remex");
    trust(&["other.crt"]);
    expect_failure(backup(node, schedule), 8, "certificate");
    trust(&["other.crt", "s3.crt"]);
    expect_success(backup(node, schedule));
    wait_for_state(node, "ok");
    server.expect_only_backup(&state(node)["schedule"]["last_success"]);
    server.run("verify s3://backups/remex");
}

#[test]
fn server_that_hangs_is_refused() {
    let (mut cluster, silent) = (prepare(1), TcpListener::bind("127.0.0.1:0").unwrap());
    start_node(&mut cluster, 0, silent.local_addr().unwrap(), KEY);
    cluster.wait_ready().unwrap();
    let (body, headers) = (br#"{"to":"s3://backups"}"#, [("remex-timeout-ms", "2000")]);
    let reply = cluster.nodes()[0].client().request("PUT", "/v1/backups/schedule", &headers, body);
    assert!(reply.unwrap().text().contains("n1 cannot use s3://backups: no response within"));
}
