//! Imports keys from an export, from a directory, or from the exports of Consul and etcd.
//!
//! 1. A [`Source`] reads and sorts the whole input.
//! 2. A [`Plan`] has the [`Target`] check all keys in batches, and keeps those that differ from the store.
//! 3. The plan writes these keys in as few batches as the limits allow. Each [`Batch`] is one revision.
//!
//! Invariants:
//! - Nothing is written until the whole input has passed all checks.
//! - A batch that is refused revokes the leases that it has granted.
//! - No lock is taken, changed or released.
//! - Memory does not depend on the number of keys, because temporary files take the rest.
//! - A key that has its value already is not written, so an interrupted import can be repeated.
//!
//! Revisions, versions and times of keys are not imported.

mod batch;
pub(crate) mod entry;
mod file_value;
pub(crate) mod files;
mod foreign;
mod grants;
mod lines;
mod plan;
mod source;
pub(crate) mod spool;
mod target;
#[cfg(test)]
mod tests;
mod utf8;
mod value;

pub use batch::{BODY_BYTES_MAX, Batch, BatchLimits, BatchReport, ImportCounts};
pub use entry::Entry;
pub use plan::{ImportSummary, Plan, read_batch};
pub use source::{ImportFormat, ImportOptions, Source};
pub use target::{Phase, Target};
pub use value::value_of_fields;
