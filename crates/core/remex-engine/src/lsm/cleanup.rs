//! Frees the space that regular compaction leaves, because only new sorted runs make it due.
//!
//! A cleanup measures what is unneeded, and writes nothing unless that is worth it. It stores no progress, so the next one
//! finds whatever a restart has interrupted.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::sync::{Arc, PoisonError};

use super::hooks::is_unneeded;
use super::key_index::IndexedTable;
use super::library::{self, Block, TableId};
use super::reclaim::ABOVE;
use super::values::Thoroughness;
use super::view::View;
use super::{LsmEngine, SWEPT_TABLES_MAX};
use crate::{DropFilter, Engine, EngineError};

/// Less than this fraction of a table (1/128) is not worth a merge.
const FREED_TABLE_PART: u64 = 128;

/// A cleanup reads the tables, so it must have a chance to free this fraction of their size (1/32).
const FREED_STORE_PART: u64 = 32;

/// Data with the size of this many tables is rewritten in one step. Its copy fits into the reserve of the disk.
const REWRITTEN_TABLES_MAX: u64 = 8;

/// So many blocks of each table are examined, because each replaced row costs a read of its successor.
const SAMPLED_BLOCKS: u64 = 256;

/// The file with the number of the last [`LsmEngine::erase`].
const ERASED_FILE: &str = "erased";

/// The progress of a cleanup: see [`LsmEngine::clean_up`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Cleanup(Stage);

#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    Planning,
    Sweeping,
    /// The tables before this one must reach the lowest level. Later ones need not, or light writes could prevent the end.
    Merging {
        first_later: TableId,
    },
}

impl LsmEngine {
    /// Returns how many bytes must have become unneeded to justify a cleanup.
    pub fn cleanup_bytes_min(&self) -> u64 {
        let share = self.views.current().table_bytes() / FREED_STORE_PART;
        share.max(self.options.table_bytes / FREED_TABLE_PART)
    }

    /// Runs one step of a cleanup, and returns the rest. `available_bytes` is the disk space that a large copy may take.
    ///
    /// # Errors
    /// See [`Engine::maintain`].
    pub fn clean_up(
        &self,
        cleanup: Cleanup,
        available_bytes: u64,
    ) -> Result<Option<Cleanup>, EngineError> {
        let _compacting = self.compacting.lock().unwrap_or_else(PoisonError::into_inner);
        let next = match cleanup.0 {
            // The sweep comes before the merges. It frees space for their copies, and its plan measures the unneeded
            // part of the packs.
            Stage::Planning => {
                self.plan_sweep(Thoroughness::Cleanup)?;
                Some(Stage::Sweeping)
            }
            Stage::Sweeping => {
                match self.continue_sweep(SWEPT_TABLES_MAX * self.options.table_bytes)? {
                    true => Some(Stage::Sweeping),
                    false => self.start_merging()?,
                }
            }
            Stage::Merging { first_later } => {
                self.continue_merging(first_later, available_bytes)?
            }
        };
        Ok(next.map(Cleanup))
    }

    fn start_merging(&self) -> Result<Option<Stage>, EngineError> {
        let rewritten_bytes_max = REWRITTEN_TABLES_MAX * self.options.table_bytes;
        // Only the packs of the sorted run in which the history ends are partly needed. That matters only in a small store.
        let disk_bytes = self.disk_bytes();
        if disk_bytes <= rewritten_bytes_max
            && self.is_worth_freeing(self.sweeper.unneeded_packed_bytes(), disk_bytes)
        {
            self.rewrite_store()?;
            return Ok(None);
        }
        let table_bytes = self.views.current().table_bytes();
        if !self.is_worth_freeing(self.estimate_unneeded_rows()?, table_bytes) {
            return Ok(None);
        }
        if table_bytes <= rewritten_bytes_max {
            self.rewrite_tables()?;
            return Ok(None);
        }
        // A merge visits only tables that newer rows overlap, so each table with expired rows gets a tombstone first.
        self.mark_tables(&[])?;
        Ok(Some(Stage::Merging { first_later: self.tree.next_table_id() }))
    }

