//! TLS for clients of the HTTP API.

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::{fmt, io};

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;

use crate::certificate::roots;
use crate::client_files::{Certificates, ClientFiles, system_authorities};
use crate::files::Chain;
use crate::verifier::client_builder;
use crate::{Error, Stream, validation};

/// The CAs that a client trusts, and its own certificate. The default trusts the CAs of the operating system.
#[derive(Clone)]
pub struct ClientTls(Arc<Shared>);

struct Shared {
    /// The files that are read again for each connection.
    files: Option<ClientFiles>,
    /// The last valid content of the files, and its configuration.
    loaded: Mutex<(Certificates, Arc<ClientConfig>)>,
}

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
    /// Each new connection reads the files again, so they can be replaced while the program runs. While the files are
    /// missing or do not belong together, their last valid content stays in use.
    ///
    /// # Errors
    /// Fails if a file is invalid, or the key does not belong to the certificate.
    pub fn load(cacert: Option<&Path>, identity: Option<(&Path, &Path)>) -> Result<Self, Error> {
        Self::read(cacert, identity, false)
    }

    /// Like [`ClientTls::load`], for a client of etcd. It accepts the same certificates as `etcdctl`.
    ///
    /// # Errors
    /// See [`ClientTls::load`].
    #[doc(hidden)]
    pub fn load_foreign(
        cacert: Option<&Path>,
        identity: Option<(&Path, &Path)>,
    ) -> Result<Self, Error> {
        Self::read(cacert, identity, true)
    }

    fn read(
        cacert: Option<&Path>,
        identity: Option<(&Path, &Path)>,
        is_foreign: bool,
    ) -> Result<Self, Error> {
        let identity = identity.map(|(cert, key)| (cert.to_owned(), key.to_owned()));
        let files = ClientFiles { cacert: cacert.map(Path::to_owned), identity, is_foreign };
        let certificates = files.read()?;
        let config = Arc::new(files.configure(&certificates)?);
        let loaded = Mutex::new((certificates, config));
        Ok(Self(Arc::new(Shared { files: files.for_later_reads(), loaded })))
    }

    pub(crate) fn trusting(trusted: &Chain) -> Self {
        Self::fixed(client_builder().with_root_certificates(roots(trusted)).with_no_client_auth())
    }

    pub(crate) fn fixed(config: ClientConfig) -> Self {
        let loaded = Mutex::new((Certificates::default(), Arc::new(config)));
        Self(Arc::new(Shared { files: None, loaded }))
    }

    /// Starts TLS on a connection to `host`.
    ///
    /// # Errors
    /// Fails if the connection breaks, or the certificate of the server is not valid for `host`.
    pub async fn connect(&self, host: &str, socket: TcpStream) -> io::Result<Stream> {
        Stream::connect(self.current().await, server_name(host)?, socket).await
    }

    /// Starts TLS like [`ClientTls::connect`], and negotiates HTTP/2.
    ///
    /// # Errors
    /// See [`ClientTls::connect`].
    pub async fn connect_http2(&self, host: &str, socket: TcpStream) -> io::Result<Stream> {
        let mut config = Arc::unwrap_or_clone(self.current().await);
        config.alpn_protocols = vec![b"h2".to_vec()];
        Stream::connect(Arc::new(config), server_name(host)?, socket).await
    }

    /// Returns the configuration for a new connection.
    async fn current(&self) -> Arc<ClientConfig> {
        if self.0.files.is_some() {
            let shared = Arc::clone(&self.0);
            // An error means that a replacement of the files is incomplete.
            tokio::task::spawn_blocking(move || shared.reload()).await.ok();
        }
        Arc::clone(&self.0.lock().1)
    }
}

fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host.to_owned()).map_err(io::Error::other)
}

impl Shared {
    fn reload(&self) -> Result<(), Error> {
        let Some(files) = &self.files else { return Ok(()) };
        let certificates = files.read()?;
        if certificates != self.lock().0 {
            let config = Arc::new(files.configure(&certificates)?);
            *self.lock() = (certificates, config);
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, (Certificates, Arc<ClientConfig>)> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }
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
        InvalidCertificate(reason) => {
            format!("the certificate of the node is invalid: {}", validation::explain(reason))
        }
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
