//! TLS for clients of the HTTP API.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::{env, fmt, io};

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;

use crate::files::{self, Chain};
use crate::verifier::{client_builder, roots};
use crate::{Error, Stream, failed};

/// The files with the public CAs on Debian, Red Hat, and macOS or Alpine.
const SYSTEM_FILES: [&str; 3] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The CAs that a client trusts, and its own certificate. The default trusts the CAs of the operating system.
#[derive(Clone)]
pub struct ClientTls(pub(crate) Arc<ClientConfig>);

impl fmt::Debug for ClientTls {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("ClientTls")
    }
}

impl PartialEq for ClientTls {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for ClientTls {}

impl Default for ClientTls {
    fn default() -> Self {
        static SYSTEM: OnceLock<ClientTls> = OnceLock::new();
        SYSTEM.get_or_init(|| Self::trusting(&system_authorities())).clone()
    }
}

impl ClientTls {
    /// Reads the trusted CAs, and a client certificate with its key. Without `cacert`, the client trusts the CAs of
    /// the operating system.
    ///
    /// # Errors
    /// Fails if a file is invalid, or the key does not belong to the certificate.
    pub fn load(cacert: Option<&Path>, identity: Option<(&Path, &Path)>) -> Result<Self, Error> {
        let trusted = cacert.map_or_else(|| Ok(system_authorities()), files::read_chain)?;
        let Some((cert, key)) = identity else { return Ok(Self::trusting(&trusted)) };
        let config = client_builder()
            .with_root_certificates(roots(&trusted))
            .with_client_auth_cert(files::read_chain(cert)?, files::read_key(key)?)
            .map_err(failed(format!("cannot use {} with {}", cert.display(), key.display())))?;
        Ok(Self(Arc::new(config)))
    }

    pub(crate) fn trusting(trusted: &Chain) -> Self {
        Self(Arc::new(
            client_builder().with_root_certificates(roots(trusted)).with_no_client_auth(),
        ))
    }

    /// Starts TLS on a connection to `host`.
    ///
    /// # Errors
    /// Fails if the connection breaks, or the certificate of the server is not valid for `host`.
    pub async fn connect(&self, host: &str, socket: TcpStream) -> io::Result<Stream> {
        let host = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        Stream::connect(Arc::clone(&self.0), host, socket).await
    }
}

fn system_authorities() -> Chain {
    let chosen = env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    let mut paths = chosen.into_iter().chain(SYSTEM_FILES.map(PathBuf::from));
    paths.find_map(|path| files::read_chain(&path).ok()).unwrap_or_default()
}

/// Explains an error that shows a failed TLS handshake, so that the server has read no request. Returns `None` for
/// all other errors.
pub fn explain_refusal(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    use rustls::AlertDescription as Alert;
    use rustls::Error::{AlertReceived, InvalidCertificate};
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    let error: &rustls::Error =
        causes.find_map(|it| it.downcast_ref::<io::Error>()?.get_ref()?.downcast_ref())?;
    Some(match error {
        InvalidCertificate(rustls::CertificateError::UnknownIssuer) => {
            "the certificate of the node is from an unknown CA".to_owned()
        }
        InvalidCertificate(reason) => format!("the certificate of the node is invalid: {reason}"),
        AlertReceived(Alert::CertificateRequired) => {
            "the node requires a client certificate".to_owned()
        }
        AlertReceived(
            alert @ (Alert::UnknownCA
            | Alert::BadCertificate
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate),
        ) => format!("the node refused the client certificate ({alert:?})"),
        _ => return None,
    })
}
