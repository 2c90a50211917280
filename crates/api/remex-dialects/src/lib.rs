//! APIs and command lines of other key/value stores that Remex imitates.
//!
//! Each imitated store has a folder with its API (the dialect) and its command line. A dialect converts a
//! request to the types of `remex-model`, calls the ports, and converts the result to a response. It has
//! no state. The server listens, checks each request, and gives its handler a `Call` ([`remex_http::mount`]).
//!
//! Invariant: a dialect does not import another dialect. To remove a dialect, delete its folder, its `mod`
//! line here and its line in `registry`.

mod api;
mod command_line;
mod embedded;
mod hraftd;
mod raft;
mod raft_example;
mod raftexample;
mod registry;
mod tailfeather;

pub use command_line::go_flags::{Kind as GoFlagKind, parse as parse_go_flags};
pub use command_line::{CommandLine, JoinRequest, Machine, OptionNames, Plan, RunMode, UsageError};
pub use embedded::Server;
pub use registry::{Dialect, IMITATED_STORES, ImitatedStore};
pub use remex_client::tailfeather::TailFeatherClient;
