//! The native API of Remex under `/v1`, and the HTTP server of a node that serves it.
//!
//! The API only converts. It decodes a request to types of `remex-model`, calls the store through a
//! [`Call`](remex_ops::Call) or [`remex_model::Admin`], and encodes the result. It never sees consensus, log or state, so
//! tests use a fake store in memory.
//!
//! [`remex_server`] has the connections, limits, authentication and deadlines. [`serve`] mounts the native API there
//! like any other protocol.
//!
//! - `native`: the paths and their handlers.
//! - [`mount`]: protocols of other crates that share the conventions of the native API.
//! - `conventions`: the headers for credentials and timeouts, and the format of errors.
//! - `route`: the kinds of requests, which decide their memory and their label in the metrics.
//! - `payload`, `json_shape`: the limit of a body, and its memory after decoding.
//! - `admin`, `parse`, `pretty`, `whole_body`: functions that the native API shares with other protocols.
//!
//! Invariants:
//! - Every request body has a size limit and a deadline.
//! - Every response with an error status is `application/problem+json`, unless its handler has marked it as
//!   [final](mount::final_response).
//! - Only the `Service` knows whether a failed write was applied. The API never changes `unknown` to `not_applied`.
//! - Keys are taken from the raw path. Dots, double slashes and encoded percent signs are part of the key.

mod admin;
mod config;
mod conventions;
mod json_shape;
mod log_control;
pub mod mount;
mod native;
mod parse;
mod payload;
mod pretty;
mod route;
mod server;
mod whole_body;

pub use config::{Options, ServerConfig};
pub use log_control::LogControl;
pub use mount::state::PeerLookup;
pub use native::audit_lines;
pub use remex_server::{NonHttpProtocol, ServerTls, TlsClients};
pub use server::{Listener, Port, router, serve, serve_with};
