//! The process of a node: its settings, its log, its certificates, and its life from start to stop.
//!
//! `remex serve` and `remex as` call [`run()`]. This module imports no command.

mod adopt;
mod announce;
mod audit_file;
mod bind;
pub(crate) mod check;
pub(crate) mod etcd;
mod exit_codes;
pub(crate) mod foreign_files;
mod join;
pub(crate) mod logs;
pub(crate) mod mirror;
mod notify;
mod peers;
mod run;
pub(crate) mod secure;
pub(crate) mod settings;
pub(crate) mod subject;
pub(crate) mod writable;

pub(crate) use exit_codes::{failed, not_opened};
pub(crate) use run::{RunOptions, read, run};
