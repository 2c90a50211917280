//! The requests of clients, from the traits of `remex-model` to the inbox of the driver.
//!
//! The [`context`] of a node implements these traits in [`service`], [`admin`] and [`users`]. Reads and writes
//! go through the [`handler`], which checks limits and waits in the [`queue`] while the replica is busy. Each
//! open watch is a [`watcher`].

mod admin;
pub(crate) mod audit;
pub(crate) mod cluster_settings;
pub(crate) mod context;
pub(crate) mod handler;
mod metrics;
mod queue;
mod range_delete;
mod service;
pub(crate) mod users;
pub(crate) mod watcher;
