//! Compares the certificate of a node with its address, as the peer port of etcd does.

use std::net::IpAddr;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};

use super::names::Name;
use super::parsed::Parsed;
use crate::Error;
use crate::dns::{self, LookupError};

/// Maximum number of names in one certificate that are looked up. Each lookup takes a thread.
const LOOKUPS_MAX: usize = 64;

/// Where a node is, as another node sees it.
// Exhaustive: only the crate `remex` uses it.
#[derive(Clone, Copy, Debug)]
pub struct Location<'a> {
    /// The address of its end of the connection.
    pub ip: IpAddr,
    /// The `HOST:PORT` at which it was contacted. `None` if it has opened the connection.
    pub dialed: Option<&'a str>,
}

/// Checks that a certificate is valid for a location. Lookups that exceed `wait` continue, and serve the next attempt.
pub(crate) async fn check(der: &[u8], location: Location<'_>, wait: Duration) -> Result<(), Error> {
    let certificate = Parsed::new(der).map_err(|refusal| refusal.explain())?;
    let mut names = certificate.names.clone();
    names.retain(|name| matches!(name, Name::Dns(_) | Name::Ip(_)));
    let ip = location.ip.to_canonical();
    let covers = |host: &str| names.iter().any(|name| name.covers(host));
    let dialed = location.dialed.and_then(|address| address.rsplit_once(':'));
    // As in etcd, a certificate without any host is valid everywhere.
    if names.is_empty() || covers(&ip.to_string()) || dialed.is_some_and(|(host, _)| covers(host)) {
        return Ok(());
    }
    let doubt = match tokio::time::timeout(wait, is_in_dns(&names, ip)).await {
        Ok(Ok(true)) => return Ok(()),
        Ok(Ok(false)) => "",
        Ok(Err(_)) | Err(_) => ", as far as the name servers have responded",
    };
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    let reason =
        format!("is not valid for the address {ip}, but for [{}]{doubt}", names.join(", "));
    Err(certificate.refuse(&reason).explain())
}

/// Returns whether a DNS name has this address, or matches the name of the address. Fails if that is unknown.
async fn is_in_dns(names: &[Name<'_>], ip: IpAddr) -> Result<bool, LookupError> {
    let mut patterns = Vec::new();
    for name in names {
        if let Name::Dns(pattern) = name {
            patterns.push(*pattern);
        }
    }
    if patterns.is_empty() {
        return Ok(false);
    }
    // All lookups run at once, so that a slow lookup does not delay a match.
    let mut lookups = FuturesUnordered::new();
    for host in patterns.iter().filter(|it| !it.starts_with("*.")).take(LOOKUPS_MAX) {
        lookups.push(has_address(host, ip).left_future());
    }
    lookups.push(has_name(ip, &patterns).right_future());
    let mut result = Ok(false);
    while let Some(found) = lookups.next().await {
        match found {
            Ok(true) => return Ok(true),
            Err(error) if error.is_temporary() => result = Err(error),
            Ok(false) | Err(_) => {}
        }
    }
    result
}

async fn has_address(host: &str, ip: IpAddr) -> Result<bool, LookupError> {
    let addresses = dns::resolve(&format!("{host}:0")).await?;
    Ok(addresses.iter().any(|address| address.ip().to_canonical() == ip))
}

async fn has_name(ip: IpAddr, patterns: &[&str]) -> Result<bool, LookupError> {
    let name = dns::find_name(ip).await?;
    Ok(patterns.iter().any(|pattern| matches_name(pattern, &name)))
}

/// Unlike in the name of a server, a wildcard stands for any number of labels here.
fn matches_name(pattern: &str, name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    match pattern.strip_prefix('*') {
        Some(suffix) if suffix.starts_with('.') => name.ends_with(suffix),
        _ => name == pattern,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn certificate_needs_the_address_unless_it_has_no_host() {
        for (hosts, ip, dialed, is_valid) in [
            ("", "127.0.0.1", None, true),
            ("127.0.0.9", "127.0.0.1", None, false),
            ("127.0.0.9", "127.0.0.1", Some("127.0.0.1:1"), false),
            ("127.0.0.9 127.0.0.1", "::ffff:127.0.0.1", None, true),
            ("::ffff:127.0.0.1", "127.0.0.1", None, true),
            ("::1", "127.0.0.1", None, false),
            ("127.0.0.9 localhost", "::ffff:127.0.0.1", None, true),
            ("*.etcd.test", "127.0.0.1", None, false),
            ("*.etcd.test", "127.0.0.1", Some("a.etcd.test:1"), true),
        ] {
            let names: Vec<String> = hosts.split_whitespace().map(str::to_owned).collect();
            let certificate = rcgen::generate_simple_self_signed(names).unwrap().cert;
            let location = Location { ip: ip.parse().unwrap(), dialed };
            let checked = check(certificate.der(), location, Duration::MAX).await;
            assert_eq!(checked.is_ok(), is_valid, "{hosts} {location:?}");
        }
    }

    #[test]
    fn wildcard_matches_every_name_below_its_domain() {
        assert!(matches_name("*.etcd.test", "a.b.etcd.test."));
        assert!(!matches_name("*.etcd.test", "etcd.test"));
        assert!(!matches_name("*etcd.test", "a.etcd.test"));
    }
}
