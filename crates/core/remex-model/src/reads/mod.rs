//! The reads that no command can contain: history, scans and watches.

pub(crate) mod history;
pub(crate) mod scan;
pub(crate) mod watch;
