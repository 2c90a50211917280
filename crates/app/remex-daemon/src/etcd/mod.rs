//! What a node with the command line of etcd has in addition to the settings of `remex serve`: several addresses, and separate
//! certificates for clients and for other nodes.

pub(super) mod force;
pub(super) mod member;
pub(super) mod sockets;
mod unix_socket;

use std::fmt;
use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex::{ClientPort, Config, Node, SecurityOptions, SpaceOptions};
use remex_http::{ServerTls, TlsClients};
use remex_input::lookup;
use remex_input::shell::quoted;
use remex_model::{Context, Get, ReadOptions};
use remex_tls::{Files, ForeignRules, NodeTls};
use tokio::time::sleep;

use super::subject::with_host_name;
use crate::failure::Failure;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::server::etcd";

/// Pause between two checks whether the node is ready, and after a connection could not be accepted.
const PAUSE: Duration = Duration::from_millis(50);

/// Time limit of each read that checks whether the node is ready.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings that only `remex as etcd` has.
#[derive(Debug, Default)]
pub struct EtcdSettings {
    /// The options of etcd's API.
    pub api: remex_etcd::Options,
    /// Whether the node continues with the data of a member of etcd.
    pub is_adopted: bool,
    /// Whether `--adopt` has found nothing. A new cluster may share its options with adopted ones, so this is no error.
    pub misses_data: bool,
    /// Whether the start removes all other members.
    pub forces_new_cluster: bool,
    /// Replaces the setting `name`, which allows fewer characters. `None` keeps the stored name.
    pub name: Option<String>,
    /// The URL of a Unix socket, which the setting `advertise` does not allow.
    pub advertised_socket: Option<String>,
    /// Whether the setting `peer-advertise` is only a default, so that a stored address has precedence.
    pub keeps_peer_address: bool,
    /// The first address for TCP is also the setting `listen`.
    pub clients: Vec<ListenUrl<ClientAddress>>,
    /// The first one is also the setting `peer-listen`.
    pub peers: Vec<ListenUrl>,
    /// The addresses of `--listen-metrics-urls`.
    pub monitoring: Vec<ListenUrl<ClientAddress>>,
    /// TLS on the ports for clients.
    pub client_tls: Option<PortTls>,
    /// TLS on the ports for other nodes.
    pub peer_tls: Option<PortTls>,
    /// The hosts in a certificate that the node signs itself.
    pub hosts: Vec<String>,
    /// The quota and the compaction.
    pub space: SpaceOptions,
}

/// One URL of an option such as `--listen-client-urls`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListenUrl<A = SocketAddr> {
    /// Where the node listens.
    pub address: A,
    /// Whether the port has no TLS.
    pub is_plain: bool,
}

/// Where a node listens for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientAddress {
    /// An IP address with a port.
    Tcp(SocketAddr),
    /// The path of a Unix socket.
    Unix(PathBuf),
}

impl ClientAddress {
    /// Returns `None` for a Unix socket.
    pub fn tcp(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(address) => Some(*address),
            Self::Unix(_) => None,
        }
    }
}

impl fmt::Display for ClientAddress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(formatter),
            Self::Unix(path) => path.display().fmt(formatter),
        }
    }
}

/// TLS for clients, or for other nodes.
#[derive(Debug)]
pub struct PortTls {
    /// The certificate and its key. Without them, the node signs a certificate itself.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// Without CAs, the port accepts anyone.
    pub trusted: Option<PathBuf>,
    /// Further checks of the other side, and the versions of TLS.
    pub rules: ForeignRules,
}

impl EtcdSettings {
    /// Returns whether [`EtcdSettings::configure`] can write certificates to the data directory.
    pub(super) fn signs_certificates(&self) -> bool {
        self.client_tls.iter().chain(&self.peer_tls).any(|tls| tls.identity.is_none())
    }

