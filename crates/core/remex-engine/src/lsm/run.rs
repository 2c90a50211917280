//! Writes one sorted run, with its tables and its value files.

use std::io;
use std::sync::{Arc, PoisonError};
use std::time::Instant;

use super::LsmEngine;
use super::failed_writes::is_list_unchanged;
use super::library::{AnyIngestion, UserKey, convert_error};
use super::tombstones::GapChanges;
use super::values::{Appender, Content, Reference};
use super::view::{View, Views};
use super::view_gaps::ViewGaps;
use super::writeback::Writeback;
use crate::engine::{END, assert_key};
use crate::{EngineError, RowSink};

/// The first cold values of a run stay in its table, up to this fraction of a table (1/256). So a quiet store gets no tiny files.
const UNPACKED_PART: u64 = 256;

/// Consecutive cold rows, whose values will share one frame. So they compress as well as in a block of a table.
#[derive(Default)]
struct Pack {
    /// Each key with the length of its value.
    keys: Vec<(UserKey, u32)>,
    values: Vec<u8>,
}

pub(super) struct Run<'a> {
    ingestion: AnyIngestion<'a>,
    gap_changes: GapChanges,
    writeback: Writeback,
    views: &'a Views,
    pub(super) values: Appender<'a>,
    large_bytes_min: usize,
    pack: Pack,
    unpacked_bytes_left: u64,
    appended_bytes: u64,
    shared_bytes: u64,
}

impl LsmEngine {
    /// Returns the first view with the run.
    pub(super) fn write_run(
        &self,
        fill: impl FnOnce(&mut Run<'_>) -> Result<(), EngineError>,
    ) -> Result<Arc<View>, EngineError> {
        let _ingesting = self.ingesting.lock().unwrap_or_else(PoisonError::into_inner);
        self.failed_writes.write(&self.tree, || {
            // The run changes a copy of the list, so a failure leaves the current list as it is.
            let files = (*self.views.current().values).clone();
            let mut run = Run {
                writeback: Writeback::new(
                    &self.hooks.directory,
                    self.tree.next_table_id(),
                    &self.hooks.pacer,
                ),
                ingestion: self.tree.ingestion().map_err(convert_error)?,
                gap_changes: GapChanges::new(&self.views.current()),
                views: &self.views,
                values: Appender::new(&self.folder, files, self.options.table_bytes),
                large_bytes_min: self.options.large_bytes_min,
                pack: Pack::default(),
                unpacked_bytes_left: self.options.table_bytes / UNPACKED_PART,
                appended_bytes: 0,
                shared_bytes: 0,
            };
            fill(&mut run)?;
            self.commit(run)
        })
    }

    /// Makes a run durable, and then visible. `docs/explanation/storage.md` lists what a crash leaves after each step.
    fn commit(&self, mut run: Run<'_>) -> Result<Arc<View>, EngineError> {
        // The last pack may still add a frame to the open value file.
        run.end_pack()?;
        // The value files are synced first, so that no durable row ever refers to a missing value.
        let files = run.values.finish()?;
        // Every sorted run ends with this row, which reads never return. The storage library
        // merges a table down only if the next level has tables before and after it. Without
        // this row, the last table of each level would never be merged.
        run.ingestion.write(END, files.encode()).map_err(convert_error)?;
        // The lock is taken before the tree changes. Otherwise a merge could publish the new tables with the old gaps
        // and the old list of value files.
        let mut publisher = self.views.publisher();
        let (before, begun) = (self.views.current(), Instant::now());
        // From here on, the list on disk may name the new files, even if `finish` fails or panics.
        files.keep();
        if let Err(error) = run.ingestion.finish() {
            // In doubt the files stay, because the next start deletes unlisted files but cannot restore listed ones.
            if is_list_unchanged(&self.tree).unwrap_or(false) {
                files.delete_except(&before.values);
            }
            return Err(convert_error(error));
        }
        // The files that a sweep has replaced may go only now, when no crash can bring back the old list.
        before.values.delete_except(&files);
        if let Some(observer) = self.commit_observer.get() {
            observer(begun.elapsed());
        }
        let view = before.next(&self.tree, ViewGaps::default(), Arc::new(files));
        // The gaps are added before reads get the view, so that no client has to scan the tombstones again.
        run.gap_changes.apply(&before, &view);
        // While this reference exists, `publish` cannot release the old view and its files.
        drop(before);
        publisher.publish(Arc::clone(&view));
        Ok(view)
    }
}

impl Run<'_> {
    /// Returns the size of the frames that the run has changed. An overwrite appends one value and shares another.
    pub(super) fn changed_bytes(&self) -> u64 {
        self.appended_bytes.max(self.shared_bytes)
    }

