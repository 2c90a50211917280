//! The test harness of all crates.
//!
//! A test takes the cheapest of four stand-ins for a production cluster:
//!
//! | module | what runs | for tests of |
//! |---|---|---|
//! | [`script`] | an HTTP server with prepared responses | clients |
//! | [`fake`] | `Service` and `Admin` in memory, with planned faults | operations and APIs |
//! | `embedded` (a feature) | real nodes in the process of the test | the node, and servers attached to it |
//! | [`cluster`] | processes that can be killed, paused and restarted | the program |
//!
//! The other modules observe and disturb them:
//!
//! - [`wait`]: polls for an event, in blocking and in async tests
//! - [`http`]: an HTTP client that sends each request exactly once
//! - [`recorded`]: a client for the native API that records all requests
//! - [`history`]: the recorded requests of all clients
//! - [`linearizability`]: checks a history
//! - [`shim`]: disks of nodes that fail, hang or lose unsynced data
//!
//! Only `fake` and `embedded` use other crates of the repository, so the clients and the checker cannot share their
//! mistakes. A lost response is recorded as unknown, never as failed.
//!
//! Histories cannot contain ranges, leases and watches.

pub mod cluster;
#[cfg(feature = "embedded")]
pub mod embedded;
pub mod fake;
pub mod generated_table;
pub mod history;
pub mod http;
pub mod linearizability;
pub mod recorded;
pub mod script;
pub mod shim;
pub mod wait;

pub use tempfile::TempDir;

/// Returns random letters and digits, which the storage engine cannot compress. Tests need many megabytes of them, and
/// this crate is optimized also in the dev profile.
pub fn random_text(random: &mut fastrand::Rng, bytes: usize) -> String {
    std::iter::repeat_with(|| random.alphanumeric()).take(bytes).collect()
}
