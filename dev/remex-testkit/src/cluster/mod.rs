//! Test clusters of real `remex` processes on this machine.
//!
//! A [`Cluster`] owns a temporary directory with the data and logs of all its nodes. A node keeps
//! its command line and its ports for all restarts, unless a test changes them. Dropping the
//! cluster kills all processes. If the test has failed, the directory is kept and its path is
//! printed.
//!
//! Every program begins as a [`new_command`]. It then runs in the background as a [`Process`], or to its end for a
//! [`CommandOutput`].

mod delay_line;
mod node;
mod nodes;
mod output;
mod peer_network;
pub mod ports;
mod process;
mod signals;

pub use delay_line::DelayLine;
pub use node::{Node, wait_for_log_line};
pub use nodes::{Cluster, Plan};
pub use output::CommandOutput;
pub use peer_network::PeerNetwork;
pub use ports::free_address;
pub use process::{Logs, Process, new_command};
pub use rustix::process::Signal;

pub use crate::wait::TEST_TIMEOUT;

/// A text that tests put into values. A test fails if this text appears in a log, because values
/// must never be logged.
pub const SECRET: &str = "planted-secret";
