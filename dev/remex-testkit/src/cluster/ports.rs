//! Selects ports for servers that are killed and restarted.
//!
//! Linux assigns ports of outgoing connections from the same range as port 0. While a killed node
//! is down, such a connection could take its port, and the restart would fail. So the ports are
//! selected below this range.

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Mutex, PoisonError};

use anyhow::Context;

/// Smaller ports belong to well-known services.
const PORT_MIN: u16 = 10_240;

/// Number of random ports to try before the system selects one.
const ATTEMPTS_MAX: usize = 1_000;

/// Ports that this process has selected. No port is returned twice, even if it is free.
static TAKEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// Returns a free address on the loopback interface.
///
/// # Errors
/// Fails if no port is free.
pub fn free_address() -> anyhow::Result<SocketAddr> {
    let mut taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
    let below = ephemeral_range_start().filter(|start| *start > PORT_MIN);
    let chosen = (0..ATTEMPTS_MAX).filter_map(|_| Some(fastrand::u16(PORT_MIN..below?)));
    for port in chosen.chain(std::iter::repeat_n(0, ATTEMPTS_MAX)) {
        // The test that has got this port may be about to bind it.
        if taken.contains(&port) {
            continue;
        }
        let Ok(listener) = TcpListener::bind((Ipv4Addr::LOCALHOST, port)) else { continue };
        let address = listener.local_addr().context("asking for the address of a listener")?;
        // If another test starts a process now, that process has a copy of the socket until its `exec`. Unlike closing, a
        // shutdown frees the port for all copies.
        rustix::net::shutdown(&listener, rustix::net::Shutdown::Both).ok();
        if taken.insert(address.port()) {
            return Ok(address);
        }
    }
    anyhow::bail!("no free port on 127.0.0.1 after {ATTEMPTS_MAX} attempts")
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
    fn addresses_are_free_and_unique() {
        let addresses: Vec<SocketAddr> = (0..50).map(|_| free_address().unwrap()).collect();
        let distinct: BTreeSet<u16> = addresses.iter().map(SocketAddr::port).collect();
        assert_eq!(distinct.len(), addresses.len());
        assert!(addresses.iter().all(|address| address.ip().is_loopback()));
    }
}
