//! What has changed in Kubernetes: the [`log()`] of changes, and the [`diff()`] between two moments.
//!
//! Both read the ordinary history with the caller's permissions, one range of keys at a time. They never read the ranges of
//! leases and events unless these are requested. A change of only the status is found by its values, and then left out.
//!
//! The work for a page is bounded, so a page can be short or empty and still have a successor.

mod diff;
mod filter;
mod log;
mod manager;
mod nodes;
mod reader;

use std::time::Duration;

use remex_model::{Consistency, Key};

pub use self::diff::{DiffCursor, DiffPage, diff};
pub use self::log::{LogCursor, LogEntry, LogPage, log};
use crate::{ObjectDifference, ObjectId, Selector};

/// A page ends after differences of this size.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// After this time, a search ends as soon as it has made some progress.
const SEARCH_TIME: Duration = Duration::from_millis(500);

/// Which changes to read.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The objects.
    pub selector: Selector,
    /// Whether to include heartbeats, events, `status` and `managedFields`.
    pub shows_all: bool,
    /// Whether to show the values of Secrets.
    pub shows_secrets: bool,
    /// Maximum number of changes in a page. 0 has the same effect as 1.
    pub limit: usize,
    /// Consistency of the read.
    pub consistency: Consistency,
}

/// How one object has changed.
#[derive(Clone, Debug)]
pub struct ObjectChange {
    /// The key of the object.
    pub key: Key,
    /// Its kind and name.
    pub id: ObjectId,
    /// `created`, `changed` or `deleted`.
    pub verb: &'static str,
    /// The changed fields.
    pub difference: ObjectDifference,
}
