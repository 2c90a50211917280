//! Tests of `remex as etcd`, which runs a node with the command line of etcd.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::{Member, MemberListRequest, method};
use remex_testkit::cluster::new_command;
use remex_testkit::wait;
use remex_tls::ClientTls;
use serde_json::{Value, json};

use crate::dialects::as_commands::addresses;
use crate::dialects::{Sandbox, binary, send};

pub(super) fn start(sandbox: &mut Sandbox, name: &str, line: &str) -> usize {
    let line = format!("as etcd --name {name} {line}");
    sandbox.start(name, &line.split_whitespace().collect::<Vec<_>>())
}

pub(super) fn wait_for_log(sandbox: &mut Sandbox, node: usize, text: &str) {
    wait::until(text, || {
        let log = sandbox.stderr(node);
        assert_eq!(sandbox.process(node).exit_status().unwrap(), None, "{log}");
        log.contains(text).then_some(())
    });
}

pub(super) fn wait_until_healthy(sandbox: &mut Sandbox, node: usize, address: SocketAddr) {
    sandbox.until(node, address, ("GET", "/health", ""), |reply| reply.status == 200);
}

pub(super) fn plain_urls([client, peer]: [SocketAddr; 2]) -> String {
    format!("--listen-client-urls http://{client} --listen-peer-urls=http://{peer}")
}

pub(super) fn gateway(address: SocketAddr, action: &str, body: &Value) -> Value {
    let path = format!("/v3/cluster/member/{action}");
    send(address, "POST", &path, &body.to_string()).json().unwrap()
}

/// Writes a CA, and returns a function that writes certificates like those of kubeadm. They are for 127.0.0.1, unless the
/// common name is another IP address.
pub(super) fn authority(directory: &Path, name: &str) -> impl Fn(&str, &str) + use<> {
    let directory = directory.to_owned();
    let write = move |file: String, label: &str, der: &[u8]| {
        let text = base64::engine::general_purpose::STANDARD.encode(der);
        let text = format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n");
        fs::write(directory.join(file), text).unwrap();
    };
    let parameters = |name: &str| {
        let address = name.parse().unwrap_or(std::net::Ipv4Addr::LOCALHOST);
        let mut parameters = CertificateParams::new([address.to_string()]).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters
    };
    let (mut ca, key) = (parameters(name), KeyPair::generate().unwrap());
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    write(format!("{name}.crt"), "CERTIFICATE", ca.self_signed(&key).unwrap().der());
    let issuer = Issuer::new(ca, key);
    move |file, name| {
        let (mut leaf, key) = (parameters(name), KeyPair::generate().unwrap());
        leaf.serial_number = Some(serial_number(file));
        leaf.extended_key_usages = vec![ServerAuth, ClientAuth];
        write(format!("{file}.key"), "PRIVATE KEY", key.serialized_der());
        write(format!("{file}.crt"), "CERTIFICATE", leaf.signed_by(&key, &issuer).unwrap().der());
    }
}

/// Returns the serial number that [`authority`] gives to the certificate in this file.
pub(super) fn serial_number(file: &str) -> rcgen::SerialNumber {
    file.as_bytes().to_vec().into()
}

/// Lists the members over gRPC, as a client that trusts `ca` and has the certificate `user`.
pub(super) fn list(
    path: &Path,
    address: SocketAddr,
    ca: &str,
    user: Option<&str>,
) -> Result<Vec<Member>, Status> {
    let files = user.map(|user| ["crt", "key"].map(|end| path.join(format!("{user}.{end}"))));
    let identity = files.as_ref().map(|[cert, key]| (&**cert, &**key));
    let tls = ClientTls::load(Some(&path.join(ca)), identity).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let client = Client::connect(&address.to_string(), Some(&tls)).await?;
        let request = MemberListRequest { linearizable: true };
        Ok(client.call(method::MEMBER_LIST, &request).await?.members)
    })
}

#[test]
fn program_called_etcd_has_its_version_and_help() {
    let sandbox = Sandbox::new();
    let etcd = sandbox.path().join("etcd");
    std::os::unix::fs::symlink(binary(), &etcd).unwrap();
    for (option, text) in [("--version", "etcd Version: 3.7."), ("-h", "--unsafe-no-fsync")] {
        let output = new_command(&etcd).arg(option).output().unwrap();
        assert!(output.status.success());
        assert!(String::from_utf8(output.stdout).unwrap().contains(text), "{option}");
    }
}

