//! Looks up host names for the whole process, with the resolver of the system.
//!
//! That resolver blocks, cannot be canceled, and waits 5 s for each silent name server, which is longer than most time
//! limits of Remex. So callers resolve a name *before* the time limit of their connection starts.
//!
//! Invariants:
//! - A host has at most one running lookup. It has its own thread, so it delays no runtime, and not the end of the process.
//! - A lookup continues when its callers give up, and its result serves the next caller.
//! - Once a host has addresses, a slow or failed lookup leaves them in use, and delays a caller only briefly.
//!
//! The addresses are only in memory, so a process that starts needs one working name server.

mod resolver;

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};

use self::resolver::Resolver;

static SYSTEM: LazyLock<Resolver<SocketAddr>> =
    LazyLock::new(|| Resolver::new(Arc::new(|host| Ok((host, 0).to_socket_addrs()?.collect()))));

static REVERSE: LazyLock<Resolver<String>> = LazyLock::new(|| {
    Resolver::new(Arc::new(|ip| {
        let ip = ip.parse().map_err(io::Error::other)?;
        Ok(vec![dns_lookup::lookup_addr(&ip)?])
    }))
});

/// Why a host name has no address.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the host name {host} cannot be resolved: {reason}")]
pub struct LookupError {
    host: String,
    reason: String,
    is_unanswered: bool,
}

impl LookupError {
    fn new(host: &str, reason: impl Into<String>) -> Self {
        Self { host: host.to_owned(), reason: reason.into(), is_unanswered: false }
    }

    fn unanswered(host: &str, reason: impl Into<String>) -> Self {
        Self { is_unanswered: true, ..Self::new(host, reason) }
    }

    /// Returns the error for a caller that cannot wait for a running lookup.
    pub fn pending(host: &str) -> Self {
        Self::unanswered(host, "no name server has responded to the DNS lookup yet")
    }

    /// Returns whether a name server was slow or silent, so that the name may well exist.
    pub fn is_unanswered(&self) -> bool {
        self.is_unanswered
    }

    /// Returns whether no name server could look the name up. Unlike a silent one, a stopped name server fails at once.
    pub fn is_temporary(&self) -> bool {
        // The standard library hides the code `EAI_AGAIN`. These are its texts in glibc and musl.
        const TEXTS: [&str; 2] = ["Temporary failure in name resolution", "Try again"];
        self.is_unanswered || TEXTS.iter().any(|text| self.reason.contains(text))
    }
}

impl From<LookupError> for io::Error {
    fn from(error: LookupError) -> Self {
        Self::new(io::ErrorKind::NotFound, error)
    }
}

enum Target<'a> {
    Ip(SocketAddr),
    Name { host: &'a str, port: u16 },
}

fn parse(address: &str) -> Result<Target<'_>, LookupError> {
    let invalid = || LookupError::new(address, "the address must have the form HOST:PORT");
    let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
    let port = port.parse().map_err(|_not_a_port| invalid())?;
    let host = host.trim_matches(['[', ']']);
    Ok(match host.parse::<IpAddr>() {
        // A system with `bindv6only` cannot connect to an IPv4 address in the form `::ffff:10.0.0.1`.
        Ok(ip) => Target::Ip(SocketAddr::new(ip.to_canonical(), port)),
        Err(_) => Target::Name { host, port },
    })
}

fn with_port(mut addresses: Vec<SocketAddr>, port: u16) -> Vec<SocketAddr> {
    for address in &mut addresses {
        address.set_ip(address.ip().to_canonical());
        address.set_port(port);
    }
    addresses
}

/// Returns the addresses of `HOST:PORT`.
///
/// # Errors
/// Fails if the host has never had an address, and its lookup fails or takes 30 s.
pub async fn resolve(address: &str) -> Result<Vec<SocketAddr>, LookupError> {
    match parse(address)? {
        Target::Ip(address) => Ok(vec![address]),
        Target::Name { host, port } => Ok(with_port(SYSTEM.resolve(host).await?, port)),
    }
}

/// Returns the host name of an IP address. The resolver of the system reports only one.
pub(crate) async fn find_name(ip: IpAddr) -> Result<String, LookupError> {
    let mut names = REVERSE.resolve(&ip.to_string()).await?;
    Ok(names.pop().unwrap_or_default())
}

/// Like [`resolve`], for reading the settings before a runtime exists. Settings with the same host share one lookup.
///
/// # Errors
/// Fails like [`resolve`].
pub fn resolve_blocking(address: &str) -> Result<Vec<SocketAddr>, LookupError> {
    match parse(address)? {
        Target::Ip(address) => Ok(vec![address]),
        Target::Name { host, port } => Ok(with_port(SYSTEM.resolve_blocking(host)?, port)),
    }
}

/// Starts the lookups of all addresses, so that a caller that contacts them in turn waits only once.
pub fn prefetch<'a>(addresses: impl IntoIterator<Item = &'a String>) {
    for address in addresses {
        if let Ok(Target::Name { host, .. }) = parse(address) {
            // `resolve` reports the error.
            drop(SYSTEM.refresh(host));
        }
    }
}

/// Returns whether `HOST:PORT` needs a lookup.
pub fn is_name(address: &str) -> bool {
    matches!(parse(address), Ok(Target::Name { .. }))
}

/// Returns why the current addresses of `HOST:PORT` are unknown, from the lookups so far. Never waits.
pub fn find_problem(address: &str) -> Option<LookupError> {
    let Ok(Target::Name { host, .. }) = parse(address) else { return None };
    SYSTEM.find_problem(host)
}
