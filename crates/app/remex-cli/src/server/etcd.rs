//! What a node with the command line of etcd has in addition to the settings of `remex serve`: several addresses, and separate
//! certificates for clients and for other nodes.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use remex::{ClientPort, Config, Node, PeerPort, SecurityOptions, SpaceOptions};
use remex_http::{Port, ServerTls, TlsClients};
use remex_model::Admin;
use remex_tls::{Files, ForeignRules, NodeTls};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::bind::bind;
use super::subject::with_host_name;
use crate::terminal::exit::Failure;

/// The paths of a port in `--listen-metrics-urls`.
const MONITORING_PATHS: &[&str] = &["/metrics", "/health", "/livez", "/readyz"];

/// Pause between two checks whether the node is ready, and after a connection could not be accepted.
const PAUSE: Duration = Duration::from_millis(50);

/// The settings that only `remex as etcd` has.
#[derive(Debug, Default)]
pub(crate) struct EtcdSettings {
    pub(crate) api: remex_etcd::Options,
    /// The first one is also the setting `listen`.
    pub(crate) clients: Vec<ListenUrl>,
    /// The first one is also the setting `peer-listen`.
    pub(crate) peers: Vec<ListenUrl>,
    pub(crate) monitoring: Vec<ListenUrl>,
    pub(crate) client_tls: Option<PortTls>,
    pub(crate) peer_tls: Option<PortTls>,
    /// The hosts in a certificate that the node signs itself.
    pub(crate) hosts: Vec<String>,
    pub(crate) space: SpaceOptions,
    /// The files that the options name. They may be in the data directory.
    pub(crate) files: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ListenUrl {
    pub(crate) address: SocketAddr,
    pub(crate) is_plain: bool,
}

/// TLS for clients, or for other nodes.
#[derive(Debug)]
pub(crate) struct PortTls {
    /// The certificate and its key. Without them, the node signs a certificate itself.
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
    /// Without CAs, the port accepts anyone.
    pub(crate) trusted: Option<PathBuf>,
    pub(crate) rules: ForeignRules,
}

impl EtcdSettings {
    /// Reads the certificates, and completes the settings of the node.
    pub(super) fn configure(
        &self,
        config: &mut Config,
        security: &mut SecurityOptions,
    ) -> Result<(), Failure> {
        if config.security.tls.is_some() {
            let message = "the certificates of `remex serve` do not apply to the URLs of etcd";
            return Err(Failure::usage(message).remedy(
                "use https:// URLs with --cert-file and --peer-cert-file, or run: remex serve",
            ));
        }
        let load = |tls: &Option<PortTls>, port| {
            tls.as_ref().map(|tls| self.load(tls, port, config)).transpose()
        };
        let (clients, peers) = (load(&self.client_tls, "client")?, load(&self.peer_tls, "peer")?);
        let is_mixed = self.clients.iter().any(|url| url.is_plain);
        let verifies = clients.as_ref().is_some_and(|tls| !tls.accepts_anyone());
        security.requires_client_cert = Some(verifies && !is_mixed);
        security.client_port = match clients {
            None => ClientPort::Plain,
            Some(tls) if is_mixed => ClientPort::Mixed(tls),
            Some(tls) => ClientPort::Encrypted(tls),
        };
        config.security.tls = peers;
        Ok(())
    }

    fn load(&self, tls: &PortTls, port: &str, config: &Config) -> Result<Arc<NodeTls>, Failure> {
        let failed = |error| {
            Failure::usage(error).remedy(format!("check the certificate files of the {port} port"))
        };
        let mut files = Files::of_node(&config.data_dir.join("tls/self-signed"), port);
        match tls.identity.clone() {
            Some(identity) => (files.cert, files.key) = identity,
            None if files.cert.exists() => {}
            None => {
                let subject = with_host_name(&config.node_name(), self.hosts.clone());
                remex_tls::create_self_signed(&files, &subject).map_err(failed)?;
            }
        }
        let mut rules = tls.rules.clone();
        rules.accepts_anyone = tls.trusted.is_none();
        let cacert = tls.trusted.clone().unwrap_or_else(|| files.cert.clone());
        NodeTls::load_foreign(Files { cacert, ca_key: None, ..files }, rules).map_err(failed)
    }

    /// Returns the TLS of the ports for clients, after [`EtcdSettings::configure`].
    pub(super) fn server_tls(&self, security: &SecurityOptions) -> Option<ServerTls> {
        let clients = match self.client_tls.as_ref()?.trusted {
            Some(_) => TlsClients::WithCertificate,
            None => TlsClients::Encrypted,
        };
        Some(ServerTls { certificates: Arc::clone(security.client_port.tls()?), clients })
    }

    /// Lists the addresses of the URLs in the options of the node.
    pub(super) fn list_addresses(&self, config: &Config, security: &mut SecurityOptions) {
        let peers = self.peers.iter().filter(|_| config.security.peer_secret.is_none());
        let plain = self.clients.iter().chain(peers).filter(|url| url.is_plain);
        security.plain_addresses = plain.map(|url| url.address).collect();
        security.client_addresses = self.clients.iter().map(|url| url.address).collect();
    }
}

/// The open sockets besides those of `listen` and `peer-listen`.
#[derive(Debug, Default)]
pub(super) struct Sockets {
    is_first_plain: bool,
    ports: Vec<Port>,
    peers: Vec<TcpListener>,
}

impl Sockets {
    pub(super) async fn open(settings: Option<&EtcdSettings>) -> Result<Self, Failure> {
        let mut sockets = Self::default();
        let Some(EtcdSettings { clients, peers, monitoring, .. }) = settings else {
            return Ok(sockets);
        };
        sockets.is_first_plain = clients.first().is_some_and(|url| url.is_plain);
        let clients = clients.iter().skip(1).map(|url| (url, "--listen-client-urls", None));
        let monitoring =
            monitoring.iter().map(|url| (url, "--listen-metrics-urls", Some(MONITORING_PATHS)));
        for (url, option, paths) in clients.chain(monitoring) {
            let mut port = Port::from(bind(url.address, "clients", option).await?);
            (port.is_plain, port.public_paths) = (url.is_plain, paths);
            sockets.ports.push(port);
        }
        for url in peers.iter().skip(1) {
            sockets.peers.push(bind(url.address, "other nodes", "--listen-peer-urls").await?);
        }
        Ok(sockets)
    }

    /// Adds the sockets for clients to `ports`, which begin with that of `listen`. Returns the tasks that accept other nodes.
    pub(super) fn attach(self, ports: &mut Vec<Port>, node: &Node) -> JoinSet<()> {
        if let Some(first) = ports.first_mut() {
            first.is_plain = self.is_first_plain;
        }
        ports.extend(self.ports);
        self.peers.into_iter().map(|socket| accept_peers(socket, node.peer_port())).collect()
    }
}

async fn accept_peers(socket: TcpListener, port: PeerPort) {
    loop {
        match socket.accept().await {
            Ok((stream, _)) => port.accept(stream),
            Err(error) => {
                tracing::debug!(%error, "cannot accept the connection of another node");
                sleep(PAUSE).await;
            }
        }
    }
}

/// Logs the text for which scripts wait after they have started etcd.
pub(super) async fn log_ready(admin: Arc<dyn Admin>, url: String) {
    while !admin.readiness().iter().all(|check| check.ok) {
        sleep(PAUSE).await;
    }
    tracing::info!(%url, "ready to serve client requests");
}
