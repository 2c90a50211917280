//! The service `KV`: reads, writes, transactions and compaction.

mod compact;
mod execute;
mod range;
mod range_response;
mod range_stream;
mod txn;
mod write;

pub(crate) use compact::compact;
pub(crate) use range::range;
pub(crate) use range_stream::range_stream;
pub(crate) use txn::txn;
pub(crate) use write::{delete_range, put};
