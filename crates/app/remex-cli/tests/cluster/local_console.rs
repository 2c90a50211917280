//! `remex console`. The tests of the console's pages open it in a browser.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};

use remex_testkit::cluster::{Cluster, Logs, Process, TEST_TIMEOUT, free_address};
use remex_testkit::http::{HttpClient, Reply};
use remex_testkit::wait;

use super::tls::{init, remex, start_with};
use super::users::User;
use super::{binary, expect_success, prepare, start};

struct Console {
    address: SocketAddr,
    secret: String,
    _process: Process,
}

impl Console {
    fn start(cluster: &Cluster, options: &str) -> Self {
        let logs = Logs::new(cluster.directory(), "console");
        let line = format!("console {options}");
        let process = Process::start(binary(), &Vec::from_iter(line.split(' ')), &logs).unwrap();
        wait::until("the link", || logs.stdout().unwrap().ends_with("/console/\n"));
        let link = logs.stdout().unwrap();
        let parts = Vec::from_iter(link.split('/'));
        Self { address: parts[2].parse().unwrap(), secret: parts[3].to_owned(), _process: process }
    }

    /// Sends a request as a browser does.
    fn send(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> Reply {
        let headers = [headers, &[("user-agent", "Mozilla/5.0")]].concat();
        let target = format!("/{}{path}", self.secret);
        let body = if method == "PUT" { "1" } else { "" };
        let mut client = HttpClient::new(self.address, TEST_TIMEOUT);
        client.request(method, &target, &headers, body.as_bytes()).unwrap()
    }

    /// Sends a GET request, and returns the lines of the response as they arrive.
    fn open(&self, target: &str, host: &str) -> impl Iterator<Item = String> + use<> {
        let mut stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        write!(stream, "GET {target} HTTP/1.1\r\nhost: {host}\r\n\r\n").unwrap();
        BufReader::new(stream).lines().map(Result::unwrap)
    }
}

#[test]
fn console_uses_the_client_certificate_and_a_node_that_responds() {
    let mut cluster = prepare(1);
    let dir = init(&cluster, "--node n1 --client root");
    start_with(cluster.node(0), &format!("--tls {dir} --require-client-cert"));
    let endpoints = format!("-e {},{}", free_address().unwrap(), cluster.nodes()[0].address());
    let trust = format!("{endpoints} --cacert {dir}/ca.crt");
    let options = format!("{trust} --cert {dir}/client-root.crt --key {dir}/client-root.key");
    expect_success(remex(&format!("auth enable {options}")));
    let refused = remex(&format!("console {trust} --retries 0"));
    assert!(refused.stdout.is_empty() && refused.stderr.contains("certificate"), "{refused:?}");

    let console = Console::start(&cluster, &options);
    assert!(console.send("GET", "/console/", &[]).header("content-security-policy").is_some());
    let identity = console.send("GET", "/v1/auth/whoami", &[]);
    assert_eq!(identity.json().unwrap()["user"], "root");
    assert!(identity.header("remex-command-options").unwrap().contains("client-root.crt"));
    let mut events =
        console.open(&format!("/{}/v1/watch?prefix=&initial", console.secret), "localhost:1");
    assert!(events.any(|line| line.contains("sync")));
    assert_eq!(console.send("PUT", "/v1/kv/watched", &[("if-none-match", "*")]).status, 201);
    assert!(events.any(|line| line.contains("watched")));
    assert_eq!(console.send("PUT", "/v1/kv/watched", &[("if-none-match", "*")]).status, 412);

    cluster.node(0).kill().unwrap();
    let failed = console.send("GET", "/v1/cluster", &[]);
    assert_eq!((failed.status, &failed.json().unwrap()["code"]), (502, &"unreachable".into()));
}

#[test]
fn console_serves_only_its_link_and_follows_the_token_file() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let token = User(node, "").auth("enable --yes");
    let file = cluster.directory().join("token");
    fs::write(&file, "replaced-later").unwrap();
    let options = format!("-e {} --token-file {}", node.address(), file.display());
    let console = Console::start(&cluster, &options);
    assert_eq!(console.send("GET", "/v1/kv", &[]).status, 401);
    fs::write(&file, token).unwrap();

    let secret = &console.secret;
    let host = console.address.to_string();
    for (target, host) in [
        ("/v1/kv".to_owned(), &*host),
        ("//v1/kv".to_owned(), &host),
        (format!("/{}/v1/kv", &secret[1..]), &host),
        (format!("/{secret}/v1/kv"), "localhost.example"),
    ] {
        assert_eq!(
            console.open(&target, host).next().unwrap(),
            "HTTP/1.1 403 Forbidden",
            "{target}"
        );
    }
    for header in [
        ("origin", "http://127.0.0.1:1"),
        ("origin", "null"),
        ("sec-fetch-site", "same-site"),
        ("sec-fetch-site", "cross-site"),
    ] {
        for method in ["PUT", "OPTIONS", "GET"] {
            let reply = console.send(method, "/v1/kv/a", &[header, ("sec-fetch-mode", "navigate")]);
            assert_eq!(reply.status, 403, "{method} {header:?}");
            assert_eq!(reply.header("access-control-allow-origin"), None);
        }
    }
    let link = [("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "navigate")];
    assert_eq!(console.send("GET", "/console/", &link).status, 200);
    let created = console.send("PUT", "/v1/kv/a", &[("origin", &format!("http://{host}"))]);
    assert_eq!((created.status, created.header("set-cookie")), (201, None));
}
