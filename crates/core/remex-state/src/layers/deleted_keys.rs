//! Finds long sequences of deleted keys in the write buffer, so that reads of ranges skip them.
//!
//! A gap of a buffer is a range in which neither this buffer nor the layers below it have an existing
//! key. After each entry, the state looks around a sample of the deleted keys. Gaps change no result,
//! so nodes may have different ones. After a flush, the engine finds its own gaps.

use bytes::Bytes;
use remex_engine::{Engine, SEEK_COST, range_through, row_cost};
use remex_model::{Order, Revision};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Layers;
use super::bounds::Bounds;
use super::buffer::{Buffer, Chain};
use super::merge::Merge;

/// On average, a search for a gap starts after deletes with this [`row_cost`].
const SAMPLE_COST: u64 = 128;

/// Limit for the work after one entry: about 16,000 rows or 16 MiB. An entry that deletes much more
/// fills the buffer, so a flush follows soon.
const ENTRY_COST_MAX: u64 = 16 * 1024;

/// In each direction, a search reads this many keys of a buffer, and tombstones of the engine with
/// this cost. The gaps of neighboring searches overlap, and so become one.
const SEARCH_KEYS: usize = 1024;
const SEARCH_COST_MAX: u64 = 2048;

/// Records the gaps around the keys that an entry has deleted. `newest` is the revision of the store.
pub(crate) fn find_gaps<'a>(
    layers: &mut Layers<impl Engine>,
    deleted: impl Iterator<Item = (&'a Bytes, Revision)>,
    newest: Revision,
) {
    let mut cost = 0;
    for (key, revision) in deleted {
        if cost >= ENTRY_COST_MAX {
            break;
        }
        // A hash, unlike a counter, also samples queues that are drained in turns.
        let draw = xxh3_64_with_seed(key, revision.get()) % SAMPLE_COST;
        // The cost is 0 if a later command has written the key again.
        if draw >= cost_of(&layers.active, key) || layers.active.gaps.find(key).is_some() {
            continue;
        }
        let (first, cost_before) = last_deleted(layers, key, Order::Descending, &mut cost);
        let (last, cost_after) = last_deleted(layers, key, Order::Ascending, &mut cost);
        if cost_before + cost_after >= SEEK_COST {
            layers.active.add_gap(range_through(&first, &last), newest);
        }
    }
}

/// Follows the deleted keys from `key` towards an existing key. Returns the last deleted key, and
/// the cost of reading them. Adds all work to `cost`.
fn last_deleted(
    layers: &Layers<impl Engine>,
    key: &Bytes,
    order: Order,
    cost: &mut u64,
) -> (Bytes, u64) {
    let (mut last, mut deleted_cost) = (key.clone(), 0);
    let bounds = Bounds::starting_at(key, order);
    *cost += SAMPLE_COST;
    for found in Merge::limited(layers, bounds, order, None, SEARCH_KEYS, SEARCH_COST_MAX) {
        let Ok((key, None)) = found else {
            // An error is usually the limit. Other errors are left to the reads that need the rows.
            let record = found.ok().and_then(|(_, record)| record);
            *cost += record.map_or(SEARCH_COST_MAX, |it| row_cost(it.loaded_bytes()));
            break;
        };
        deleted_cost += cost_of(&layers.active, &key).max(1);
        last = key;
        if *cost + deleted_cost >= ENTRY_COST_MAX {
            break;
        }
    }
    *cost += deleted_cost;
    (last, deleted_cost)
}

fn cost_of(buffer: &Buffer, key: &Bytes) -> u64 {
    buffer.chain(key).map_or(0, Chain::deleted_cost)
}
