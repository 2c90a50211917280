//! Snapshots of the complete state, as files.
//!
//! A member that lags too far fetches a snapshot from another member. The sender creates the file from its
//! engine while the node runs ([`server`]). An interrupted download continues at the same offset
//! ([`fetcher`]). The receiver verifies the complete file and stores it in the
//! [`SnapshotDir`](crate::disk::replica_storage::SnapshotDir). The next recovery of the replica replaces the engine by this
//! snapshot.

mod fetcher;
mod file;
mod server;

pub(crate) use self::fetcher::{SnapshotFetcher, fetch};
pub(crate) use self::file::export_to;
pub(crate) use self::server::{SnapshotServer, SnapshotUnavailable};
