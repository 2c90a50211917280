//! The data of the store: keys, values and leases, and the reads and watches that return them.

pub(crate) mod history;
pub(crate) mod key;
pub(crate) mod lease;
pub(crate) mod read;
pub(crate) mod scan;
pub(crate) mod value;
pub(crate) mod watch;
