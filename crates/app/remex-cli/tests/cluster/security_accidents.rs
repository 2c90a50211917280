//! Forgotten options, lost disks, wrong clocks and skipped steps in a cluster with TLS.

use std::fs;

use remex_testkit::cluster::{Node, TEST_TIMEOUT};
use remex_testkit::wait;

use super::tls::{init, launch, remex, remex_on, start_with};
use super::{expect_success, prepare};

/// Starts a node that must exit with this code, and returns its last line.
fn refused(node: &mut Node, flags: &str, code: i32) -> String {
    if node.is_started() {
        node.kill().unwrap();
    }
    launch(node, flags);
    assert_eq!(node.wait_exit(TEST_TIMEOUT).unwrap().code(), Some(code), "{flags}");
    node.logs().stderr().unwrap().lines().last().unwrap().to_owned()
}

#[test]
fn dropping_a_protection_needs_its_name_also_after_a_recovery() {
    let mut cluster = prepare(1);
    let dir = init(&cluster, "--node n1");
    let node = cluster.node(0);
    start_with(node, &format!("--tls {dir} --require-client-cert"));
    let error = refused(node, &format!("--tls {dir}"), 2);
    assert!(error.contains("add --require-client-cert"), "{error}");
    assert!(error.contains("--drop-security client-cert"), "{error}");
    start_with(node, &format!("--tls {dir} --drop-security client-cert"));

    node.kill().unwrap();
    remex::offline::recover(node.data_directory()).unwrap();
    let error = refused(node, "--drop-security client-cert", 2);
    assert!(error.contains("add --tls") && error.contains("--drop-security tls"), "{error}");
    start_with(node, "--drop-security tls");
    start_with(node, "");
}

#[test]
fn node_with_lost_disk_replaces_its_member_with_a_valid_token() {
    let mut cluster = prepare(1);
    let dir = init(&cluster, "");
    start_with(cluster.node(0), &format!("--tls {dir}"));
    let file = format!("{dir}/token");
    let token = expect_success(remex_on(cluster.node(0), &dir, "cluster join-token"));
    fs::write(&file, &token).unwrap();
    let flags = format!("--join {} --token-file {file}", cluster.node(0).peer_address());
    for _ in 0..2 {
        let new = cluster.add(&[]).unwrap();
        start_with(cluster.node(new), &flags);
    }
    expect_success(remex_on(cluster.node(2), &dir, "put a kept"));
    cluster.node(2).kill().unwrap();
    fs::remove_dir_all(cluster.node(2).data_directory()).unwrap();

    let expiry = token.split('.').nth(1).unwrap();
    fs::write(&file, token.replacen(expiry, "1", 1)).unwrap();
    let error = refused(cluster.node(2), &flags, 5);
    assert!(error.contains("cluster join-token") && error.contains(&file), "{error}");

    fs::write(&file, &token).unwrap();
    start_with(cluster.node(2), &flags);
    let value = expect_success(remex_on(cluster.node(2), &dir, "get a"));
    assert_eq!(value.trim(), "kept");
    let members = remex_on(cluster.node(0), &dir, "cluster members -o table");
    assert_eq!(expect_success(members).matches("n3").count(), 1);
}

/// The unit for systemd does not restart a node after the exit codes 2 and 9.
#[test]
fn start_errors_that_can_pass_have_exit_code_1() {
    let mut cluster = prepare(1);
    let dir = init(&cluster, "--node n1 --ttl 1ms");
    wait::until("expiry", || {
        remex(&format!("cert show {dir}/n1.crt -o table")).stdout.contains("(has expired)")
    });
    let error = refused(cluster.node(0), &format!("--tls {dir}"), 1);
    assert!(error.contains("clock"), "{error}");

    // The resolver refuses an empty label without a request to a name server.
    let unresolved = remex(&format!("serve --data-dir {dir}/data --listen a..invalid:7480"));
    assert!(unresolved.code == Some(1) && unresolved.stderr.contains("--listen"), "{unresolved:?}");
}

#[test]
fn rotation_in_a_wrong_order_names_the_missing_step() {
    let cluster = prepare(1);
    let dir = init(&cluster, "--node n1");
    let read = || ["ca.crt", "ca.key"].map(|file| fs::read(format!("{dir}/{file}")).unwrap());
    let rotate = |step: &str| remex(&format!("cert rotate {step} {dir}"));
    let refuses = |step: &str, missing: &str| {
        let (before, output) = (read(), rotate(step));
        assert_eq!(output.code, Some(9), "{output:?}");
        assert!(output.stderr.contains(&format!("cert rotate {missing} ")), "{output:?}");
        assert_eq!(read(), before);
    };
    refuses("drop-ca", "add-ca");
    expect_success(rotate("renew"));
    refuses("drop-ca", "add-ca");

    // The first `add-ca` is interrupted before it writes the key.
    let [_, old_key] = read();
    expect_success(rotate("add-ca"));
    fs::write(format!("{dir}/ca.key"), old_key).unwrap();
    refuses("drop-ca", "add-ca");

    expect_success(rotate("add-ca"));
    refuses("add-ca", "renew");
    refuses("drop-ca", "renew");
    expect_success(rotate("renew"));
    refuses("add-ca", "drop-ca");
    expect_success(rotate("drop-ca"));
    refuses("drop-ca", "add-ca");
}
