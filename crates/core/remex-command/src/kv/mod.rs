//! The data of the store: keys, values and leases, and the reads that return them.

pub(crate) mod key;
pub(crate) mod lease;
pub(crate) mod read;
pub(crate) mod value;
