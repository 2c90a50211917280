//! The certificate files of a client.

use std::path::{Path, PathBuf};

use rustls::ClientConfig;

use crate::files::{self, Chain};
use crate::verifier::{client_builder, roots};
use crate::{Error, failed};

/// The files with the public CAs on Debian, Red Hat, and macOS or Alpine.
const SYSTEM_FILES: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The paths of the trusted CAs, and of a client certificate with its key.
pub(crate) struct ClientFiles {
    pub(crate) cacert: Option<PathBuf>,
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
}

/// The certificates in [`ClientFiles`]. A new key always comes with a new certificate.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Certificates {
    trusted: Option<Chain>,
    own: Chain,
}

impl ClientFiles {
    pub(crate) fn read(&self) -> Result<Certificates, Error> {
        let trusted = self.cacert.as_deref().map(files::read_chain).transpose()?;
        let own = self.identity.as_ref().map(|(cert, _)| files::read_chain(cert)).transpose()?;
        Ok(Certificates { trusted, own: own.unwrap_or_default() })
    }

    /// Reads the key, which must belong to the client certificate.
    pub(crate) fn configure(&self, certificates: &Certificates) -> Result<ClientConfig, Error> {
        let trusted = certificates.trusted.clone().unwrap_or_else(system_authorities);
        let builder = client_builder().with_root_certificates(roots(&trusted));
        let Some((cert, key)) = &self.identity else { return Ok(builder.with_no_client_auth()) };
        builder
            .with_client_auth_cert(certificates.own.clone(), files::read_key(key)?)
            .map_err(failed(format!("cannot use {} with {}", cert.display(), key.display())))
    }

    /// Returns the paths for later reads. Returns `None` if a file can be read only once, like a pipe.
    pub(crate) fn for_later_reads(&self) -> Option<Self> {
        let absolute = |path: &Path| std::path::absolute(path).ok().filter(|path| path.is_file());
        let cacert = match &self.cacert {
            Some(cacert) => Some(absolute(cacert)?),
            None => None,
        };
        let identity = match &self.identity {
            Some((cert, key)) => Some((absolute(cert)?, absolute(key)?)),
            None => None,
        };
        Some(Self { cacert, identity })
    }
}

pub(crate) fn system_authorities() -> Chain {
    let chosen = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    let mut paths = chosen.into_iter().chain(SYSTEM_FILES.map(PathBuf::from));
    paths.find_map(|path| files::read_chain(&path).ok()).unwrap_or_default()
}
