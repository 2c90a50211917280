//! The requests of clients, from the traits of `remex-model` to the inbox of the driver.
//!
//! The [`context`] of a node implements these traits in [`service`] and [`users`]. Reads and writes
//! go through the [`handler`], which waits in the [`queue`] while the replica is busy, and [`authorize`] checks their
//! permissions. The module `write` checks the limits of a write and chooses its path, [`bulk`] limits those that replace much
//! data, and [`commit`] proposes it. Each open watch is a [`watcher`]. A [`renewal`] can also take the [`relay`] to another member.

mod accounts;
pub(crate) mod audit;
mod authorize;
mod bulk;
pub(crate) mod cluster_settings;
mod commit;
pub(crate) mod context;
mod counted;
mod defragment;
pub(crate) mod handler;
mod history;
pub(crate) mod lease_cleanup;
mod leases;
mod pacer;
mod passwords;
mod permitted;
mod preferred_leaders;
mod queue;
mod queued_delete;
mod range_delete;
mod refused;
mod relay;
mod renewal;
mod scanner;
mod service;
pub(crate) mod snapshot;
pub(crate) mod tables;
#[cfg(test)]
mod tests;
pub(crate) mod users;
mod value_check;
pub(crate) mod value_files;
pub(crate) mod watcher;
mod write;
