//! Tests of the client against two servers: one follows a script, the other closes connections at random.

#![expect(clippy::unwrap_used, reason = "a test panics at an unexpected result")]

mod calls;
mod cluster;
mod cuts;
mod leases;
mod locks;
mod proxies;
mod rotation;
mod sessions;
mod watch;

use std::net::TcpListener;

use remex_client::{Client, Endpoint, Options};
use remex_testkit::wait::TEST_TIMEOUT;

/// Creates a client without sessions, so that a script needs only the responses to the calls of its test.
fn client(endpoints: &str, retries: u32) -> Client {
    let options = Options { timeout: TEST_TIMEOUT, retries, sessions: false, ..Options::default() };
    Client::new(Endpoint::parse_list(endpoints).unwrap(), options).unwrap()
}

/// Returns an address without a listening server.
fn unused_address() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap().to_string()
}
