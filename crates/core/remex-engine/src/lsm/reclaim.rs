//! Frees disk space while the disk is almost full.
//!
//! The space of a deleted row becomes free when compaction merges the deletion with the table that
//! contains the row. Regular compaction does this only after a level has grown, and one step may
//! rewrite a large part of the store. Both may be impossible on a full disk.
//!
//! This module moves all newer tables to the level above the lowest one ([`ABOVE`]). It splits
//! tables that overlap many tables of the lowest level. Each merge then writes only a few tables
//! before it frees the old ones.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};

use lsm_tree::compaction::{Fifo, Leveled, MoveDown, PullDown};
use lsm_tree::table::Writer;
use lsm_tree::{AbstractTree, CompressionType, InternalValue, KeyRange, Table, UserKey};

use super::damage::convert_error;
use super::hooks::is_unneeded;
use super::values::Thoroughness;
use super::{LsmEngine, NEWEST, RESTART_INTERVAL, Strategy};
use crate::{EngineError, RowSink};

/// The lowest level of the store, the level above it, and a spare level that is used only while
/// tables are split.
const LOWEST: u8 = 6;
pub(super) const ABOVE: u8 = LOWEST - 1;
const SPARE: u8 = ABOVE - 1;

/// A table is split if it overlaps more data than [`WIDE_TABLES`] tables of the usual size. Each
/// part then overlaps at most the data of [`SPLIT_TABLES`] tables.
const SPLIT_TABLES: u64 = 4;
const WIDE_TABLES: u64 = 12;

/// The split of more tables than this delays flushes too long, unless the disk is almost full.
const LONG_SPLIT_TABLES: u64 = 8;

impl LsmEngine {
    /// Makes [`crate::Engine::reclaim`] rewrite each table with a row from `start` on that the drop filter accepts. Compaction
    /// visits only tables that newer rows overlap, so this function deletes one such row of each table. It also plans a
    /// sweep of the value files.
    ///
    /// # Errors
    /// See [`crate::Engine::maintain`].
    pub fn mark_unneeded(&self, start: &[u8]) -> Result<(), EngineError> {
        let _compacting = self.compacting.lock().unwrap_or_else(PoisonError::into_inner);
        self.plan_sweep(Thoroughness::Tight)?;
        self.mark_tables(start)
    }

    /// The part of [`Self::mark_unneeded`] for the tables. The caller holds the lock `compacting`.
    pub(super) fn mark_tables(&self, start: &[u8]) -> Result<(), EngineError> {
        let Some(filter) = self.hooks.drop_filter() else { return Ok(()) };
        let tables = (0..=LOWEST).flat_map(|level| self.tables(level));
        let mut keys = BTreeSet::new();
        for table in tables.filter(|table| &table.metadata.key_range.max()[..] >= start) {
            for row in table.range(UserKey::from(start)..) {
                let row = row.map_err(|error| self.locate_damage(error))?;
                let key = &row.key.user_key[..];
                if !row.is_tombstone() && is_unneeded(&*filter, key, &row.value) {
                    keys.insert(key.to_vec());
                    break;
                }
            }
        }
        if keys.is_empty() {
            return Ok(());
        }
        self.make_room_for_run()?;
        self.write_run(|run| keys.iter().try_for_each(|key| run.delete(key))).map(drop)
    }

    /// Frees some disk space by compacting a part of the store. Returns whether the store has
    /// changed.
    pub(super) fn reclaim_step(&self) -> Result<bool, EngineError> {
        self.pack_levels()?;
        match (self.is_filled(ABOVE), self.is_filled(0)) {
            (true, _) => self.merge_above(),
            (false, true) => self.compact_with(self.merge_all()),
            (false, false) => Ok(false),
        }
    }

    /// Moves levels down until no empty level is below a filled one, as the storage library
    /// requires. Writes no rows.
    pub(super) fn pack_levels(&self) -> Result<(), EngineError> {
        for level in (2..=LOWEST).rev().filter(|level| !self.is_filled(*level)) {
            let Some(above) = (1..level).rev().find(|above| self.is_filled(*above)) else { break };
            self.compact_with(Arc::new(MoveDown(above, level)))?;
        }
        Ok(())
    }

    /// Returns whether the next [`Self::reclaim_step`] splits many tables, for which sorted runs must wait.
    pub(super) fn needs_long_split(&self) -> bool {
        if self.views.current().upper_bytes() <= LONG_SPLIT_TABLES * self.options.table_bytes {
            return false;
        }
        let lowest = self.tables(LOWEST);
        !self.tables(ABOVE).iter().any(|table| is_narrow(table, &lowest, self.options.table_bytes))
    }

    /// Merges a part of the level above the lowest one into the lowest level.
    fn merge_above(&self) -> Result<bool, EngineError> {
        let (above, lowest) = (self.tables(ABOVE), self.tables(LOWEST));
        let is_narrow = |table: &Table| is_narrow(table, &lowest, self.options.table_bytes);
        if above.iter().any(is_narrow) && self.compact_with(self.merge_all())? {
            return Ok(true);
        }
        if above.iter().all(is_narrow) {
            return Ok(false);
        }
        // While large tables are split into smaller ones, no sorted run may be written. The smaller
        // tables would replace its newer rows.
        let _ingesting = self.ingesting.lock().unwrap_or_else(PoisonError::into_inner);
        while let Some(level) = (0..ABOVE).rev().find(|level| self.is_filled(*level)) {
            self.compact_with(Arc::new(PullDown(level, ABOVE)))?;
        }
        self.split_above(&key_ranges(&lowest, SPLIT_TABLES * self.options.table_bytes))?;
        Ok(true)
    }

