//! Observes the cluster, for `GET /v1/cluster/events` and `remex doctor`.
//!
//! Each node describes itself in a [`report`]: its role, its load, and what [`local`], [`refusals`] and [`security`] find wrong with it.
//! While a caller has an [`observer`], the [`collector`] of its node [`fetch`]es the reports of all members each second. It
//! combines them into the state of the [`members`], the [`samples`] and the [`findings`], and publishes these for all
//! observers.
//!
//! Invariants:
//! - No report waits for a quorum, for a disk, or for the lock of the state.
//! - Without an observer in the cluster, nothing here runs in the background.
//! - A member that sends no report, for example because it runs an earlier release, is missing only in the results.

mod backups;
mod checks;
pub(crate) mod collector;
mod fetch;
mod findings;
mod local;
mod members;
pub(super) mod observer;
pub(super) mod refusals;
mod report;
mod samples;
pub(crate) mod security;
