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

/// Returns a warning if a connection to the advertised address reaches none of `listeners` without a proxy.
pub(super) fn check_advertised(listeners: &[SocketAddr], advertised: &str) -> Option<String> {
    let targets = remex_tls::dns::resolve_blocking(advertised).unwrap_or_default();
    if listeners.iter().any(|listener| can_lead_to(advertised, &targets, *listener)) {
        return None;
    }
    let resolved = targets.first().map(SocketAddr::to_string).filter(|it| it != advertised);
    let resolved = resolved.map(|it| format!(" (here {it})")).unwrap_or_default();
    Some(format!(
        "warning: other members will connect to {advertised}{resolved}, which is not in \
         --listen-peer-urls; they wait until that address leads here"
    ))
}

/// `targets` are the addresses to which this machine resolves `advertised`.
fn can_lead_to(advertised: &str, targets: &[SocketAddr], listener: SocketAddr) -> bool {
    if !advertised.ends_with(&format!(":{}", listener.port())) {
        return false;
    }
    if listener.ip().is_unspecified() {
        return true;
    }
    let is_host_name =
        advertised.parse::<SocketAddr>().is_err() && !advertised.starts_with("localhost:");
    if is_host_name && listener.ip().is_loopback() {
        return false;
    }
    // A machine often resolves its own name to loopback, which does not show what the other machines get.
    let is_unknown = is_host_name && targets.iter().all(|target| target.ip().is_loopback());
    is_unknown || targets.contains(&listener)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_needs_the_port_and_the_ip_of_a_listener() {
        for (address, listen, is_reached) in [
            ("10.0.0.3:2380", "0.0.0.0:2380", true),
            ("10.0.0.3:2380", "10.0.0.3:2381", false),
            ("10.0.0.3:2380", "10.0.0.4:2380", false),
            ("[::ffff:10.0.0.3]:2380", "10.0.0.3:2380", true),
        ] {
            let warning = check_advertised(&[listen.parse().unwrap()], address);
            assert_eq!(warning.is_none(), is_reached, "{address} {listen}");
        }
    }

    #[test]
    fn address_of_a_name_counts_unless_it_is_loopback() {
        for (target, listen, is_reached) in [
            ("10.0.0.3:2380", "10.0.0.3:2380", true),
            ("10.0.0.3:2380", "10.0.0.4:2380", false),
            ("127.0.1.1:2380", "10.0.0.4:2380", true),
            ("127.0.1.1:2380", "127.0.1.1:2380", false),
        ] {
            let found =
                can_lead_to("three:2380", &[target.parse().unwrap()], listen.parse().unwrap());
            assert_eq!(found, is_reached, "{target} {listen}");
        }
    }
}
