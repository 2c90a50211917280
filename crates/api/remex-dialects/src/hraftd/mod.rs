//! The dialect `hraftd`: the APIs of hraftd, the reference example of HashiCorp's Raft library, and of
//! huffleraft, a Go package that is based on hraftd.
//!
//! - hraftd: `POST /key` with one or several pairs, `GET` and `DELETE /key/{key}`, `POST /join`,
//!   `GET /status`.
//! - huffleraft: `POST /{directory}/key`, `DELETE /{directory}/key/{key}`, `POST /{directory}/join`.
//!
//! Values are strings: a value is stored as the text that was sent, and any other value is returned as
//! text. Reads are from the node's own copy; Remex adds the parameter `consistency=linearizable`.
//! `docs/reference/dialects/hraftd.md` lists the differences from the imitated stores.

mod command_line;
mod convert;
mod join;
mod routes;

pub(crate) use command_line::COMMAND_LINE;
pub(crate) use routes::PROTOCOL;
