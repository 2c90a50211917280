//! The settings of the engine, and the sizes of tables and levels that follow from them.

use lsm_tree::compaction::Leveled;

/// Each level holds this many times the data of the level above. A merge into a level rewrites that many old rows for each new one.
const LEVEL_RATIO: f32 = 5.0;

/// Tables have their full size in a store that could fill this many of them.
const LARGE_STORE_TABLES: u64 = 64;

/// Settings for memory and disk usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LsmOptions {
    /// Size of the block cache.
    pub cache_bytes: u64,
    /// New tables are merged once this number of them exists. A higher number makes writes cheaper
    /// and reads slower.
    pub pending_tables_max: u8,
    /// Size of the tables that compaction writes in a large store.
    pub table_bytes: u64,
}

impl Default for LsmOptions {
    fn default() -> Self {
        Self { cache_bytes: 32 << 20, pending_tables_max: 20, table_bytes: 32 << 20 }
    }
}

impl LsmOptions {
    /// Returns the strategy for a store of this size. For `position`, see [`super::LsmEngine::maintain_staggered`].
    ///
    /// The first merged level has as many tables as may be pending, and each merge of the pending tables rewrites it. A small
    /// store gets short runs, so its merged tables are small too.
    pub(super) fn strategy(&self, store_bytes: u64, position: usize) -> Leveled {
        let tables = self.pending_tables_max;
        let more_tables = [0, tables / 4, tables / 2][position % 3];
        let table_bytes = store_bytes / LARGE_STORE_TABLES;
        Leveled::default()
            .with_l0_threshold(tables.saturating_add(more_tables))
            .with_table_target_size(table_bytes.clamp(self.table_bytes / 4, self.table_bytes))
            .with_level_ratio_policy(vec![LEVEL_RATIO])
    }
}
