//! The content of a certificate.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::RootCertStore;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

use crate::{Error, failed, pem};

/// The organizational unit in the subject of every node certificate.
pub(crate) const NODE_UNIT: &str = "remex-node";

/// A certificate is valid this long before its creation, because the clocks of machines differ.
pub(crate) const CLOCK_TOLERANCE: Duration = Duration::from_secs(3600);

/// Warnings begin this many days before a certificate expires.
pub const EXPIRY_WARNING_DAYS: i64 = 30;

/// The purpose of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Signs other certificates.
    Ca,
    /// Identifies a node to clients and to other nodes.
    Node,
    /// Identifies a user.
    Client,
}

/// The owner of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// The purpose of the certificate.
    pub kind: Kind,
    /// The common name. Empty unless the certificate has exactly one.
    pub name: String,
    /// Host names and IP addresses under which clients accept the certificate.
    pub hosts: Vec<String>,
}

impl Subject {
    /// Returns a node that clients reach over loopback and under these hosts.
    pub fn node(name: &str, hosts: impl IntoIterator<Item = String>) -> Self {
        let loopback = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
        let normalize = |host: String| match host.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(address) => address.to_string(),
            Err(_) => host.to_ascii_lowercase(),
        };
        let mut hosts: Vec<String> = hosts.into_iter().map(normalize).chain(loopback).collect();
        hosts.sort_unstable();
        hosts.dedup();
        Self { kind: Kind::Node, name: name.to_owned(), hosts }
    }

    /// Returns a client that acts as this user.
    pub fn client(user: &str) -> Self {
        Self { kind: Kind::Client, name: user.to_owned(), hosts: Vec::new() }
    }

    /// Returns whether a certificate can contain this host name or IP address.
    pub fn is_host(host: &str) -> bool {
        rustls::pki_types::ServerName::try_from(host.strip_prefix("*.").unwrap_or(host)).is_ok()
    }
}

/// The fields of a certificate that Remex uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The owner.
    pub subject: Subject,
    /// The common name of the CA that has signed the certificate.
    pub issuer: String,
    /// End of the validity, in seconds since 1970.
    pub expires_s: i64,
    /// Time from the creation to the end of the validity.
    pub validity: Duration,
    pub(crate) der: Vec<u8>,
}

impl Certificate {
    /// Reads all certificates of a file, at least one.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is not a certificate file.
    pub fn read(path: &Path) -> Result<Vec<Self>, Error> {
        let chain = pem::read_chain(path)?;
        chain.iter().map(|der| Self::parse(der).map_err(failed(path.display()))).collect()
    }

    pub(crate) fn parse(der: &[u8]) -> Result<Self, Error> {
        let parsed = parse_x509(der)?;
        let mut units = parsed.subject().iter_organizational_unit();
        let kind = match units.any(|unit| unit.as_str() == Ok(NODE_UNIT)) {
            _ if parsed.is_ca() => Kind::Ca,
            true => Kind::Node,
            false => Kind::Client,
        };
        let names = parsed.subject_alternative_name().ok().flatten();
        let hosts = names.iter().flat_map(|it| &it.value.general_names).filter_map(host).collect();
        let expires_s = parsed.validity().not_after.timestamp();
        let validity_s = expires_s.abs_diff(parsed.validity().not_before.timestamp());
        Ok(Self {
            subject: Subject { kind, name: common_name(parsed.subject()), hosts },
            issuer: common_name(parsed.issuer()),
            expires_s,
            validity: Duration::from_secs(validity_s).saturating_sub(CLOCK_TOLERANCE),
            der: der.to_vec(),
        })
    }
}

pub(crate) fn roots(trusted: &[CertificateDer<'static>]) -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    Arc::new(roots)
}

pub(crate) fn parse_x509(der: &[u8]) -> Result<X509Certificate<'_>, Error> {
    let parsed = x509_parser::parse_x509_certificate(der);
    parsed.map(|(_, parsed)| parsed).map_err(failed("the certificate is invalid"))
}

/// Returns whether a subject alternative name of the certificate matches the host.
pub(crate) fn is_valid_for(der: &CertificateDer<'_>, host: &str) -> bool {
    match (ParsedCertificate::try_from(der), ServerName::try_from(host)) {
        (Ok(certificate), Ok(name)) => verify_server_name(&certificate, &name).is_ok(),
        _ => false,
    }
}

fn common_name(name: &x509_parser::x509::X509Name<'_>) -> String {
    match name.iter_common_name().collect::<Vec<_>>()[..] {
        [only] => only.as_str().unwrap_or_default().to_owned(),
        _ => String::new(),
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    }
}

pub(crate) fn now_s() -> i64 {
    i64::try_from(UnixTime::now().as_secs()).unwrap_or(i64::MAX)
}

/// Returns the number of whole days until a time in seconds since 1970. Negative for a time in the past.
pub fn days_until(time_s: i64) -> i64 {
    time_s.saturating_sub(now_s()).div_euclid(86_400)
}
