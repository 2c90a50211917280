//! How a node authenticates other nodes, and the task that keeps its certificates current.

use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use remex_input::hint::Hint::TlsOptions;
use remex_input::hint::NodeOption::RequireClientCert;
use remex_tls::{EXPIRY_WARNING_DAYS, NodeTls, PeerSecret, days_until};

use crate::Config;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::security";

/// Interval in which a node reads its certificate files.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Invalid files are reported after this many reads. A certificate and its key cannot be replaced in one step.
const FAILED_READS_MAX: u32 = 3;

/// How a node authenticates other nodes. The node uses only the strongest method that it has: TLS, then the peer
/// secret, then no authentication.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// The certificate of the node. The node reloads the files when they change.
    pub tls: Option<Arc<NodeTls>>,
    /// The secret that all nodes know.
    pub peer_secret: Option<PeerSecret>,
    /// Whether the node also uses its second strongest method, so that a running cluster can change node by node.
    pub transition: bool,
}

impl Security {
    /// Returns whether a node without any authentication can connect.
    pub(crate) fn accepts_strangers(&self) -> bool {
        let has_tls = self.tls.as_ref().is_some_and(|tls| !tls.accepts_anyone());
        let methods = usize::from(has_tls) + usize::from(self.peer_secret.is_some());
        methods <= usize::from(self.transition)
    }
}

/// A protection that the data directory remembers. The node refuses a start that would weaken it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Protection {
    /// TLS for other nodes and for clients.
    Tls,
    /// The peer secret. TLS replaces it.
    PeerSecret,
    /// The refusal of clients without a certificate.
    ClientCert,
}

impl Protection {
    pub(crate) const ALL: &[Self] = &[Self::Tls, Self::PeerSecret, Self::ClientCert];

    /// Returns the option of the server that turns the protection on.
    pub(crate) fn option(self) -> String {
        match self {
            Self::Tls => TlsOptions.to_string(),
            Self::PeerSecret => "--peer-secret-file FILE".to_owned(),
            Self::ClientCert => RequireClientCert.to_string(),
        }
    }

    pub(crate) fn description(self) -> &'static str {
        match self {
            Self::Tls => "TLS",
            Self::PeerSecret => "a peer secret",
            Self::ClientCert => "client certificates",
        }
    }
}

impl fmt::Display for Protection {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Tls => "tls",
            Self::PeerSecret => "peer-secret",
            Self::ClientCert => "client-cert",
        })
    }
}

impl FromStr for Protection {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.iter().copied().find(|it| it.to_string() == text);
        found.ok_or_else(|| "a protection is tls, peer-secret or client-cert".to_owned())
    }
}

/// What [`Node::open_with`](crate::Node::open_with) needs besides [`Security`] to compare a start with the last one.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SecurityOptions {
    /// Whether the server of the caller refuses clients without a certificate. `None` if the caller has no port for
    /// clients: the data directory then keeps its record.
    pub requires_client_cert: Option<bool>,
    /// The protections that this start weakens or turns off on purpose.
    pub dropped: Vec<Protection>,
    /// How the server of the caller uses TLS.
    pub client_port: ClientPort,
    /// The addresses at which the server of the caller accepts clients. Only checks and warnings use them.
    pub client_addresses: Vec<SocketAddr>,
    /// The addresses at which it accepts clients without TLS, or other nodes without TLS and without a peer secret.
    pub plain_addresses: Vec<SocketAddr>,
    /// Whether this node, as the leader, lets a removed member join again only after an operator has added it, as in etcd.
    #[doc(hidden)]
    pub refuses_removed_members: bool,
    /// Whether the log has the phrases for which the start scripts of etcd wait.
    #[doc(hidden)]
    pub logs_etcd_phrases: bool,
}

impl SecurityOptions {
    /// Returns an address at which other machines can connect to a node with these settings without TLS.
    pub fn open_without_tls(&self, config: &Config) -> Option<SocketAddr> {
        let Security { tls, peer_secret, .. } = &config.security;
        let peers = (tls.is_none() && peer_secret.is_none()).then_some(config.peer_listen);
        self.plain_addresses.iter().copied().chain(peers).find(is_beyond_loopback)
    }

    /// Returns an address at which clients on other machines can connect without a certificate.
    pub(crate) fn open_without_client_cert(&self) -> Option<SocketAddr> {
        let open = self.client_addresses.iter().copied().find(is_beyond_loopback);
        open.filter(|_| self.requires_client_cert != Some(true))
    }
}

fn is_beyond_loopback(address: &SocketAddr) -> bool {
    !address.ip().to_canonical().is_loopback()
}

/// How the ports for clients use TLS. The node reloads their certificates when the files change.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub enum ClientPort {
    /// As [`Security`] says for other nodes.
    #[default]
    LikePeers,
    /// No port uses TLS.
    Plain,
    /// Some ports use these certificates, and others have no TLS.
    Mixed(Arc<NodeTls>),
    /// All ports use these certificates.
    Encrypted(Arc<NodeTls>),
}

impl ClientPort {
    /// Returns the certificates that only the ports for clients use.
    pub fn tls(&self) -> Option<&Arc<NodeTls>> {
        match self {
            Self::LikePeers | Self::Plain => None,
            Self::Mixed(tls) | Self::Encrypted(tls) => Some(tls),
        }
    }
}

fn log_expiry(file: &std::path::Path, days_left: i64) {
    let file = file.display();
    if days_left < 0 {
        tracing::error!(
            target: LOG_TARGET,
            %file,
            "certificate has expired, so connections to this node fail; to replace it, see: \
             remex cert rotate --help"
        );
    } else {
        tracing::warn!(
            target: LOG_TARGET,
            %file, days_left,
            "certificate expires soon, and then connections to this node fail; to replace it, see: \
             remex cert rotate --help"
        );
    }
}

/// Reloads the certificates when their files change, and logs once a day that they expire or have expired. Never returns.
pub(crate) async fn watch_certificates(tls: Arc<NodeTls>) {
    let (mut failed_reads, mut warned_days) = (0_u32, None);
    loop {
        let expiry = tls.expiry();
        let days_left = days_until(expiry.node_s.min(expiry.ca_s));
        if days_left < EXPIRY_WARNING_DAYS && warned_days.replace(days_left) != Some(days_left) {
            let own_file = tls.expiring_file();
            let file = if expiry.ca_s < expiry.node_s { &tls.files().cacert } else { &own_file };
            log_expiry(file, days_left);
        }
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let tls = Arc::clone(&tls);
        let Ok(Err(reason)) = tokio::task::spawn_blocking(move || tls.reload()).await else {
            failed_reads = 0;
            continue;
        };
        failed_reads = failed_reads.saturating_add(1);
        if failed_reads == FAILED_READS_MAX {
            tracing::warn!(
                target: LOG_TARGET,
                %reason, "cannot load the new certificates; the old ones stay in use"
            );
        }
    }
}
