//! Compares `--listen-peer-urls` with the address at which the other members expect this one.

use std::io;
use std::net::{SocketAddr, TcpListener};

pub(super) fn is_in_use(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
}

/// Returns whether the running etcd listens at its advertised address, and at none of `listeners`. Different addresses alone
/// prove nothing, because a proxy or NAT may lead from one to the other.
pub(super) async fn differ_from_etcd(listeners: &[SocketAddr], advertised: &str) -> bool {
    if listeners.iter().any(|listener| is_in_use(*listener)) {
        return false;
    }
    // The request for the hash reports a name without an address.
    let targets = remex_tls::dns::resolve(advertised).await.unwrap_or_default();
    targets.iter().any(|target| {
        let has_port = |listener: &SocketAddr| is_in_use((listener.ip(), target.port()).into());
        is_in_use(*target) || listeners.iter().any(has_port)
    })
}

/// Returns whether a connection to an advertised address can reach a listener without a proxy.
pub(super) fn can_lead_to(address: &str, listen: SocketAddr) -> bool {
    let is_loopback = match address.parse::<SocketAddr>() {
        Ok(target) => target.ip().is_loopback(),
        Err(_) => address.starts_with("localhost:"),
    };
    let has_port = address.ends_with(&format!(":{}", listen.port()));
    has_port && (is_loopback || !listen.ip().is_loopback())
}
