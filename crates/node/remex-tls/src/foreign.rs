//! Certificates that were made for etcd. They do not say whether they belong to a node or a client, so each port has its own
//! certificate and its own CAs.

use std::io;

use rustls::pki_types::CertificateDer;

use crate::certificate::{is_valid_for, parse_x509};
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
}

impl ForeignRules {
    /// Checks a certificate of a trusted CA, and returns its owner.
    pub(crate) fn admit(&self, der: &CertificateDer<'_>, subject: Subject) -> io::Result<Subject> {
        let Self { allowed_names: names, allowed_hosts: hosts, .. } = self;
        let certificate = parse_x509(der).map_err(io::Error::other)?;
        // Go uses the last of several common names, and compares a host with a wildcard as plain text.
        let name = certificate.subject().iter_common_name().last();
        let name = name.and_then(|name| name.as_str().ok()).unwrap_or_default().to_owned();
        let has_host = |host: &String| {
            is_valid_for(der, host.trim_matches(['[', ']']))
                || subject.hosts.iter().any(|own| own.eq_ignore_ascii_case(host))
        };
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
