//! Converts the options of etcd for TLS.

use std::fmt::Display;
use std::path::PathBuf;

use remex_daemon::etcd::{ListenUrl, PortTls};
use remex_tls::ForeignRules;

use super::given::{CLIENT_NAMES, Given};

/// The options that name a file for TLS, without the prefix `peer-`.
const FILES: [&str; 3] = ["cert-file", "key-file", "trusted-ca-file"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Peer,
}

/// Returns the TLS of one side, if one of its URLs needs it. As in etcd, the scheme of a URL decides.
pub(super) fn of(
    given: &Given,
    side: Side,
    urls: &[ListenUrl<impl Display>],
    remarks: &mut Vec<String>,
) -> Result<Option<PortTls>, String> {
    let (prefix, names, hosts, list) = match side {
        Side::Client => ("", CLIENT_NAMES, "client-cert-allowed-hostname", "client-crl-file"),
        Side::Peer => {
            ("peer-", "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "peer-crl-file")
        }
    };
    let [cert, key, trusted] =
        FILES.map(|name| given.get(&format!("{prefix}{name}")).map(PathBuf::from));
    let [is_auto, authenticates] =
        ["auto-tls", "client-cert-auth"].map(|name| given.is_on(&format!("{prefix}{name}")));
    if let Some(url) = urls.iter().find(|url| url.is_plain)
        && (cert.is_some() || is_auto || authenticates)
    {
        remarks.push(format!(
            "{} accepts everyone without TLS and without a certificate",
            url.address
        ));
    }
    if urls.iter().all(|url| url.is_plain) {
        return Ok(None);
    }
    let identity = match (cert, key) {
        (Some(cert), Some(key)) => Some((cert, key)),
        (None, None) if is_auto => None,
        _ => {
            let urls_option = match side {
                Side::Client => "listen-client-urls",
                Side::Peer => "listen-peer-urls",
            };
            return Err(given.locate(&[urls_option], format!(
                "a URL with TLS needs --{prefix}cert-file and --{prefix}key-file, or --{prefix}auto-tls"
            )));
        }
    };
    let mut rules = ForeignRules::default();
    rules.names_users = side == Side::Client && authenticates;
    rules.allowed_hosts = given.list(hosts).map(str::to_owned).collect();
    rules.allowed_names = given.list(names).map(str::to_owned).collect();
    read_protocols(given, &mut rules, remarks)?;
    let is_restricted = !(rules.allowed_hosts.is_empty() && rules.allowed_names.is_empty());
    let verifies_peers = side == Side::Peer && identity.is_some();
    if trusted.is_none() && (authenticates || is_restricted || verifies_peers) {
        return Err(given.locate(&[&format!("{prefix}client-cert-auth"), &format!("{prefix}cert-file"), names, hosts], format!(
            "the certificates of others cannot be verified without a CA; add --{prefix}trusted-ca-file"
        )));
    }
    if side == Side::Peer && identity.is_none() && trusted.is_some() {
        return Err(given.locate(
            &["peer-auto-tls", "peer-trusted-ca-file"],
            "no CA has signed the certificates of --peer-auto-tls; use --peer-cert-file and \
            --peer-key-file, or leave --peer-trusted-ca-file out",
        ));
    }
    if identity.is_none() && trusted.is_some() {
        remarks.push(
            "clients need a certificate of --trusted-ca-file, which etcd ignores with --auto-tls"
                .to_owned(),
        );
    }
    rules.revocation_list = given.get(list).map(PathBuf::from);
    if rules.revocation_list.is_some() && trusted.is_none() {
        remarks.push(describe_unused_list(list, prefix));
    }
    // With `--peer-auto-tls`, etcd ignores these files too.
    if verifies_peers {
        rules.client_identity = read_client_identity(given)?;
        rules.checks_addresses = !given.is_on("peer-skip-client-san-verification");
    }
    Ok(Some(PortTls { identity, trusted, rules }))
}

fn describe_unused_list(option: &str, prefix: &str) -> String {
    format!(
        "--{option} has no effect without --{prefix}trusted-ca-file, because the port asks for no \
         certificates"
    )
}

fn read_client_identity(given: &Given) -> Result<Option<(PathBuf, PathBuf)>, String> {
    match (given.get("peer-client-cert-file"), given.get("peer-client-key-file")) {
        (Some(cert), Some(key)) => Ok(Some((cert.into(), key.into()))),
        (None, None) => Ok(None),
        _ => Err(given.locate(
            &["peer-client-cert-file", "peer-client-key-file"],
            "--peer-client-cert-file and --peer-client-key-file need each other",
        )),
    }
}

/// Reads the versions of TLS and the cipher suites, which apply to both sides.
fn read_protocols(
    given: &Given,
    rules: &mut ForeignRules,
    remarks: &mut Vec<String>,
) -> Result<(), String> {
    let is_tls13 = |name| match given.get(name) {
        None => Ok(None),
        Some("TLS1.2") => Ok(Some(false)),
        Some("TLS1.3") => Ok(Some(true)),
        Some(other) => {
            Err(given.locate(&[name], format!("--{name} is {other}; use TLS1.2 or TLS1.3")))
        }
    };
    rules.requires_tls13 = is_tls13("tls-min-version")? == Some(true);
    rules.refuses_tls13 = is_tls13("tls-max-version")? == Some(false);
    if rules.requires_tls13 && rules.refuses_tls13 {
        return Err(given.locate(
            &["tls-min-version", "tls-max-version"],
            "--tls-min-version is above --tls-max-version; leave one of them out",
        ));
    }
    rules.cipher_suites = given.list("cipher-suites").map(str::to_owned).collect();
    let missing = rules.unsupported_cipher_suites().join(", ");
    let remark =
        format!("Remex lacks these entries of --cipher-suites, so clients need another: {missing}");
    if !missing.is_empty() && !remarks.contains(&remark) {
        remarks.push(remark);
    }
    Ok(())
}
