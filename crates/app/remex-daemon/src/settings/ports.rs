//! Checks that the server can listen on all its addresses at the same time.

use std::net::{IpAddr, SocketAddr};

use remex_input::hint::NodeOption::PeerListen;

use crate::failure::Failure;

/// Checks that no two addresses overlap. Each address comes with the name of its setting.
pub(super) fn check(addresses: &[(String, SocketAddr)]) -> Result<(), Failure> {
    for (position, (second, address)) in addresses.iter().enumerate() {
        let Some((first, other)) =
            addresses[..position].iter().find(|(_, other)| overlap(*other, *address))
        else {
            continue;
        };
        let second = if first == second { "a second address for the same dialect" } else { second };
        let message = match address == other {
            true => format!("{first} and {second} are both {address}"),
            false => format!(
                "{first} and {second} overlap: {other} and {address} have the same port, and one address \
                 includes the other"
            ),
        };
        let remedy = match second == PeerListen.to_string() {
            true => "choose another port, or add --single-port to use one port for both",
            false => "choose another port",
        };
        return Err(Failure::usage(message).remedy(remedy));
    }
    Ok(())
}

/// Returns whether only one of two addresses can be listened on. `0.0.0.0` includes all IPv4 addresses of
/// the machine, and `[::]` usually all addresses. For port 0, the system chooses a free port.
pub(crate) fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    let covers = |all: IpAddr, one: IpAddr| match all {
        IpAddr::V4(all) => all.is_unspecified() && one.is_ipv4(),
        IpAddr::V6(all) => all.is_unspecified(),
    };
    let (a_ip, b_ip) = (a.ip().to_canonical(), b.ip().to_canonical());
    a.port() == b.port()
        && a.port() != 0
        && (a_ip == b_ip || covers(a_ip, b_ip) || covers(b_ip, a_ip))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_with_different_ports_do_not_overlap() {
        let overlap = |a: &str, b: &str| {
            let (a, b) = (a.parse().unwrap(), b.parse().unwrap());
            assert_eq!(super::overlap(a, b), super::overlap(b, a), "{a} {b}");
            super::overlap(a, b)
        };
        assert!(overlap("127.0.0.1:80", "127.0.0.1:80"));
        assert!(overlap("0.0.0.0:80", "127.0.0.1:80"));
        assert!(overlap("[::]:80", "127.0.0.1:80"));
        assert!(overlap("[::]:80", "0.0.0.0:80"));
        assert!(overlap("[::ffff:127.0.0.1]:80", "127.0.0.1:80"));
        assert!(!overlap("0.0.0.0:80", "[::1]:80"));
        assert!(!overlap("127.0.0.1:80", "127.0.0.2:80"));
        assert!(!overlap("127.0.0.1:80", "127.0.0.1:81"));
        assert!(!overlap("127.0.0.1:0", "127.0.0.1:0"));
    }

    #[test]
    fn check_names_both_settings_and_a_remedy() {
        let addresses = |b: (&str, &str)| {
            let listen = ("--listen".to_owned(), "0.0.0.0:7480".parse().unwrap());
            vec![listen, (b.0.to_owned(), b.1.parse().unwrap())]
        };
        let text = check(&addresses(("--peer-listen", "10.0.0.1:7480"))).unwrap_err().message;
        assert!(text.contains("--listen and --peer-listen") && text.contains("--single-port"));
        let text = check(&addresses(("--dialect hraftd", "0.0.0.0:7480"))).unwrap_err().message;
        assert!(text.contains("both 0.0.0.0:7480") && !text.contains("--single-port"), "{text}");
        check(&addresses(("--dialect hraftd", "0.0.0.0:11000"))).unwrap();
    }
}
