//! [`CountIndex`]: counts the keys of a range without reading most of them.
//!
//! A hash selects some keys as *boundaries*. A *bucket* is the range from one boundary to the next. Each creation or deletion of
//! a key changes the *growth* of its bucket, and is noted in a journal. From the moment at which a boundary exists, this holds:
//!
//! ```text
//! number of keys below the boundary = growth of all buckets below it + base of the boundary
//! ```
//!
//! The *base* never changes, because each later creation or deletion changes both sides equally. So `apply` adds a boundary
//! without reading anything, and a scan *measures* its base at any later time. Counts ignore a boundary until then.
//!
//! The index has no rows and changes no result, so nodes may have different ones. After a start, it must *search* the stored
//! keys for boundaries, and knows no earlier revision.

mod boundaries;
mod journal;

use std::num::NonZeroU64;
use std::ops::Range;

use bytes::Bytes;
use remex_model::{KeyRange, Revision};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::boundaries::{Boundaries, ENTRY_BYTES};
use self::journal::{Event, Journal, LaterEvents};
use crate::options::Options;

/// Memory of a bucket without the key of its boundary.
const BUCKET_BYTES: usize = ENTRY_BYTES + size_of::<Bucket>() + size_of::<i64>();

/// Number of boundaries that one scan measures.
const MEASURED_BOUNDARIES_MAX: usize = 8;

/// Removing boundaries rewrites the whole index, so it waits until this fraction of them (1/8) is obsolete.
const OBSOLETE_PART: usize = 8;

/// Selects the keys that are boundaries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sampler {
    /// Differs with each start, so that no set of keys has large buckets on all nodes.
    seed: u64,
    bucket_keys: Option<NonZeroU64>,
}

impl Sampler {
    pub(crate) fn selects(self, key: &[u8]) -> bool {
        let bucket_keys = match self.bucket_keys {
            Some(keys) => keys.get(),
            // This takes 2/3 of a byte for each key of any length. The spare capacity of the lists can double that.
            None => (BUCKET_BYTES + key.len()) as u64 * 3 / 2,
        };
        xxh3_64_with_seed(key, self.seed).is_multiple_of(bucket_keys)
    }
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    /// `None` until it is measured.
    base: Option<i64>,
    /// The boundary existed during all events after this revision.
    since: Revision,
    /// The revision that has deleted the key of the boundary. The boundary stays correct without its key.
    deleted_at: Option<Revision>,
}

/// The whole buckets within a range.
#[derive(Debug)]
pub(crate) struct Span {
    pub(crate) start: Bytes,
    pub(crate) end: Bytes,
    current_keys: i64,
    later_events: LaterEvents,
}

impl Span {
    /// Returns the number of keys at the requested revision. This can read the whole journal, so hold no lock.
    pub(crate) fn count_keys(&self) -> u64 {
        let keys = self.current_keys - self.later_events.growth();
        debug_assert!(keys >= 0, "the index has seen every creation and deletion");
        keys.max(0).cast_unsigned()
    }
}

/// A scan that the index needs. It must see the keys as they are when the task is created.
#[derive(Debug)]
pub(crate) enum Task {
    /// Find the next boundaries from `start` on, for [`CountIndex::finish_search`].
    Search { start: Bytes, sampler: Sampler },
    /// Count the keys from `start` to each target, for [`CountIndex::finish_measurement`].
    Measure { start: Bytes, targets: Vec<Target> },
}

/// A boundary that is being measured.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) key: Bytes,
    /// [`CountIndex::rewrites`] at the start of the scan.
    rewrites: u64,
    /// The base if the scan finds no key.
    base_without_keys: i64,
}

/// What the caller of [`crate::extend_count_index`] needs to choose its pace.
#[derive(Clone, Copy, Debug, Default)]
pub struct CountIndexLoad {
    /// Number of creations and deletions of keys since the start.
    pub events: u64,
    /// Whether a count has missed a part of the index since it was last complete.
    pub is_awaited: bool,
}

#[derive(Debug)]
pub(crate) struct CountIndex {
    sampler: Sampler,
    /// The first boundary is the empty key, with the base 0.
    boundaries: Boundaries,
    /// The elements of these two lists have the ids of their boundaries.
    buckets: Vec<Bucket>,
    growths: Vec<i64>,
    journal: Journal,
    /// All boundaries before this position are measured.
    measured_until: usize,
    /// The key at which the search for boundaries continues. `None` once it has ended.
    unsearched: Option<Bytes>,
    /// The oldest revision of the journal at the last check for obsolete boundaries.
    pruned_at: Revision,
    /// How often boundaries were removed.
    rewrites: u64,
    pub(crate) load: CountIndexLoad,
}

