//! The list of all tables, and the operations that change it.

use std::path::Path;
use std::sync::Arc;

use lsm_tree::compaction::{
    Choice, CompactionStrategy, Factory, Fifo, Leveled, MoveDown, PullDown,
};
use lsm_tree::config::{CompressionPolicy, PinningPolicy, RestartIntervalPolicy};
use lsm_tree::table::Writer;
use lsm_tree::{
    AbstractTree, AnyIngestion, AnyTree, Cache, CompressionType, Config, Result,
    SequenceNumberCounter,
};

use super::block::TableRow;
use super::caches::{Caches, OpenFiles};
use super::table::Table;
use super::{NEWEST, TableId};

/// Number of rows that share one full key in a block. A higher number saves little space, but makes
/// reads and merges slower.
const RESTART_INTERVAL: u8 = 2;

/// One step that changes the tables. New sorted runs are in level 0.
#[derive(Clone, Copy)]
pub(crate) enum Compaction {
    /// Merges a part of a level that is full. Each level holds `ratio` times the data of the level above.
    Leveled { new_tables_max: u8, table_bytes: u64, ratio: f32 },
    /// Merges some tables toward the lowest level, with the cheapest merge first.
    Downward { table_bytes: u64 },
    /// Merges all tables into the lowest level.
    Whole { table_bytes: u64 },
    /// Merges all tables of two levels.
    MergeLevel { from: u8, to: u8 },
    /// Moves all tables of a level to an empty one. Writes no rows.
    MoveLevel { from: u8, to: u8 },
    /// Deletes all tables of level 0.
    DropFirstLevel,
}

/// How the library runs a [`Compaction`].
enum Strategy {
    Partial(Arc<dyn CompactionStrategy>),
    Whole { table_bytes: u64 },
}

/// The tables at one moment.
pub(crate) struct TableList {
    pub(crate) number: u64,
    /// The sorted runs, newest first. The tables of a run are ordered by their keys.
    pub(crate) runs: Vec<Vec<Table>>,
    /// How many of them are in level 0.
    pub(crate) new_runs: usize,
    pub(crate) level_bytes: Vec<u64>,
}

/// Most calls wait for the lock of the library, which it holds while it syncs a new list.
#[derive(Clone)]
pub(crate) struct Tree {
    inner: AnyTree,
    caches: Caches,
}

impl Tree {
    pub(crate) fn open(
        directory: &Path,
        cache_bytes: u64,
        files: OpenFiles,
        filters: Arc<dyn Factory>,
    ) -> Result<Self> {
        let seqno = SequenceNumberCounter::default();
        // The library numbers the levels from the first filled one. If any level were not compressed, a merge
        // could decompress the whole store and fill the disk.
        let compression = CompressionPolicy::all(CompressionType::Lz4);
        let blocks = Arc::new(Cache::with_capacity_bytes(cache_bytes));
        let inner = Config::new(directory, seqno.clone(), SequenceNumberCounter::default())
            .use_cache(Arc::clone(&blocks))
            .use_descriptor_table(Some(Arc::clone(&files.0)))
            .data_block_compression_policy(compression)
            .data_block_restart_interval_policy(RestartIntervalPolicy::all(RESTART_INTERVAL))
            .index_block_pinning_policy(PinningPolicy::all(true))
            .filter_block_pinning_policy(PinningPolicy::new([true, true, true, false]))
            .with_compaction_filter_factory(Some(filters))
            .open()?;
        // A merge keeps the row with the highest number, so new runs must continue after the stored ones.
        seqno.set(inner.get_highest_persisted_seqno().map_or(0, |highest| highest + 1));
        let caches = Caches { tree: inner.id(), files: files.0, blocks };
        Ok(Self { inner, caches })
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.inner.tree_config().path
    }

    pub(crate) fn caches(&self) -> Caches {
        self.caches.clone()
    }

    pub(crate) fn next_table_id(&self) -> TableId {
        self.inner.next_table_id()
    }

    /// Returns the number of the list of tables, which each change increases.
    pub(crate) fn list_number(&self) -> u64 {
        self.inner.current_version().id()
    }

    /// Returns the number of sorted runs in level 0.
    pub(crate) fn new_runs(&self) -> usize {
        self.inner.l0_run_count()
    }

    pub(crate) fn list(&self) -> TableList {
        let version = self.inner.current_version();
        let runs = version.iter_levels().flat_map(|level| level.iter());
        TableList {
            number: version.id(),
            runs: runs.map(|run| run.iter().cloned().map(Table).collect()).collect(),
            new_runs: version.l0().run_count(),
            level_bytes: version.iter_levels().map(|level| level.size()).collect(),
        }
    }