    fn continue_merging(
        &self,
        first_later: TableId,
        available_bytes: u64,
    ) -> Result<Option<Stage>, EngineError> {
        self.pack_levels()?;
        if !self.is_filled(ABOVE) {
            if self.tree.level(0).iter().all(|table| table.id() >= first_later) {
                return Ok(None);
            }
        } else if self.needs_long_split() && self.views.current().table_bytes() <= available_bytes {
            // This takes longer than the split, but flushes need not wait for it.
            self.rewrite_tables()?;
            return Ok(None);
        }
        let has_merged = self.reclaim_step()?;
        Ok(has_merged.then_some(Stage::Merging { first_later }))
    }

    fn is_worth_freeing(&self, unneeded_bytes: u64, all_bytes: u64) -> bool {
        unneeded_bytes >= self.cleanup_bytes_min()
            && Thoroughness::Cleanup.is_sparse(unneeded_bytes, all_bytes)
    }

    /// Returns about how many bytes a merge of all tables would free.
    fn estimate_unneeded_rows(&self) -> Result<u64, EngineError> {
        let view = self.views.current();
        let filter = self.hooks.drop_filter();
        let mut bytes = 0;
        for table in view.tables() {
            let sample = Sample { view: &view, table, filter: filter.as_deref() };
            bytes += sample.unneeded_bytes().map_err(|error| self.locate_damage(error))?;
        }
        Ok(bytes)
    }

    /// Like [`Engine::compact`], and then stores `number`, so that the caller knows after a restart that the work is done.
    ///
    /// # Errors
    /// See [`Engine::maintain`].
    pub fn erase(&self, number: u64) -> Result<(), EngineError> {
        self.compact()?;
        // The number is stored last, so that a restart repeats an interrupted rewrite.
        self.mark_erased(number)
    }

    /// Stores `number` as [`Self::erase`] does, for an engine that needs no rewrite.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn mark_erased(&self, number: u64) -> Result<(), EngineError> {
        // The file needs no sync, because its loss only repeats the work.
        let path = self.hooks.directory.join(ERASED_FILE);
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
        Ok(file.write_all(&number.to_le_bytes())?)
    }

    /// Returns the number of the last [`Self::erase`], unless there was none or it cannot be read.
    pub fn last_erasure(&self) -> Option<u64> {
        let stored = fs::read(self.hooks.directory.join(ERASED_FILE)).ok()?;
        Some(u64::from_le_bytes(stored.try_into().ok()?))
    }
}

/// Examines some blocks of a table for rows that are deleted, replaced or expired.
struct Sample<'a> {
    view: &'a View,
    table: &'a Arc<IndexedTable>,
    filter: Option<&'a DropFilter>,
}

impl Sample<'_> {
    fn unneeded_bytes(&self) -> library::Result<u64> {
        let distance_bytes = self.table.table.file_bytes() / SAMPLED_BLOCKS;
        let mut unneeded_bytes = 0;
        // A sampled block stands for the bytes since the previous one, so no large block is skipped.
        let mut passed_bytes = 0;
        for block in self.table.table.read_blocks(&self.view.indexing.pacer)? {
            let block = block?;
            passed_bytes += block.stored_bytes();
            if passed_bytes >= distance_bytes {
                unneeded_bytes += passed_bytes * self.unneeded_percent(&block)? / 100;
                passed_bytes = 0;
            }
        }
        Ok(unneeded_bytes)
    }

    fn unneeded_percent(&self, block: &Block) -> library::Result<u64> {
        let mut key = Vec::new();
        let mut all_bytes = 0;
        let mut unneeded_bytes = 0;
        for row in block.rows() {
            row.write_key(block.data(), &mut key);
            let value = block.value(&row);
            let bytes = (key.len() + value.unwrap_or_default().len()) as u64;
            all_bytes += bytes;
            if !self.is_needed(&key, value)? {
                unneeded_bytes += bytes;
            }
        }
        Ok(unneeded_bytes * 100 / all_bytes.max(1))
    }

    /// A tombstone has no value.
    fn is_needed(&self, key: &[u8], value: Option<&[u8]>) -> library::Result<bool> {
        let Some(value) = value else { return Ok(false) };
        if self.filter.is_some_and(|filter| is_unneeded(filter, key, value)) {
            return Ok(false);
        }
        Ok(!self.view.is_replaced(key, self.table)?)
    }
}
