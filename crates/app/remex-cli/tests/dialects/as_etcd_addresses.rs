//! Members of `remex as etcd` with certificates for another address.

use std::net::SocketAddr;

use remex_testkit::wait;
use serde_json::json;

use super::Sandbox;
use super::as_commands::addresses;
use super::as_etcd::{authority, gateway, start, wait_for_log, wait_until_healthy};
use super::as_etcd_configuration::check;

const REASON: &str = "is not valid for the address 127.0.0.1";

/// The addresses of three nodes, of which `n0` creates the cluster.
struct Nodes([[SocketAddr; 2]; 3]);

impl Nodes {
    fn new(sandbox: &Sandbox) -> Self {
        let issue = authority(sandbox.path(), "ca");
        issue("right", "127.0.0.1");
        issue("wrong", "127.0.0.9");
        Self([addresses(), addresses(), addresses()])
    }

    fn options(&self, at: usize, certificate: &str) -> String {
        let [client, peer] = self.0[at];
        let own = format!(
            "--listen-client-urls http://{client} --listen-peer-urls https://{peer} \
             --peer-trusted-ca-file ca.crt --peer-cert-file {certificate}.crt \
             --peer-key-file {certificate}.key --initial-cluster n{at}=https://{peer}"
        );
        match at.checked_sub(1) {
            None => own,
            Some(before) => format!(
                "{own},n{before}=https://{} --initial-cluster-state existing",
                self.0[before][1]
            ),
        }
    }

    fn start(&self, sandbox: &mut Sandbox, at: usize, certificate: &str, more: &str) -> usize {
        let line = format!("{} {more}", self.options(at, certificate));
        let node = start(sandbox, &format!("n{at}"), &line);
        wait_until_healthy(sandbox, node, self.0[at][0]);
        node
    }
}

#[test]
fn new_node_neither_joins_nor_is_invited() {
    let sandbox = &mut Sandbox::new();
    let nodes = Nodes::new(sandbox);
    let first = nodes.start(sandbox, 0, "right", "");
    let report = check(sandbox, &format!("--name n1 {}", nodes.options(1, "wrong")));
    assert!(report["problems"].to_string().contains(REASON), "{report}");
    start(sandbox, "n1", &nodes.options(1, "wrong"));
    wait_for_log(sandbox, first, REASON);
    let client = nodes.0[0][0];
    assert_eq!(gateway(client, "list", &json!({}))["members"].as_array().unwrap().len(), 1);
    gateway(client, "add", &json!({"peerURLs": [format!("https://{}", nodes.0[1][1])]}));
    wait_for_log(sandbox, first, "has started, but cannot join yet");
}

#[test]
fn member_from_before_the_check_stays_and_is_named() {
    let sandbox = &mut Sandbox::new();
    let nodes = Nodes::new(sandbox);
    nodes.start(sandbox, 0, "wrong", "--peer-skip-client-san-verification");
    let second =
        nodes.start(sandbox, 1, "right", "--experimental-peer-skip-client-san-verification");
    let directory = sandbox.path().join("n1.etcd");
    wait::until("the stored membership", || remex::offline::last_membership(&directory));
    sandbox.process(second).kill().unwrap();
    nodes.start(sandbox, 1, "right", "");
    let third = nodes.start(sandbox, 2, "right", "");
    wait_for_log(sandbox, third, "an existing member stays connected");
    let title = "peer certificate of n0 is for another address";
    let endpoint = nodes.0[1][0].to_string();
    wait::until("the finding", || {
        sandbox.run(&["doctor", "-e", &endpoint]).stdout.contains(title).then_some(())
    });
    for (at, certificate) in [(0, "wrong"), (1, "right")] {
        let line = format!("--name n{at} {}", nodes.options(at, certificate));
        wait::until("the note", || {
            check(sandbox, &line)["notes"].to_string().contains(title).then_some(())
        });
    }
}
