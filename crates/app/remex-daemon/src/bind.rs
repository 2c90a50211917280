//! Opens a port, and explains why that fails.

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpSocket};

use crate::failure::Failure;

pub(super) async fn bind(
    address: SocketAddr,
    clients: &str,
    option: &str,
) -> Result<TcpListener, Failure> {
    TcpListener::bind(address).await.map_err(|error| failure(&error, address, clients, option))
}

/// Binds an address without listening on it.
pub(super) fn check(
    address: SocketAddr,
    clients: &str,
    option: &str,
    may_be_in_use: bool,
) -> Result<(), Failure> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    match socket.and_then(|it| it.set_reuseaddr(true).and_then(|()| it.bind(address))) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse && may_be_in_use => Ok(()),
        result => result.map_err(|error| failure(&error, address, clients, option)),
    }
}

fn failure(error: &io::Error, address: SocketAddr, clients: &str, option: &str) -> Failure {
    let (why, remedy) = match error.kind() {
        io::ErrorKind::AddrNotAvailable => {
            ("this machine does not have the address".to_owned(), "wait until the network is up")
        }
        io::ErrorKind::AddrInUse => {
            ("the port is in use".to_owned(), "stop the program that uses the port")
        }
        _ => (error.to_string(), "check the permissions of this process"),
    };
    Failure::other(format!("cannot listen for {clients} on {address}: {why}"))
        .remedy(format!("{remedy}, or change {option}"))
}
