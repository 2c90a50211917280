//! The HTTP server of Remex. It serves the native API under `/v1`, and protocols of other crates: see
//! [`mount`].
//!
//! The server only converts. It decodes a request to types of `remex-model`, calls a method of
//! [`remex_model::Service`] or [`remex_model::Admin`], and encodes the result. It never sees consensus, log or
//! state, so tests use a fake store in memory.
//!
//! ```text
//! serve → layers (access checks, request id, deadline, error bodies) → native → Service, Admin
//! ```
//!
//! Invariants:
//! - `layers` has what all protocols need. This crate knows no protocol except the native API.
//! - Every request body has a size limit and a deadline.
//! - Every response with an error status is `application/problem+json`, unless a protocol has its own error
//!   format (`layers::final_response`).
//! - Only the `Service` knows whether a failed write was applied. The server never changes `unknown` to
//!   `not_applied`.
//! - Keys are taken from the raw path. Dots, double slashes and encoded percent signs are part of the key.
//!
//! The HTTP server does not support authentication or compression.

mod activity;
mod client_stream;
mod config;
mod connection;
mod connections;
mod dispatch;
mod layers;
mod memory;
mod native;
mod protocol;
mod request_lines;
mod server;
mod state;
mod streams;
mod tls;
mod traffic;

use std::sync::Arc;

use axum::Router;

pub use config::{LogControl, NonHttpProtocol, Options, PeerLookup, ServerConfig};
pub use native::audit_lines;
pub use server::{Listener, serve};
pub use tls::{ServerTls, TlsClients};

use state::ServerState;

/// Types and functions for crates that serve their own [`Protocol`](mount::Protocol) through this server.
pub mod mount {
    pub use crate::layers::{
        CurrentRequest, PlusSign, authorize, change_members, decode, error_text, final_error,
        final_response, get, indent, is_addressed_to, key_text, peer_address, read, retry_after,
        status_of, within, write, write_all,
    };
    pub use crate::protocol::{Availability, Protocol};
    pub use crate::state::ServerState;
    pub use crate::streams::{Stream, UNREAD_BYTES_MAX};
    pub use crate::traffic::Route;
}

/// Returns all routes of the client port, including the layers, as one router. Use it to serve Remex in the HTTP
/// server of another program.
///
/// The router does not know whether a connection came over loopback, so it always rejects unknown host names. Add
/// the host names to [`Options::allow_hosts`].
pub fn router(config: ServerConfig) -> Router {
    let shared = Arc::new(ServerState::new(config));
    layers::wrap(dispatch::routes(&shared, None), shared)
}
