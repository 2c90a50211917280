//! Tests with Chromium: which requests a web page can send to a node.
//!
//! The tests need the program `chromium` on the `PATH`. Only the test in `users` uses another address than
//! loopback.

mod site;
mod users;

use std::process::Stdio;

use remex_testkit::cluster::{TEST_TIMEOUT, new_command};
use serde_json::{Value, json};

use crate::dialects::across::AllDialects;
use crate::dialects::{Sandbox, send};
use site::Site;

/// Host names of a node on 127.0.0.1. Chromium sends `Sec-Fetch-Site` only to the first two. The last name
/// belongs to the owner of the page.
const HOSTS: [&str; 5] = ["127.0.0.1", "localhost", "0.0.0.0", "[::ffff:127.0.0.1]", "evil.test"];

/// Opens a URL in a new browser and waits until the page has loaded.
fn open(sandbox: &mut Sandbox, url: &str) {
    open_with(sandbox, url, "");
}

/// Opens a URL with further rules for host names.
fn open_with(sandbox: &mut Sandbox, url: &str, rules: &str) {
    let profile = tempfile::tempdir_in(sandbox.path()).unwrap();
    let mut command = new_command("chromium");
    command
        .args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking"])
        .args([
            "--no-first-run",
            "--disable-component-update",
            "--disable-sync",
            "--no-proxy-server",
        ])
        .arg(format!("--host-resolver-rules=MAP *.test 127.0.0.1{rules}"))
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .args(["--dump-dom", url])
        .stdin(Stdio::null());
    let browser = sandbox.launch("browser", command);
    let ended = sandbox.process(browser).wait_exit(TEST_TIMEOUT).unwrap();
    assert!(ended.success(), "{url}: {}", sandbox.process(browser).logs().tail());
}

/// Opens a page that sends all requests to the node. Returns the responses that the page could read.
fn visit(sandbox: &mut Sandbox, node: &AllDialects, host: &str, path: &str) -> String {
    let settings = json!({"hosts": HOSTS, "requests": requests(node)}).to_string();
    let page = include_str!("page.html").replace("SETTINGS", &settings);
    let site = Site::start(page, node.native);
    open(sandbox, &format!("http://{host}:{}{path}", site.port));
    site.report()
}

/// Returns requests that read or write a key through each API of the node. The last request adds a member.
fn requests(node: &AllDialects) -> Vec<Value> {
    let request = |port: u16, method: &str, target: &str, body: Option<&str>| json!({"port": port, "method": method, "target": target, "body": body});
    let native = node.native.port();
    let batch = r#"[{"Type":"Add","Key":"stolen","Value":"v"}]"#;
    vec![
        request(native, "GET", "/v1/kv/secret", None),
        request(native, "GET", "/v1/data/secret", None),
        request(native, "PUT", "/v1/kv/stolen", Some("v")),
        request(native, "POST", "/v1/batch", Some(r#"[{"put":{"key":"stolen","value":"v"}}]"#)),
        request(native, "POST", "/v1/data", Some(r#"{"k":"stolen","v":"v"}"#)),
        request(native, "GET", "/tailfeather/key-val/read?key=secret", None),
        request(native, "GET", "/tailfeather/key-val/set?key=stolen&val=v", None),
        request(native, "POST", "/tailfeather/key-val/batch", Some(batch)),
        request(node.raft_example.port(), "GET", "/get?key=secret", None),
        request(node.raft_example.port(), "GET", "/del?key=secret", None),
        request(node.raft_example.port(), "POST", "/set", Some(r#"{"key":"stolen","value":"v"}"#)),
        request(node.hraftd.port(), "GET", "/key/secret", None),
        request(node.hraftd.port(), "POST", "/key", Some(r#"{"stolen":"v"}"#)),
        request(node.raftexample.port(), "GET", "/secret", None),
        request(node.raftexample.port(), "PUT", "/stolen", Some("v")),
        request(node.raftexample.port(), "POST", "/4", Some("http://127.0.0.1:9")),
    ]
}

/// Returns the number of requests that the node has rejected.
fn refused(node: &AllDialects) -> u64 {
    let metrics = send(node.native, "GET", "/metrics", "").text();
    let lines = metrics.lines().filter(|line| line.starts_with("remex_http_requests_total"));
    let refused = lines.filter(|line| line.contains("status=\"4xx\""));
    refused.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

/// Checks that `secret` is unchanged and the only key.
fn assert_untouched(node: &AllDialects) {
    let listed = send(node.native, "GET", "/v1/kv?prefix=", "").json().unwrap();
    assert_eq!((&listed["count"], &listed["items"][0]["value"]), (&json!(1), &json!("hidden")));
    let members = send(node.native, "GET", "/v1/cluster/members", "").json().unwrap();
    assert_eq!(members["members"].as_array().unwrap().len(), 1, "{members}");
}

#[test]
#[ignore = "needs chromium"]
fn page_of_another_site_cannot_read_or_write() {
    let mut sandbox = Sandbox::new();
    let node = AllDialects::start();
    node.write("native", "secret", "\"hidden\"");
    // The malicious page comes first from a site on the internet, then from another server on this machine.
    for host in ["evil.test", "localhost"] {
        let before = refused(&node);
        assert_eq!(visit(&mut sandbox, &node, host, "/attack"), "", "from {host}");
        assert_untouched(&node);
        // The node has rejected every request for every host name. A lower number means that the browser did not send
        // all requests.
        let sent = refused(&node) - before;
        assert!(sent >= (HOSTS.len() * requests(&node).len()) as u64, "{sent} from {host}");
    }
}

#[test]
#[ignore = "needs chromium"]
fn page_with_dns_rebinding_cannot_read_or_write() {
    let mut sandbox = Sandbox::new();
    let node = AllDialects::start();
    node.write("native", "secret", "\"hidden\"");
    let report = visit(&mut sandbox, &node, "evil.test", "/own");
    assert_eq!(report.matches("403 ").count(), requests(&node).len(), "{report}");
    assert!(!report.contains("hidden"), "{report}");
    assert_untouched(&node);
}

#[test]
#[ignore = "needs chromium"]
fn page_of_the_node_can_read_and_write() {
    let mut sandbox = Sandbox::new();
    let node = AllDialects::start();
    node.write("native", "secret", "\"hidden\"");
    let report = visit(&mut sandbox, &node, "localhost", "/own");
    assert!(!report.contains("403 ") && report.contains("hidden"), "{report}");
    assert_eq!(node.stored("stolen"), "\"v\"", "{report}");
    let typed = format!("http://{}/tailfeather/key-val/set?key=typed&val=1", node.native);
    open(&mut sandbox, &typed);
    assert_eq!(node.stored("typed"), "1");
}
