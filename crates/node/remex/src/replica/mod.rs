//! Runs the replica of `remex-replica`, which does no I/O itself.
//!
//! [`recovery`] opens the replica, and the [`driver`] thread runs it. Slow jobs go to the [`background`] threads
//! and to [`snapshots`]. Client requests reach the running replica through its [`handle`].

pub(crate) mod background;
mod cleaner;
pub(crate) mod committed;
pub(crate) mod compactor;
pub(crate) mod driver;
mod first_start;
pub(crate) mod forward_timeout;
pub(crate) mod handle;
mod history_trimmer;
pub(crate) mod indexer;
mod overlay;
pub(crate) mod rebuild;
pub(crate) mod recovery;
pub(crate) mod short_reads;
pub(crate) mod snapshots;
