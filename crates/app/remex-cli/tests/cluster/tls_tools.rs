//! TLS as other programs see it: curl, openssl and sslyze.

use std::process::Stdio;

use remex_testkit::cluster::new_command;

use super::prepare;
use super::tls::{init, start_with};

/// Runs a shell script in a directory. Checks its success, and that its output contains a text.
#[track_caller]
fn check(dir: &str, script: &str, succeeds: bool, text: &str) {
    let output = new_command("sh")
        .args(["-ec", script])
        .current_dir(dir)
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let all = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() == succeeds && all.contains(text), "{script}\n{all}");
}

#[test]
#[ignore = "needs curl and openssl"]
fn curl_and_openssl_verify_the_node() {
    let mut cluster = prepare(1);
    let dir = init(&cluster, "--client ada");
    let (address, peers) = (cluster.node(0).address(), cluster.node(0).peer_address());
    start_with(cluster.node(0), &format!("--tls {dir}"));
    let curl = format!("curl -sSi --cacert ca.crt https://{address}/metrics");
    check(&dir, &curl, true, "HTTP/2 200");
    check(&dir, &format!("{curl} --http1.1"), true, "remex_certificate_expiry_timestamp_seconds{");
    check(&dir, &format!("curl -sS https://{address}"), false, "certificate");
    check(&dir, &format!("curl -sSi http://{address}"), true, "400 Bad Request");
    let client = "openssl s_client -CAfile ca.crt -verify_return_error -x509_strict -connect";
    for version in ["-tls1_2", "-tls1_3"] {
        check(&dir, &format!("{client} {address} {version} -alpn h2"), true, "ALPN protocol: h2");
    }
    check(&dir, &format!("{client} {address} -tls1_1 -cipher ALL:@SECLEVEL=0"), false, "alert");
    check(&dir, &format!("{client} {peers}"), false, "no peer certificate");
    start_with(cluster.node(0), &format!("--tls {dir} --require-client-cert"));
    check(&dir, &format!("{curl} --http1.1"), false, "certificate required");
    check(&dir, &format!("{curl} --cert client-ada.crt --key client-ada.key"), true, "HTTP/2 200");
}

#[test]
#[ignore = "needs curl and openssl"]
fn documented_openssl_commands_create_a_node_certificate() {
    let mut cluster = prepare(1);
    let dir = cluster.directory().display().to_string();
    let mut blocks = include_str!("../../../../../docs/how-to/tls.md").split("```");
    let script = blocks.find(|block| block.starts_with("sh\nopenssl")).unwrap();
    check(&dir, &script[3..], true, "");
    let node = cluster.node(0);
    start_with(node, &format!("--cert {dir}/n1.crt --key {dir}/n1.key --cacert {dir}/ca.crt"));
    check(
        &dir,
        &format!("curl -sSi --cacert ca.crt https://{}/livez", node.address()),
        true,
        " 200",
    );
}

#[test]
#[ignore = "needs sslyze"]
fn sslyze_finds_the_intermediate_configuration_of_mozilla() {
    let mut cluster = prepare(1);
    let dir = init(&cluster, "");
    start_with(cluster.node(0), &format!("--tls {dir}"));
    let target = format!("localhost:{}", cluster.node(0).address().port());
    let script = format!("sslyze --certinfo_ca_file ca.crt --mozilla_config intermediate {target}");
    check(&dir, &script, true, "OK - Compliant");
}
