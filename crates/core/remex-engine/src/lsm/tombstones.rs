//! Maintains the [`Gaps`] of the tables, so that scans skip long sequences of tombstones.
//!
//! A scan records each long sequence that it has read. To spare the first client this work, the
//! engine scans around a sample of the tombstones in each new sorted run, and in all tables after a
//! start. This writes nothing, and the work is proportional to the number of tombstones.

use std::cmp::Reverse;
use std::ops::{Bound, Range};
use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::library::Table;
use super::scan::Scan;
use super::view::{View, Views};
use crate::{Direction, Gaps, SEEK_COST};

/// One in this many tombstones is in the sample. So the chance to miss a sequence of 2,000, which
/// a scan reads in about a millisecond, is below one in a million.
const SAMPLE_INTERVAL: u64 = 128;

/// The first tombstones are always in the sample, because a few can hide large values.
const SAMPLED_FIRST: usize = 64;

/// The effect of a new sorted run on the gaps.
pub(super) struct GapChanges {
    /// The gaps before the run.
    before: Gaps<u64>,
    /// The keys that the run puts into these gaps, in order.
    filled: Vec<Bytes>,
    tombstones: usize,
    samples: Vec<Bytes>,
}

impl GapChanges {
    pub(super) fn new(view: &View) -> Self {
        let before = view.gaps.read().clone();
        Self { before, filled: Vec::new(), tombstones: 0, samples: Vec::new() }
    }

    pub(super) fn put(&mut self, key: &[u8]) {
        if self.before.find(key).is_some() {
            self.filled.push(Bytes::copy_from_slice(key));
        }
    }

    pub(super) fn delete(&mut self, key: &[u8]) {
        if is_sampled(self.tombstones, key) {
            self.samples.push(Bytes::copy_from_slice(key));
        }
        self.tombstones += 1;
    }

    /// Adds the gaps to `new`, the first view with the run. `old` is the last view without it.
    pub(super) fn apply(self, old: &View, new: &Arc<View>) {
        let mut gaps = self.before.clone();
        let mut crowded = Vec::new();
        let mut filled = &self.filled[..];
        while let Some((gap, cost)) = filled.first().and_then(|key| self.before.find(key)) {
            let keys;
            (keys, filled) = filled.split_at(filled.partition_point(|key| *key < gap.end));
            gaps.remove(&gap.start);
            // If the average part is too short to skip, a scan finds the long ones.
            let part_cost = cost / (keys.len() as u64 + 1);
            if part_cost < SEEK_COST {
                crowded.push(gap);
            } else {
                gaps.insert(gap, part_cost, u64::saturating_add);
                keys.iter().for_each(|key| gaps.exclude(key));
            }
        }
        gaps.iter().for_each(|(gap, cost)| new.gaps.insert(gap, cost));
        for Range { start, end } in crowded {
            let (start, end) = (Bound::Included(&start[..]), Bound::Excluded(&end[..]));
            Scan::new(Arc::clone(new), start, end, Direction::Forward).for_each(drop);
        }
        // The run may have filled the gaps that scans have found while it was written.
        let mut recent: Vec<_> = old.gaps.read().iter().map(|(gap, _)| gap.start).collect();
        recent.retain(|start| self.before.find(start).is_none());
        recent.iter().chain(&self.samples).for_each(|key| find_gap_around(new, key));
    }
}

/// Finds the gaps in the tables that existed at the start, beginning with the most tombstones.
pub(super) fn find_stored_gaps(views: &Views) {
    let mut tables: Vec<Table> = views.current().tables().map(|it| it.table.clone()).collect();
    tables.retain(|table| table.tombstone_count() > 0);
    tables.sort_by_key(|table| Reverse(table.tombstone_count()));
    for table in tables {
        let rows = table.scan().into_iter().flatten().map_while(Result::ok);
        let tombstones = (0..table.tombstone_count()).zip(rows.filter(|row| row.is_tombstone()));
        for (position, (_, row)) in tombstones.enumerate() {
            if is_sampled(position, row.key()) {
                find_gap_around(&views.current(), row.key());
            }
        }
    }
}

/// A hash selects the sample, so that it also covers a queue that loses a few keys in each run.
fn is_sampled(position: usize, key: &[u8]) -> bool {
    position < SAMPLED_FIRST || xxh3_64(key).is_multiple_of(SAMPLE_INTERVAL)
}

/// Scans from a key to the next row in both directions. Errors are left to the reads that need the
/// rows, and to the scrub.
fn find_gap_around(view: &Arc<View>, key: &[u8]) {
    if view.gaps.find(key).is_none() {
        let (key, open) = (Bound::Included(key), Bound::Unbounded);
        Scan::new(Arc::clone(view), key, open, Direction::Forward).next();
        Scan::new(Arc::clone(view), open, key, Direction::Backward).next();
    }
}
