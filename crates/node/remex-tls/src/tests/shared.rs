//! One certificate for all nodes.

use rcgen::{CertificateParams, DnType, Issuer};

use super::{cluster, sockets};
use crate::*;

/// Issues a certificate without `OU=remex-node`, signed by the CA of `node`.
fn issue(node: &Files, name: &str, hosts: &[&str]) -> Files {
    let ca_key = pem::read_key(node.ca_key.as_ref().unwrap()).unwrap();
    let mut ca = CertificateParams::default();
    let ca_name = Certificate::read(&node.cacert).unwrap().remove(0).subject.name;
    ca.distinguished_name.push(DnType::CommonName, ca_name);
    let issuer = Issuer::new(ca, rcgen::KeyPair::try_from(&ca_key).unwrap());
    let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
    let mut parameters = CertificateParams::new(hosts).unwrap();
    parameters.distinguished_name.push(DnType::CommonName, name);
    let files = Files::of_node(node.cacert.parent().unwrap(), name);
    let key = NewKey::generate().unwrap();
    key.store(&files, parameters.signed_by(&key.0, &issuer).unwrap().der()).unwrap();
    files
}

#[tokio::test]
async fn nodes_accept_each_other_before_and_after_a_renewal() {
    let (_directory, _, node) = cluster();
    let files = issue(&node, "old", &["*.peers.test"]);
    let [first, second] = ["a.peers.test", "b.peers.test"]
        .map(|host| NodeTls::load_shared(files.clone(), host).unwrap());
    assert_eq!(first.node_name(), None);
    let renewed = issue(&node, "new", &["a.peers.test", "b.peers.test"]);
    std::fs::rename(renewed.cert, &files.cert).unwrap();
    std::fs::rename(renewed.key, &files.key).unwrap();
    for reloading in [&first, &second] {
        reloading.reload().unwrap();
        assert_eq!(reloading.subject().name, "new");
        let (near, far) = sockets().await;
        let (accepted, connected) = tokio::join!(first.accept_peer(far), second.connect_peer(near));
        assert!(accepted.unwrap().1.permits("b") && connected.unwrap().1.permits("a"));
    }
}

#[tokio::test]
async fn only_certificates_for_other_hosts_name_users() {
    let (_directory, _, node) = cluster();
    let shared = issue(&node, "root", &["*.peers.test"]);
    let tls = NodeTls::load_shared(shared.clone(), "a.peers.test").unwrap();
    for (files, kind) in [(shared, Kind::Node), (issue(&node, "ada", &["a.test"]), Kind::Client)] {
        let client = ClientTls::load(Some(&files.cacert), Some((&files.cert, &files.key))).unwrap();
        let (near, far) = sockets().await;
        let (accepted, _stream) =
            tokio::join!(tls.accept_client(far, true), client.connect("a.peers.test", near));
        assert_eq!(accepted.unwrap().1.unwrap().subject.kind, kind);
        let (near, far) = sockets().await;
        let (accepted, _stream) =
            tokio::join!(tls.accept_peer(far), client.connect("a.peers.test", near));
        assert_eq!(accepted.is_ok(), kind == Kind::Node);
    }
}

#[test]
fn certificate_needs_the_host_of_the_node_and_a_trusted_ca() {
    let ((_directory, _, node), (_kept, _, other)) = (cluster(), cluster());
    let files = issue(&node, "all", &["a.peers.test"]);
    let error = NodeTls::load_shared(files.clone(), "b.peers.test").unwrap_err().to_string();
    assert!(error.contains("not valid for b.peers.test"), "{error}");
    let error = NodeTls::load(files.clone()).unwrap_err().to_string();
    assert!(error.contains("add --shared-cert"), "{error}");
    NodeTls::load_shared(Files { cacert: other.cacert, ..files }, "a.peers.test").unwrap_err();
}
