//! Copies the readable rows of a damaged store to a new one, and reports all others.
//!
//! An unreadable block leaves a *hole* in its sorted run, between two readable keys. An older run may have a row in that
//! range, which the lost block may have replaced or deleted. Such a row is copied, but reported as *unsure*.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};

use super::LsmEngine;
use super::library::{DamagedTable, ListedRun, ListedTable, TablePart, find_runs, guess_runs};
use super::values::{Content, DamagedValues, FoundValue, Reference};
use crate::engine::END;
use crate::{Engine, EngineError, RowSink};

/// A range of keys in which rows may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The last readable key before the range, or the empty key.
    pub after: Vec<u8>,
    /// The first readable key after the range, or a key above all others.
    pub before: Vec<u8>,
}

/// How a copy may differ from its damaged source.
#[derive(Debug, Default)]
pub struct Unreadable {
    /// The ranges of unreadable blocks.
    pub holes: Vec<Hole>,
    /// The keys that have no row in the copy, because their values are unreadable.
    pub lost: BTreeSet<Vec<u8>>,
    /// The keys that may have an outdated row or deletion in the copy.
    pub unsure: BTreeSet<Vec<u8>>,
    /// Without this number of its newest runs, the source is an earlier state of the store that has no holes.
    pub damaged_runs: Option<usize>,
}

impl Unreadable {
    /// Returns whether the copy has exactly the rows that the source had before its damage.
    pub fn is_empty(&self) -> bool {
        self.holes.is_empty() && self.lost.is_empty() && self.unsure.is_empty()
    }
}

impl LsmEngine {
    /// Fills this empty store with the rows of the one in `source`, which stays unchanged. Leaves out its `skipped_runs`
    /// newest sorted runs.
    ///
    /// # Errors
    /// Fails if this store cannot be written, or for an error of a read that does not prove a loss of data.
    pub fn salvage(&self, source: &Path, skipped_runs: usize) -> Result<Unreadable, EngineError> {
        let listed = find_runs(source)?;
        let is_ordered = listed.is_some();
        let runs = listed.map_or_else(|| guess_runs(source), Ok)?;
        let list = if is_ordered { read_value_list(source, &runs)? } else { None };
        let values = DamagedValues::open(&source.join("values"), list.as_deref(), &self.folder)?;
        let readers =
            runs.iter().skip(skipped_runs).map(|run| RunReader::open(source, &run.tables));
        let mut merge = Merge {
            readers: readers.collect::<io::Result<_>>()?,
            is_ordered,
            // An earlier state may need values that the newest one has released.
            skips_absent_values: values.has_all_indexes && skipped_runs == 0,
            values,
            unreadable: Unreadable::default(),
        };
        self.ingest(&mut |sink| merge.copy_to(sink))?;

        let Merge { readers, mut unreadable, .. } = merge;
        let oldest_damaged = readers.iter().rposition(|reader| !reader.holes.is_empty());
        let damaged_runs = oldest_damaged.map(|position| skipped_runs + position + 1);
        unreadable.damaged_runs = damaged_runs.filter(|count| are_whole_writes(&runs, *count));
        unreadable.holes = readers.into_iter().flat_map(|reader| reader.holes).collect();
        Ok(unreadable)
    }
}

/// Returns whether the first `count` runs are exactly the results of the latest calls of [`Engine::ingest`].
fn are_whole_writes(runs: &[ListedRun], count: usize) -> bool {
    let (newer, older) = runs.split_at(count);
    // A table that a compaction has written has the sequence number 0.
    let oldest_new = newer.iter().flat_map(|run| &run.tables).map(|table| table.seqno).min();
    let newest_old = older.iter().flat_map(|run| &run.tables).map(|table| table.seqno).max();
    newer.iter().all(|run| run.level == 0) && newest_old.is_some() && oldest_new > newest_old
}

/// Returns the newest list of value files, unless it may be in a hole.
fn read_value_list(source: &Path, runs: &[ListedRun]) -> io::Result<Option<Vec<u8>>> {
    for run in runs {
        let mut reader =
            RunReader::open(source, &run.tables[run.tables.len().saturating_sub(1)..])?;
        while let Some(row) = reader.take_row()? {
            if row.key == END {
                return Ok(row.value);
            }
        }
        if reader.is_in_hole {
            break;
        }
    }
    Ok(None)
}

struct Merge {
    /// Newest first, if `is_ordered`.
    readers: Vec<RunReader>,
    is_ordered: bool,
    values: DamagedValues,
    /// Whether a value can only be absent because a sweep has found that no row needs it.
    skips_absent_values: bool,
    unreadable: Unreadable,
}

