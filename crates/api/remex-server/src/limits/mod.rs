//! Limits that keep some clients from exhausting the node for all others.
//!
//! - `connections`: the number of connections. `streams`: the number of responses that stay open.
//! - `memory`: the memory of request bodies and responses, which comes from a `budget`.
//! - `shares`: how much of this memory one user can have. `part_memory`: how streams reserve it.
//! - `demand`: takes the shares of a request, and then its memory.
//! - `activity`: what each connection is doing, so that the server can close an idle or a slow one.

pub(crate) mod activity;
pub(crate) mod budget;
pub(crate) mod connections;
pub(crate) mod demand;
pub(crate) mod memory;
pub(crate) mod part_memory;
pub(crate) mod shares;
pub(crate) mod streams;
