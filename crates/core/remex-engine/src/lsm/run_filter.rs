//! Rules out eight sorted runs for a key with one access to memory.
//!
//! Under heavy writes, dozens of runs wait for their merge. The index of each one would cost every put a miss of the
//! processor cache.

use std::sync::Arc;

use super::key_index::{IndexedTable, short_hash};
use super::library::TableId;

/// Each run has one bit in each byte of a filter.
const RUNS: usize = u8::BITS as usize;

/// A filter has about this many bytes for each key of its largest run, and at most 512 KiB. A run is ruled out only if
/// none of its keys has the same short hash, so most hashes must be unused.
const BYTES_PER_KEY: usize = 16;
/// The hashes come from the slots of the indexes, whose 32 bits also hold the number of a block. More bits would
/// exclude more tables.
const HASH_BITS_MAX: u32 = 19;

struct Filter {
    tables: [TableId; RUNS],
    hash_bits: u32,
    /// For each short hash, a bit for each run that has no key with it.
    absent: Box<[u8]>,
}

impl Filter {
    /// Returns `None` while a table has no index yet.
    fn new(tables: [&IndexedTable; RUNS]) -> Option<Self> {
        let slots = tables.iter().try_fold(1, |most, table| Some(table.slot_count()?.max(most)))?;
        let hash_bits = (slots * BYTES_PER_KEY).ilog2().min(HASH_BITS_MAX);
        let mut absent = vec![0_u8; 1 << hash_bits].into_boxed_slice();
        let mut known = 0;
        for (run, table) in tables.iter().enumerate() {
            if let Some(hashes) = table.short_hashes(hash_bits) {
                known |= 1 << run;
                hashes.for_each(|hash| absent[hash] |= 1 << run);
            }
        }
        absent.iter_mut().for_each(|present| *present ^= known);
        Some(Self { tables: tables.map(|it| it.table.id()), hash_bits, absent })
    }
}

/// The filters of a view, each with the position of its first run.
#[derive(Default)]
pub(super) struct RunFilters(Vec<(usize, Arc<Filter>)>);

impl RunFilters {
    /// Returns the filters for the runs that are not merged yet. Groups begin at the oldest run, so a new run changes none.
    pub(super) fn next(&self, pending: &[Vec<Arc<IndexedTable>>]) -> Self {
        let (newest, groups) = pending.as_rchunks::<RUNS>();
        // The result of `absent` has 128 bits. Older runs get no filter, and are always searched.
        let positions = (newest.len()..=u128::BITS as usize - RUNS).step_by(RUNS);
        let groups =
            positions.zip(groups).filter(|(_, runs)| runs.iter().all(|run| run.len() == 1));
        let filters = groups.filter_map(|(position, runs)| {
            let tables = runs.each_ref().map(|run| &*run[0]);
            match self.0.iter().find(|(_, known)| known.tables == tables.map(|it| it.table.id())) {
                Some((_, known)) => Some((position, Arc::clone(known))),
                None => Some((position, Arc::new(Filter::new(tables)?))),
            }
        });
        Self(filters.collect())
    }

    /// Returns a bit for each position of a run that surely has no key with this hash.
    pub(super) fn absent(&self, hash: u64) -> u128 {
        self.0.iter().fold(0, |absent, (position, filter)| {
            absent | u128::from(filter.absent[short_hash(hash, filter.hash_bits)]) << position
        })
    }
}
