//! Internal to Remex: operations that are composed of calls of [`Service`](remex_model::Service). All APIs share them,
//! so an API only translates between its protocol and these operations.
//!
//! Every operation takes a [`Call`], which names the service, the caller and the deadline.
//!
//! - [`auth`]: logins, tokens, and changes of users and roles.
//! - [`json`]: JSON that keeps its text, with pointers and patches.
//! - [`patch`]: applies patches and increments to a key.
//! - [`history`]: the changes of a key or a range. [`diff`]: how values and revisions differ.
//! - [`revert`]: gives a key or a prefix its earlier state. [`forget`]: erases the earlier values of a key.
//! - [`copy`]: copies or moves a key or a prefix.
//! - [`side_effects`]: the locks, leases and sibling folders under a prefix.
//! - [`browse`]: lists keys as folders, and searches keys and values.
//! - [`export`] and [`import`]: keys as lines of JSON or as files.
//! - [`lock`]: locks and elections.
//! - [`transaction`]: transactions whose reads can do all that a range can.
//! - [`lease`]: renews a lease in the background.
//! - [`range`]: reads a whole range, with a count, filters and a sort order.
//! - [`watch`]: many watches of one client, and their progress.
//! - [`pool`]: how users share a limit of a node or of the cluster.
//! - `value_check`: the settings `value-format` and `value-schema`.
//! - [`refused_connections`]: the counters and the log lines of refused connections, for clients and for peers.
//!
//! Invariants:
//! - This crate knows no protocol and no node. Its only way to the store is the service of a call.
//! - A hint names no method, path or header. It may name a command of `remex`, which the users of every API have.
//! - Only the service knows whether a failed write was applied. If it does not respond, the effect is unknown.

pub mod auth;
pub mod browse;
mod call;
mod compute;
pub mod copy;
mod deadline;
pub mod diff;
mod durations;
pub mod export;
#[cfg(test)]
mod fake;
pub mod forget;
mod future_moment;
mod guarded;
pub mod history;
pub mod import;
pub mod json;
pub mod lease;
pub mod lock;
pub mod old_writes;
mod past;
pub mod patch;
pub mod pool;
pub mod range;
pub mod refused_connections;
pub mod revert;
pub mod side_effects;
pub mod transaction;
#[doc(hidden)]
pub mod value_check;
pub mod watch;

pub use call::{Call, WriteCheck};
#[doc(hidden)]
pub use compute::announce_memory;
pub use compute::compute;
pub use deadline::within;
pub use durations::Durations;
