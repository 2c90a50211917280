//! What has changed in Kubernetes: the [`log()`] of changes, and the [`diff()`] between two moments.
//!
//! Both read the ordinary history with the caller's permissions, one range of keys at a time. They never read the ranges of
//! leases and events unless these are requested. A change of only the status is found by its values, and then left out.
//!
//! `log` reads the changes, `undone` marks those of an undo, and `rows` filters and folds them with the causes from `fold`.
//!
//! The work for a page is bounded, so a page can be short or empty and still have a successor.

mod diff;
mod facts;
mod filter;
mod fold;
mod log;
pub(crate) mod manager;
mod nodes;
mod reader;
mod rows;
mod undone;

use std::time::Duration;

use remex_model::{Consistency, Key, Revision};

pub use self::diff::{DiffCursor, DiffPage, diff};
pub use self::log::{Folded, LogCursor, LogEntry, LogPage, log};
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
    /// Which changes get a row in the log. A diff uses them only to find the last change.
    pub rows: RowOptions,
}

impl Request {
    fn folds(&self) -> bool {
        self.rows.folds && !self.shows_all
    }
}

/// Which of the changes of the selected objects get a row in the log.
#[derive(Clone, Debug, Default)]
pub struct RowOptions {
    /// Whether the changes of controllers are counted in the row of their cause. [`Request::shows_all`] turns this off.
    pub folds: bool,
    /// Only deletions, and requests for them.
    pub only_deleted: bool,
    /// Only the changes of this manager.
    pub manager: Option<String>,
    /// Only the changes after this revision. The caller knows the earlier rows, so their consequences stay folded.
    pub after: Option<Revision>,
    /// Instead of the rows, the changes that are folded into the row with this revision.
    pub cause: Option<Revision>,
}

impl RowOptions {
    fn wants(&self, entry: &LogEntry) -> bool {
        let is_deletion = entry.change.verb == Verb::Deleted || entry.facts.begins_deletion;
        // Helm writes its records as `Helm`, and all other objects as `helm`.
        let actual = entry.manager.as_deref().unwrap_or_default();
        let has_manager = self.manager.as_ref().is_none_or(|it| it.eq_ignore_ascii_case(actual));
        has_manager && (is_deletion || !self.only_deleted)
    }
}

/// How one object has changed.
#[derive(Clone, Debug)]
pub struct ObjectChange {
    /// The key of the object.
    pub key: Key,
    /// Its kind and name.
    pub id: ObjectId,
    /// What has happened to it.
    pub verb: Verb,
    /// The changed fields.
    pub difference: ObjectDifference,
}

/// What a change does to its object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// The object did not exist before.
    Created,
    /// This includes the request for a deletion.
    Changed,
    /// The key is removed.
    Deleted,
}

impl Verb {
    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Changed => "changed",
            Self::Deleted => "deleted",
        }
    }
}
