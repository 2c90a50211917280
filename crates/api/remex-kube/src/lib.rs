//! Internal to Remex: all knowledge of Kubernetes, so that the store itself stays neutral.
//!
//! - [`Registry`] and [`Selector`] translate between the names of `kubectl` and keys.
//! - [`Object`] decodes a value, [`to_yaml`] prints it, and [`ObjectDifference`] compares two of them.
//! - [`changes`] reads the log and the differences, and [`EXPENDABLE_KEYS`] keeps busy resources from displacing them.
//! - [`undo`] gives objects their earlier state.
//!
//! Invariants:
//! - Decoding belongs to reads. It never runs while a log entry is applied, and never changes stored bytes.
//! - The only way to the store is a [`Call`](remex_ops::Call), so the permissions of the caller apply.
//! - The values of Secrets are masked unless a [`View`] asks for them.

pub mod changes;
mod difference;
#[doc(hidden)]
pub mod fuzzing;
mod history;
mod journal;
mod names;
mod object;
pub mod read;
mod retention;
mod role;
pub mod undo;
mod yaml;

pub use difference::{FieldChange, ObjectDifference};
pub use names::{Labels, ObjectId, Part, Registry, Release, Resource, Selection, Selector};
pub use object::{Object, State, View};
pub use retention::{EXPENDABLE_KEYS, LongestHistory, Noted};
pub use yaml::to_yaml;