impl CountIndex {
    /// Creates the index of a store with this revision.
    pub(crate) fn new(revision: Revision, options: &Options) -> Self {
        let seed = options.run_id.unwrap_or(0);
        let mut boundaries = Boundaries::default();
        boundaries.insert(0, &[]);
        Self {
            sampler: Sampler { seed, bucket_keys: options.bucket_keys },
            boundaries,
            buckets: vec![Bucket { base: Some(0), since: revision, deleted_at: None }],
            growths: vec![0],
            journal: Journal::new(revision),
            measured_until: 1,
            unsearched: Some(Bytes::new()),
            pruned_at: revision,
            rewrites: 0,
            load: CountIndexLoad::default(),
        }
    }

    /// Notes that the newest revision has created or deleted a key.
    pub(crate) fn record(&mut self, key: &[u8], revision: Revision, is_creation: bool) {
        let position = match self.boundaries.search(key) {
            // The first boundary stays, even if the empty key is deleted.
            Ok(0) => 0,
            Ok(position) => {
                let bucket = &mut self.buckets[self.boundaries.id(position)];
                bucket.deleted_at = if is_creation { None } else { Some(revision) };
                position
            }
            Err(position) if is_creation && self.sampler.selects(key) => {
                self.add_boundary(position, key);
                position
            }
            Err(position) => position - 1,
        };
        let id = self.boundaries.id(position);
        let event = Event::new(id, is_creation);
        self.growths[id] += event.growth();
        self.journal.push(revision, event);
        self.load.events += 1;
    }

    /// Returns the largest part of a range that the index can count at a revision. `None` means the newest revision.
    pub(crate) fn find_span(&mut self, range: &KeyRange, at: Option<Revision>) -> Option<Span> {
        if at.is_some_and(|at| at < self.journal.oldest()) {
            return None;
        }
        self.load.is_awaited |= self.unsearched.is_some();
        let start = self.boundaries.count_below(&range.start);
        let end = match &range.end {
            Some(end) => self.boundaries.count_below(end),
            None => self.boundaries.len(),
        };
        let (first, first_base) = self.find_usable(start..end, at)?;
        let (last, last_base) = self.find_usable((first + 1..end).rev(), at)?;
        Some(Span {
            start: self.copy_key(first),
            end: self.copy_key(last),
            current_keys: self.sum_growths(first..last) + last_base - first_base,
            later_events: self.select_events(first..last, at),
        })
    }

    /// Returns the position and the base of the first boundary that a count at this revision can use.
    fn find_usable(
        &mut self,
        positions: impl Iterator<Item = usize>,
        at: Option<Revision>,
    ) -> Option<(usize, i64)> {
        for position in positions {
            let bucket = self.bucket(position);
            if at.is_some_and(|at| at < bucket.since) {
                continue;
            }
            match bucket.base {
                Some(base) => return Some((position, base)),
                None => self.load.is_awaited = true,
            }
        }
        None
    }

    fn select_events(&self, positions: Range<usize>, after: Option<Revision>) -> LaterEvents {
        let Some(after) = after else { return LaterEvents::default() };
        let mut is_selected = vec![false; self.buckets.len()];
        for id in self.boundaries.ids(positions) {
            is_selected[id] = true;
        }
        self.journal.select(after, is_selected)
    }

    /// Returns the next scan, or `None` if the index is complete.
    pub(crate) fn next_task(&mut self) -> Option<Task> {
        // Where the search has not been yet, boundaries can be too far apart for one scan.
        let searched = match &self.unsearched {
            Some(key) => self.boundaries.count_below(key),
            None => self.boundaries.len(),
        };
        while self.measured_until < searched {
            if self.bucket(self.measured_until).base.is_none() {
                return Some(self.plan_measurement(self.measured_until..searched));
            }
            self.measured_until += 1;
        }
        if let Some(start) = self.unsearched.clone() {
            return Some(Task::Search { start, sampler: self.sampler });
        }
        self.load.is_awaited = false;
        None
    }

    /// Plans a scan for the first of these boundaries, which begins at the boundary before them.
    fn plan_measurement(&self, positions: Range<usize>) -> Task {
        let anchor = positions.start - 1;
        let anchor_base = self.bucket(anchor).base.expect("all earlier boundaries are measured");
        let mut targets = Vec::new();
        for position in positions.take(MEASURED_BOUNDARIES_MAX) {
            if self.bucket(position).base.is_some() {
                break;
            }
            let base_without_keys = anchor_base - self.sum_growths(anchor..position);
            targets.push(Target {
                key: self.copy_key(position),
                rewrites: self.rewrites,
                base_without_keys,
            });
        }
        Task::Measure { start: self.copy_key(anchor), targets }
    }

