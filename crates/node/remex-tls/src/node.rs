//! The certificates of a running node, which can change at any time.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use remex_input::lookup;
use tokio::net::TcpStream;
use tokio::sync::watch;

use crate::files::Chain;
use crate::foreign::address::{self, Location};
use crate::foreign::exemptions::{Exemptions, Mismatch};
use crate::foreign::purpose::Purpose;
use crate::foreign::revocation::{RevocationList, Serials};
use crate::foreign::trust::ForeignTrust;
use crate::loaded::{Chains, Expiry, Loaded};
use crate::rules::Rules;
use crate::{
    Authority, Certificate, ClientTls, Error, Files, ForeignRules, Kind, Stream, Subject, foreign,
    verifier,
};

/// Interval of the check whether the certificate of an open connection has expired.
const EXPIRY_CHECK: Duration = Duration::from_secs(60);

/// Longest delay of a connection by the names in a certificate. It exceeds the wait after which the resolver uses an earlier result.
const LOOKUP_WAIT: Duration = Duration::from_millis(600);

/// The certificate, the key and the trusted CAs of a node.
pub struct NodeTls {
    files: Files,
    rules: Rules,
    loaded: watch::Sender<Arc<Loaded>>,
    revocations: Option<Arc<RevocationList>>,
    /// The revocations against which the open connections were checked last. Held during a reload, so that older files never
    /// replace newer ones.
    reloading: Mutex<Arc<Serials>>,
    exemptions: watch::Sender<Exemptions>,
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
        let loaded = Loaded::new(Chains::read(&files, &rules)?, &files, &rules)?;
        let loaded = watch::Sender::new(Arc::new(loaded));
        // A port that accepts anyone gets no certificates.
        let verifying = rules.foreign().filter(|rules| !rules.accepts_anyone);
        let path = verifying.and_then(|rules| rules.revocation_list.clone());
        let revocations = path.map(|path| Arc::new(RevocationList::new(path)));
        if let Some(list) = &revocations
            && list.refresh().is_ok()
            && list.has_ignored_lists()
        {
            let file = list.path().display();
            tracing::warn!(%file, "file has several revocation lists; as in etcd, only the first counts");
        }
        Ok(Arc::new(Self {
            files,
            rules,
            loaded,
            revocations,
            reloading: Mutex::default(),
            exemptions: watch::Sender::default(),
        }))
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
        let trust = ForeignTrust::new(&loaded.chains.trusted);
        for purpose in [Purpose::Server, Purpose::Client] {
            let (chain, file) = loaded.chains.select(purpose, &self.files, &self.rules);
            let is_accepted = foreign::files::check_as_peer(chain, purpose, &trust, file)?;
            // One warning for each file is enough.
            if !is_accepted && loaded.chains.client.is_none() {
                break;
            }
        }
        Ok(())
    }

    /// Checks the revocation list, if the port has one. `has_peers` says whether other nodes use the port.
    ///
    /// # Errors
    /// Fails if the list is unusable, or if other nodes with the same list would refuse this node.
    #[doc(hidden)]
    pub fn check_revocation_list(&self, has_peers: bool) -> Result<(), Error> {
        let Some(list) = &self.revocations else { return Ok(()) };
        list.refresh().map_err(|error| error.context("the node refuses every certificate"))?;
        if has_peers {
            let chains = &self.current().chains;
            let checked =
                chains.client.iter().chain([&chains.own]).try_for_each(|it| list.check(it));
            checked.map_err(|error| error.context("nodes with the same list refuse this node"))?;
        }
        Ok(())
    }

    /// Returns the file of the revocation list if it is in PEM or of version 1, which etcd cannot read since 3.6.
    #[doc(hidden)]
    pub fn revocation_list_in_old_format(&self) -> Option<PathBuf> {
        let list = self.revocations.as_ref()?;
        list.has_old_format().then(|| list.path().to_owned())
    }

    /// Returns the exemptions from [`ForeignRules::checks_addresses`], or `None` if the port checks no addresses.
    #[doc(hidden)]
    pub fn exemptions(&self) -> Option<&watch::Sender<Exemptions>> {
        let rules = self.rules.foreign()?;
        (rules.checks_addresses && !rules.accepts_anyone).then_some(&self.exemptions)
    }

    /// Checks the certificate that another node gets if it sees this node at a location.
    #[doc(hidden)]
    pub async fn check_own_address(&self, location: Location<'_>) -> Result<(), Error> {
        let loaded = self.current();
        let purpose = if location.dialed.is_some() { Purpose::Server } else { Purpose::Client };
        let (chain, file) = loaded.chains.select(purpose, &self.files, &self.rules);
        // Only the time limit of the resolver applies.
        let checked = address::check(&chain[0], location, Duration::MAX).await;
        checked.map_err(|error| error.context(file.display()))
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
        let mut announced = self.reloading.lock().unwrap_or_else(PoisonError::into_inner);
        // An unusable list ends no open connection, and each new connection reports it.
        if let Some(list) = &self.revocations
            && list.refresh().is_ok()
            && !Arc::ptr_eq(&list.serials(), &announced)
        {
            *announced = list.serials();
            self.loaded.send_modify(|_| {});
        }
        let old = self.current();
        let chains = Chains::read(&self.files, &self.rules)?;
        if chains == old.chains {
            return Ok(());
        }
        let new = Loaded::new(chains, &self.files, &self.rules)?;
        let (name, own) = (&new.subject.name, &old.subject.name);
        if name != own && matches!(self.rules, Rules::Own) {
            let cert = self.files.cert.display();
            return Err(Error::new(format!("{cert} belongs to {name}, not to {own}")));
        }
        let (days_left, trusted_cas) =
            (crate::days_until(new.expiry.node_s), new.chains.trusted.len());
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

    /// Returns the file of the certificate to which [`Expiry::node_s`] belongs.
    #[doc(hidden)]
    pub fn expiring_file(&self) -> PathBuf {
        self.current().expiring_file.clone()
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
        Ok((authority.trusted == self.current().chains.trusted).then_some(authority))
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
        let verified = self.verified(&stream, Purpose::Client, changes).await?;
        Ok((stream, verified))
    }

    /// Starts TLS with a node that has connected to this node.
    ///
    /// # Errors
    /// Fails unless the other end has a trusted node certificate.
    pub async fn accept_peer(&self, socket: TcpStream) -> io::Result<(Stream, Verified)> {
        let (loaded, changes) = self.subscribe();
        let stream = Stream::accept(Arc::clone(&loaded.for_peers), socket).await?;
        self.require_node(stream, Purpose::Client, changes).await
    }

    /// Starts TLS on a connection that this node has opened to another node.
    ///
    /// # Errors
    /// Fails unless the other end has a trusted node certificate.
    pub async fn connect_peer(&self, socket: TcpStream) -> io::Result<(Stream, Verified)> {
        let (loaded, changes) = self.subscribe();
        let stream = verifier::connect(Arc::clone(&loaded.to_peers), socket).await?;
        self.require_node(stream, Purpose::Server, changes).await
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

    async fn verified(
        &self,
        stream: &Stream,
        purpose: Purpose,
        changes: Changes,
    ) -> io::Result<Option<Verified>> {
        let Some(chain @ [first, ..]) = stream.remote_chain() else { return Ok(None) };
        let mut subject = Certificate::parse(first).map_err(io::Error::other)?.subject;
        let is_shared = self.rules.is_shared(first);
        if let Some(rules) = self.rules.foreign() {
            subject = rules.admit(first, subject)?;
        } else if is_shared {
            subject.kind = Kind::Node;
        }
        let revocations = self.revocations.clone();
        if let Some(list) = &revocations {
            list.admit(chain).await?;
        }
        Ok(Some(Verified {
            subject,
            chain: chain.to_vec(),
            purpose,
            revocations,
            changes,
            is_shared,
        }))
    }

    async fn require_node(
        &self,
        stream: Stream,
        purpose: Purpose,
        changes: Changes,
    ) -> io::Result<(Stream, Verified)> {
        if self.accepts_anyone() {
            let anyone = Verified {
                subject: Subject::node("", []),
                chain: Vec::new(),
                purpose,
                revocations: None,
                changes,
                is_shared: true,
            };
            return Ok((stream, anyone));
        }
        match self.verified(&stream, purpose, changes).await? {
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
    purpose: Purpose,
    revocations: Option<Arc<RevocationList>>,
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

    /// Checks that a foreign certificate is valid for the location of its node.
    #[doc(hidden)]
    pub async fn check_address(&self, location: Location<'_>) -> Result<(), Mismatch> {
        let Some(first) = self.chain.first() else { return Ok(()) };
        let checked = Box::pin(address::check(first, location, LOOKUP_WAIT)).await;
        checked.map_err(|error| Mismatch {
            owner: self.subject.name.escape_default().to_string(),
            reason: error.to_string(),
        })
    }

    /// Returns once the certificate has expired or is revoked, or its CA is no longer trusted. The caller then closes the
    /// connection. Never returns for a connection without a certificate.
    pub async fn distrusted(verified: Option<Self>) {
        let Some(Self { chain, purpose, revocations, mut changes, .. }) =
            verified.filter(|it| !it.chain.is_empty())
        else {
            return std::future::pending().await;
        };
        while !matches!(tokio::time::timeout(EXPIRY_CHECK, changes.changed()).await, Ok(Err(_))) {
            let loaded = Arc::clone(&changes.borrow());
            let is_revoked = revocations.as_ref().is_some_and(|list| list.check(&chain).is_err());
            if is_revoked || !loaded.trusts(&chain, purpose) {
                return;
            }
        }
    }
}
