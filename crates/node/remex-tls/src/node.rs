//! The certificates of a running node, which can change at any time.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use remex_input::lookup;
use rustls::client::Resumption;
use rustls::pki_types::UnixTime;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ServerConfig};
use tokio::net::TcpStream;
use tokio::sync::watch;

use crate::certificate::parse_x509;
use crate::files::Chain;
use crate::provider::provider;
use crate::rules::Rules;
use crate::verifier::{self, NodeVerifier, client_builder};
use crate::{
    Authority, Certificate, ClientTls, Error, Files, ForeignRules, Kind, Stream, Subject, failed,
    foreign_files, pem, validation,
};

/// Interval of the check whether the certificate of an open connection has expired.
const EXPIRY_CHECK: Duration = Duration::from_secs(60);

/// When the certificates of a node expire, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// Expiry of the certificate of the node.
    pub node_s: i64,
    /// Expiry of the CA that has signed the certificate of the node.
    pub ca_s: i64,
}

/// One valid state of the files.
struct Loaded {
    chain: Chain,
    trusted: Chain,
    subject: Subject,
    expiry: Expiry,
    verifier: Arc<dyn ClientCertVerifier>,
    for_any_client: Arc<ServerConfig>,
    for_known_clients: Arc<ServerConfig>,
    for_peers: Arc<ServerConfig>,
    for_new_nodes: Arc<ServerConfig>,
    to_peers: Arc<ClientConfig>,
    to_client_ports: ClientTls,
}

/// The certificate, the key and the trusted CAs of a node.
pub struct NodeTls {
    files: Files,
    rules: Rules,
    loaded: watch::Sender<Arc<Loaded>>,
    /// Held during a reload, so that older files never replace newer ones.
    reloading: Mutex<()>,
}

impl fmt::Debug for NodeTls {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.files.fmt(formatter)
    }
}

impl NodeTls {
    /// Reads the files.
    ///
    /// # Errors
    /// Fails unless the files contain a valid node certificate of a trusted CA, and its key.
    pub fn load(files: Files) -> Result<Arc<Self>, Error> {
        Self::read(files, Rules::Own)
    }

    /// Reads a certificate that all nodes share. `host` is the host under which the other nodes reach this node. Every
    /// certificate of a trusted CA that is valid for this host belongs to a node, whatever its subject is.
    ///
    /// # Errors
    /// Fails unless the files contain a certificate of a trusted CA that is valid for `host`, and its key.
    pub fn load_shared(files: Files, host: &str) -> Result<Arc<Self>, Error> {
        Self::read(files, Rules::Shared { host: host.to_owned() })
    }

    /// Reads the files for one port. The certificate can have any subject and any issuer. Every certificate that the rules
    /// accept opens the port, so a port for nodes needs a CA that signs only for those who may read and change all data.
    ///
    /// # Errors
    /// Fails unless the files contain a certificate, its key, and a CA.
    pub fn load_foreign(files: Files, rules: ForeignRules) -> Result<Arc<Self>, Error> {
        Self::read(files, Rules::Foreign(rules))
    }

    fn read(files: Files, rules: Rules) -> Result<Arc<Self>, Error> {
        let loaded = watch::Sender::new(Arc::new(Loaded::read(&files, &rules)?));
        Ok(Arc::new(Self { files, rules, loaded, reloading: Mutex::default() }))
    }

    /// Returns whether the files were read with [`NodeTls::load_foreign`].
    pub fn is_foreign(&self) -> bool {
        self.rules.foreign().is_some()
    }

    /// Checks that other nodes can verify a foreign certificate, and warns if they would refuse it.
    ///
    /// # Errors
    /// Fails if its signature or its CA needs an unsupported algorithm.
    #[doc(hidden)]
    pub fn check_as_peer(&self) -> Result<(), Error> {
        let loaded = self.current();
        foreign_files::check_as_peer(&loaded.chain, &loaded.trusted, &self.files)
    }

