//! The requests of clients, from the traits of `remex-model` to the inbox of the driver.
//!
//! The [`context`] of a node implements these traits in [`service`], [`admin`] and [`users`]. Reads and writes
//! go through the [`handler`], which checks limits and waits in the [`queue`] while the replica is busy. Each
//! open watch is a [`watcher`]. Writes that replace much data follow the limits in [`bulk`].
//! [`monitor`] observes the whole cluster for clients, and the leader runs the [`backups`].

mod admin;
pub(crate) mod audit;
pub(crate) mod backups;
mod bulk;
pub(crate) mod cluster_settings;
pub(crate) mod context;
mod counted;
mod defragment;
pub(crate) mod handler;
mod history;
pub(crate) mod lease_cleanup;
mod leases;
mod metrics;
pub(crate) mod monitor;
mod pacer;
mod passwords;
mod permitted;
mod queue;
mod range_delete;
mod readiness;
mod refused;
mod scanner;
mod service;
mod tables;
#[cfg(test)]
mod tests;
pub(crate) mod users;
pub(crate) mod watcher;
mod write;
