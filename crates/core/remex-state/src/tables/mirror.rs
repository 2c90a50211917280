//! The record of a mirror, and the parts of a revision whose last step has not arrived. The rows exist only from cluster
//! version 8 on.

use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Engine, EngineError, RowSink};
use remex_model::mirror::{Gap, Mirror, Mode};
use remex_model::{Error, ErrorCode, Import, ImportedChange, Revision};

use super::maintenance::MaintenanceView;
use super::meta::Meta;
use crate::error::Fatal;
use crate::layers::rows;

/// Maximum size of the parts of one revision. It is part of the log format.
const PARTS_BYTES_MAX: usize = 128 << 20;

/// Size of a change in a part without its key and its value. It is part of the log format.
const CHANGE_BYTES: usize = 128;

#[derive(Debug)]
pub(crate) struct StoredMirror {
    pub(crate) current: Mirror,
    /// Shows the record to readers without a lock on the state.
    view: MaintenanceView,
    parts: Vec<Arc<Import>>,
    parts_bytes: usize,
    /// Number of parts in the engine after the last flush, and how many of them are still current.
    flushed_parts: usize,
    unchanged_parts: usize,
    /// The row for the next flush, if it has changed since the last one.
    unwritten: Option<Vec<u8>>,
}

/// The changes for one flush.
#[derive(Debug)]
pub(super) struct MirrorRows {
    record: Option<Vec<u8>>,
    parts: Vec<(u64, Option<Arc<Import>>)>,
}

impl StoredMirror {
    /// Reads the rows when the store is opened.
    pub(crate) fn read(
        engine: &impl Engine,
        view: MaintenanceView,
        meta: &Meta,
    ) -> Result<Self, Fatal> {
        let mut current = Mirror::default();
        let mut parts = Vec::new();
        for row in rows::scan(engine, rows::MIRROR..=rows::MIRROR) {
            let (key, value) = row?;
            match rows::number(&key) {
                Some(_) => parts.push(Arc::new(decode_part(value)?)),
                None => current = decode(value)?,
            }
        }
        view.set_mirror(&current, meta);
        Ok(Self {
            current,
            view,
            parts_bytes: parts.iter().map(|part| size_of_part(part)).sum(),
            flushed_parts: parts.len(),
            unchanged_parts: parts.len(),
            parts,
            unwritten: None,
        })
    }

    /// Returns the record while the store follows etcd.
    pub(crate) fn active(&self) -> Option<&Mirror> {
        (self.current.mode != Mode::Ended).then_some(&self.current)
    }

    /// Returns the gap that contains a revision.
    pub(crate) fn gap_at(&self, revision: Revision) -> Option<Gap> {
        self.current.gaps_after(revision).first().copied().filter(|gap| gap.last < revision)
    }

    /// Stores the changes that the caller has made to [`Self::current`].
    pub(crate) fn store(&mut self, meta: &mut Meta) {
        self.current.revision = meta.revision;
        let row = self.unwritten.get_or_insert_default();
        self.current.encode(&mut rows::value_encoder(row));
        meta.digest.mirror(row);
        self.view.set_mirror(&self.current, meta);
    }

    pub(crate) fn add_part(&mut self, part: Import) -> Result<(), Error> {
        let bytes = self.parts_bytes + size_of_part(&part);
        if bytes > PARTS_BYTES_MAX {
            let detail = format!(
                "revision {} changes more than {} MiB, which is the limit of a mirror",
                part.revision,
                PARTS_BYTES_MAX >> 20
            );
            return Err(Error::new(ErrorCode::Conflict, detail).hint("start a new mirror"));
        }
        self.parts_bytes = bytes;
        self.parts.push(Arc::new(part));
        Ok(())
    }

    pub(crate) fn changes_of_parts(&self) -> impl Iterator<Item = &ImportedChange> {
        self.parts.iter().flat_map(|part| &part.changes)
    }

    /// Removes all parts, and returns their size.
    pub(crate) fn clear_parts(&mut self) -> usize {
        self.parts.clear();
        self.unchanged_parts = 0;
        std::mem::take(&mut self.parts_bytes)
    }

    pub(super) fn take_unwritten(&mut self) -> MirrorRows {
        let changed = self.unchanged_parts..self.flushed_parts.max(self.parts.len());
        let parts = changed.map(|number| (number as u64, self.parts.get(number).cloned()));
        let parts = parts.collect();
        self.flushed_parts = self.parts.len();
        self.unchanged_parts = self.parts.len();
        MirrorRows { record: self.unwritten.take(), parts }
    }
}

impl MirrorRows {
    pub(super) fn fill(&self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        self.record.iter().try_for_each(|row| sink.put(&[rows::MIRROR], row))?;
        let parts = self.parts.iter();
        let parts =
            parts.map(|(it, part)| (rows::numbered_key(rows::MIRROR, *it), part.as_deref()));
        rows::fill(parts, Import::encode, sink)
    }
}

fn size_of_part(part: &Import) -> usize {
    part.data_bytes() + CHANGE_BYTES * (1 + part.changes.len())
}

/// Checks a row of a snapshot, and returns a revision that the store must have.
pub(crate) fn check_row(key: &[u8], row: Bytes) -> Result<Revision, Fatal> {
    match rows::number(key) {
        Some(_) => decode_part(row).map(|_| Revision(0)),
        None if key.len() == 1 => decode(row).map(|it| it.revision.max(it.position)),
        None => Err(rows::bad_key("mirror")),
    }
}

fn decode(row: Bytes) -> Result<Mirror, Fatal> {
    rows::decode_value("mirror", row, Mirror::decode)
}

fn decode_part(row: Bytes) -> Result<Import, Fatal> {
    rows::decode_value("mirror", row, Import::decode)
}
