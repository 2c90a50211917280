//! Test clusters of real `remex` processes on this machine.
//!
//! A [`Cluster`] owns a temporary directory with the data and logs of all its nodes. A node keeps
//! its command line and its ports for all restarts, unless a test changes them. Dropping the
//! cluster kills all processes. If the test has failed, the directory is kept and its path is
//! printed.

mod deadline;
mod node;
mod nodes;
mod peer_network;
pub mod ports;
mod process;
mod signals;

pub use deadline::Deadline;
pub use node::{Node, wait_for_log_line};
pub use nodes::{Cluster, Plan};
pub use peer_network::PeerNetwork;
pub use ports::free_address;
pub use process::{Logs, Process};
pub use rustix::process::Signal;
pub use signals::new_command;

use std::time::Duration;

/// A text that tests put into values. A test fails if this text appears in a log, because values
/// must never be logged.
pub const SECRET: &str = "planted-secret";

/// Time limit for every event that a test waits for. It is long enough for a busy machine.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(60);