    /// Returns the name of this node in its certificate. A shared or foreign certificate names no node.
    pub fn node_name(&self) -> Option<String> {
        matches!(self.rules, Rules::Own).then(|| self.subject().name)
    }

    /// Returns whether connections are only encrypted: see [`ForeignRules::accepts_anyone`].
    pub fn accepts_anyone(&self) -> bool {
        self.rules.foreign().is_some_and(|rules| rules.accepts_anyone)
    }

    /// Reads the files again. New connections use the new certificates.
    ///
    /// # Errors
    /// Fails like [`NodeTls::load`], or if the certificate names another node. The old certificates stay in use.
    pub fn reload(&self) -> Result<(), Error> {
        let _reloading = self.reloading.lock().unwrap_or_else(PoisonError::into_inner);
        let (old, Files { cert, cacert, .. }) = (self.current(), &self.files);
        if pem::read_chain(cert)? == old.chain && pem::read_chain(cacert)? == old.trusted {
            return Ok(());
        }
        let new = Loaded::read(&self.files, &self.rules)?;
        let (name, own) = (&new.subject.name, &old.subject.name);
        if name != own && matches!(self.rules, Rules::Own) {
            return Err(Error::new(format!("{} belongs to {name}, not to {own}", cert.display())));
        }
        let (days_left, trusted_cas) = (crate::days_until(new.expiry.node_s), new.trusted.len());
        self.loaded.send_replace(Arc::new(new));
        tracing::info!(days_left, trusted_cas, "loaded new certificates");
        Ok(())
    }

    fn current(&self) -> Arc<Loaded> {
        Arc::clone(&self.loaded.borrow())
    }

    /// Returns the paths of the files.
    pub fn files(&self) -> &Files {
        &self.files
    }

    /// Returns the name and the hosts in the certificate.
    pub fn subject(&self) -> Subject {
        self.current().subject.clone()
    }

    /// Returns when the certificates in use expire.
    pub fn expiry(&self) -> Expiry {
        self.current().expiry
    }

    /// Reads the CA. Returns `None` if this node does not have the key of a trusted CA.
    pub fn authority(&self) -> Option<Authority> {
        self.try_authority().ok().flatten()
    }

    /// Like [`NodeTls::authority`], but tells a missing key from an unusable one.
    ///
    /// # Errors
    /// Fails if the file with the key of the CA exists, and cannot sign certificates.
    pub fn try_authority(&self) -> Result<Option<Authority>, Error> {
        let Some(key) = self.files.ca_key.as_ref().filter(|key| lookup::may_exist(key)) else {
            return Ok(None);
        };
        let authority = Authority::read(&self.files.cacert, key)?;
        // Until the next reload, this node may accept certificates of a CA that the file no longer contains.
        Ok((authority.trusted == self.current().trusted).then_some(authority))
    }

    /// Returns the settings for requests to the client ports of other nodes.
    pub fn client(&self) -> ClientTls {
        self.current().to_client_ports.clone()
    }

    /// Starts TLS with an HTTP client. Returns the certificate of the client, if it has sent one.
    ///
    /// # Errors
    /// Fails if the handshake fails, for example because the client certificate is not trusted.
    pub async fn accept_client(
        &self,
        socket: TcpStream,
        requires_certificate: bool,
    ) -> io::Result<(Stream, Option<Verified>)> {
        let (loaded, changes) = self.subscribe();
        let config =
            if requires_certificate { &loaded.for_known_clients } else { &loaded.for_any_client };
        let stream = Stream::accept(Arc::clone(config), socket).await?;
        let verified = self.verified(&stream, changes)?;
        Ok((stream, verified))
    }

    /// Starts TLS with a node that has connected to this node.
    ///
    /// # Errors
    /// Fails unless the other end has a trusted node certificate.
    pub async fn accept_peer(&self, socket: TcpStream) -> io::Result<(Stream, Verified)> {
        let (loaded, changes) = self.subscribe();
        self.require_node(Stream::accept(Arc::clone(&loaded.for_peers), socket).await?, changes)
    }

