//! The embedding API: a Rust program runs a node in its own process and uses it through a [`Store`].
//!
//! [`Store::builder`] takes the data directory, and [`Builder::open`] starts the node. The page of the
//! crate has an example and the rules. Every call passes through the ports [`remex_model::Service`] and
//! [`remex_model::Admin`], like a request to the server.

mod batch;
mod browse;
mod builder;
mod changes;
pub(crate) mod deprecated;
mod entry;
mod export;
mod forget;
mod handle;
mod history;
mod lease;
mod lock;
mod members;
mod patch;
mod read;
mod revert;
mod settings;
mod transaction;
mod write;

pub use batch::{Batch, BatchReceipt};
pub use browse::{BrowsePage, BrowsePages};
pub use builder::Builder;
pub use changes::{Change, ChangeSet, ChangeStream};
pub use entry::{Entry, Receipt, json};
pub use handle::{Status, Store};
pub use history::{Differences, History};
pub use lease::KeptLease;
pub use lock::{Lock, LockGuard};
pub use patch::{Patch, PatchReceipt};
pub use read::{Listing, Pages};
pub use transaction::{Applied, Operations, Transaction, TransactionResult};
