//! Gives the fuzz targets in `dev/remex-fuzz` access to private parsers. This is no stable API.

use std::path::Path;
use std::time::Duration;

use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use crate::certificate::parse_x509;
use crate::foreign::files::check_trusted;
use crate::foreign::purpose::Purpose;
use crate::foreign::trust::ForeignTrust;
use crate::{Certificate, Error, ForeignRules};

const HOSTS: [&str; 3] = ["a.example.com", "127.0.0.1", "::1"];

/// Applies the rules for servers and for clients to a chain. Fails unless it is valid for a client.
pub fn verify_chain(chain: Vec<Vec<u8>>, trusted: Vec<Vec<u8>>) -> Result<(), Error> {
    let chain = Vec::from_iter(chain.into_iter().map(CertificateDer::from));
    let trusted = Vec::from_iter(trusted.into_iter().map(CertificateDer::from));
    let (first, rest) = chain.split_first().ok_or_else(|| Error::new("the chain is empty"))?;
    // With the real clock, a saved input would expire.
    let start_s = parse_x509(first)?.validity().not_before.timestamp();
    let now = UnixTime::since_unix_epoch(Duration::from_secs(start_s.unsigned_abs()));

    if let Ok(certificate) = Certificate::parse(first) {
        let allowed_hosts = HOSTS.map(str::to_owned).into();
        let rules = ForeignRules { allowed_hosts, ..ForeignRules::default() };
        rules.admit(first, certificate.subject).ok();
    }
    check_trusted(&trusted, Path::new("ca.crt")).ok();
    let trust = ForeignTrust::new(&trusted);
    let host = ServerName::try_from(HOSTS[0]).expect("the host is valid");
    trust.verify_server_cert(first, rest, &host, &[], now).ok();
    trust.verify(first, rest, Purpose::Client, now).map_err(|refusal| refusal.explain())
}