#[test]
fn proxy_commands_are_refused_by_name() {
    let sandbox = Sandbox::new();
    for line in ["gateway start --listen-addr=127.0.0.1:0", "grpc-proxy start --help", "gateway"] {
        let words = Vec::from_iter(["as", "etcd"].into_iter().chain(line.split(' ')));
        let refused = sandbox.run(&words);
        let expected = format!("does not support the command `etcd {}`", words[2]);
        assert!(refused.code == Some(2) && refused.stderr.contains(&expected), "{refused:?}");
    }
}

#[test]
fn data_directory_of_etcd_is_refused_and_unchanged() {
    let sandbox = Sandbox::new();
    let directory = sandbox.path().join("old");
    fs::create_dir_all(directory.join("member/snap")).unwrap();
    fs::write(directory.join("member/snap/db"), "data").unwrap();
    for command in [&["as", "etcd"][..], &["serve"]] {
        let ended = sandbox.run(&[command, &["--data-dir", "old"]].concat());
        let import = "remex import --from etcd-snapshot old/member/snap/db --data-dir NEW";
        assert!(ended.code == Some(9) && ended.stderr.contains(import), "{ended:?}");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }
}

#[test]
fn metrics_need_no_user() {
    let (sandbox, [client, peer]) = (&mut Sandbox::new(), addresses());
    let node = start(sandbox, "one", &plain_urls([client, peer]));
    wait_until_healthy(sandbox, node, client);
    assert_eq!(sandbox.run(&["auth", "enable", "-e", &client.to_string()]).code, Some(0));
    for (target, status) in [("/metrics", 200), ("/v1/kv", 401), ("/v1/cluster", 401)] {
        assert_eq!(send(client, "GET", target, "").status, status, "{target}");
    }
}

#[test]
fn initial_cluster_serves_with_a_majority_and_restarts() {
    let sandbox = &mut Sandbox::new();
    let all: [[SocketAddr; 2]; 3] = std::array::from_fn(|_| addresses());
    let cluster = [0, 1, 2].map(|at| format!("n{at}=http://{}", all[at][1])).join(",");
    let start = |sandbox: &mut Sandbox, at: usize| {
        let line = format!("{} --initial-cluster {cluster}", plain_urls(all[at]));
        start(sandbox, &format!("n{at}"), &line)
    };
    let majority = [2, 0].map(|at| start(sandbox, at));
    wait_until_healthy(sandbox, majority[0], all[2][0]);
    assert!(send(all[2][0], "PUT", "/v1/kv/color", "blue").status < 300);
    let late = start(sandbox, 1);
    wait_for_log(sandbox, late, "ready to serve client requests");
    for node in [majority[0], majority[1], late] {
        sandbox.process(node).kill().unwrap();
    }
    let [node, _] = [1, 0].map(|at| start(sandbox, at));
    sandbox.until(node, all[1][0], ("GET", "/v1/kv/color", ""), |reply| reply.text() == "blue");
    assert_eq!(gateway(all[1][0], "list", &json!({}))["members"].as_array().unwrap().len(), 3);
}

