//! Configurations with which etcd starts, and `remex as etcd --check`.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;

use base64::Engine;
use rcgen::{CertificateParams, Issuer, KeyPair};
use remex_testkit::wait;
use remex_tls::ClientTls;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::as_commands::addresses;
use super::as_etcd::{
    authority, gateway, list, plain_urls, serial_number, start, wait_for_log, wait_until_healthy,
};
use super::{Sandbox, send};

const LIST_MEMBERS: &[u8] = b"POST /v3/cluster/member/list HTTP/1.0\r\nHost: etcd.socket:2379\r\n\
    Content-Length: 2\r\n\r\n{}";

fn words(line: &str) -> Vec<&str> {
    ["as", "etcd"].into_iter().chain(line.split_whitespace()).collect()
}

pub(super) fn check(sandbox: &Sandbox, line: &str) -> Value {
    let ended = sandbox.run(&words(&format!("--check --output json {line}")));
    let report: Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(ended.code, Some(if report["valid"] == true { 0 } else { 8 }), "{ended:?}");
    report
}

#[test]
fn unix_socket_serves_after_a_kill_and_is_removed_at_a_stop() {
    let sandbox = &mut Sandbox::new();
    let path = sandbox.path().join("etcd.socket:2379");
    let line = "--listen-client-urls unix://etcd.socket:2379 --listen-peer-urls http://127.0.0.1:0";
    for label in ["killed", "stopped"] {
        let node = sandbox.start(label, &words(line));
        wait_for_log(sandbox, node, "ready to serve");
        let second = sandbox.run(&words(&format!("--name second {line}")));
        assert!(second.stderr.contains("it is in use"), "{second:?}");
        let (mut stream, mut reply) = (UnixStream::connect(&path).unwrap(), String::new());
        stream.write_all(LIST_MEMBERS).unwrap();
        stream.read_to_string(&mut reply).unwrap();
        assert!(reply.contains(r#""clientURLs":["unix://etcd.socket:2379"]"#), "{reply}");
        let process = sandbox.process(node);
        if label == "killed" { process.kill() } else { process.stop() }.unwrap();
        assert_eq!(path.exists(), label == "killed");
    }
    fs::write(&path, "notes").unwrap();
    assert!(sandbox.run(&words(line)).stderr.contains("another kind of file"));
    assert_eq!(fs::read(&path).unwrap(), b"notes");
}

#[test]
fn socket_has_tls_and_one_port_has_both_schemes() {
    let sandbox = &mut Sandbox::new();
    let (path, [client, peer]) = (&sandbox.path().to_owned(), addresses());
    authority(path, "ca")("own", "host");
    let line = format!(
        "--listen-client-urls unixs://localhost:2379,http://{client},https://{client} \
         --listen-peer-urls http://{peer} --cert-file own.crt --key-file own.key --trusted-ca-file ca.crt"
    );
    let node = start(sandbox, "one", &line);
    wait_until_healthy(sandbox, node, client);
    list(path, client, "ca.crt", Some("own")).unwrap();
    let [ca, cert, key] = ["ca.crt", "own.crt", "own.key"].map(|file| path.join(file));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for identity in [Some((&*cert, &*key)), None] {
        let socket = UnixStream::connect(path.join("localhost:2379")).unwrap();
        socket.set_nonblocking(true).unwrap();
        let (tls, mut reply) = (ClientTls::load(Some(&ca), identity).unwrap(), String::new());
        let result = runtime.block_on(async {
            let socket = tokio::net::TcpStream::from_std(OwnedFd::from(socket).into())?;
            let mut stream = tls.connect("127.0.0.1", socket).await?;
            stream.write_all(LIST_MEMBERS).await?;
            stream.flush().await?;
            stream.read_to_string(&mut reply).await
        });
        assert_eq!(reply.contains("unixs://localhost:2379"), identity.is_some(), "{result:?}");
    }
}

#[test]
fn revocation_list_counts_without_a_restart_and_check_names_a_missing_one() {
    let sandbox = &mut Sandbox::new();
    let (path, [client, peer, plain]) = (&sandbox.path().to_owned(), addresses());
    let issue = authority(path, "ca");
    for name in ["own", "ada", "bob"] {
        issue(name, name);
    }
    let line = format!(
        "--listen-client-urls https://{client},http://{plain} --listen-peer-urls http://{peer} \
         --cert-file own.crt --key-file own.key --trusted-ca-file ca.crt --client-crl-file list"
    );
    let problems = check(sandbox, &line)["problems"].to_string();
    assert!(problems.contains("--client-crl-file: the node refuses every"), "{problems}");
    let node = start(sandbox, "one", &line);
    wait_until_healthy(sandbox, node, plain);
    wait_for_log(sandbox, node, "--client-crl-file: the node refuses every");
    let is_admitted = |user| list(path, client, "ca.crt", Some(user)).is_ok();
    assert!(!is_admitted("ada"));
    for (revoked, other) in [("ada", "bob"), ("bob", "ada")] {
        revoke(path, revoked);
        assert!(!is_admitted(revoked) && is_admitted(other), "{revoked}");
    }
    let has_note = || check(sandbox, &line)["notes"].to_string().contains("-outform DER");
    assert!(!has_note());
    let text =
        base64::engine::general_purpose::STANDARD.encode(fs::read(path.join("list")).unwrap());
    let pem = format!("-----BEGIN X509 CRL-----\n{text}\n-----END X509 CRL-----\n");
    fs::write(path.join("list"), pem).unwrap();
    assert!(has_note());
    assert!(is_admitted("ada") && !is_admitted("bob"));
}

/// Writes the file `list` in DER. Like etcd, the node does not check who has signed it.
fn revoke(directory: &Path, user: &str) {
    let key = KeyPair::generate().unwrap();
    let time = rcgen::date_time_ymd(2020, 1, 1);
    let revoked = rcgen::RevokedCertParams {
        serial_number: serial_number(user),
        revocation_time: time,
        reason_code: None,
        invalidity_date: None,
    };
    let parameters = rcgen::CertificateRevocationListParams {
        this_update: time,
        next_update: rcgen::date_time_ymd(2020, 1, 2),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    let list = parameters.signed_by(&Issuer::new(CertificateParams::default(), key)).unwrap();
    fs::write(directory.join("list"), list.der()).unwrap();
}

#[test]
fn members_are_judged_by_their_client_certificates() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 2] = [addresses(), addresses()];
    let issue = authority(sandbox.path(), "ca");
    for name in ["server", "member", "former"] {
        issue(name, name);
    }
    revoke(sandbox.path(), "former");
    let line = |at: usize, identity: &str| {
        let [client, peer] = all[at];
        format!(
            "--listen-client-urls http://{client} --listen-peer-urls https://{peer} \
             --initial-cluster n0=https://{},n1=https://{} --peer-trusted-ca-file ca.crt \
             --peer-cert-file server.crt --peer-key-file server.key --peer-crl-file list \
             --peer-client-cert-file {identity}.crt --peer-client-key-file {identity}.key",
            all[0][1], all[1][1]
        )
    };
    let report = check(sandbox, &format!("--name n1 {}", line(1, "former")));
    assert!(report["problems"].to_string().contains("former is revoked"), "{report}");
    let first = start(sandbox, "n0", &line(0, "member"));
    let revoked = start(sandbox, "n1", &line(1, "former"));
    wait_for_log(sandbox, first, "former is revoked");
    sandbox.process(revoked).kill().unwrap();
    let second = start(sandbox, "n1", &line(1, "member"));
    wait_until_healthy(sandbox, second, all[1][0]);
}

#[test]
#[ignore = "needs IPv6"]
fn wildcard_address_accepts_clients_and_members_over_ipv6() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 2] = [addresses(), addresses()];
    let v6 = |address: SocketAddr| SocketAddr::from((Ipv6Addr::LOCALHOST, address.port()));
    let cluster = format!("n0=http://{},n1=http://{}", v6(all[0][1]), all[1][1]);
    let [node, _] = [0, 1].map(|at| {
        let urls = plain_urls(all[at].map(|address| ([0; 4], address.port()).into()));
        start(sandbox, &format!("n{at}"), &format!("{urls} --initial-cluster {cluster}"))
    });
    for address in [all[0][0], v6(all[0][0])] {
        wait_until_healthy(sandbox, node, address);
    }
}