impl Merge {
    fn copy_to(&mut self, sink: &mut dyn RowSink) -> Result<(), EngineError> {
        loop {
            let lowest = self.readers.iter().filter_map(RunReader::next_key).min();
            let Some(key) = lowest.filter(|key| *key < END).map(<[u8]>::to_vec) else {
                return Ok(());
            };
            let mut newest: Option<StoredRow> = None;
            let mut is_unsure = false;
            for reader in &mut self.readers {
                let may_be_newer = newest.is_none() || !self.is_ordered;
                if reader.next_key() != Some(&key) {
                    is_unsure |= may_be_newer && reader.is_in_hole;
                    continue;
                }
                let row = reader.take_row()?;
                match newest {
                    None => newest = row,
                    Some(_) => is_unsure |= may_be_newer && row != newest,
                }
            }
            if let Some(value) = newest.and_then(|row| row.value) {
                self.copy_row(&key, &value, sink)?;
            }
            if is_unsure {
                self.unreadable.unsure.insert(key);
            }
        }
    }

    fn copy_row(
        &mut self,
        key: &[u8],
        row: &[u8],
        sink: &mut dyn RowSink,
    ) -> Result<(), EngineError> {
        let Some(reference) = Reference::decode(row) else { return sink.put(key, row) };
        match (self.values.read(reference)?, reference.content) {
            (FoundValue::Readable(value), Content::Whole { tag }) => {
                sink.put_large(key, &value, tag)
            }
            (FoundValue::Readable(value), Content::Part { .. }) => sink.put_cold(key, &value),
            (FoundValue::Absent, _) if self.skips_absent_values => Ok(()),
            (FoundValue::Absent | FoundValue::Damaged, _) => {
                self.unreadable.lost.insert(key.to_vec());
                Ok(())
            }
        }
    }
}

#[derive(PartialEq)]
struct StoredRow {
    key: Vec<u8>,
    /// `None` for a tombstone.
    value: Option<Vec<u8>>,
}

/// Reads one sorted run, a block at a time.
#[derive(Default)]
struct RunReader {
    unread_tables: VecDeque<PathBuf>,
    table: Option<DamagedTable>,
    /// The remaining rows of the current block. It is empty only at the end of the run.
    rows: VecDeque<StoredRow>,
    /// The last key of the current block.
    last_key: Vec<u8>,
    /// Whether a hole is between the row that was taken last and the next one.
    is_in_hole: bool,
    holes: Vec<Hole>,
}

impl RunReader {
    fn open(source: &Path, tables: &[ListedTable]) -> io::Result<Self> {
        let paths = tables.iter().map(|table| source.join("tables").join(table.id.to_string()));
        let mut reader = Self { unread_tables: paths.collect(), ..Self::default() };
        reader.read_block()?;
        Ok(reader)
    }

    fn next_key(&self) -> Option<&[u8]> {
        self.rows.front().map(|row| row.key.as_slice())
    }

    fn take_row(&mut self) -> io::Result<Option<StoredRow>> {
        let Some(row) = self.rows.pop_front() else { return Ok(None) };
        self.is_in_hole = false;
        if self.rows.is_empty() && row.key != END {
            self.read_block()?;
        }
        Ok(Some(row))
    }

    /// Reads the next readable block, and records the hole before it.
    fn read_block(&mut self) -> io::Result<()> {
        let after = self.last_key.clone();
        while self.rows.is_empty() {
            let Some(part) = self.read_part()? else { break };
            let TablePart::Rows(block) = part else {
                self.is_in_hole = true;
                continue;
            };
            for row in block.rows() {
                let mut key = Vec::new();
                row.write_key(block.data(), &mut key);
                // A disk can also write an intact block to the place of another one.
                if key <= self.last_key {
                    self.is_in_hole = true;
                    break;
                }
                self.last_key.clone_from(&key);
                self.rows
                    .push_back(StoredRow { key, value: block.value(&row).map(<[u8]>::to_vec) });
            }
        }
        if self.is_in_hole {
            self.holes.push(Hole { after, before: self.next_key().unwrap_or(END).to_vec() });
        }
        Ok(())
    }

    fn read_part(&mut self) -> io::Result<Option<TablePart>> {
        loop {
            if let Some(table) = &mut self.table
                && let Some(part) = table.read_next()?
            {
                return Ok(Some(part));
            }
            let Some(path) = self.unread_tables.pop_front() else { return Ok(None) };
            self.table = Some(DamagedTable::open(&path)?);
        }
    }
}
