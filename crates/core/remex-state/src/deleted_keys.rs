//! Finds long sequences of deleted keys in the write buffer, so that reads of ranges skip them.
//!
//! A gap of a buffer is a range in which neither this buffer nor the layers below it have an existing
//! key. After each entry, the state looks around a sample of the deleted keys. Gaps change no result,
//! so nodes may have different ones. After a flush, the engine finds its own gaps.

use bytes::Bytes;
use remex_engine::{Engine, SEEK_COST, range_through, row_cost};
use remex_model::Order;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::apply::Change;
use crate::buffer::{Buffer, Chain};
use crate::read::Bounds;
use crate::state::State;

/// On average, a search for a gap starts after deletes with this [`row_cost`].
const SAMPLE_COST: u64 = 128;

/// Limit for the work after one entry: about 16,000 rows or 16 MiB. An entry that deletes much more
/// fills the buffer, so a flush follows soon.
const ENTRY_COST_MAX: u64 = 16 * 1024;

/// In each direction, a search reads this many keys of a buffer, and tombstones of the engine with
/// this cost. The gaps of neighboring searches overlap, and so become one.
const SEARCH_KEYS: usize = 1024;
const SEARCH_COST_MAX: u64 = 2048;

/// The buffer is flushed early after this number of deletes.
const DELETES_BEFORE_FLUSH: usize = 2048;

impl<E: Engine> State<E> {
    /// Returns whether the write buffer contains many deletes, or the last ones of many. The searches
    /// after each entry can miss gaps, for example if keys are deleted in random order. A flush finds
    /// them all.
    pub fn has_many_unflushed_deletes(&self) -> bool {
        let Buffer { deletes, deletes_before, .. } = self.active;
        deletes > 0 && deletes + deletes_before >= DELETES_BEFORE_FLUSH
    }

    /// Records the gaps that the changes of an entry have created.
    pub(crate) fn find_gaps(&mut self, changes: &[Change]) {
        let mut cost = 0;
        for change in changes.iter().filter(|change| change.record.is_none()) {
            if cost >= ENTRY_COST_MAX {
                break;
            }
            let key = change.key.bytes();
            // A hash, unlike a counter, also samples queues that are drained in turns.
            let draw = xxh3_64_with_seed(key, change.revision.get()) % SAMPLE_COST;
            // The cost is 0 if a later command has written the key again.
            if draw >= self.deleted_cost(key) || self.active.gaps.find(key).is_some() {
                continue;
            }
            let (first, cost_before) = self.last_deleted(key, Order::Descending, &mut cost);
            let (last, cost_after) = self.last_deleted(key, Order::Ascending, &mut cost);
            if cost_before + cost_after >= SEEK_COST {
                self.active.add_gap(range_through(&first, &last), self.meta.revision);
            }
        }
    }

    /// Follows the deleted keys from `key` towards an existing key. Returns the last deleted key, and
    /// the cost of reading them. Adds all work to `cost`.
    fn last_deleted(&self, key: &Bytes, order: Order, cost: &mut u64) -> (Bytes, u64) {
        let (mut last, mut deleted_cost) = (key.clone(), 0);
        let bounds = Bounds::starting_at(key, order);
        *cost += SAMPLE_COST;
        for found in self.merge_limited(bounds, order, None, SEARCH_KEYS, SEARCH_COST_MAX) {
            let Ok((key, None)) = found else {
                // An error is usually the limit. Other errors are left to the reads that need the rows.
                let record = found.ok().and_then(|(_, record)| record);
                *cost += record.map_or(SEARCH_COST_MAX, |it| row_cost(it.value.bytes.len()));
                break;
            };
            deleted_cost += self.deleted_cost(&key).max(1);
            last = key;
            if *cost + deleted_cost >= ENTRY_COST_MAX {
                break;
            }
        }
        *cost += deleted_cost;
        (last, deleted_cost)
    }

    fn deleted_cost(&self, key: &Bytes) -> u64 {
        self.active.chain(key).map_or(0, Chain::deleted_cost)
    }
}
