//! A store that repeats the revisions of a running etcd ([guide](../../../../../docs/how-to/import-from-etcd.md)).
//!
//! [`Mirror`] is the replicated record of how far the store has come, and [`MirrorWrite`] is the only command that advances it.
//! The importer keeps nothing of its own, so any importer can continue after any failure.
//!
//! Invariants:
//! - Each readable revision has the keys that etcd had at the same revision. During a copy, the newest one is incomplete.
//! - Only the importer with the last [`Claim`] can write.

mod record;
mod write;

pub use record::{Gap, Health, Mirror, Mode};
pub use write::{Claim, MirrorChange, MirrorWrite, Report, StepKind};