#[test]
fn member_of_a_configuration_file_gets_a_second_one_from_variables() {
    let sandbox = &mut Sandbox::new();
    let [client, peer, new_client, new_peer] = addresses();
    let file = format!(
        "\u{feff}name: one\r\nlisten-client-urls: http://{client}\r\n\
         listen-peer-urls: https://{peer}\r\npeer-transport-security:\r\n  auto-tls: true\r\n"
    );
    let file: Vec<u8> = file.encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(sandbox.path().join("etcd.yaml"), file).unwrap();
    let one = sandbox.start("one", &["as", "etcd", "--config-file", "etcd.yaml"]);
    wait_until_healthy(sandbox, one, client);
    let url = format!("https://{new_peer}");
    let id = gateway(client, "add", &json!({"peerURLs": [url]}))["member"]["ID"].clone();

    let mut command = sandbox.command(&["as", "etcd", "--peer-auto-tls"]);
    command.envs([
        ("ETCD_NAME", "two"),
        ("ETCD_INITIAL_CLUSTER", &format!("one=https://{peer},two={url}")),
        ("ETCD_INITIAL_ADVERTISE_PEER_URLS", &url),
        ("ETCD_INITIAL_CLUSTER_STATE", "existing"),
        ("ETCD_LISTEN_PEER_URLS", &url),
        ("ETCD_LISTEN_CLIENT_URLS", &format!("http://{new_client}")),
    ]);
    let two = sandbox.launch("two", command);
    wait_until_healthy(sandbox, two, new_client);
    let listed = gateway(new_client, "list", &json!({"linearizable": true}));
    let urls = [format!("http://{new_client}")];
    let expected = json!({"ID": id, "name": "two", "peerURLs": [url], "clientURLs": urls});
    let members = listed["members"].as_array().unwrap();
    assert!(members.len() == 2 && members.contains(&expected), "{listed}");
}

#[test]
fn ports_have_separate_certificates_as_with_kubeadm() {
    let sandbox = &mut Sandbox::new();
    let path = &sandbox.path().to_owned();
    let (for_clients, for_peers) = (authority(path, "ca"), authority(path, "peer-ca"));
    for_clients("server", "host");
    for_clients("apiserver", "kube-apiserver-etcd-client");
    for_clients("other-ca", "etcd-peer");
    for_peers("peer", "etcd-peer");
    for_peers("other-name", "stranger");
    let [client, second, metrics, peer] = addresses();
    let peer_tls = |file: &str, peer: SocketAddr| {
        format!(
            "--listen-peer-urls=https://{peer} --peer-cert-file={file}.crt --peer-key-file={file}.key \
             --peer-client-cert-auth=true --peer-trusted-ca-file=peer-ca.crt"
        )
    };
    let line = format!(
        "--listen-client-urls=https://{client},https://{second} --cert-file=server.crt \
         --key-file=server.key --client-cert-auth=true --trusted-ca-file=ca.crt \
         --listen-metrics-urls=http://{metrics} --feature-gates=InitialCorruptCheck=true \
         --peer-cert-allowed-cn=etcd-peer {}",
        peer_tls("peer", peer)
    );
    let one = start(sandbox, "one", &line);
    wait_until_healthy(sandbox, one, metrics);
    for (target, status) in [("/livez", 200), ("/metrics", 200), ("/v1/kv", 404), ("/version", 404)]
    {
        assert_eq!(send(metrics, "GET", target, "").status, status, "{target}");
    }
    assert_eq!(send(metrics, "POST", "/v3/kv/range", r#"{"key":"YQ=="}"#).status, 404);
    for address in [client, second] {
        let members = list(path, address, "ca.crt", Some("apiserver")).unwrap();
        assert_eq!(members[0].client_urls, [format!("https://{client}")]);
        assert!(list(path, address, "ca.crt", None).is_err());
        assert!(list(path, address, "ca.crt", Some("peer")).is_err());
    }

    for (file, log) in
        [("other-ca", "cannot join"), ("other-name", "cannot join"), ("peer", "ready to serve")]
    {
        let [own_client, own] = addresses();
        let line = format!(
            "--listen-client-urls=http://{own_client} --initial-cluster-state=existing \
             --initial-cluster=one=https://{peer},{file}=https://{own} {}",
            peer_tls(file, own)
        );
        let node = start(sandbox, file, &line);
        wait_for_log(sandbox, node, log);
    }
    assert_eq!(list(path, client, "ca.crt", Some("apiserver")).unwrap().len(), 2);

    authority(path, "new-ca")("server", "renamed");
    wait::until("the new certificate", || list(path, client, "new-ca.crt", Some("apiserver")).ok());

    sandbox.process(one).kill().unwrap();
    let weaker = format!(
        "as etcd --name one --listen-client-urls=http://{client} {}",
        peer_tls("peer", peer)
    );
    let ended = sandbox.run(&weaker.split_whitespace().collect::<Vec<_>>());
    assert!(ended.stderr.contains("--drop-security tls,client-cert"), "{ended:?}");
}
