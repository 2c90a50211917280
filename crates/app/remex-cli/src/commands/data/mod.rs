//! Commands for keys, leases and locks.

mod browsing;
pub(super) mod copy;
pub(super) mod del;
pub(super) mod edit;
pub(super) mod elect;
pub(super) mod export;
mod follow;
pub(super) mod get;
pub(super) mod incr;
mod known_keys;
pub(super) mod lease;
pub(super) mod lock;
pub(super) mod ls;
pub(super) mod patch;
pub(super) mod put;
pub(super) mod run;
pub(super) mod search;
pub(super) mod touch;
pub(super) mod tree;
pub(super) mod txn;
mod type_change;
pub(super) mod watch;
