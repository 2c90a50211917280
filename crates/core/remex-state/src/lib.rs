//! Internal to Remex: the replicated state machine, a key/value store with history.
//!
//! All nodes apply the same committed entries in the same order ([`State::apply`]), and get the
//! same state. So this crate must not use clocks, random numbers, threads, files or sockets
//! (`clippy.toml`). Batches contain the time.
//!
//! # Modules
//!
//! Each module imports only those below it:
//!
//! | module | content |
//! |---|---|
//! | `salvage` | makes a usable state from damaged data, and lists the [`Losses`] |
//! | `apply` | executes log entries, and measures the [`work`] of an operation |
//! | `read`, `flush`, [`snapshot`] | read keys, ranges and changes; write the state to the engine or to a file |
//! | `state` | [`State`], which holds the tables and the layers |
//! | `tables` | one type for each table, such as leases or settings, with its rows and rules |
//! | `layers` | the stored record of a key, the write buffers, the caches and the engine |
//!
//! # Layers
//!
//! Changes go to a write buffer in memory. From time to time, this buffer is frozen, written to the
//! engine as one atomic run, and removed from memory ([`State::freeze`], [`FrozenBuffer::write`],
//! [`State::finish_flush`]). The run includes the applied index. A read searches the active buffer,
//! then the frozen buffer, then the engine. After a crash, the node applies the log again from the
//! index in the engine.
//!
//! # Membership
//!
//! The membership is part of the state. [`State::apply_membership`] changes it. The state of a new
//! cluster starts at index 1 with its first members. A node that joins later installs a
//! [`snapshot`] of another node. A backup is a snapshot too.
//!
//! # Revisions
//!
//! The rules are those of etcd. Each command that changes a key creates a revision. A key has a
//! create revision, a mod revision and a version. Old revisions stay readable until retention
//! removes them. A store that was restored from a snapshot has a gap in its revisions
//! ([`State::skip_revisions`]). [`history()`] lists the changes of a range with their times and users, and an admin can
//! erase the earlier values of a key.
//!
//! # Invariants
//!
//! - After the same entry, [`State::hash`] is equal on all nodes, independent of flushes and
//!   restarts.
//! - This crate does not check the limits of requests. Each node must apply what another node has
//!   accepted.
//! - A refusal is an outcome, and is the same on all nodes. An error ([`Fatal`]) concerns only this
//!   node. It must stop, or replace its state if [`Fatal::is_damage`] is true.
//! - Memory is limited by the buffers ([`Options::buffer_bytes_max`]), the record cache
//!   ([`Options::recent_bytes_max`]) and the stored idempotency keys. All changes of one command are in
//!   memory at once, so the [`work`] of a command has a limit too. The index of counts grows with the number of keys.

mod apply;
mod error;
mod flush;
mod layers;
mod options;
mod read;
mod salvage;
pub mod snapshot;
mod state;
mod tables;
mod turnover;

pub use apply::{
    AppliedEntry, AppliedMembership, FirstTables, OperationCounts, REVIVED_LEASE_MS, Rewound,
    UpdateAttempt, work,
};
pub use error::{Fatal, ReadError};
pub use flush::{FlushedBuffer, FrozenBuffer};
pub use layers::rows::{FIRST_EXPIRING_ROW, HISTORY_ROWS};
pub use options::{Options, Retention, SpaceOptions};
pub use read::{
    Change, ChangePage, ChangedKeys, RangeScan, extend_count_index, history, list, list_short,
    revision_at,
};
pub use salvage::{Losses, Salvage};
pub use state::State;
pub use tables::backups::BackupsView;
pub use tables::count_index::CountIndexLoad;
pub use tables::deletes::QueuedDelete;
pub use tables::forgotten::ForgottenView;
pub use tables::leases::LeaseTime;
pub use tables::maintenance::MaintenanceView;
pub use tables::short_history::{HistoryLimit, ShortHistory};
pub use turnover::Turnover;
