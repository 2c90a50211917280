//! The process of a node: its settings, its log, its certificates, and its life from start to stop.
//!
//! `remex serve` and `remex as` call [`run()`]. This module imports no command.

mod announce;
mod audit_file;
mod bind;
pub(crate) mod check;
pub(crate) mod etcd;
pub(crate) mod foreign_files;
mod join;
pub(crate) mod logs;
mod notify;
mod peers;
mod run;
pub(crate) mod secure;
pub(crate) mod settings;
pub(crate) mod subject;
pub(crate) mod writable;

pub(crate) use run::{RunOptions, failed, not_opened, read, run};
