//! [`Protocol`]: the paths and handlers of an API of another crate.

use std::sync::Arc;

use axum::Router;

use super::state::ServerState;
use crate::route::Route;

/// The listeners that serve a protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// Every node serves the protocol on its client port.
    ClientPort,
    /// A node serves the protocol on its client port or on a separate port, but only if its settings name the protocol.
    /// Such a protocol writes with GET, and every web page can send a GET request from a browser.
    OnRequest,
    /// A node serves the protocol only on a separate port, and only if its settings name the protocol.
    OwnPort,
}

/// A protocol over HTTP.
#[derive(Debug)]
pub struct Protocol {
    /// Unique name of the protocol in settings and documentation.
    pub name: &'static str,
    /// The listeners that serve the protocol.
    pub availability: Availability,
    /// Returns the routes of the protocol.
    pub routes: fn() -> Router<Arc<ServerState>>,
    /// Returns the route of a request with this path. `None` if the path does not belong to the protocol.
    pub route_of: fn(&str) -> Option<Route>,
    /// Start of the request lines that may have characters which are invalid in a URL. The server escapes these
    /// characters.
    pub unescaped: Option<&'static [u8]>,
    /// Returns a shell command with an example request to a listener with this URL.
    pub example: fn(&str) -> String,
}

impl PartialEq for Protocol {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Protocol {}

impl ServerState {
    /// Returns whether the client port serves a protocol.
    pub fn serves(&self, protocol: &Protocol) -> bool {
        match protocol.availability {
            Availability::ClientPort => self.protocols.contains(&protocol.name),
            Availability::OnRequest => self.on_request.contains(&protocol.name),
            Availability::OwnPort => false,
        }
    }
}
