//! Opens the sockets of the URLs for clients, for monitoring and for other nodes.

use std::net::SocketAddr;

use remex::{Node, PeerPort};
use remex_http::Port;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::unix_socket::{self, SocketFile};
use super::{ClientAddress, EtcdSettings, ListenUrl, PAUSE};
use crate::bind::{self, bind};
use crate::failure::Failure;
use crate::settings::ports::overlap;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::server::etcd::sockets";

/// The paths of a port in `--listen-metrics-urls`.
const MONITORING_PATHS: &[&str] = &["/metrics", "/health", "/livez", "/readyz"];

const CLIENT_OPTION: &str = "--listen-client-urls";
const MONITORING_OPTION: &str = "--listen-metrics-urls";
const PEER_OPTION: &str = "--listen-peer-urls";

/// The open sockets besides that of `peer-listen`.
#[derive(Debug, Default)]
pub(crate) struct Sockets {
    /// The address of the first TCP port.
    pub(crate) first_address: Option<SocketAddr>,
    ports: Vec<Port>,
    peers: Vec<TcpListener>,
    files: Vec<SocketFile>,
}

impl Sockets {
    pub(crate) async fn open(settings: Option<&EtcdSettings>) -> Result<Self, Failure> {
        let mut sockets = Self::default();
        let Some(EtcdSettings { clients, peers, monitoring, .. }) = settings else {
            return Ok(sockets);
        };
        sockets.open_ports(clients, CLIENT_OPTION, None).await?;
        sockets.open_ports(monitoring, MONITORING_OPTION, Some(MONITORING_PATHS)).await?;
        for url in peers.iter().skip(1) {
            sockets.peers.push(bind(url.address, "other nodes", PEER_OPTION).await?);
        }
        Ok(sockets)
    }

    /// Opens each address once. With both schemes, it serves clients with and without TLS.
    async fn open_ports(
        &mut self,
        urls: &[ListenUrl<ClientAddress>],
        option: &str,
        public_paths: Option<&'static [&'static str]>,
    ) -> Result<(), Failure> {
        for (position, ListenUrl { address, is_plain }) in urls.iter().enumerate() {
            if urls[..position].iter().any(|url| url.address == *address) {
                continue;
            }
            let mut port = match address {
                ClientAddress::Tcp(address) => {
                    let socket = bind(*address, "clients", option).await?;
                    self.first_address = self.first_address.or(socket.local_addr().ok());
                    Port::from(socket)
                }
                ClientAddress::Unix(path) => {
                    let (socket, file) = unix_socket::bind(path, option).await?;
                    self.files.push(file);
                    Port::unix(socket)
                }
            };
            port.is_mixed =
                urls.iter().any(|url| url.address == *address && url.is_plain != *is_plain);
            (port.is_plain, port.public_paths) = (*is_plain && !port.is_mixed, public_paths);
            // The scrape jobs for etcd have no user.
            port.open_path = Some("/metrics");
            self.ports.push(port);
        }
        Ok(())
    }

    /// Moves the sockets for clients to `ports`. Returns the tasks that accept other nodes.
    pub(crate) fn attach(&mut self, ports: &mut Vec<Port>, node: &Node) -> JoinSet<()> {
        ports.append(&mut self.ports);
        self.peers.drain(..).map(|socket| accept_peers(socket, node.peer_port())).collect()
    }
}

/// Checks all addresses without listening. Before the swap, they may be in use by etcd.
pub(crate) fn check(settings: &EtcdSettings, may_be_in_use: bool) -> Vec<Result<(), Failure>> {
    let clients = settings.clients.iter().map(|url| (&url.address, CLIENT_OPTION));
    let monitoring = settings.monitoring.iter().map(|url| (&url.address, MONITORING_OPTION));
    let clients = clients.chain(monitoring).map(|(address, option)| match address {
        ClientAddress::Tcp(address) => bind::check(*address, "clients", option, may_be_in_use),
        ClientAddress::Unix(path) => unix_socket::check(path, option),
    });
    let peers = settings
        .peers
        .iter()
        .map(|url| bind::check(url.address, "other nodes", PEER_OPTION, may_be_in_use));
    clients.chain(peers).chain([check_distinct(settings)]).collect()
}

/// Fails if two URLs need the same port or file. Each address alone may be free.
fn check_distinct(settings: &EtcdSettings) -> Result<(), Failure> {
    let mut listed = Vec::new();
    listed.extend(settings.peers.iter().map(|url| (ClientAddress::Tcp(url.address), PEER_OPTION)));
    listed.extend(settings.clients.iter().map(|url| (url.address.clone(), CLIENT_OPTION)));
    listed.extend(settings.monitoring.iter().map(|url| (url.address.clone(), MONITORING_OPTION)));
    for (position, (address, option)) in listed.iter().enumerate() {
        for (earlier, earlier_option) in &listed[..position] {
            if collide(address, earlier, option == earlier_option) {
                let message =
                    format!("{address} of {option} overlaps {earlier} of {earlier_option}");
                return Err(Failure::usage(message).remedy("give them different ports or paths"));
            }
        }
    }
    Ok(())
}

fn collide(first: &ClientAddress, second: &ClientAddress, is_one_option: bool) -> bool {
    // An option opens each address once, also for both schemes.
    if is_one_option && first == second {
        return false;
    }
    let (Some(first), Some(second)) = (first.tcp(), second.tcp()) else { return first == second };
    // An option has both wildcards only on a system that keeps IPv4 and IPv6 apart.
    let are_twins = is_one_option && first.ip().is_unspecified() && second.ip().is_unspecified();
    overlap(first, second) && !are_twins
}

async fn accept_peers(socket: TcpListener, port: PeerPort) {
    loop {
        match socket.accept().await {
            Ok((stream, _)) => port.accept(stream),
            Err(error) => {
                tracing::debug!(target: LOG_TARGET, %error, "cannot accept the connection of another node");
                sleep(PAUSE).await;
            }
        }
    }
}
