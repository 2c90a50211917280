//! Opens a port, and explains why that fails.

use std::io;
use std::net::SocketAddr;

use tokio::net::TcpListener;

use crate::terminal::exit::{Exit, Failure};

pub(super) async fn bind(
    address: SocketAddr,
    clients: &str,
    option: &str,
) -> Result<TcpListener, Failure> {
    TcpListener::bind(address).await.map_err(|error| failure(&error, address, clients, option))
}

pub(super) fn failure(
    error: &io::Error,
    address: SocketAddr,
    clients: &str,
    option: &str,
) -> Failure {
    let (why, remedy) = match error.kind() {
        io::ErrorKind::AddrNotAvailable => {
            ("this machine does not have the address".to_owned(), "wait until the network is up")
        }
        io::ErrorKind::AddrInUse => {
            ("the port is in use".to_owned(), "stop the program that uses the port")
        }
        _ => (error.to_string(), "check the permissions of this process"),
    };
    Failure::new(Exit::Failure, format!("cannot listen for {clients} on {address}: {why}"))
        .remedy(format!("{remedy}, or change {option}"))
}
