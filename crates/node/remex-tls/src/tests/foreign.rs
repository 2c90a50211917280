//! Certificates that were made for etcd.

use std::sync::Arc;

use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, version};

use super::own_ca::shell;
use super::sockets;
use crate::rules::Rules;
use crate::verifier::NodeVerifier;
use crate::*;

/// Runs a script after the creation of a CA. `sign NAME ISSUER [EXTENSION]` writes a key and its chain. Without an
/// extension, OpenSSL before 3.2 writes X.509 v1.
fn create(script: &str) -> (tempfile::TempDir, Files) {
    let start = r#"
        sign() {
            openssl ecparam -genkey -name ${CURVE:-prime256v1} -out $1.key; echo "$3" > extension
            openssl req -new -key $1.key -subj /CN=first/CN=$1 |
                openssl x509 -req -CA $2.crt -CAkey $2.key ${3:+-extfile extension} $MORE -out $1.crt
            cat $2.crt >> $1.crt
        }
        CA=basicConstraints=CA:TRUE; USER=basicConstraints=CA:FALSE; ec prime256v1; ca /CN=CA
    "#;
    let directory = tempfile::tempdir().unwrap();
    shell(directory.path(), &format!("{start}{script}"));
    let files = Files::of_node(directory.path(), "n1");
    (directory, files)
}

/// Returns whether a node accepts another one with the same files.
async fn connects(files: Files, rules: ForeignRules) -> bool {
    let (tls, (near, far)) = (NodeTls::load_foreign(files, rules).unwrap(), sockets().await);
    let connecting = async { tls.connect_peer(near).await.is_ok() };
    let (accepted, is_connected) = tokio::join!(tls.accept_peer(far), connecting);
    accepted.is_ok() && is_connected
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn chains_are_judged_as_in_go() {
    for (script, is_accepted) in [
        ("sign n1 ca $USER", true),
        ("sign n1 ca", true),
        ("sign n1 ca $CA", true),
        ("cp ca.crt n1.crt; cp ca.key n1.key", true),
        ("sign n1 ca $USER; openssl x509 -in n1.crt -out ca.crt", true),
        ("sign middle ca $CA; sign n1 middle", true),
        ("sign n1 ca extendedKeyUsage=anyExtendedKeyUsage", true),
        ("sign n1 ca certificatePolicies=critical,1.2.3.4", true),
        ("sign n1 ca; ec prime256v1; ca /CN=CA", false),
        ("sign user ca; sign n1 user", false),
        ("sign user ca $USER; sign n1 user", false),
        ("sign user ca $USER; sign n1 user $USER; cp user.crt ca.crt", false),
        ("sign upper ca $CA,pathlen:0; sign lower upper $CA; sign n1 lower", false),
        ("sign n1 ca extendedKeyUsage=serverAuth", false),
        ("sign n1 ca extendedKeyUsage=clientAuth", false),
        ("sign n1 ca 1.2.3.4=critical,ASN1:NULL", false),
        ("MORE=-sha1; sign n1 ca", false),
        (
            "ca /CN=CA -addext 'nameConstraints=permitted;DNS:a'; sign n1 ca subjectAltName=DNS:b",
            false,
        ),
    ] {
        let (_kept, files) = create(script);
        assert_eq!(connects(files, ForeignRules::default()).await, is_accepted, "{script}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn certificate_and_ca_expire() {
    use rustls::pki_types::UnixTime;
    for (script, is_accepted) in [
        ("sign n1 ca", true),
        ("MORE='-days 1'; sign n1 ca", false),
        ("ca /CN=CA -days 1; sign n1 ca $USER", false),
        ("ca /CN=CA -days 1; cp ca.crt n1.crt", false),
    ] {
        let (_kept, files) = create(script);
        let [chain, trusted] = [&files.cert, &files.cacert].map(|it| pem::read_chain(it).unwrap());
        let later = std::time::Duration::from_secs(UnixTime::now().as_secs() + 2 * 86_400);
        let (purpose, later) = (foreign_trust::Purpose::Client, UnixTime::since_unix_epoch(later));
        let verified =
            foreign_trust::ForeignTrust::new(&trusted).verify(&chain[0], &[], purpose, later);
        assert_eq!(verified.is_ok(), is_accepted, "{script}");
    }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn client_needs_the_key_of_its_certificate() {
    let (directory, files) = create("sign n1 ca");
    let chain = pem::read_chain(&files.cert).unwrap();
    let tls = NodeTls::load_foreign(files, ForeignRules::default()).unwrap();
    for version in [&version::TLS12, &version::TLS13] {
        for name in ["n1.key", "ca.key"] {
            let path = directory.path().join(name);
            let key = pem::load_key(pem::read_key(&path).unwrap(), &path).unwrap();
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
        ("CURVE=secp521r1; sign n1 ca subjectAltName=DNS:a", "P-521", ""),
        ("MORE=-sha512; sign n1 ca subjectAltName=DNS:a", "SHA-512", ""),
        (
            "ec secp521r1; ca /CN=a -addext subjectAltName=DNS:a; cp ca.crt n1.crt; cp ca.key n1.key",
            "P-521",
            "cp n1.crt ca.crt",
        ),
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

#[test]
#[ignore = "needs openssl"]
fn ca_with_an_unsupported_key_is_refused() {
    let (_kept, files) = create("ec secp521r1; ca /CN=CA; sign n1 ca");
    let error = NodeTls::load_foreign(files, ForeignRules::default()).unwrap_err().to_string();
    assert!(error.contains("P-521") && error.contains("create a new CA"), "{error}");
}
