//! Internal to Remex: the HTTP server, with connections, TLS, admission, memory, limits, and the caller and the deadline
//! of a request.
//!
//! The server knows no API. A [`Protocol`] tells it the [`Class`] of a request, and its [`Conventions`] say where the
//! credentials and the timeout are, and how a refusal looks. The handlers of a protocol get a
//! [`Call`](remex_ops::Call), which is their access to the store.
//!
//! ```text
//! listener → connection → dispatch: identify, check access, take shares, reserve memory → handler → finish
//! ```
//!
//! - `transport`: the bytes of a connection, with or without TLS.
//! - `limits`: the number of connections and streams, and the memory of their requests.
//! - `request`: the checks before a handler runs, and the headers that all responses have.
//!
//! Invariants:
//! - Nothing here depends on a path, a parameter or an error format of a protocol.
//! - A request gets no share and no memory before its caller has the [`Access`] of its class.
//! - Every request has a deadline. It is not later than the end of the client's own timeout.
//! - A health check never fails because of other clients.
//!
//! The server does not compress bodies.

mod class;
mod config;
mod connection;
mod dispatch;
#[doc(hidden)]
pub mod fuzzing;
mod limits;
mod listener;
mod log_target;
mod node_headers;
mod protocol;
mod protocols;
mod request;
mod request_id;
mod router;
mod server;
#[cfg(test)]
mod tests;
mod traffic;
mod transport;

pub use class::{Class, Memory, SHORT_BYTES_MAX};
pub use config::{Config, Options};
pub use connection::NonHttpProtocol;
pub use limits::memory::Reservation;
pub use limits::part_memory::PartMemory;
pub use limits::streams::{Stream, UNREAD_BYTES_MAX};
pub use listener::{Listener, serve};
pub use protocol::{Conventions, Handler, MetricSource, Protocol, RewriteError};
pub use protocols::Protocols;
pub use request::access::is_addressed_to;
pub use request::body::{discard, read};
pub use request::credentials::bearer_token;
pub use request::incoming::{Connection, RequestBody};
pub use request::permission::Access;
pub use router::router;
pub use server::Server;
pub use transport::tls::{ServerTls, TlsClients};
