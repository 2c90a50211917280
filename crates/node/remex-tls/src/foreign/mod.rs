//! Certificates that were made for etcd. They do not say whether they belong to a node or a client, so each port has its own
//! certificate and its own CAs.
//!
//! They are verified by the rules of Go 1.26, because the TLS library follows those of browsers, which differ in both
//! directions. The library ignores the period, the usages and the path length of a trusted CA. It refuses certificates that
//! `openssl` creates by default, and every constraint on URIs or email addresses.
//!
//! [`trust`] connects the rules to the library. [`parsed`] has those for one certificate, and [`search`] those for a chain.
//! The table `tests/chains.txt` has a case for each rule.

pub(crate) mod address;
mod constraints;
pub(crate) mod exemptions;
pub(crate) mod files;
mod names;
mod parsed;
mod policies;
pub(crate) mod purpose;
mod refusal;
pub(crate) mod revocation;
mod search;
mod signature;
mod suites;
mod syntax;
pub(crate) mod trust;

use std::io;
use std::path::PathBuf;

use rustls::pki_types::CertificateDer;

use self::parsed::Parsed;
use crate::{Kind, Subject};

/// Who may use a port with [foreign certificates](crate::NodeTls::load_foreign). By default, everyone with a certificate of
/// a trusted CA.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ForeignRules {
    /// Whether connections are only encrypted, and no certificate is verified.
    pub accepts_anyone: bool,
    /// Whether the common name of a client is the name of a user.
    pub names_users: bool,
    /// Unless this list is empty, a certificate needs one of these common names.
    pub allowed_names: Vec<String>,
    /// Unless this list is empty, a certificate must be valid for one of these hosts.
    pub allowed_hosts: Vec<String>,
    /// Whether the port refuses TLS 1.2.
    pub requires_tls13: bool,
    /// Whether the port refuses TLS 1.3.
    pub refuses_tls13: bool,
    /// Unless this list is empty, the port accepts TLS 1.2 only with these cipher suites, by their names in Go.
    pub cipher_suites: Vec<String>,
    /// A file with the serial numbers of revoked certificates. While it is unusable, no certificate opens the port.
    pub revocation_list: Option<PathBuf>,
    /// The certificate and the key with which this node connects to other nodes, instead of those of the port.
    pub client_identity: Option<(PathBuf, PathBuf)>,
    /// Whether the certificate of another node must be valid for the address of that node, as in etcd.
    pub checks_addresses: bool,
}

impl ForeignRules {
    /// Checks a certificate of a trusted CA, and returns its owner.
    pub(crate) fn admit(&self, der: &CertificateDer<'_>, subject: Subject) -> io::Result<Subject> {
        let Self { allowed_names: names, allowed_hosts: hosts, .. } = self;
        let certificate = Parsed::new(der)?;
        let name = certificate.common_name();
        let has_host = |host: &String| certificate.names.iter().any(|own| own.covers(host));
        if !(names.is_empty() || names.contains(&name))
            || !(hosts.is_empty() || hosts.iter().any(has_host))
        {
            return Err(io::Error::other(format!(
                "the certificate of {name:?} has none of the allowed names"
            )));
        }
        let kind = if self.names_users { Kind::Client } else { Kind::Node };
        Ok(Subject { kind, name, ..subject })
    }
}
