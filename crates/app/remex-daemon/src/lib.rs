//! Internal to Remex: a node as a server, with its settings, certificates, ports and APIs, from its start to its stop.
//!
//! The crate `remex` knows no API, and the crates of the APIs know no node. This crate connects them:
//!
//! 1. [`settings`] reads the options, the variables and the files.
//! 2. [`serve()`] runs a node with these settings. [`check`] only finds what would stop its start.
//!
//! It prints nothing, handles no signal, and has no exit codes. The program does that, as the [`Process`] of the node.

pub mod addresses;
mod adopt;
mod audit_file;
mod bind;
pub mod check;
pub mod etcd;
mod failure;
pub mod foreign_files;
mod join;
mod notify;
mod peers;
mod process;
mod secure;
mod serve;
pub mod settings;
pub mod subject;
pub mod writable;

pub use failure::{Failure, FailureKind};
pub use process::{Process, Serving};
pub use serve::{LOG_TARGET, Resources, serve};
