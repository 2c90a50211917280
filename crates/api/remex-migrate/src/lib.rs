//! Internal to Remex: moves data from etcd and back.
//!
//! - [`import`]: reads the files of etcd or follows a running one, and writes to a running Remex. A mirror is such an import.
//! - [`adopt`]: a node takes the place of a member of etcd, in the same directory.
//! - [`conversion`]: turns a snapshot of etcd into one of Remex.
//! - [`export`]: writes a snapshot of Remex as a database of etcd.
//!
//! Invariants:
//! - Nothing here changes the keys or the files of etcd, so the operator can always go back.
//! - This crate prints nothing, and knows no exit codes or signals.

pub mod adopt;
pub mod conversion;
pub mod export;
mod failure;
#[doc(hidden)]
pub mod fuzzing;
pub mod import;
pub mod lost_accounts;

pub use failure::Failure;
