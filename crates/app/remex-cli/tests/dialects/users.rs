//! All APIs of a node with users enabled.

use remex_testkit::cluster::TEST_TIMEOUT;
use remex_testkit::http::HttpClient;

use crate::dialects::across::AllDialects;
use crate::dialects::dialect_node::DialectNode;
use crate::dialects::{send, send_with};

/// Enables users. Returns the header `Authorization` of root.
pub(crate) fn enable(node: std::net::SocketAddr) -> String {
    let reply = send(node, "POST", "/v1/auth/enable", "").json().unwrap();
    format!("Bearer {}", reply["token"].as_str().unwrap())
}

#[test]
fn cve_2026_33413_every_route_refuses_a_request_without_credentials() {
    let node = AllDialects::start();
    let start_page = send(node.native, "GET", "/", "").text().replace(['{', '}'], "");
    let mut paths: Vec<_> =
        start_page.split_whitespace().filter(|it| it.starts_with('/')).collect();
    assert!(paths.len() > 25, "{paths:?}");
    paths.extend([
        "/",
        "/v1/data",
        "/v1/data/a",
        "/v1/auth/disable",
        "/v1/auth/enable",
        "/set",
        "/get?key=a",
        "/del?key=a",
        "/join",
        "/key/a",
        "/status",
    ]);
    let tailfeather = [
        "key-val/read",
        "key-val/set",
        "key-val/del",
        "key-val/cas",
        "key-val/batch",
        "admin/flock",
        "admin/fly-with-us",
        "admin/fly-away",
    ]
    .map(|path| format!("/tailfeather/{path}"));
    paths.extend(tailfeather.iter().map(String::as_str));
    enable(node.native);
    let public = [
        "/livez",
        "/readyz",
        "/version",
        "/v1/node",
        "/v1/auth/login",
        "/docs/errors/code",
        "/console/",
        "/openapi.json",
    ];
    for address in [node.native, node.hraftd, node.raft_example, node.raftexample] {
        let mut client = HttpClient::new(address, TEST_TIMEOUT);
        for path in &paths {
            for method in ["GET", "PUT", "POST", "PATCH", "DELETE"] {
                let reply = client.request(method, path, &[], b"").unwrap();
                let is_refused =
                    (reply.status, reply.header("www-authenticate")) == (401, Some("Bearer"));
                assert_ne!(
                    is_refused,
                    address == node.native && public.contains(path),
                    "{method} {address}{path}"
                );
            }
        }
    }
}

#[test]
fn get_request_writes_only_if_its_api_is_listed() {
    for (listed, expected) in [("tailfeather", [true, false]), ("raft-example", [false, true])] {
        let mut node = DialectNode::new(
            "raft-example",
            "n1",
            &["--dialect", "tailfeather", "--allow-get-writes", listed],
        );
        node.start();
        node.wait_ready();
        let root = enable(node.native);
        let is_allowed = |(address, target)| {
            assert_eq!(send(address, "GET", target, "").status, 401);
            let status = send_with(address, "GET", target, &[("authorization", &root)], "").status;
            assert!(matches!(status, 200..300 | 403), "{target}: {status}");
            status != 403
        };
        let writes =
            [(node.native, "/tailfeather/key-val/set?key=a&val=1"), (node.dialect, "/del?key=a")];
        assert_eq!(writes.map(is_allowed), expected);
        assert!(is_allowed((node.dialect, "/get?key=a")));
    }
}
