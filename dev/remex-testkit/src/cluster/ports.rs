//! Selects ports for servers that are killed and restarted.
//!
//! Linux assigns ports of outgoing connections from the same range as port 0. While a killed node
//! is down, such a connection could take its port, and the restart would fail. So the ports are
//! selected below this range.

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Mutex, PoisonError};

/// Smaller ports belong to well-known services.
const PORT_MIN: u16 = 10_240;

/// With fewer ports below the automatic range, tests also use that range.
const CHOICES_MIN: u16 = 8_000;

/// Number of random ports to try.
const ATTEMPTS_MAX: usize = 1_000;

/// Ports that this process has selected. No port is returned twice, even if it is free.
static TAKEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// Returns a free address on the loopback interface.
///
/// # Errors
/// Fails if no port is free.
pub fn free_address() -> anyhow::Result<SocketAddr> {
    free_base(&[0]).map(loopback)
}

/// Selects the ports at these distances from a base, and returns the base. A program that computes its ports from a
/// base needs this, because another test could otherwise get one of them while the program is down.
///
/// # Errors
/// Fails if no such ports are free.
pub fn free_base(distances: &[u16]) -> anyhow::Result<u16> {
    let mut taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
    let span = distances.iter().copied().max().unwrap_or(0);
    let end = match ephemeral_range_start() {
        Some(start) if start.saturating_sub(span) >= PORT_MIN + CHOICES_MIN => start,
        _ => u16::MAX,
    };
    for _ in 0..ATTEMPTS_MAX {
        let base = fastrand::u16(PORT_MIN..end - span);
        let ports: Vec<u16> = distances.iter().map(|distance| base + distance).collect();
        // A taken port is not probed, because its test may be about to bind it.
        if ports.iter().all(|port| !taken.contains(port) && is_free(loopback(*port))) {
            taken.extend(ports);
            return Ok(base);
        }
    }
    anyhow::bail!("no free port on 127.0.0.1 after {ATTEMPTS_MAX} attempts")
}

/// Returns whether a server could listen on this address now.
pub fn is_free(address: SocketAddr) -> bool {
    let Ok(listener) = TcpListener::bind(address) else { return false };
    // If another test starts a process now, that process has a copy of the socket until its `exec`. Unlike closing, a
    // shutdown frees the port for all copies.
    rustix::net::shutdown(&listener, rustix::net::Shutdown::Both).ok();
    true
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Returns the first port that Linux assigns automatically.
fn ephemeral_range_start() -> Option<u16> {
    let range = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").ok()?;
    range.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_ports_of_a_base_are_reserved() {
        let base = free_base(&[0, 1, 10]).unwrap();
        let reserved = BTreeSet::from([base, base + 1, base + 10]);
        assert!(TAKEN.lock().unwrap().is_superset(&reserved));
    }

    #[test]
    fn addresses_are_free_and_unique() {
        let addresses: Vec<SocketAddr> = (0..50).map(|_| free_address().unwrap()).collect();
        let distinct: BTreeSet<u16> = addresses.iter().map(SocketAddr::port).collect();
        assert_eq!(distinct.len(), addresses.len());
        assert!(addresses.iter().all(|address| address.ip().is_loopback()));
    }
}