    pub(crate) fn tables(&self) -> Vec<Table> {
        self.inner.current_version().iter_tables().cloned().map(Table).collect()
    }

    pub(crate) fn table_ids(&self) -> Vec<TableId> {
        self.inner.current_version().iter_tables().map(lsm_tree::Table::id).collect()
    }

    /// Returns the tables of a level. Except in level 0, they are ordered by their keys.
    pub(crate) fn level(&self, level: u8) -> Vec<Table> {
        let version = self.inner.current_version();
        let runs = version.level(level.into()).into_iter().flat_map(|level| level.iter());
        runs.flat_map(|run| run.iter().cloned().map(Table)).collect()
    }

    /// Begins a sorted run.
    pub(crate) fn ingestion(&self) -> Result<AnyIngestion<'_>> {
        self.inner.ingestion()
    }

    pub(crate) fn compact(&self, compaction: Compaction) -> Result<()> {
        match Self::strategy(compaction) {
            Strategy::Partial(strategy) => self.inner.compact(strategy, NEWEST),
            Strategy::Whole { table_bytes } => self.inner.major_compact(table_bytes, NEWEST),
        }
    }

    /// Returns the tables that a compaction would read now.
    pub(crate) fn inputs(&self, compaction: Compaction) -> Vec<Table> {
        let Strategy::Partial(strategy) = Self::strategy(compaction) else { return self.tables() };
        let version = self.inner.current_version();
        let Choice::Merge(input) =
            strategy.choose(&version, self.inner.tree_config(), &Default::default())
        else {
            return Vec::new();
        };
        version
            .iter_tables()
            .filter(|it| input.table_ids.contains(&it.id()))
            .cloned()
            .map(Table)
            .collect()
    }

    fn strategy(compaction: Compaction) -> Strategy {
        let leveled = |tables, bytes| {
            Leveled::default().with_l0_threshold(tables).with_table_target_size(bytes)
        };
        let strategy: Arc<dyn CompactionStrategy> = match compaction {
            Compaction::Leveled { new_tables_max, table_bytes, ratio } => {
                Arc::new(leveled(new_tables_max, table_bytes).with_level_ratio_policy(vec![ratio]))
            }
            // The size of each level follows from that of level 0, so all are full.
            Compaction::Downward { table_bytes } => Arc::new(leveled(0, table_bytes)),
            Compaction::Whole { table_bytes } => return Strategy::Whole { table_bytes },
            Compaction::MergeLevel { from, to } => Arc::new(PullDown(from, to)),
            Compaction::MoveLevel { from, to } => Arc::new(MoveDown(from, to)),
            Compaction::DropFirstLevel => Arc::new(Fifo::new(0, None)),
        };
        Strategy::Partial(strategy)
    }

    /// Deletes the tables that have only keys from `start` up to `end`.
    pub(crate) fn drop_range(&self, start: &[u8], end: &[u8]) -> Result<()> {
        self.inner.drop_range(start..end)?;
        // The library would keep the files until the next compaction.
        self.inner.get_version_history_lock().maintenance(self.directory(), NEWEST)
    }

    /// Writes a table for a level, but does not add it to the list. The rows keep their sequence numbers.
    pub(crate) fn write_table(
        &self,
        level: u8,
        rows: impl Iterator<Item = TableRow>,
    ) -> Result<Table> {
        let id = self.inner.get_next_table_id();
        let path = self.directory().join("tables").join(id.to_string());
        let mut writer = Writer::new(path.clone(), id, level)?
            .use_data_block_compression(CompressionType::Lz4)
            .use_data_block_restart_interval(RESTART_INTERVAL);
        for row in rows {
            writer.write(row.0)?;
        }
        let (_id, checksum) = writer.finish()?.expect("a table has at least one row");
        let Caches { tree, files, blocks } = self.caches();
        lsm_tree::Table::recover(path, checksum, 0, tree, blocks, Some(files), true, true)
            .map(Table)
    }

    /// Adds tables as the newest sorted run.
    pub(crate) fn add_run(&self, tables: Vec<Table>) -> Result<()> {
        let tables: Vec<_> = tables.into_iter().map(|table| table.0).collect();
        self.inner.register_tables(&tables, None, None, &[], NEWEST)
    }

    /// Takes the lock that the library holds while it syncs a new list.
    #[cfg(test)]
    pub(crate) fn lock_list(&self) -> impl Sized {
        self.inner.get_version_history_lock()
    }
}
