//! The service `KV`: reads, writes, transactions and compaction.

mod compact;
mod execute;
mod range;
mod range_response;
mod txn;
mod write;

pub(crate) use compact::compact;
pub(crate) use range::range;
pub(crate) use txn::txn;
pub(crate) use write::{delete_range, put};
