//! The API of raft-example, a key/value store in one file of Go, with `/set`, `/get` and `/join`, by any method.
//!
//! Values are strings: a value is stored as the text that was sent, and any other value is returned as text. `/get`
//! reads the node's own copy. Remex adds the parameter `consistency=linearizable` and the path `/del`.
//! `docs/reference/dialects/raft-example.md` lists the differences between Remex and raft-example.
//!
//! A GET request can write a key through the API of raft-example, and any web page can send a GET request. So a node
//! serves this API only if its settings name it.

mod command_line;
mod convert;
mod routes;

pub(crate) use command_line::COMMAND_LINE;
pub(crate) use routes::PROTOCOL;
