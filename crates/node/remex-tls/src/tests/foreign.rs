//! Certificates that were made for etcd.

use std::sync::Arc;

use rustls::pki_types::UnixTime;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, version};

use super::own_ca::shell;
use super::sockets;
use crate::foreign::purpose::Purpose;
use crate::foreign::trust::ForeignTrust;
use crate::rules::Rules;
use crate::verifier::NodeVerifier;
use crate::*;

/// Runs a script with the functions of `foreign.sh`, after the creation of a CA.
pub(super) fn create(script: &str) -> (tempfile::TempDir, Files) {
    let directory = tempfile::tempdir().unwrap();
    shell(directory.path(), &format!("{}{script}", include_str!("foreign.sh")));
    let files = Files::of_node(directory.path(), "n1");
    (directory, files)
}

/// Returns whether a node accepts another one with the same files.
pub(super) async fn connects(files: Files, rules: ForeignRules) -> bool {
    let (tls, (near, far)) = (NodeTls::load_foreign(files, rules).unwrap(), sockets().await);
    let connecting = async { tls.connect_peer(near).await.is_ok() };
    let (accepted, is_connected) = tokio::join!(tls.accept_peer(far), connecting);
    accepted.is_ok() && is_connected
}

/// Runs each case of a table, and compares its result with the first column.
fn check_table(table: &str, run: impl Fn(Files) -> Result<(), Error>) {
    let mut wrong = Vec::new();
    for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (expected, script) = line.split_once(" | ").unwrap();
        let (_kept, files) = create(script);
        let result = run(files).map_err(|error| error.to_string());
        let is_right = match (&result, expected.trim().trim_start_matches("only Go: ")) {
            (result, "ok") => result.is_ok(),
            (result, cause) => result.as_ref().is_err_and(|error| error.contains(cause)),
        };
        if !is_right {
            wrong.push(format!("{line}\n    {result:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "needs openssl"]
fn chains_are_judged_as_in_go() {
    check_table(include_str!("chains.txt"), |files| {
        let chain = pem::read_chain(&files.cert)?;
        let trusted = pem::read_foreign_cas(&files.cacert)?;
        crate::foreign::files::check_trusted(&trusted, &files.cacert)?;
        let trust = ForeignTrust::new(&trusted);
        let verified = trust.verify(&chain[0], &chain[1..], Purpose::Client, UnixTime::now());
        verified.map_err(|refusal| refusal.explain())
    });
}

#[test]
#[ignore = "needs openssl"]
fn keys_are_loaded_as_in_go() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    check_table(include_str!("keys.txt"), |files| {
        NodeTls::load_foreign(files.clone(), ForeignRules::default())?.check_as_peer()?;
        for refuses_tls13 in [false, true] {
            let rules = ForeignRules { refuses_tls13, ..ForeignRules::default() };
            if !runtime.block_on(connects(files.clone(), rules)) {
                return Err(Error::new("no connection"));
            }
        }
        Ok(())
    });
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn client_needs_the_key_of_its_certificate() {
    for key in ["prime256v1", "secp521r1"] {
        let (directory, files) = create(&format!("KEY={key}; sign other ca; sign n1 ca"));
        check_possession(directory.path(), files).await;
    }
}

async fn check_possession(directory: &std::path::Path, files: Files) {
    let chain = pem::read_chain(&files.cert).unwrap();
    let tls = NodeTls::load_foreign(files, ForeignRules::default()).unwrap();
    for version in [&version::TLS12, &version::TLS13] {
        for name in ["n1.key", "other.key"] {
            let path = directory.join(name);
            let key = private_key::load(&pem::read_key(&path).unwrap(), &path).unwrap();
            let identity = SingleCertAndKey::from(CertifiedKey::new(chain.clone(), key));
            let servers = NodeVerifier::with(&chain, Rules::Foreign(ForeignRules::default()));
            let config = ClientConfig::builder_with_provider(provider::provider())
                .with_protocol_versions(&[version])
                .unwrap()
                .dangerous()
                .with_custom_certificate_verifier(servers)
                .with_client_cert_resolver(Arc::new(identity));
            let (near, far) = sockets().await;
            let connecting = async { drop(verifier::connect(Arc::new(config), near).await) };
            let (accepted, ()) = tokio::join!(tls.accept_client(far, true), connecting);
            assert_eq!(accepted.is_ok(), name == "n1.key", "{version:?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn allowed_names_are_compared_as_in_go() {
    let (_kept, files) = create("sign n1 ca 'subjectAltName=DNS:*.etcd.test'");
    for (name, host, is_accepted) in [
        ("n1", "a.etcd.test", true),
        ("n1", "*.etcd.test", true),
        ("n1", "etcd.test", false),
        ("first", "a.etcd.test", false),
    ] {
        let (allowed_names, allowed_hosts) = (vec![name.to_owned()], vec![host.to_owned()]);
        let rules = ForeignRules { allowed_names, allowed_hosts, ..ForeignRules::default() };
        assert_eq!(connects(files.clone(), rules).await, is_accepted, "{name} {host}");
    }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn command_in_the_error_issues_a_supported_certificate() {
    for (script, cause, afterwards) in [
        ("KEY=rsa:1024; sign n1 ca subjectAltName=DNS:a", "RSA 1024", ""),
        ("KEY=secp224r1; root n1 subjectAltName=DNS:a", "P-224", "cp n1.crt ca.crt"),
    ] {
        let (directory, files) = create(script);
        let loaded = NodeTls::load_foreign(files.clone(), ForeignRules::default());
        let error = loaded.and_then(|tls| tls.check_as_peer()).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
        let command = error.split_once("new files: ").unwrap().1;
        let command = command.replace("CA_CERT", "ca.crt").replace("CA_KEY", "ca.key");
        let rest = format!("mv n1.crt.new n1.crt; mv n1.key.new n1.key; {afterwards}");
        shell(directory.path(), &format!("{command}; {rest}"));
        let rules = ForeignRules { allowed_hosts: vec!["a".to_owned()], ..ForeignRules::default() };
        assert!(connects(files, rules).await, "{script}");
    }
}
