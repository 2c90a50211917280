//! Commands for keys, leases and locks.

pub(super) mod del;
pub(super) mod elect;
pub(super) mod get;
mod known_keys;
pub(super) mod lease;
pub(super) mod lock;
pub(super) mod ls;
pub(super) mod put;
pub(super) mod touch;
pub(super) mod txn;
pub(super) mod watch;
