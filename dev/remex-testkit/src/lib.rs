//! Shared code for tests: test clusters of real processes, and a linearizability checker.
//!
//! - [`cluster`]: starts, kills, pauses and restarts `remex` processes
//! - [`http`]: an HTTP client that sends each request exactly once
//! - [`recorded`]: a client for the native API that records all requests
//! - [`history`]: the recorded requests of all clients
//! - [`linearizability`]: checks a history
//! - [`script`]: an HTTP server with prepared responses, for tests of clients
//! - [`shim`]: disks of nodes that fail, hang or lose unsynced data
//!
//! This crate uses no other crate of the repository, so it cannot share their mistakes. A lost
//! response is recorded as unknown, never as failed.
//!
//! Histories cannot contain ranges, leases and watches.

pub mod cluster;
pub mod history;
pub mod http;
pub mod linearizability;
pub mod recorded;
pub mod script;
pub mod shim;

/// Returns random letters and digits, which the storage engine cannot compress. Tests need many megabytes of them, and
/// this crate is optimized also in the dev profile.
pub fn random_text(random: &mut fastrand::Rng, bytes: usize) -> String {
    std::iter::repeat_with(|| random.alphanumeric()).take(bytes).collect()
}
