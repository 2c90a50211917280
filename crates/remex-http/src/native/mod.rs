//! The native API: the paths under `/v1`, and `/livez`, `/readyz`, `/metrics`, `/version` and `/docs/errors`.
//!
//! The response to a read of a key is the value alone. The metadata is in headers, or in JSON with `?meta`. All other
//! responses are JSON. `docs/reference/http-api.md` describes the API.
//!
//! - `routes`: the paths and their handlers.
//! - `wire`: the types of request and response bodies. Only these types implement `serde` traits.
//! - `convert`: conversions between wire types and model types.
//! - `error`: the status of each error code.
//! - `membership`: members in requests. `exposition`: metrics as text. `snapshot`: the body of a snapshot.
//! - `lease`: ids and times to live in requests. `lock`: locks and elections.
//! - `transaction`: request and response of a transaction.
//! - `watch`: streams of events about changed keys.
//! - `query`, `path`, `precondition`, `media`, `cursor`: parts of a request.
//! - `response`: functions that create responses.
//!
//! The native API cannot change a part of a value. `PATCH` changes only the lease of a key.

mod convert;
mod cursor;
mod error;
mod exposition;
mod lease;
mod lock;
mod media;
mod membership;
mod path;
mod precondition;
mod query;
mod response;
mod routes;
mod snapshot;
mod transaction;
mod watch;
mod wire;

pub(crate) use path::{is_keepalive, is_key, is_long_poll, is_public};
pub(crate) use response::Handler;
pub use routes::audit_lines;
pub(crate) use routes::handle_key;
pub(crate) use watch::{EncodedEvents, Pacing};

use crate::protocol::{Availability, Protocol};

/// The native API.
pub(crate) static PROTOCOL: Protocol = Protocol {
    name: "native",
    availability: Availability::ClientPort,
    routes: routes::routes,
    route_of: path::route_of,
    unescaped: None,
    example: |url| format!("curl {url}/v1/kv/hello"),
};
