//! The command line behind a real nginx.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Stdio;

use remex_testkit::cluster::{Logs, Process, free_address, new_command};
use remex_testkit::wait;

use crate::cluster::{binary, expect_success, run, run_on, start};

/// One process of nginx on loopback, with all its files in one folder.
pub(super) struct Nginx {
    pub(super) address: SocketAddr,
    _process: Process,
}

impl Nginx {
    /// `listen` has the options of the listener, and `settings` the rest of the block `server`.
    pub(super) fn start(folder: &Path, listen: &str, settings: &str) -> Self {
        let address = free_address().unwrap();
        let paths = ["client_body", "proxy", "fastcgi", "scgi", "uwsgi"]
            .map(|it| format!("{it}_temp_path nginx;"))
            .concat();
        let text = format!(
            "daemon off; master_process off; pid nginx.pid; events {{}}
             http {{ access_log off; {paths} server {{ listen {address} {listen}; {settings} }} }}"
        );
        fs::write(folder.join("nginx.conf"), text).unwrap();
        let mut command = new_command("nginx");
        command.arg("-p").arg(folder).args(["-c", "nginx.conf"]);
        let process = Process::launch(command, &Logs::new(folder, "nginx"))
            .expect("this test needs `nginx`: see .ci/install-tools");
        wait::until("nginx", || TcpStream::connect(address).is_ok());
        Self { address, _process: process }
    }
}

#[test]
#[ignore = "needs `nginx`"]
fn names_survive_a_proxy_that_normalizes_paths() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let settings = format!("location /store/ {{ proxy_pass http://{}/; }}", node.address());
    let proxy = Nginx::start(cluster.directory(), "", &settings);
    let url = format!("http://{}/store", proxy.address);
    let attempt = |words: &[&str]| run(&[&["-e", url.as_str()], words].concat());
    let remex = |words: &[&str]| expect_success(attempt(words));
    remex(&["put", "other", "0"]);
    for key in ["/other", "a//b/", "a/../other", "..", "%2F +&?#;\\ü"] {
        remex(&["put", key, "1"]);
        assert_eq!(expect_success(run_on(node, &["get", key])).trim(), "1", "{key}");
        remex(&["incr", key]);
        remex(&["touch", key, "--ttl", "1h"]);
        assert_eq!(remex(&["get", key]).trim(), "2", "{key}");
        remex(&["del", key]);
    }
    remex(&["lock", "/jobs//a", "--", "true"]);
    assert_ne!(attempt(&["lease", "revoke", "../kv/other", "--yes"]).code, Some(0));
    let page = node.get("/v1/kv").unwrap().json().unwrap();
    assert!(page["count"] == 1 && page["items"][0]["value"] == 0, "{page}");
}

#[test]
#[ignore = "needs `nginx`"]
fn token_passes_basic_authentication() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let token = expect_success(run_on(node, &["auth", "enable"]));
    fs::write(cluster.directory().join("users"), "ada:{PLAIN}hidden").unwrap();
    let settings = format!(
        "auth_basic store; auth_basic_user_file users; location / {{ proxy_pass http://{}; }}",
        node.address()
    );
    let proxy = Nginx::start(cluster.directory(), "", &settings);
    for (basic, token, code, text) in [
        ("ada:hidden", token.trim(), 0, "Remex-Token: $REMEX_TOKEN"),
        ("ada:hidden", "", 5, "auth login"),
        ("", token.trim(), 5, "set REMEX_BASIC_AUTH"),
        ("hidden", "", 2, "has no colon"),
    ] {
        let mut command = new_command(binary());
        command.args(["put", "/a", "1", "-v", "-e", &proxy.address.to_string()]);
        command.env("REMEX_BASIC_AUTH", basic).env("REMEX_TOKEN", token);
        let output = command.stdin(Stdio::null()).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{stderr}");
        assert!(stderr.contains(text) && !stderr.contains("hidden"), "{stderr}");
    }
}