    /// Starts TLS on a connection that this node has opened to another node.
    ///
    /// # Errors
    /// Fails unless the other end has a trusted node certificate.
    pub async fn connect_peer(&self, socket: TcpStream) -> io::Result<(Stream, Verified)> {
        let (loaded, changes) = self.subscribe();
        self.require_node(verifier::connect(Arc::clone(&loaded.to_peers), socket).await?, changes)
    }

    /// Starts TLS with a node that wants to send a join token. That node is not authenticated.
    ///
    /// # Errors
    /// Fails if the handshake fails.
    pub async fn accept_new_node(&self, socket: TcpStream) -> io::Result<Stream> {
        Stream::accept(Arc::clone(&self.current().for_new_nodes), socket).await
    }

    fn subscribe(&self) -> (Arc<Loaded>, Changes) {
        let changes = self.loaded.subscribe();
        (self.current(), changes)
    }

    fn verified(&self, stream: &Stream, changes: Changes) -> io::Result<Option<Verified>> {
        let Some(chain @ [first, ..]) = stream.remote_chain() else { return Ok(None) };
        let mut subject = Certificate::parse(first).map_err(io::Error::other)?.subject;
        let is_shared = self.rules.is_shared(first);
        if let Some(rules) = self.rules.foreign() {
            subject = rules.admit(first, subject)?;
        } else if is_shared {
            subject.kind = Kind::Node;
        }
        Ok(Some(Verified { subject, chain: chain.to_vec(), changes, is_shared }))
    }

    fn require_node(&self, stream: Stream, changes: Changes) -> io::Result<(Stream, Verified)> {
        if self.accepts_anyone() {
            let subject = Subject::node("", []);
            return Ok((stream, Verified { subject, chain: Vec::new(), changes, is_shared: true }));
        }
        match self.verified(&stream, changes)? {
            Some(verified) if verified.subject.kind == Kind::Node => Ok((stream, verified)),
            _ => Err(io::Error::other("the certificate belongs to a client, not to a node")),
        }
    }
}

type Changes = watch::Receiver<Arc<Loaded>>;

/// The verified certificate of the other end of a connection.
pub struct Verified {
    /// The owner of the certificate.
    pub subject: Subject,
    /// Empty if the port accepts anyone.
    chain: Chain,
    changes: Changes,
    is_shared: bool,
}

impl fmt::Debug for Verified {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.subject.fmt(formatter)
    }
}

impl Verified {
    /// Returns whether the node with this name may use the certificate. Every node may use a shared or foreign one.
    pub fn permits(&self, node: &str) -> bool {
        self.is_shared || self.subject.name == node
    }

    /// Returns once the certificate has expired or its CA is no longer trusted. The caller then closes the
    /// connection. Never returns for a connection without a certificate.
    pub async fn distrusted(verified: Option<Self>) {
        let Some(Self { chain, mut changes, .. }) = verified.filter(|it| !it.chain.is_empty())
        else {
            return std::future::pending().await;
        };
        while !matches!(tokio::time::timeout(EXPIRY_CHECK, changes.changed()).await, Ok(Err(_))) {
            let verifier = Arc::clone(&changes.borrow().verifier);
            if verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).is_err() {
                return;
            }
        }
    }
}

