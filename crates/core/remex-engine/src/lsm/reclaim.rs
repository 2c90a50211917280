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
use std::ops::{Bound, RangeInclusive};
use std::sync::PoisonError;

use super::LsmEngine;
use super::hooks::is_unneeded;
use super::library::{self, Compaction, Table, TableRow, convert_error};
use super::values::Thoroughness;
use crate::{EngineError, RowSink};

/// The lowest level of the store, the level above it, and a spare level that is used only while
/// tables are split.
const LOWEST: u8 = 6;
pub(super) const ABOVE: u8 = LOWEST - 1;
const SPARE: u8 = ABOVE - 1;

/// A table is split if it overlaps more data than [`WIDE_TABLES`] tables of the usual size. Each part then overlaps at
/// most the data of [`SPLIT_TABLES`] tables. These bounds limit the free space that one merge needs. They are far
/// apart, because a merge also takes neighboring tables, and a part must not need another split.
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
        let tables = self.tree.tables().into_iter();
        let mut keys = BTreeSet::new();
        for table in tables.filter(|table| table.last_key() >= start) {
            for row in table.range((Bound::Included(start.into()), Bound::Unbounded)) {
                let row = row.map_err(|error| self.locate_damage(error))?;
                let key = row.key();
                if !row.is_tombstone() && is_unneeded(&*filter, key, row.value()) {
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
            // This level goes first, because only a merge into the lowest level frees the oldest rows.
            (true, _) => self.merge_above(),
            (false, true) => self.merge_downward(),
            (false, false) => Ok(false),
        }
    }

    /// Moves levels down until no empty level is below a filled one, as the storage library
    /// requires. Writes no rows.
    pub(super) fn pack_levels(&self) -> Result<(), EngineError> {
        for level in (2..=LOWEST).rev().filter(|level| !self.is_filled(*level)) {
            let Some(above) = (1..level).rev().find(|above| self.is_filled(*above)) else { break };
            self.compact_with(Compaction::MoveLevel { from: above, to: level })?;
        }
        Ok(())
    }

    /// Returns whether the next [`Self::reclaim_step`] splits many tables, for which sorted runs must wait.
    pub(super) fn needs_long_split(&self) -> bool {
        if self.views.current().upper_bytes() <= LONG_SPLIT_TABLES * self.options.table_bytes {
            return false;
        }
        let lowest = self.tree.level(LOWEST);
        let above = self.tree.level(ABOVE);
        !above.iter().any(|table| is_narrow(table, &lowest, self.options.table_bytes))
    }

    /// Merges a part of the level above the lowest one into the lowest level.
    fn merge_above(&self) -> Result<bool, EngineError> {
        let above = self.tree.level(ABOVE);
        let lowest = self.tree.level(LOWEST);
        let is_narrow = |table: &Table| is_narrow(table, &lowest, self.options.table_bytes);
        if above.iter().any(is_narrow) && self.merge_downward()? {
            return Ok(true);
        }
        if above.iter().all(is_narrow) {
            return Ok(false);
        }
        // While large tables are split into smaller ones, no sorted run may be written. The smaller
        // tables would replace its newer rows.
        let _ingesting = self.ingesting.lock().unwrap_or_else(PoisonError::into_inner);
        // The parts enter the tree as its newest run, so all newer rows must be in them. Merging the oldest level first
        // keeps newer rows above older ones after each step.
        while let Some(level) = (0..ABOVE).rev().find(|level| self.is_filled(*level)) {
            self.compact_with(Compaction::MergeLevel { from: level, to: ABOVE })?;
        }
        self.split_above(&key_ranges(&lowest, SPLIT_TABLES * self.options.table_bytes))?;
        Ok(true)
    }

    /// Splits the tables of the level above the lowest one. The storage library can only drop a
    /// whole level, so both versions of the tables exist for some time. A crash during this time
    /// costs only disk space.
    fn split_above(&self, ranges: &[RangeInclusive<&[u8]>]) -> Result<(), EngineError> {
        self.rewrite(|| {
            let mut tables = Vec::new();
            for table in self.tree.level(ABOVE) {
                let mut rows = table.scan().map_err(convert_error)?.peekable();
                while let Some(row) = rows.next() {
                    let row = row.map_err(|error| self.locate_damage(error))?;
                    let range = range_of(ranges, row.key());
                    let is_in_range = |row: &library::Result<TableRow>| {
                        row.as_ref().is_ok_and(|row| range_of(ranges, row.key()) == range)
                    };
                    let rest = std::iter::from_fn(|| rows.next_if(is_in_range)?.ok());
                    let part = self.tree.write_table(ABOVE, std::iter::once(row).chain(rest));
                    tables.push(part.map_err(convert_error)?);
                }
            }
            self.tree.add_run(tables).map_err(convert_error)
        })?;
        // The library adds tables to level 0, and drops only that level. So the parts leave it, and the originals enter
        // it. Both have the same rows, so reads are correct after each step.
        self.compact_with(Compaction::MoveLevel { from: 0, to: SPARE })?;
        self.compact_with(Compaction::MoveLevel { from: ABOVE, to: 0 })?;
        self.compact_with(Compaction::DropFirstLevel)?;
        self.pack_levels()
    }

    pub(super) fn is_filled(&self, level: u8) -> bool {
        !self.tree.level(level).is_empty()
    }

    fn merge_downward(&self) -> Result<bool, EngineError> {
        self.compact_with(Compaction::Downward { table_bytes: self.options.table_bytes })
    }
}

/// Whether a merge of this table with the lowest level writes little data. The storage library also
/// includes the neighboring tables in the merge.
fn is_narrow(table: &Table, lowest: &[Table], table_bytes: u64) -> bool {
    let overlapped = lowest.partition_point(|other| other.last_key() < table.first_key())
        ..lowest.partition_point(|other| other.first_key() <= table.last_key());
    if overlapped.is_empty() {
        return true;
    }
    let first = lowest.partition_point(|other| other.first_key() <= table.first_key());
    let last = lowest.partition_point(|other| other.last_key() < table.last_key());
    if first == 0 || last == lowest.len() {
        return false;
    }
    let merged = &lowest[first - 1..=last];
    let bytes: u64 = merged.iter().map(Table::file_bytes).sum();
    merged.len() <= 2 || bytes <= WIDE_TABLES * table_bytes
}

/// Groups the tables into key ranges. Each range has at most `bytes_max` bytes, if its tables are
/// not larger.
fn key_ranges(tables: &[Table], bytes_max: u64) -> Vec<RangeInclusive<&[u8]>> {
    let mut ranges: Vec<RangeInclusive<&[u8]>> = Vec::new();
    let mut bytes = u64::MAX;
    for table in tables {
        let size = table.file_bytes();
        bytes = bytes.saturating_add(size);
        match ranges.last_mut() {
            Some(last) if bytes <= bytes_max => {
                *last = *last.start()..=table.last_key();
            }
            _ => {
                ranges.push(table.first_key()..=table.last_key());
                bytes = size;
            }
        }
    }
    ranges
}

/// Returns the index of the first range that ends at the key or after it, and whether this range
/// contains the key.
fn range_of(ranges: &[RangeInclusive<&[u8]>], key: &[u8]) -> (usize, bool) {
    let next = ranges.partition_point(|range| *range.end() < key);
    (next, ranges.get(next).is_some_and(|range| *range.start() <= key))
}
