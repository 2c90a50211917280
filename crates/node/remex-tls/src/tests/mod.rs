//! Tests of certificates, connections and tokens, with files in temporary directories.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};

use super::*;

mod foreign;
mod foreign_ports;
mod own_ca;
mod shared;

async fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (client, listener.accept().await.unwrap().0)
}

/// Creates a CA and the certificate of `n1`.
fn cluster() -> (tempfile::TempDir, Authority, Files) {
    let directory = tempfile::tempdir().unwrap();
    let ca = Authority::create(directory.path()).unwrap();
    let files = ca.issue(directory.path(), &Subject::node("n1", []), VALIDITY).unwrap();
    (directory, ca, files)
}

#[test]
fn keys_are_private_and_ca_is_never_overwritten() {
    let (directory, ca, files) = cluster();
    for key in [files.key, files.ca_key.unwrap()] {
        assert_eq!(key.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
    Authority::create(directory.path()).unwrap_err();
    for name in ["ca", "CA", "../n1"] {
        ca.issue(directory.path(), &Subject::node(name, []), VALIDITY).unwrap_err();
    }
}

#[test]
fn reload_keeps_old_certificate_until_new_files_are_valid() {
    let (directory, ca, files) = cluster();
    let tls = NodeTls::load(files.clone()).unwrap();
    let (old, old_key) = (tls.expiry(), fs::read(&files.key).unwrap());
    ca.issue(directory.path(), &tls.subject(), VALIDITY / 2).unwrap();
    let half = fs::read(&files.cert).unwrap()[..200].to_vec();
    let other_ca = fs::read(cluster().2.cacert).unwrap();
    for (file, wrong) in [(&files.key, old_key), (&files.cert, half), (&files.cacert, other_ca)] {
        let right = fs::read(file).unwrap();
        fs::write(file, wrong).unwrap();
        tls.reload().unwrap_err();
        assert_eq!(tls.expiry(), old);
        fs::write(file, right).unwrap();
    }
    tls.reload().unwrap();
    assert!(tls.expiry().node_s < old.node_s);
}

#[tokio::test]
async fn peer_needs_node_certificate_of_trusted_ca() {
    let ((directory, ca, files), (_kept, _, foreign)) = (cluster(), cluster());
    let user = ca.issue(directory.path(), &Subject::client("n1"), VALIDITY).unwrap();
    let tls = NodeTls::load(files.clone()).unwrap();
    for identity in [Some(&files), Some(&user), Some(&foreign), None] {
        let client = ClientTls::load(Some(&files.cacert), identity.map(|it| (&*it.cert, &*it.key)));
        let (near, far) = sockets().await;
        let connecting = async { drop(client.unwrap().connect("localhost", near).await) };
        let (accepted, ()) = tokio::join!(tls.accept_peer(far), connecting);
        assert_eq!(accepted.is_ok(), identity == Some(&files), "{identity:?}");
    }
}

#[tokio::test]
async fn client_follows_its_files_and_ignores_incomplete_replacements() {
    let (directory, ca, files) = cluster();
    let (node, ada) = (NodeTls::load(files).unwrap(), Subject::client("ada"));
    let user = ca.issue(directory.path(), &ada, VALIDITY).unwrap();
    let client = ClientTls::load(Some(&user.cacert), Some((&user.cert, &user.key))).unwrap();
    let connect = async || {
        let (near, far) = sockets().await;
        let connecting = async { drop(client.connect("localhost", near).await.unwrap()) };
        tokio::join!(node.accept_client(far, true), connecting).0.unwrap();
    };
    let old_key = fs::read(&user.key).unwrap();
    let new = Authority::add(directory.path()).unwrap();
    new.issue(directory.path(), &ada, VALIDITY).unwrap();
    let new_key = fs::read(&user.key).unwrap();
    // The node does not trust the new CA yet, so only the old certificate works.
    for key in [old_key, Vec::new()] {
        fs::write(&user.key, key).unwrap();
        connect().await;
    }
    fs::write(&user.key, new_key).unwrap();
    new.issue(directory.path(), &node.subject(), VALIDITY).unwrap();
    new.drop_others(directory.path()).unwrap();
    node.reload().unwrap();
    connect().await;
}

#[tokio::test]
async fn open_connection_is_distrusted_when_its_ca_is_dropped() {
    let (directory, _, files) = cluster();
    let tls = NodeTls::load(files).unwrap();
    let (near, far) = sockets().await;
    let (accepted, _connected) = tokio::join!(tls.accept_peer(far), tls.connect_peer(near));
    let mut distrusted = Box::pin(Verified::distrusted(Some(accepted.unwrap().1)));
    let new = Authority::add(directory.path()).unwrap();
    new.issue(directory.path(), &tls.subject(), VALIDITY).unwrap();
    tls.reload().unwrap();
    tokio::time::timeout(Duration::ZERO, &mut distrusted).await.unwrap_err();
    new.drop_others(directory.path()).unwrap();
    tls.reload().unwrap();
    tokio::time::timeout(Duration::from_secs(30), distrusted).await.unwrap();
}

#[tokio::test]
async fn join_token_is_bound_to_ca_cluster_and_expiry() {
    let ((_kept, ca, _), (_also_kept, other_ca, other_node)) = (cluster(), cluster());
    let mut token: JoinToken = JoinToken::create(&ca, &[7], 600).reveal().parse().unwrap();
    assert!(
        token.is_valid(&ca, &[7]) && !token.is_valid(&ca, &[8]) && !token.is_valid(&other_ca, &[7])
    );
    assert!(!JoinToken::create(&ca, &[7], 0).is_valid(&ca, &[7]));
    token.expires_s += 1;
    assert!(!token.is_valid(&ca, &[7]));
    let ((near, far), other_node) = (sockets().await, NodeTls::load(other_node).unwrap());
    tokio::join!(token.connect(near), other_node.accept_new_node(far)).0.unwrap_err();
}

#[test]
fn proof_of_secret_cannot_be_reflected_or_replayed() {
    let secret = PeerSecret::new(b"0123456789abcdef\n").unwrap();
    let proof = secret.prove(Side::Connecting, b"one");
    assert!(secret.verify(Side::Connecting, b"one", &proof));
    assert!(!secret.verify(Side::Accepting, b"one", &proof));
    assert!(!secret.verify(Side::Connecting, b"two", &proof));
    PeerSecret::new(b"short").unwrap_err();
}