    fn write(&mut self, key: &[u8], row: &[u8]) -> Result<(), EngineError> {
        // Keys must ascend, and the rows that wait in the pack have lower keys.
        self.end_pack()?;
        assert_key(key);
        self.writeback.add(key.len() + row.len())?;
        self.gap_changes.put(key);
        self.ingestion.write(key, row).map_err(convert_error)
    }

    fn write_reference(&mut self, key: &[u8], reference: Reference) -> Result<(), EngineError> {
        self.values.add_key(key);
        self.write(key, &reference.encode())
    }

    /// Writes the rows of the pack. If they are few, they keep their values.
    fn end_pack(&mut self) -> Result<(), EngineError> {
        if self.pack.keys.is_empty() {
            return Ok(());
        }
        // The writes below call this function again, and must find the pack empty.
        let mut pack = std::mem::take(&mut self.pack);
        let gets_frame = pack.values.len() >= self.large_bytes_min / 2;
        let span = gets_frame.then(|| self.values.append(&pack.values)).transpose()?;
        self.appended_bytes += span.map_or(0, |span| u64::from(span.bytes));
        let mut start = 0;
        for (key, bytes) in pack.keys.drain(..) {
            let content = Content::Part { start, bytes };
            match span {
                Some(span) => self.write_reference(&key, Reference { span, content })?,
                None => self.write(&key, &pack.values[start as usize..][..bytes as usize])?,
            }
            start += bytes;
        }
        pack.values.clear();
        self.pack = pack;
        Ok(())
    }
}

impl RowSink for Run<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        match Reference::decode(value) {
            // In a table, reads would take this value for a reference.
            Some(_) => self.put_large(key, value, 0),
            None => self.write(key, value),
        }
    }

    fn put_cold(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        self.unpacked_bytes_left = self.unpacked_bytes_left.saturating_sub(value.len() as u64);
        // A tiny value stays in the table, where it costs little more than a reference.
        if self.unpacked_bytes_left > 0
            || value.len() < self.large_bytes_min / 16
            || Reference::decode(value).is_some()
        {
            return self.put(key, value);
        }
        self.pack.keys.push((key.into(), u32::try_from(value.len()).map_err(io::Error::other)?));
        self.pack.values.extend_from_slice(value);
        // Reading one value decodes its whole pack, so by default a pack ends at the size of a block of a table.
        if self.pack.values.len() >= 2 * self.large_bytes_min { self.end_pack() } else { Ok(()) }
    }

    fn is_large(&self, value_bytes: usize) -> bool {
        value_bytes >= self.large_bytes_min
    }

    fn put_large(&mut self, key: &[u8], value: &[u8], tag: u64) -> Result<(), EngineError> {
        let span = self.values.append(value)?;
        self.appended_bytes += u64::from(span.bytes);
        self.write_reference(key, Reference { span, content: Content::Whole { tag } })
    }

    fn share(&mut self, key: &[u8], source: &[u8], tag: u64) -> Result<bool, EngineError> {
        let reference = self.views.current().reference(source)?;
        let Some(reference) = reference.filter(|it| it.content == Content::Whole { tag }) else {
            return Ok(false);
        };
        self.shared_bytes += u64::from(reference.span.bytes);
        self.write_reference(key, reference).map(|()| true)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), EngineError> {
        self.end_pack()?;
        assert_key(key);
        self.gap_changes.delete(key);
        self.ingestion.write_tombstone(key).map_err(convert_error)
    }
}
