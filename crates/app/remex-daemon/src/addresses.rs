//! The addresses at which clients reach a node.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use remex_dialects::Dialect;
use remex_http::Listener;
use remex_http::mount::Protocol;
use remex_input::hint::NodeOption::Advertise;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::commands::announce";

/// The addresses of the open ports. They differ from the settings if a setting has port 0.
#[derive(Debug)]
pub struct Addresses {
    /// The main port for clients.
    pub client: SocketAddr,
    /// APIs of other stores that `--dialect` adds, with their addresses.
    pub dialects: Vec<(&'static Protocol, SocketAddr)>,
}

impl Addresses {
    /// Reads the addresses of the listeners. `client` counts if none of them is the client port.
    pub(super) fn of(
        listeners: &[Listener],
        mut client: SocketAddr,
        client_port_dialects: &[Dialect],
    ) -> io::Result<Self> {
        let mut dialects = Vec::new();
        for Listener { socket, protocol } in listeners {
            match protocol {
                Some(protocol) => dialects.push((*protocol, socket.local_addr()?)),
                None => client = socket.local_addr()?,
            }
        }
        dialects.extend(client_port_dialects.iter().map(|dialect| (dialect.protocol(), client)));
        Ok(Self { client, dialects })
    }
}

/// Returns the URL for clients if `--advertise` is not given.
pub(super) fn client_url(address: SocketAddr) -> String {
    if address.ip().is_unspecified() {
        let port = address.port();
        tracing::warn!(
            target: LOG_TARGET,
            "this node does not know a URL for clients on other machines; add {Advertise} \
             http://HOST:{port}"
        );
    }
    format!("http://{}", reachable(address))
}

/// Replaces `0.0.0.0` and `[::]`, which clients cannot connect to, by the loopback address.
pub fn reachable(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    address
}