    /// Stores the number of keys between the start of a [`Task::Measure`] and one of its targets.
    pub(crate) fn finish_measurement(&mut self, target: &Target, keys: i64) {
        // A boundary that was removed and added again during the scan would have another base.
        if target.rewrites == self.rewrites
            && let Ok(position) = self.boundaries.search(&target.key)
        {
            self.buckets[self.boundaries.id(position)].base = Some(target.base_without_keys + keys);
        }
    }

    /// Stores the result of a [`Task::Search`]. `next` is the key at which the search must continue.
    pub(crate) fn finish_search(&mut self, selected: &[Bytes], next: Option<Bytes>) {
        for key in selected {
            if let Err(position) = self.boundaries.search(key) {
                self.add_boundary(position, key);
            }
        }
        self.unsearched = next;
    }

    /// Frees memory that only counts before `aged` need. The store has no revision before `readable`.
    pub(crate) fn trim(&mut self, aged: Revision, readable: Revision) {
        self.journal.trim(aged, readable);
        if self.pruned_at == self.journal.oldest() {
            return;
        }
        self.pruned_at = self.journal.oldest();
        let obsolete = self.buckets.iter().filter(|bucket| self.is_obsolete(bucket)).count();
        if obsolete * OBSOLETE_PART >= self.buckets.len() {
            self.remove_obsolete();
        }
    }

    /// The boundary of a deleted key stays as long as the index counts at revisions that have this key.
    fn is_obsolete(&self, bucket: &Bucket) -> bool {
        bucket.deleted_at.is_some_and(|revision| revision <= self.journal.oldest())
    }

    /// Merges each obsolete bucket into its predecessor. The growth below each remaining boundary stays the same.
    fn remove_obsolete(&mut self) {
        let boundaries = std::mem::take(&mut self.boundaries);
        let buckets = std::mem::take(&mut self.buckets);
        let growths = std::mem::take(&mut self.growths);
        let mut new_ids = vec![0; buckets.len()];
        for position in 0..boundaries.len() {
            let id = boundaries.id(position);
            if !self.is_obsolete(&buckets[id]) {
                self.boundaries.insert(self.buckets.len(), boundaries.key(position));
                self.buckets.push(buckets[id]);
                self.growths.push(0);
            }
            let new_id = self.buckets.len() - 1;
            self.growths[new_id] += growths[id];
            new_ids[id] = new_id;
        }
        self.journal.renumber(&new_ids);
        self.measured_until = 1;
        self.rewrites += 1;
    }

    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        self.boundaries.bytes()
            + self.buckets.capacity() * size_of::<Bucket>()
            + self.growths.capacity() * size_of::<i64>()
            + self.journal.bytes()
    }

    fn add_boundary(&mut self, position: usize, key: &[u8]) {
        self.boundaries.insert(position, key);
        self.buckets.push(Bucket { base: None, since: self.journal.newest(), deleted_at: None });
        self.growths.push(0);
        self.measured_until = self.measured_until.min(position);
    }

    fn bucket(&self, position: usize) -> Bucket {
        self.buckets[self.boundaries.id(position)]
    }

    fn copy_key(&self, position: usize) -> Bytes {
        Bytes::copy_from_slice(self.boundaries.key(position))
    }

    fn sum_growths(&self, positions: Range<usize>) -> i64 {
        self.boundaries.ids(positions).map(|id| self.growths[id]).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_needs_at_most_two_bytes_for_each_key_of_any_length() {
        const KEYS: u64 = 30_000;
        for length in [8, 80, 300] {
            let mut index = CountIndex::new(Revision(1), &Options::default());
            let mut key = vec![b'k'; length];
            let mut record_all = |index: &mut CountIndex, revision, is_creation| {
                for number in 0..KEYS {
                    key[length - 8..].copy_from_slice(&number.to_be_bytes());
                    index.record(&key, revision, is_creation);
                }
                index.trim(revision, Revision(1));
            };
            record_all(&mut index, Revision(2), true);
            assert!(index.bytes() as u64 <= 2 * KEYS, "{} for {length}", index.bytes());
            record_all(&mut index, Revision(3), false);
            assert_eq!(index.buckets.len(), 1, "deleted keys need no buckets");
        }
    }

    #[test]
    fn measurement_of_a_replaced_boundary_is_dropped() {
        let options = Options { bucket_keys: NonZeroU64::new(1), ..Options::default() };
        let mut index = CountIndex::new(Revision(1), &options);
        index.finish_search(&[], None);
        index.record(b"k", Revision(2), true);
        let Some(Task::Measure { targets, .. }) = index.next_task() else { panic!("no task") };
        index.record(b"k", Revision(2), false);
        index.trim(Revision(2), Revision(2));
        index.record(b"k", Revision(2), true);
        index.finish_measurement(&targets[0], 0);
        assert_eq!(index.bucket(1).base, None);
    }
}
