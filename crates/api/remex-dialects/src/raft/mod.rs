//! The API of `raft`, a key/value store in Go: `POST /v1/data` and `GET`, `DELETE /v1/data/{key}`.
//! The client port serves it together with the native API.
//!
//! Clients of the key/value store `raft` write and read strings. Remex stores the text that was
//! sent, and returns any other value as text. Reads are linearizable, because `raft` reads from the
//! leader. `docs/reference/dialects/raft.md` lists the differences between Remex and `raft`.

mod command_line;
mod convert;
mod routes;

pub(crate) use command_line::COMMAND_LINE;
pub(crate) use routes::PROTOCOL;
