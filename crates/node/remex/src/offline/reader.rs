//! Reads keys and their history from a snapshot, without a node.

use std::path::Path;
use std::sync::Arc;

use remex_engine::LsmEngine;
use remex_model::{Error, ErrorCode, KeyRange, List, ListResponse, Revision};
use remex_state::snapshot::SnapshotError;
use remex_state::{Options, ReadError, State, revision_at};

use crate::disk::replica_storage::{import_engine, open_snapshot};

/// The state in a snapshot.
#[derive(Debug)]
pub struct SnapshotReader(State<LsmEngine>);

impl SnapshotReader {
    /// Unpacks a snapshot into an empty temporary directory.
    ///
    /// # Errors
    /// Returns an error if the snapshot is damaged, or if the directory has no space for it.
    pub fn open(snapshot: &Path, temporary: &Path) -> Result<Self, SnapshotError> {
        super::verify_hash(snapshot)?;
        let engine = import_engine(temporary, open_snapshot(snapshot)?, None)?;
        Ok(Self(State::open(Arc::new(engine), Options::default(), None)?))
    }

    /// Returns the last revision, and the last time in milliseconds since 1970.
    pub fn end(&self) -> (Revision, u64) {
        (self.0.revision(), self.0.time_ms())
    }

    /// Returns the newest revision that was written at or before a time.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`] if the history of the range begins later.
    pub fn revision_at(&self, range: &KeyRange, time_ms: u64) -> Result<Revision, Error> {
        let found =
            revision_at(|| &self.0, range, time_ms).map_err(|fatal| unreadable(fatal.into()))?;
        found.map_err(|end| {
            unreadable(ReadError::Compacted { oldest: end.revision, end: end.into() })
        })
    }

    /// Reads a page of keys.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`] if the snapshot does not have the revision.
    pub fn list(&self, list: &List) -> Result<ListResponse, Error> {
        self.0.list(list).map_err(unreadable)
    }
}

fn unreadable(error: ReadError) -> Error {
    let code =
        if let ReadError::Fatal(_) = error { ErrorCode::Internal } else { ErrorCode::Compacted };
    Error::new(code, format!("cannot read the backup: {error}"))
        .hint("choose another moment or backup; to list them: remex backup ls")
}