#[test]
fn restart_changes_the_name_and_needs_no_initial_options() {
    let sandbox = &mut Sandbox::new();
    let (directory, [client, peer]) = (sandbox.path().join("data"), addresses());
    let files = ["config", "name"].map(|file| directory.join(file));
    fs::create_dir(&directory).unwrap();
    files.iter().for_each(|file| fs::write(file, "k3s").unwrap());
    let (long, url) =
        (format!("a@{}", "n".repeat(70)), format!("http://localhost:{}", peer.port()));
    for (options, name) in [
        (format!("--name one --initial-advertise-peer-urls {url}"), "one"),
        (format!("--name {long} --initial-cluster outdated --discovery-token used"), &long),
        (String::new(), &long),
    ] {
        let line = format!("--data-dir data {} {options}", plain_urls([client, peer]));
        let node = sandbox.start("node", &words(&line));
        wait_until_healthy(sandbox, node, client);
        let member = wait::until("the new name", || {
            let member = gateway(client, "list", &json!({}))["members"][0].take();
            (member["name"] == name).then_some(member)
        });
        assert_eq!(member["peerURLs"], json!([url]));
        assert_eq!(send(client, "GET", "/v1/node", "").json().unwrap()["name"], name);
        sandbox.process(node).kill().unwrap();
    }
    assert!(files.iter().all(|file| fs::read(file).unwrap() == b"k3s"));
}

