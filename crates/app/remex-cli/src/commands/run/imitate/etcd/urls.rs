//! The URLs in the options of etcd.

use std::fmt;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use remex_input::address::{Address, Scheme};

use super::given::Given;
use crate::server::etcd::ListenUrl;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Url {
    pub(super) is_plain: bool,
    pub(super) host: String,
    pub(super) port: u16,
}

impl Url {
    pub(super) fn parse(option: &str, text: &str) -> Result<Self, String> {
        let invalid = |why: &str| format!("--{option} has the invalid URL {text}: {why}");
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
        texts.into_iter().chain(default).map(|text| Self::parse(option, text)).collect()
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
    pub(super) fn resolve(&self) -> Option<SocketAddr> {
        (self.bare_host(), self.port).to_socket_addrs().ok()?.min_by_key(SocketAddr::is_ipv6)
    }
}

impl fmt::Display for Url {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_plain { "http" } else { "https" };
        write!(formatter, "{scheme}://{}", self.authority())
    }
}

/// Returns the addresses to listen on, each of them once.
pub(super) fn resolve_all(urls: &[Url]) -> Result<Vec<ListenUrl>, String> {
    let mut resolved = Vec::new();
    for url in urls {
        let address = url.resolve().ok_or_else(|| {
            format!("cannot listen on {url}, because the host is unknown; use an IP address")
        })?;
        let url = ListenUrl { address, is_plain: url.is_plain };
        if !resolved.contains(&url) {
            resolved.push(url);
        }
    }
    Ok(resolved)
}
