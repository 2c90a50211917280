//! Certificates and keys that other programs have created.

use std::fs;
use std::path::Path;
use std::process::Command;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, date_time_ymd};

use super::cluster;
use crate::*;

/// Writes a CA into a new directory.
fn own_ca(change: impl FnOnce(&mut CertificateParams)) -> tempfile::TempDir {
    let (directory, key) = (tempfile::tempdir().unwrap(), NewKey::generate().unwrap());
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    change(&mut parameters);
    let certificate = parameters.self_signed(&key.0).unwrap();
    key.store(&Files::of_ca(directory.path()), certificate.der()).unwrap();
    directory
}

fn issue(directory: &Path) -> Result<Files, Error> {
    Authority::open(directory)?.issue(directory, &Subject::node("n1", []), VALIDITY)
}

#[test]
fn ca_with_repeated_field_issues_working_certificates() {
    let directory = own_ca(|ca| {
        ca.distinguished_name.push(DnType::OrganizationalUnitName, "one");
        ca.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 11]), "two");
    });
    NodeTls::load(issue(directory.path()).unwrap()).unwrap();
}

#[test]
fn unusable_certificate_replaces_no_file() {
    let refuses = |want: &str, change: fn(&mut CertificateParams)| {
        let directory = own_ca(change);
        let files = Files::of_node(directory.path(), "n1");
        for file in [&files.cert, &files.key] {
            fs::write(file, "working").unwrap();
        }
        let error = issue(directory.path()).unwrap_err();
        assert!(error.to_string().contains(want), "{error}");
        for file in [&files.cert, &files.key] {
            assert_eq!(fs::read_to_string(file).unwrap(), "working");
        }
    };
    refuses("CA:TRUE", |ca| ca.is_ca = IsCa::ExplicitNoCa);
    refuses("keyCertSign", |ca| ca.key_usages = vec![rcgen::KeyUsagePurpose::DigitalSignature]);
    refuses("not valid yet", |ca| ca.not_before = date_time_ymd(4000, 1, 1));
    refuses("has expired", |ca| ca.not_after = date_time_ymd(2000, 1, 1));
    refuses("name constraints", |ca| {
        let permitted_subtrees = vec![rcgen::GeneralSubtree::DnsName("example.com".to_owned())];
        ca.name_constraints =
            Some(rcgen::NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    });
}

#[test]
fn only_errors_of_the_validity_depend_on_the_clock() {
    let directory = own_ca(|_| {});
    let files = issue(directory.path()).unwrap();
    let ca_key =
        rcgen::KeyPair::try_from(&pem::read_key(&directory.path().join("ca.key")).unwrap());
    let issuer = Issuer::new(CertificateParams::default(), ca_key.unwrap());
    for (year, want) in [(4000, "not valid yet"), (2000, "has expired")] {
        let (mut node, key) = (CertificateParams::default(), NewKey::generate().unwrap());
        node.distinguished_name.push(DnType::OrganizationalUnitName, "remex-node");
        (node.not_before, node.not_after) = (date_time_ymd(year, 1, 1), date_time_ymd(year, 2, 1));
        key.store(&files, node.signed_by(&key.0, &issuer).unwrap().der()).unwrap();
        let error = NodeTls::load(files.clone()).unwrap_err();
        assert!(error.depends_on_clock() && error.to_string().contains(want), "{error}");
    }
    let (_kept, _, foreign) = cluster();
    let error = NodeTls::load(Files { cacert: files.cacert, ..foreign });
    assert!(!error.unwrap_err().depends_on_clock());
}

#[test]
fn files_with_byte_order_mark_and_crlf_are_read() {
    let (directory, _, files) = cluster();
    for file in [&files.cert, &files.cacert, &files.key, files.ca_key.as_ref().unwrap()] {
        let text = format!("\u{feff}{}", fs::read_to_string(file).unwrap().replace('\n', "\r\n"));
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(file, if *file == files.cert { text.into_bytes() } else { utf16 }).unwrap();
    }
    NodeTls::load(files).unwrap();
    issue(directory.path()).unwrap();
}

#[test]
fn new_node_refuses_certificate_that_its_token_does_not_verify() {
    let ((_kept, ca, own), (_also_kept, _, foreign)) = (cluster(), cluster());
    let verify = |files: &Files| {
        let chain = pem::read_chain(&files.cert).unwrap();
        JoinToken::create(&ca, &[], 60).verify_certificate(&chain[0])
    };
    verify(&own).unwrap();
    verify(&foreign).unwrap_err();
}

/// Runs a script with two functions. `ca SUBJECT` creates `ca.crt` for `ca.key`, and `node KEY` creates the files of
/// `n1`. Further arguments go to `openssl req`.
pub(super) fn shell(directory: &Path, script: &str) {
    let functions = r#"
        ec() { openssl ecparam -genkey -name "$1" -out ca.key; }
        ca() { openssl req -x509 -key ca.key -out ca.crt -utf8 -multivalue-rdn -subj "$@"; }
        node() {
            openssl req -x509 -nodes -subj /OU=remex-node/CN=n1 -keyout n1.key -out n1.crt \
                -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE -newkey "$@"
        }
        intermediate() {
            mv ca.crt root.crt; mv ca.key root.key; ec prime256v1
            ca /CN=Intermediate -CA root.crt -CAkey root.key
        }
    "#;
    let mut command = Command::new("sh");
    let output = command.args(["-ec", &format!("{functions}{script}")]).current_dir(directory);
    let output = output.output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
}

#[test]
#[ignore = "needs openssl"]
fn openssl_verifies_certificates_of_every_supported_ca() {
    for script in [
        "ec prime256v1; ca /DC=com/DC=example/CN=CA",
        "ec secp384r1; ca /CN=Zürich/OU=a+O=b/OU=c/emailAddress=a@example.com",
        "ec secp521r1; ca /CN=CA",
        "openssl genrsa -traditional -out ca.key 2048; ca /O=Example",
        "openssl genpkey -algorithm ed25519 -out ca.key; ca /CN=CA",
        "ec prime256v1; ca /CN=CA -addext subjectKeyIdentifier=none -addext authorityKeyIdentifier=none",
        "ec prime256v1; ca /CN=Root; intermediate; cat root.crt >> ca.crt",
    ] {
        let directory = tempfile::tempdir().unwrap();
        shell(directory.path(), script);
        let files = issue(directory.path()).unwrap_or_else(|error| panic!("{script}: {error}"));
        shell(directory.path(), "openssl verify -purpose sslserver -CAfile ca.crt n1.crt");
        let ca = NodeTls::load(files.clone()).unwrap().authority().unwrap();
        assert!(ca.has_issued(&Certificate::read(&files.cert).unwrap()[0]), "{script}");
        assert!(!ca.has_others(), "{script}");
    }
}

#[test]
#[ignore = "needs openssl"]
fn unsupported_files_get_cause_and_remedy() {
    let convert = |command: &str, file: &str| format!("openssl {command} -out new; mv new {file}");
    let version_1 = "openssl req -new -key n1.key -subj /OU=remex-node/CN=n1 -out request; \
        openssl x509 -req -in request -CA ca.crt -CAkey ca.key -out n1.crt";
    for (script, want) in [
        ("node rsa:1024", "RSA 1024"),
        ("node ec -pkeyopt ec_paramgen_curve:P-224", "P-224"),
        ("ec secp224r1; ca /CN=CA; node ed25519", "P-224"),
        ("node ed25519 -sha1", "SHA-1"),
        ("node ed25519 -addext extendedKeyUsage=serverAuth", "serverAuth and clientAuth"),
        ("intermediate; node ed25519; mv root.crt ca.crt", "intermediate CA"),
        ("ec prime256v1; ca /CN=CA", "another CA with the same name"),
        (version_1, "X.509 v1"),
        ("cp ca.key n1.key", "does not belong"),
        ("cp n1.key n1.crt", "swapped"),
        ("cp n1.crt n1.key", "swapped"),
        (&convert("pkey -in n1.key -aes128 -passout pass:test", "n1.key"), "encrypted"),
        (&convert("ec -in ca.key -aes128 -passout pass:test", "n1.key"), "encrypted"),
        (&convert("pkey -in n1.key -outform der", "n1.key"), "DER"),
        (&convert("x509 -in n1.crt -outform der", "n1.crt"), "DER"),
        (&convert("pkcs12 -export -in n1.crt -inkey n1.key -passout pass:", "n1.crt"), "PKCS #12"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        shell(directory.path(), &format!("ec prime256v1; ca /CN=CA; node ed25519; {script}"));
        let error = NodeTls::load(Files::of_node(directory.path(), "n1")).unwrap_err().to_string();
        assert!(error.contains(want) && error.contains("; "), "{script}: {error}");
    }
}
