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
    // If the name has no address, the later request for the hash reports that.
    let targets = remex_tls::dns::resolve(advertised).await.unwrap_or_default();
    targets.iter().any(|target| {
        let has_port = |listener: &SocketAddr| is_in_use((listener.ip(), target.port()).into());
        is_in_use(*target) || listeners.iter().any(has_port)
    })
}

/// Returns a warning if the advertised address has a host name, and that leads to none of `listeners`.
pub(super) async fn check_name(listeners: &[SocketAddr], advertised: &str) -> Option<String> {
    if advertised.parse::<SocketAddr>().is_ok() {
        return None;
    }
    let mut targets = remex_tls::dns::resolve(advertised).await.ok()?;
    // Only this machine resolves its name to a loopback address.
    targets.retain(|target| !target.ip().is_loopback());
    let first = targets.first()?;
    let is_reached = |own: &SocketAddr| own.ip().is_unspecified() || targets.contains(own);
    if listeners.iter().any(is_reached) {
        return None;
    }
    Some(format!("warning: {advertised} leads to {first}, which is not in --listen-peer-urls"))
}

/// Returns whether a connection to an advertised address can reach a listener without a proxy.
pub(super) fn can_lead_to(address: &str, listen: SocketAddr) -> bool {
    let has_host = match address.parse::<SocketAddr>() {
        Ok(target) => listen.ip().is_unspecified() || target.ip() == listen.ip(),
        Err(_) => address.starts_with("localhost:") || !listen.ip().is_loopback(),
    };
    has_host && address.ends_with(&format!(":{}", listen.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_needs_the_port_and_the_ip_of_a_listener() {
        for (address, listen, expected) in [
            ("10.0.0.3:2380", "0.0.0.0:2380", true),
            ("10.0.0.3:2380", "10.0.0.3:2381", false),
            ("10.0.0.3:2380", "10.0.0.4:2380", false),
            ("three:2380", "10.0.0.4:2380", true),
            ("three:2380", "127.0.0.1:2380", false),
        ] {
            assert_eq!(
                can_lead_to(address, listen.parse().unwrap()),
                expected,
                "{address} {listen}"
            );
        }
    }
}