    /// Reads the certificates, and completes the settings of the node. Returns why the revocation lists would lock clients or
    /// members out. As in etcd, this does not stop the start, because the files can be corrected while the node runs.
    pub(super) fn configure(
        &self,
        config: &mut Config,
        security: &mut SecurityOptions,
    ) -> Result<Vec<String>, Failure> {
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
        if let Some(tls) = peers.as_ref().filter(|tls| !tls.accepts_anyone()) {
            tls.check_as_peer().map_err(Failure::usage)?;
        }
        let lists = [
            ("--client-crl-file", clients.as_ref().map(|tls| tls.check_revocation_list(false))),
            ("--peer-crl-file", peers.as_ref().map(|tls| tls.check_revocation_list(true))),
        ];
        let lockouts = lists
            .into_iter()
            .filter_map(|(option, checked)| Some(format!("{option}: {}", checked?.err()?)))
            .collect();
        let is_mixed = self.clients.iter().any(|url| url.is_plain);
        let verifies = clients.as_ref().is_some_and(|tls| !tls.accepts_anyone());
        security.requires_client_cert = Some(verifies && !is_mixed);
        security.client_port = match clients {
            None => ClientPort::Plain,
            Some(tls) if is_mixed => ClientPort::Mixed(tls),
            Some(tls) => ClientPort::Encrypted(tls),
        };
        config.security.tls = peers;
        Ok(lockouts)
    }

    fn load(&self, tls: &PortTls, port: &str, config: &Config) -> Result<Arc<NodeTls>, Failure> {
        let failed =
            |error| Failure::usage(format!("the certificates of the {port} port: {error}"));
        let mut files = Files::of_node(&config.data_dir.join("tls/self-signed"), port);
        match tls.identity.clone() {
            Some(identity) => (files.cert, files.key) = identity,
            None if lookup::exists(&files.cert)? => {}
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

    /// Gives the directory of `--data-dir` the folder `member`, without which kubeadm does not roll a failed upgrade back.
    pub(super) fn create_member_folder(&self, own_dir: &Path) {
        let data_dir = if self.is_adopted { own_dir.parent().unwrap_or(own_dir) } else { own_dir };
        // The folder stays empty, so that `mv` can replace it with the `member` of a restore.
        let folder = data_dir.join("member");
        if let Err(error) = DirBuilder::new().mode(0o700).create(&folder)
            && error.kind() != ErrorKind::AlreadyExists
        {
            let path = folder.display();
            tracing::warn!(target: LOG_TARGET, %path, %error, "cannot create the folder that kubeadm needs to roll back an upgrade");
        }
    }

    /// Lists the addresses of the URLs in the options of the node.
    pub(super) fn list_addresses(&self, config: &Config, security: &mut SecurityOptions) {
        let peers = self.peers.iter().filter(|_| config.security.peer_secret.is_none());
        let clients =
            self.clients.iter().filter(|url| url.is_plain).filter_map(|url| url.address.tcp());
        let peers = peers.filter(|url| url.is_plain).map(|url| url.address);
        security.plain_addresses = clients.chain(peers).collect();
        security.client_addresses =
            self.clients.iter().filter_map(|url| url.address.tcp()).collect();
    }
}

/// Waits until the node has caught up with a quorum, and logs the text for which scripts wait after they have started etcd.
pub(super) fn wait_until_ready(node: &Node, url: String) -> impl Future<Output = ()> + use<> {
    let admin = node.admin();
    let service = node.service();
    let is_caught_up = async move || {
        let context = Context::of_node(Instant::now() + READ_TIMEOUT);
        let get = Get { key: "health".into(), options: ReadOptions::default() };
        service.get(&context, get).await.is_ok()
    };
    async move {
        // Without a leader, the read would only count as a failed request.
        while admin.leader().is_none() || !is_caught_up().await {
            sleep(PAUSE).await;
        }
        tracing::info!(target: LOG_TARGET, %url, "ready to serve client requests");
    }
}

/// Logs the text from which Bitnami's image concludes that it must add this member again.
pub(super) fn log_removal() {
    tracing::warn!(target: LOG_TARGET, "the member has been permanently removed from the cluster");
}

/// Describes the revocation lists that would break the way back to etcd.
pub(super) fn describe_old_lists(config: &Config, options: &SecurityOptions) -> Vec<String> {
    let mut remarks = Vec::new();
    for tls in config.security.tls.iter().chain(options.client_port.tls()) {
        let Some(file) = tls.revocation_list_in_old_format() else { continue };
        let file = quoted(&file.to_string_lossy());
        remarks.push(format!(
            "the revocation list {file} is in PEM or of version 1, so etcd 3.6 and later would \
             refuse every certificate; to keep the way back, issue it with a CRL number, and run: \
             openssl crl -in {file} -outform DER -out {file}"
        ));
    }
    remarks.dedup();
    remarks
}