#[test]
fn check_runs_beside_a_member_and_finds_the_name_of_another_one() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 2] = [addresses(), addresses()];
    let cluster = format!("--initial-cluster n0=http://{},n1=http://{}", all[0][1], all[1][1]);
    let [node, _] = [0, 1]
        .map(|at| start(sandbox, &format!("n{at}"), &format!("{} {cluster}", plain_urls(all[at]))));
    wait_until_healthy(sandbox, node, all[0][0]);
    let check =
        |name| check(sandbox, &format!("--data-dir n0.etcd --name {name} {}", plain_urls(all[0])));
    assert_eq!(check("n0")["problems"], json!([]));
    assert_eq!(check("new")["data"][1], "the start renames n0 to new");
    assert!(check("n1")["problems"].to_string().contains("another member is called n1"));
}

#[test]
fn check_reports_differences_and_all_problems_and_writes_nothing() {
    let sandbox = &Sandbox::new();
    let peers = "--listen-peer-urls http://127.0.0.1:0";
    let line = "--listen-client-urls unixs://socket --auto-tls --max-txn-ops 9 --unsafe-no-fsync";
    let report = check(sandbox, &format!("{peers} {line}"));
    assert_eq!(report["problems"], json!([]));
    let line =
        "--listen-client-urls unixs://missing/socket --cert-file a.crt --key-file a.key --proxy on";
    let refused = check(sandbox, &format!("{peers} {line}"));
    for (lines, text) in [
        (&report["differences"], "--max-txn-ops: "),
        (&report["differences"], "without --quota-backend-bytes: "),
        (&report["ignored"], "--unsafe-no-fsync: "),
        (&report["data"], "starts empty"),
        (&refused["problems"], "--proxy"),
        (&refused["problems"], "its directory does not exist"),
        (&refused["problems"], "a.crt"),
    ] {
        assert!(lines.to_string().contains(text), "{text}: {lines}");
    }
    assert_eq!(fs::read_dir(sandbox.path()).unwrap().count(), 0);

    fs::write(sandbox.path().join("etcd.yml"), "discovery-config: {token: a}").unwrap();
    let problems = check(sandbox, "--config-file etcd.yml")["problems"].to_string();
    assert!(problems.contains("does not support discovery-config"), "{problems}");
}
