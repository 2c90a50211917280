//! The certificate files of a client.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use remex_input::lookup;
use rustls::ClientConfig;
use rustls::sign::SingleCertAndKey;

use crate::certificate::parse_x509;
use crate::certificate::roots;
use crate::files::Chain;
use crate::foreign::trust::ForeignTrust;
use crate::verifier::client_builder;
use crate::{Error, failed, foreign, pem, validation};

/// The files with the public CAs on Debian, Red Hat, and macOS or Alpine.
const SYSTEM_FILES: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The paths of the trusted CAs, and of a client certificate with its key.
pub(crate) struct ClientFiles {
    pub(crate) cacert: Option<PathBuf>,
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
    /// Whether the server is etcd, so that the rules of Go apply.
    pub(crate) is_foreign: bool,
}

/// The certificates in [`ClientFiles`]. A new key always comes with a new certificate.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Certificates {
    trusted: Option<Chain>,
    own: Chain,
}

impl ClientFiles {
    pub(crate) fn read(&self) -> Result<Certificates, Error> {
        let read_cas = if self.is_foreign { pem::read_foreign_cas } else { pem::read_chain };
        let trusted = self.cacert.as_deref().map(read_cas).transpose()?;
        let own = self.identity.as_ref().map(|(cert, _)| pem::read_chain(cert)).transpose()?;
        Ok(Certificates { trusted, own: own.unwrap_or_default() })
    }

    /// Reads the key, which must belong to the client certificate.
    pub(crate) fn configure(&self, certificates: &Certificates) -> Result<ClientConfig, Error> {
        let trusted = certificates.trusted.clone().unwrap_or_else(system_authorities);
        let builder = if self.is_foreign {
            let verifier = Arc::new(ForeignTrust::new(&trusted));
            client_builder().dangerous().with_custom_certificate_verifier(verifier)
        } else {
            client_builder().with_root_certificates(roots(&trusted))
        };
        let Some((cert, key)) = &self.identity else { return Ok(builder.with_no_client_auth()) };
        let own = certificates.own.clone();
        if self.is_foreign {
            let key = foreign::files::certified_key(own, cert, key)?;
            return Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))));
        }
        let key = validation::certified_key(own, cert, key)?;
        check_usage(&key.cert[0]).map_err(failed(format!("cannot use {}", cert.display())))?;
        Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))))
    }

    /// Returns the paths for later reads. Returns `None` if a file can be read only once, like a pipe.
    pub(crate) fn for_later_reads(&self) -> Option<Self> {
        let absolute = |path: &Path| {
            std::path::absolute(path).ok().filter(|path| lookup::is_file(path).unwrap_or(true))
        };
        let cacert = match &self.cacert {
            Some(cacert) => Some(absolute(cacert)?),
            None => None,
        };
        let identity = match &self.identity {
            Some((cert, key)) => Some((absolute(cert)?, absolute(key)?)),
            None => None,
        };
        Some(Self { cacert, identity, is_foreign: self.is_foreign })
    }
}

/// A server refuses a certificate for another usage with an alert that does not name the cause.
fn check_usage(der: &[u8]) -> Result<(), Error> {
    match parse_x509(der)?.extended_key_usage() {
        Ok(Some(usage)) if !usage.value.client_auth => Err(Error::new(
            "the extended key usage of the certificate lacks clientAuth; issue it again with this usage",
        )),
        _ => Ok(()),
    }
}

pub(crate) fn system_authorities() -> Chain {
    let chosen = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    let mut paths = chosen.into_iter().chain(SYSTEM_FILES.map(PathBuf::from));
    paths.find_map(|path| pem::read_chain(&path).ok()).unwrap_or_default()
}
