//! The traits through which every API reaches a node.

pub(crate) mod admin;
pub mod container;
pub(crate) mod disk_usage;
pub(crate) mod forecast;
pub(crate) mod health;
pub(crate) mod metric;
pub mod monitor;
pub mod padding;
pub(crate) mod problem;
pub(crate) mod refusal;
pub(crate) mod round_trips;
pub(crate) mod service;
pub(crate) mod snapshot;