    /// Splits the tables of the level above the lowest one. The storage library can only drop a
    /// whole level, so both versions of the tables exist for some time. A crash during this time
    /// costs only disk space.
    fn split_above(&self, ranges: &[KeyRange]) -> Result<(), EngineError> {
        self.rewrite(|| {
            let mut tables = Vec::new();
            for table in self.tables(ABOVE) {
                let mut rows = table.scan().map_err(convert_error)?.peekable();
                while let Some(row) = rows.next() {
                    let row = row.map_err(|error| self.locate_damage(error))?;
                    let range = range_of(ranges, &row.key.user_key);
                    let is_in_range = |row: &lsm_tree::Result<InternalValue>| {
                        row.as_ref().is_ok_and(|row| range_of(ranges, &row.key.user_key) == range)
                    };
                    let rest = std::iter::from_fn(|| rows.next_if(is_in_range)?.ok());
                    tables.push(self.write_table(std::iter::once(row).chain(rest))?);
                }
            }
            self.tree.register_tables(&tables, None, None, &[], NEWEST).map_err(convert_error)
        })?;
        self.compact_with(Arc::new(MoveDown(0, SPARE)))?;
        self.compact_with(Arc::new(MoveDown(ABOVE, 0)))?;
        self.compact_with(Arc::new(Fifo::new(0, None)))?;
        self.pack_levels()
    }

    /// Writes a table that is not in any level yet.
    fn write_table(&self, rows: impl Iterator<Item = InternalValue>) -> Result<Table, EngineError> {
        let (config, id) = (self.tree.tree_config(), self.tree.get_next_table_id());
        let path = config.path.join("tables").join(id.to_string());
        let write = || {
            let mut writer = Writer::new(path.clone(), id, ABOVE)?
                .use_data_block_compression(CompressionType::Lz4)
                .use_data_block_restart_interval(RESTART_INTERVAL);
            for row in rows {
                writer.write(row)?;
            }
            let (_id, checksum) = writer.finish()?.expect("a table has at least one row");
            let (cache, files) = (config.cache.clone(), config.descriptor_table.clone());
            Table::recover(path.clone(), checksum, 0, self.tree.id(), cache, files, true, true)
        };
        write().map_err(convert_error)
    }

    pub(super) fn is_filled(&self, level: u8) -> bool {
        !self.tables(level).is_empty()
    }

    /// Returns the tables of a level. Tables of a merged level are ordered by their keys.
    pub(super) fn tables(&self, level: u8) -> Vec<Table> {
        let version = self.tree.current_version();
        let runs = version.level(level.into()).into_iter().flat_map(|level| level.iter());
        runs.flat_map(|run| run.iter().cloned()).collect()
    }

    /// Returns a strategy that merges all tables into the lowest level, with the cheapest merges
    /// first.
    fn merge_all(&self) -> Strategy {
        Arc::new(
            Leveled::default()
                .with_l0_threshold(0)
                .with_table_target_size(self.options.table_bytes),
        )
    }
}

/// Whether a merge of this table with the lowest level writes little data. The storage library also
/// includes the neighboring tables in the merge.
fn is_narrow(table: &Table, lowest: &[Table], table_bytes: u64) -> bool {
    let range = &table.metadata.key_range;
    let overlapped = lowest.partition_point(|other| other.metadata.key_range.max() < range.min())
        ..lowest.partition_point(|other| other.metadata.key_range.min() <= range.max());
    if overlapped.is_empty() {
        return true;
    }
    let first = lowest.partition_point(|other| other.metadata.key_range.min() <= range.min());
    let last = lowest.partition_point(|other| other.metadata.key_range.max() < range.max());
    if first == 0 || last == lowest.len() {
        return false;
    }
    let merged = &lowest[first - 1..=last];
    let bytes: u64 = merged.iter().map(|table| table.metadata.file_size).sum();
    merged.len() <= 2 || bytes <= WIDE_TABLES * table_bytes
}

/// Groups the tables into key ranges. Each range has at most `bytes_max` bytes, if its tables are
/// not larger.
fn key_ranges(tables: &[Table], bytes_max: u64) -> Vec<KeyRange> {
    let mut ranges: Vec<KeyRange> = Vec::new();
    let mut bytes = u64::MAX;
    for table in tables {
        let (range, size) = (&table.metadata.key_range, table.metadata.file_size);
        bytes = bytes.saturating_add(size);
        match ranges.last_mut() {
            Some(last) if bytes <= bytes_max => {
                *last = KeyRange::new((last.min().clone(), range.max().clone()));
            }
            _ => {
                ranges.push(range.clone());
                bytes = size;
            }
        }
    }
    ranges
}

/// Returns the index of the first range that ends at the key or after it, and whether this range
/// contains the key.
fn range_of(ranges: &[KeyRange], key: &UserKey) -> (usize, bool) {
    let next = ranges.partition_point(|range| range.max() < key);
    (next, ranges.get(next).is_some_and(|range| range.min() <= key))
}
