//! The native API: the paths under `/v1`, and `/livez`, `/readyz`, `/metrics`, `/version`, `/docs/errors`,
//! `/openapi.json` and `/console/`.
//!
//! The response to a read of a key is the value alone. The metadata is in headers, or in JSON with `?meta`. All other
//! responses are JSON. `docs/reference/http-api.md` describes the API.
//!
//! - `protocol`: what the server must know about a request. `state`: what all requests share.
//! - `routes`: the table of all paths, and their handlers.
//! - `wire`: the types of request and response bodies. Only these types implement `serde` traits.
//! - `convert`: conversions between wire types and model types.
//! - `value`: the fields of a value inside of JSON.
//! - `membership`: members in requests. `exposition`: metrics as text. `snapshot`: the body of a snapshot.
//! - `lease`: ids and times to live in requests. `lock`: locks and elections.
//! - `history`: requests and responses about earlier changes. `objects`: objects of Kubernetes in them.
//! - `transaction`: request and response of a transaction.
//! - `dry_run`: describes what a request would do.
//! - `watch`: streams of events about changed keys.
//! - `query`, `path`, `precondition`, `idempotency`, `media`, `cursor`: parts of a request.
//! - `response`: functions that create responses.

mod convert;
mod cursor;
mod dry_run;
mod exposition;
mod history;
mod idempotency;
mod lease;
mod lock;
mod media;
mod membership;
mod message;
mod objects;
mod page;
mod path;
mod precondition;
mod protocol;
mod query;
mod response;
mod routes;
mod snapshot;
mod state;
mod transaction;
mod value;
mod violations;
mod watch;
mod wire;

pub(crate) use protocol::Native;
pub use routes::audit_lines;
pub(crate) use state::NativeState;