impl Loaded {
    fn read(files: &Files, rules: &Rules) -> Result<Self, Error> {
        let foreign = rules.foreign();
        let (chain, trusted) = (pem::read_chain(&files.cert)?, pem::read_chain(&files.cacert)?);
        let (cert, cacert) = (files.cert.display(), files.cacert.display());
        let Certificate { subject, expires_s, .. } =
            Certificate::parse(&chain[0]).map_err(failed(&cert))?;
        rules.check_own(&files.cert, &chain[0], &subject)?;
        let key = match foreign {
            Some(_) => foreign_files::certified_key(&chain, files)?,
            None => validation::certified_key(chain.clone(), &files.cert, &files.key)?,
        };
        if foreign.is_some_and(|rules| !rules.accepts_anyone) {
            foreign_files::check_trusted(&trusted, files)?;
        }
        if foreign.is_none() {
            validation::verify(&chain, &trusted, Kind::Node, UnixTime::now())
                .map_err(|error| error.context(format!("cannot use {cert} with {cacert}")))?;
            if let Some(reason) = check_issuer(&chain, &trusted) {
                tracing::warn!(file = %cacert, %reason, "some clients cannot verify this node");
            }
        }
        let nodes = NodeVerifier::with(&trusted, rules.clone());
        let [optional, verifier] = nodes.for_clients().map_err(failed(&cacert))?;
        let key = Arc::new(SingleCertAndKey::from(key));
        let to_client_ports = client_builder()
            .with_root_certificates(Arc::clone(&nodes.roots))
            .with_client_cert_resolver(key.clone());
        let mut to_peers = nodes.builder().with_client_cert_resolver(key.clone());
        to_peers.resumption = Resumption::disabled();
        let http = ["h2", "http/1.1", "http/1.0"];
        Ok(Self {
            expiry: Expiry {
                node_s: expires_s,
                ca_s: ca_expiry(&chain, &trusted).unwrap_or(expires_s),
            },
            for_any_client: server_config(&key, optional, &http, foreign),
            for_known_clients: server_config(&key, Arc::clone(&verifier), &http, foreign),
            for_peers: server_config(&key, Arc::clone(&verifier), &[], foreign),
            for_new_nodes: server_config(
                &key,
                WebPkiClientVerifier::no_client_auth(),
                &[],
                foreign,
            ),
            to_peers: Arc::new(to_peers),
            to_client_ports: ClientTls::fixed(to_client_ports),
            chain,
            trusted,
            subject,
            verifier,
        })
    }
}

/// Returns why programs other than Remex would refuse the CA of a chain.
fn check_issuer(chain: &Chain, trusted: &Chain) -> Option<Error> {
    let last = parse_x509(chain.last()?).ok()?;
    let mut cas = trusted.iter().filter_map(|der| parse_x509(der).ok());
    validation::check_ca(&cas.find(|ca| ca.subject().as_raw() == last.issuer().as_raw())?).err()
}

/// Returns the earliest expiry of the intermediate certificates and the CA of a chain.
fn ca_expiry(chain: &Chain, trusted: &Chain) -> Option<i64> {
    let issuer = Certificate::parse(chain.last()?).ok()?.issuer;
    let roots = trusted.iter().filter_map(|der| Certificate::parse(der).ok());
    let root_s = roots.filter(|it| it.subject.name == issuer).map(|it| it.expires_s).max();
    let intermediates = chain[1..].iter().filter_map(|der| Certificate::parse(der).ok());
    intermediates.map(|it| it.expires_s).chain(root_s).min()
}

fn server_config(
    key: &Arc<SingleCertAndKey>,
    verifier: Arc<dyn ClientCertVerifier>,
    protocols: &[&str],
    foreign: Option<&ForeignRules>,
) -> Arc<ServerConfig> {
    let ForeignRules { accepts_anyone, requires_tls13, .. } = foreign.cloned().unwrap_or_default();
    let verifier = if accepts_anyone { WebPkiClientVerifier::no_client_auth() } else { verifier };
    let newest = [&rustls::version::TLS13];
    let versions = if requires_tls13 { &newest[..] } else { rustls::DEFAULT_VERSIONS };
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(versions)
        .expect("ring supports TLS 1.2 and 1.3")
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(key.clone());
    config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    // A resumed session would skip the verification of the certificate.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Arc::new(config)
}
