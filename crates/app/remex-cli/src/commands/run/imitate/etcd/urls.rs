//! The URLs in the options of etcd.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use remex_daemon::etcd::{ClientAddress, ListenUrl};
use remex_input::address::{Address, Scheme};
use rustix::net::sockopt;
use tokio::net::TcpSocket;

use super::given::Given;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Url {
    pub(super) is_plain: bool,
    pub(super) host: String,
    pub(super) port: u16,
}

impl Url {
    pub(super) fn parse(option: &str, text: &str) -> Result<Self, String> {
        let invalid = |why: &str| format!("--{option} has the invalid URL {text}: {why}");
        if socket(text).is_some() {
            return Err(invalid(
                "members connect only over TCP; use a URL such as http://localhost:2380",
            ));
        }
        // Go reads a missing host as all addresses.
        let complete = text.replacen("://:", "://0.0.0.0:", 1);
        let Address { scheme, host, port } =
            Address::parse_listen(&complete).map_err(|why| invalid(&why))?;
        let (Some(scheme), Some(port)) = (scheme, port) else {
            return Err(invalid("expected http://HOST:PORT or https://HOST:PORT"));
        };
        Ok(Self { is_plain: scheme == Scheme::Http, host: host.to_owned(), port })
    }

    /// Reads the URLs of an option. The list is empty only if the option has no default.
    pub(super) fn list(
        given: &Given,
        option: &str,
        default: Option<&str>,
    ) -> Result<Vec<Self>, String> {
        let texts: Vec<&str> = given.list(option).collect();
        let default = default.filter(|_| texts.is_empty());
        let parse = |text| Self::parse(option, text).map_err(|why| given.locate(&[option], why));
        texts.into_iter().chain(default).map(parse).collect()
    }

    pub(super) fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the host as a certificate has it.
    pub(super) fn bare_host(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    /// Replaces a host that only means all addresses of this machine.
    pub(super) fn reachable(&self) -> Self {
        let is_any = self.bare_host().parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
        Self { host: if is_any { "localhost" } else { &self.host }.to_owned(), ..self.clone() }
    }

    /// Returns the address of the host. Like Go, prefers IPv4.
    pub(super) fn resolve(&self) -> Result<SocketAddr, remex_tls::dns::LookupError> {
        let addresses = remex_tls::dns::resolve_blocking(&self.authority())?.into_iter();
        Ok(addresses.min_by_key(SocketAddr::is_ipv6).expect("a resolved host has an address"))
    }
}

impl fmt::Display for Url {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_plain { "http" } else { "https" };
        write!(formatter, "{scheme}://{}", self.authority())
    }
}

/// Reads `unix://PATH` or `unixs://PATH`. The path can be relative, and a port is a part of the file name.
pub(super) fn socket(text: &str) -> Option<ListenUrl<ClientAddress>> {
    let (scheme, rest) = text.split_once(':')?;
    let is_plain = scheme.eq_ignore_ascii_case("unix");
    let path = rest.strip_prefix("//").unwrap_or(rest);
    let is_socket = (is_plain || scheme.eq_ignore_ascii_case("unixs")) && !path.is_empty();
    is_socket.then(|| ListenUrl { address: ClientAddress::Unix(path.into()), is_plain })
}

/// Returns the addresses on which the node listens for the URLs of an option for clients.
pub(super) fn resolve_clients<'a>(
    option: &str,
    texts: impl Iterator<Item = &'a str>,
) -> Result<Vec<ListenUrl<ClientAddress>>, String> {
    let (mut sockets, mut urls) = (Vec::new(), Vec::new());
    for text in texts {
        match socket(text) {
            Some(socket) => sockets.push(socket),
            None => urls.push(Url::parse(option, text)?),
        }
    }
    let tcp = |ListenUrl { address, is_plain }| ListenUrl {
        address: ClientAddress::Tcp(address),
        is_plain,
    };
    Ok(resolve_all(&urls)?.into_iter().map(tcp).chain(sockets).collect())
}

/// Returns the addresses to listen on, each of them once. As in Go, `0.0.0.0` and `[::]` both stand for IPv4 and IPv6.
pub(super) fn resolve_all(urls: &[Url]) -> Result<Vec<ListenUrl>, String> {
    let mut resolved = Vec::new();
    for url in urls {
        let mut address = url.resolve().map_err(|error| {
            format!("cannot listen on {url}, because {error}; use an IP address")
        })?;
        // Go takes `[::ffff:0.0.0.0]` for `0.0.0.0`.
        address.set_ip(address.ip().to_canonical());
        let ips = if address.ip().is_unspecified() { wildcard_ips() } else { vec![address.ip()] };
        for ip in ips {
            address.set_ip(ip);
            let url = ListenUrl { address, is_plain: url.is_plain };
            if !resolved.contains(&url) {
                resolved.push(url);
            }
        }
    }
    let is_covered = |url: &&ListenUrl| resolved.iter().any(|other| covers(other, url));
    Ok(resolved.iter().filter(|url| !is_covered(url)).copied().collect())
}

/// Returns whether a wildcard already serves a single address, which then cannot have its own socket.
fn covers(wildcard: &ListenUrl, single: &ListenUrl) -> bool {
    wildcard.address.ip().is_unspecified()
        && !single.address.ip().is_unspecified()
        && (wildcard.address.port(), wildcard.is_plain) == (single.address.port(), single.is_plain)
}

/// Returns the addresses that together accept all connections. The system decides whether `[::]` includes IPv4.
fn wildcard_ips() -> Vec<IpAddr> {
    let (v4, v6) = (Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into());
    let excludes_ipv4 = TcpSocket::new_v6().and_then(|socket| {
        socket.bind(SocketAddr::new(v6, 0))?;
        Ok(sockopt::ipv6_v6only(&socket)?)
    });
    match excludes_ipv4 {
        Ok(false) => vec![v6],
        Ok(true) => vec![v4, v6],
        Err(_has_no_ipv6) => vec![v4],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mapped_address_listens_like_its_ipv4_form() {
        let resolve = |host: &str| {
            resolve_all(&[Url::parse("", &format!("http://{host}:1")).unwrap()]).unwrap()
        };
        for ip in ["0.0.0.0", "127.0.0.1"] {
            assert_eq!(resolve(&format!("[::ffff:{ip}]")), resolve(ip));
        }
    }
}
