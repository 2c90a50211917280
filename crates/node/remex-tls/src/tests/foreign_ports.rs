//! The options of a port with certificates that were made for etcd, and the client of etcd.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use rustls::{ClientConfig, NamedGroup};

use super::foreign::{connects, create};
use super::own_ca::shell;
use super::sockets;
use crate::foreign::trust::ForeignTrust;
use crate::*;

/// Returns the certificates of `client` and `server` as the other end sees them, or why either of them refuses the connection.
async fn connect(client: &NodeTls, server: &NodeTls) -> Result<[Verified; 2], String> {
    let (near, far) = sockets().await;
    match tokio::join!(server.accept_peer(far), client.connect_peer(near)) {
        (Ok((_, accepted)), Ok((_, connected))) => Ok([accepted, connected]),
        (accepted, connected) => Err(format!("{:?} {:?}", accepted.err(), connected.err())),
    }
}

fn load(directory: &tempfile::TempDir, name: &str, rules: ForeignRules) -> Arc<NodeTls> {
    NodeTls::load_foreign(Files::of_node(directory.path(), name), rules).unwrap()
}

fn with_list(directory: &tempfile::TempDir) -> ForeignRules {
    let revocation_list = Some(directory.path().join("crl.pem"));
    ForeignRules { revocation_list, ..ForeignRules::default() }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn revocation_list_is_read_as_in_etcd() {
    for (script, refusal) in [
        ("revoke ca", None),
        ("revoke ca other", None),
        ("revoke middle other n1", Some("n1 is revoked")),
        ("revoke ca middle", Some("middle is revoked")),
        ("revoke ca n1; rewrite crl.pem openssl crl -outform der", Some("n1 is revoked")),
        ("root stranger $CA; revoke stranger n1", Some("n1 is revoked")),
        ("revoke ca n1; mv crl.pem second; revoke ca; cat second >> crl.pem", None),
        ("revoke ca; sed -i '$d' crl.pem", Some("incomplete")),
        (": > crl.pem", Some("incomplete")),
        ("mkfifo crl.pem", Some("not a regular file")),
        ("", Some("No such file")),
    ] {
        let start = "sign server ca; sign other ca; sign middle ca $CA; sign n1 middle";
        let (directory, _) = create(&format!("{start}; {script}"));
        let client = load(&directory, "n1", ForeignRules::default());
        let server = load(&directory, "server", with_list(&directory));
        // It makes no difference which of them connects.
        for result in [connect(&client, &server).await, connect(&server, &client).await] {
            match refusal {
                None => assert!(result.is_ok(), "{script}: {result:?}"),
                Some(cause) => assert!(result.unwrap_err().contains(cause), "{script}"),
            }
        }
        let own = load(&directory, "n1", with_list(&directory));
        assert_eq!(own.check_revocation_list(true).is_ok(), refusal.is_none(), "{script}");
    }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn revocation_counts_at_once_and_ends_open_connections() {
    let (directory, _) = create("sign n1 ca; sign n2 ca; revoke ca n1; mv crl.pem new; revoke ca");
    let client = load(&directory, "n1", ForeignRules::default());
    let server = load(&directory, "n2", with_list(&directory));
    let [accepted, _] = connect(&client, &server).await.unwrap();
    let mut distrusted = Box::pin(Verified::distrusted(Some(accepted)));
    fs::write(directory.path().join("crl.pem"), "half written").unwrap();
    server.reload().unwrap();
    tokio::time::timeout(Duration::ZERO, &mut distrusted).await.unwrap_err();
    shell(directory.path(), "cp new crl.pem");
    assert!(connect(&client, &server).await.unwrap_err().contains("revoked"));
    server.reload().unwrap();
    tokio::time::timeout(Duration::from_secs(30), distrusted).await.unwrap();
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn member_connects_with_its_client_certificate() {
    let (directory, files) = create(
        "sign n1 ca $USAGE=serverAuth; sign new ca $USAGE=clientAuth; \
         MORE='-days 2'; sign old ca $USAGE=clientAuth",
    );
    assert!(!connects(files, ForeignRules::default()).await);
    let Files { cert, key, .. } = Files::of_node(directory.path(), "old");
    let client_identity = Some((cert.clone(), key));
    let tls = load(&directory, "n1", ForeignRules { client_identity, ..ForeignRules::default() });
    assert_eq!(tls.expiring_file(), cert);
    assert!(days_until(tls.expiry().node_s) <= 2);
    let [accepted, connected] = connect(&tls, &tls).await.unwrap();
    assert_eq!([&accepted.subject.name, &connected.subject.name], ["old", "n1"]);

    shell(directory.path(), "mv new.crt old.crt; mv new.key old.key");
    tls.reload().unwrap();
    assert_eq!(connect(&tls, &tls).await.unwrap()[0].subject.name, "new");
    // Each end of an open connection is verified again for its own usage.
    for verified in [accepted, connected] {
        tokio::time::timeout(Duration::ZERO, Verified::distrusted(Some(verified)))
            .await
            .unwrap_err();
    }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn user_is_the_common_name_in_any_encoding() {
    for mask in ["utf8only", "nombstr", "MASK:0x800"] {
        let (directory, _) = create(&format!("MASK={mask}; SUBJECT=/CN=Zoë; sign n1 ca"));
        let tls = load(&directory, "n1", ForeignRules::default());
        assert_eq!(connect(&tls, &tls).await.unwrap()[0].subject.name, "Zoë", "{mask}");
    }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn client_of_etcd_verifies_the_usage_and_the_host() {
    for (script, refusal) in [
        (
            "KEY=secp521r1; root ca $CA subjectAltName=IP:::1; cp ca.crt n1.crt; cp ca.key n1.key",
            None,
        ),
        ("constrained 'permitted;URI:a.test' IP:::1,URI:spiffe://a.test", None),
        (
            "sign n1 ca subjectAltName=DNS:localhost",
            Some("not valid for ::1, but for [DNS:localhost]"),
        ),
        (
            "root ca $CA $USAGE=clientAuth; sign n1 ca subjectAltName=IP:::1",
            Some("without serverAuth"),
        ),
    ] {
        let (directory, files) = create(&format!("{script}; sign user ca"));
        let user = Files::of_node(directory.path(), "user");
        let client = ClientTls::load_foreign(Some(&files.cacert), Some((&user.cert, &user.key)));
        let server = load(&directory, "n1", ForeignRules::default());
        let (near, far) = sockets().await;
        let client = client.unwrap();
        let (connected, accepted) =
            tokio::join!(client.connect("::1", near), server.accept_client(far, true));
        match refusal {
            None => assert!(connected.is_ok() && accepted.is_ok(), "{script}: {connected:?}"),
            Some(cause) => {
                let reason = explain_refusal(&connected.unwrap_err()).unwrap();
                assert!(reason.contains(cause), "{reason}");
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs openssl"]
async fn port_has_the_chosen_suites_and_the_group_p521() {
    const CHACHA: &str = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305";
    const CBC: &str = "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA";
    let (directory, files) = create("sign n1 ca subjectAltName=DNS:a");
    let choose = |names: &[&str]| ForeignRules {
        cipher_suites: names.iter().map(|name| (*name).to_owned()).collect(),
        refuses_tls13: true,
        ..ForeignRules::default()
    };
    NodeTls::load_foreign(files.clone(), choose(&[CBC])).unwrap_err();
    let rules = choose(&[CHACHA, CBC, "TLS_AES_128_GCM_SHA256"]);
    assert_eq!(rules.unsupported_cipher_suites(), [CBC]);
    let server = load(&directory, "n1", rules);
    for (cipher, is_accepted) in [("CHACHA20", true), ("AES", false)] {
        let mut provider = Arc::unwrap_or_clone(provider::provider());
        provider.cipher_suites.retain(|it| it.suite().as_str().unwrap().contains(cipher));
        provider.kx_groups.retain(|group| group.name() == NamedGroup::secp521r1);
        let trust = ForeignTrust::new(&pem::read_chain(&files.cacert).unwrap());
        let builder = ClientConfig::builder_with_provider(Arc::new(provider));
        let builder = builder.with_safe_default_protocol_versions().unwrap().dangerous();
        let config =
            builder.with_custom_certificate_verifier(Arc::new(trust)).with_no_client_auth();
        let client = ClientTls::fixed(config);
        let (near, far) = sockets().await;
        let (_connected, accepted) =
            tokio::join!(client.connect("a", near), server.accept_client(far, false));
        assert_eq!(accepted.is_ok(), is_accepted, "{cipher}");
    }
}
