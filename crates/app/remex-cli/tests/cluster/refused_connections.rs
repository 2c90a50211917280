//! Each refused connection is counted, and its address and reason are in the log.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use remex_testkit::cluster::{Node, TEST_TIMEOUT};
use remex_testkit::wait;

use super::tls::{init, launch, remex, remex_on, start_with};
use super::{expect_success, prepare, start, wait_for_log_line};

/// Sends bytes, and waits until the node has ended the connection.
fn send(address: SocketAddr, bytes: &[u8]) {
    let mut socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    socket.write_all(bytes).unwrap();
    drop(socket.read_to_end(&mut Vec::new()));
}

fn wait_for_refusal(node: &Node, reason: &str) {
    wait_for_log_line(&[node], &["refused a", "127.0.0.1:", reason]);
}

#[test]
fn wrong_protocol_is_counted_every_time_and_logged_rarely() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    for _ in 0..100 {
        send(node.address(), b"\x16\x03\x01 the start of TLS");
        send(node.peer_address(), b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    }
    for name in ["remex_http_refused_connections_total", "remex_peer_refused_connections_total"] {
        wait::until(name, || node.metric(name, "protocol").unwrap() == Some(100.0));
    }
    wait_for_refusal(node, "TLS on a port without it");
    wait_for_refusal(node, "from another node");
    assert!(node.logs().stderr().unwrap().matches("refused a").count() < 20);
}

#[test]
fn each_failure_of_tls_is_logged_with_its_reason() {
    let mut cluster = prepare(1);
    let own = init(&cluster, "--node n1=127.0.0.1");
    let other = format!("{own}-other");
    expect_success(remex(&format!("cert init {other} --node n2=127.0.0.1")));
    start_with(cluster.node(0), &format!("--tls {own} --require-client-cert"));
    let node = &cluster.nodes()[0];
    let foreign = format!("--cert {other}/n2.crt --key {other}/n2.key");
    for (trusted, options, reason) in [
        (&own, "", "the client has sent no certificate"),
        (&own, &foreign, "the certificate of the client is from a CA that this node does not"),
        (&other, "", "the certificate of this node is from a CA that the client does not"),
    ] {
        assert_ne!(remex_on(node, trusted, &format!("ls {options}")).code, Some(0));
        wait_for_refusal(node, reason);
    }
    send(node.address(), b"GET / HTTP/1.1\r\n\r\n");
    wait_for_refusal(node, "this port requires TLS");

    let flags = format!("--tls {other} --join {}", node.peer_address());
    let stranger = cluster.add(&[]).unwrap();
    launch(cluster.node(stranger), &flags);
    wait_for_refusal(&cluster.nodes()[0], "a CA that the other node does not trust");
}

#[test]
#[cfg(target_os = "linux")]
fn certificate_that_expires_while_the_node_runs_is_called_expired() {
    use remex_testkit::cluster::new_command;
    use remex_testkit::shim::Shim;

    let shim = Shim::build();
    let mut cluster = prepare(1);
    let dir = init(&cluster, "--node n1 --ttl 40d");
    let step = cluster.directory().join("step");
    let node = cluster.node(0);
    node.set_variables(shim.step_clock(&step));
    start_with(node, &format!("--tls {dir}"));
    std::os::unix::fs::symlink((41 * 86_400).to_string(), &step).unwrap();
    wait_for_log_line(&[node], &["ERROR", "certificate has expired", "n1.crt"]);
    assert!(!node.logs().stderr().unwrap().contains("expires soon"));

    let mut show = new_command(super::binary());
    show.args(["cert", "show", &dir, "-o", "table"]).envs(shim.shift_clock(41 * 86_400));
    let shown = expect_success(show.output().unwrap().into());
    assert!(shown.contains("(has expired)") && !shown.contains("(-"), "{shown}");
}
