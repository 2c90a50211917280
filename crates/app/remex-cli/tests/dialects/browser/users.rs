//! Web pages attack a node with users, over loopback and over another address of this machine.

use std::net::SocketAddr;

use remex_testkit::cluster::TEST_TIMEOUT;
use remex_testkit::cluster::ports::free_address;
use remex_testkit::http::HttpClient;
use remex_testkit::wait;
use serde_json::json;

use super::{Site, open_with};
use crate::dialects::{Sandbox, own_ip, send_with};

#[test]
#[ignore = "needs chromium and a network interface"]
fn users_stop_image_form_fetch_and_dns_rebinding() {
    let (mut sandbox, [local, peer]) = (Sandbox::new(), [(); 2].map(|()| free_address().unwrap()));
    let (port, ip) = (local.port(), own_ip());
    let remote = SocketAddr::new(ip, port);
    let line = format!(
        "serve --listen 0.0.0.0:{port} --peer-listen {peer} --dialect tailfeather --allow-get-writes tailfeather"
    );
    sandbox.start("node", &line.split(' ').collect::<Vec<_>>());
    wait::until("a node that is ready", || {
        HttpClient::new(local, TEST_TIMEOUT).get("/readyz").ok().filter(|it| it.status == 200)
    });
    let requests = [
        ("GET", "/v1/kv/secret", None),
        ("GET", "/v1/node", None),
        ("GET", "/tailfeather/key-val/set?key=by-get&val=v", None),
        ("PUT", "/v1/kv/by-put", Some("v")),
        ("POST", "/v1/data", Some(r#"{"k":"by-post","v":"v"}"#)),
        ("POST", "/v1/auth/login", Some(r#"{"user":"root","password":"guess"}"#)),
    ].map(|(method, target, body)| json!({"port": port, "method": method, "target": target, "body": body}));
    let settings = json!({"hosts": ["127.0.0.1", "localhost", "evil.test", "kv.example", ip], "requests": requests});
    let mut visit = |path: &str, node| {
        let site =
            Site::start(include_str!("page.html").replace("SETTINGS", &settings.to_string()), node);
        open_with(
            &mut sandbox,
            &format!("http://evil.test:{}{path}", site.port),
            &format!(", MAP kv.example {ip}"),
        );
        site.report()
    };
    let send = |method, target, token: &str| {
        send_with(
            local,
            method,
            target,
            &[("authorization", token)],
            if method == "PUT" { "hidden" } else { "" },
        )
        .text()
    };
    send("PUT", "/v1/kv/secret", "");

    // Without users, the attacks succeed beyond loopback.
    visit("/attack", remote);
    assert!(send("GET", "/v1/kv?prefix=", "").contains("by-get"));
    assert!(visit("/own", remote).contains("hidden"));
    assert!(send("GET", "/v1/kv?prefix=", "").contains("by-post"));

    let root = crate::dialects::users::enable(local);
    let before = send("GET", "/v1/kv?prefix=", &root);
    assert_eq!(visit("/attack", remote), "");
    for node in [local, remote] {
        let report = visit("/own", node);
        let refused =
            report.lines().filter(|line| line.starts_with("401 ") || line.starts_with("403 "));
        assert_eq!(refused.count(), requests.len(), "{report}");
        assert!(report.contains("403 POST /v1/auth/login"), "{report}");
    }
    assert!(before.contains("hidden"));
    assert_eq!(send("GET", "/v1/kv?prefix=", &root), before);
}
