//! Internal to Remex: the ordered key/value store for the state machine.
//!
//! All changes are written as *sorted runs*, which are atomic and durable ([`Engine::ingest`]). The
//! engine needs no journal, because the replicated log has the same role. Compaction removes rows
//! that the [`DropFilter`] marks as unneeded. Large values can be stored apart from their keys, so
//! that compaction does not rewrite them ([`RowSink::put_large`]).
//!
//! [`LsmEngine`] stores data on disk. [`MemoryEngine`] has the same interface and is used by tests
//! and the simulator. `docs/explanation/storage.md` follows one put through the log and the engine.
//!
//! Invariants:
//!
//! - A run survives every crash after it was ingested. A failed run leaves no files.
//! - A scan returns the rows that existed when it began. It skips long sequences of deleted keys
//!   ([`Gaps`]).
//! - Reads and sizes never wait for a sync, and never delete a file.
//! - Damaged files lead to [`EngineError::Corrupt`], never to wrong or missing rows.
//!   [`Engine::scrub`] searches for damage.
//! - An operation that fails on a full disk can be retried.
//!
//! This is the only crate that uses the storage library. It does not lock its directory, because
//! the node locks the whole data directory.

mod engine;
mod error;
mod gaps;
mod lazy_value;
mod lsm;
mod memory;
mod pacing;

pub use engine::{Direction, DropFilter, Engine, Row, RowSink, Rows, Scrub};
pub use error::EngineError;
pub use gaps::{Gaps, SEEK_COST, range_through, row_cost};
pub use lazy_value::{HeadLength, LazyRow, LazyRows, LazyValue, UnreadValue, ValueHead};
pub use lsm::{Cleanup, Hole, LsmEngine, LsmOptions, Pace, Unreadable};
pub use memory::MemoryEngine;
pub use pacing::{PacedFile, PacedReader, Pacer};
