//! The dialect `raftexample`: the API of the example that comes with etcd's Raft library.
//!
//! - `PUT /my-key` stores the body as the value of `my-key`. `GET /my-key` returns it from the node's own
//!   copy.
//! - `POST /4` adds node 4, whose peer URL is the body. The node can start later.
//! - `DELETE /4` removes node 4. The API cannot delete a key.
//!
//! The name of a member is its number. Every path is a key, so the API needs its own port.
//! `docs/reference/dialects/raftexample.md` lists the differences from the imitated store.

mod command_line;
mod convert;
mod routes;

pub(crate) use command_line::COMMAND_LINE;
pub(crate) use routes::PROTOCOL;
