//! [`Journal`]: the recent creations and deletions of keys, which a count at an earlier revision undoes.

use std::collections::VecDeque;
use std::sync::Arc;

use remex_model::Revision;

/// Number of events in a full chunk.
const CHUNK_EVENTS: usize = 1024;

/// Less than 8 MiB, and more than the 1.2 million events of ten minutes with 2,000 writes per second.
const CHUNKS_MAX: usize = 1300;

/// The creation or the deletion of a key. The lowest bit is set for a creation, and the others are the id of the bucket.
#[derive(Clone, Copy, Debug)]
pub(super) struct Event(u32);

impl Event {
    pub(super) fn new(bucket: usize, is_creation: bool) -> Self {
        let bits = u32::try_from(bucket << 1).expect("2^31 buckets do not fit into memory");
        Self(bits | u32::from(is_creation))
    }

    fn bucket(self) -> usize {
        (self.0 >> 1) as usize
    }

    fn is_creation(self) -> bool {
        self.0 & 1 == 1
    }

    /// Returns by how much the event has changed the number of keys.
    pub(super) fn growth(self) -> i64 {
        if self.is_creation() { 1 } else { -1 }
    }
}

/// Consecutive events.
#[derive(Clone, Debug)]
struct Chunk {
    first: Revision,
    last: Revision,
    events: Vec<Event>,
    /// For each event, its revision minus `first`.
    offsets: Vec<u16>,
}

impl Chunk {
    fn new(revision: Revision, event: Event) -> Self {
        Self { first: revision, last: revision, events: vec![event], offsets: vec![0] }
    }

    fn events_after(&self, revision: Revision) -> &[Event] {
        let Some(offset) = revision.get().checked_sub(self.first.get()) else {
            return &self.events;
        };
        let start = self.offsets.partition_point(|it| u64::from(*it) <= offset);
        &self.events[start..]
    }

    #[cfg(test)]
    fn bytes(&self) -> usize {
        size_of::<Self>()
            + self.events.capacity() * size_of::<Event>()
            + self.offsets.capacity() * size_of::<u16>()
    }
}

/// All events after a revision, in order.
#[derive(Debug)]
pub(super) struct Journal {
    oldest: Revision,
    /// Readers share the chunks, so that they need no lock for a pass over all events.
    chunks: VecDeque<Arc<Chunk>>,
}

impl Journal {
    pub(super) fn new(oldest: Revision) -> Self {
        Self { oldest, chunks: VecDeque::new() }
    }

    /// Returns the revision after which the journal is complete.
    pub(super) fn oldest(&self) -> Revision {
        self.oldest
    }

    /// Returns a revision after which no key was created or deleted.
    pub(super) fn newest(&self) -> Revision {
        self.chunks.back().map_or(self.oldest, |chunk| chunk.last)
    }

    pub(super) fn push(&mut self, revision: Revision, event: Event) {
        if let Some(chunk) = self.chunks.back_mut()
            && chunk.events.len() < CHUNK_EVENTS
            && let Ok(offset) = u16::try_from(revision.get() - chunk.first.get())
        {
            let chunk = Arc::make_mut(chunk);
            chunk.last = revision;
            chunk.events.push(event);
            chunk.offsets.push(offset);
            return;
        }
        if self.chunks.len() == CHUNKS_MAX {
            self.drop_first_chunk();
        }
        self.chunks.push_back(Arc::new(Chunk::new(revision, event)));
    }

    /// Drops events up to `aged`, and gives up the revisions before `readable`.
    pub(super) fn trim(&mut self, aged: Revision, readable: Revision) {
        self.oldest = self.oldest.max(readable);
        // The last chunk is small, and lets a quiet store count at much older revisions.
        while self.chunks.len() > 1 && self.chunks[0].last <= aged.max(readable) {
            self.drop_first_chunk();
        }
    }

    fn drop_first_chunk(&mut self) {
        if let Some(chunk) = self.chunks.pop_front() {
            self.oldest = self.oldest.max(chunk.last);
        }
    }

    /// Replaces the id of each bucket by its element in `new_ids`.
    pub(super) fn renumber(&mut self, new_ids: &[usize]) {
        for chunk in &mut self.chunks {
            for event in &mut Arc::make_mut(chunk).events {
                *event = Event::new(new_ids[event.bucket()], event.is_creation());
            }
        }
    }

    /// Returns the events after a revision in some buckets. `is_selected` has an element for each id.
    pub(super) fn select(&self, after: Revision, is_selected: Vec<bool>) -> LaterEvents {
        let start = self.chunks.partition_point(|chunk| chunk.last <= after);
        LaterEvents { after, is_selected, chunks: self.chunks.range(start..).cloned().collect() }
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.bytes()).sum()
    }
}

/// A selection of events that does not change with the journal.
#[derive(Debug, Default)]
pub(super) struct LaterEvents {
    after: Revision,
    is_selected: Vec<bool>,
    chunks: Vec<Arc<Chunk>>,
}

impl LaterEvents {
    /// Returns the number of creations minus the number of deletions.
    pub(super) fn growth(&self) -> i64 {
        let mut growth = 0;
        for chunk in &self.chunks {
            for event in chunk.events_after(self.after) {
                // The processor could not predict a branch here.
                growth += event.growth() * i64::from(self.is_selected[event.bucket()]);
            }
        }
        growth
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn growth_after(journal: &Journal, revision: u64) -> i64 {
        journal.select(Revision(revision), vec![true]).growth()
    }

    #[test]
    fn full_journal_has_ten_busy_minutes_in_8_mib() {
        let mut journal = Journal::new(Revision(0));
        for revision in 1..=1_400_000 {
            journal.push(Revision(revision), Event::new(0, true));
        }
        assert!(journal.bytes() <= 8 << 20);
        let oldest = journal.oldest().get();
        assert!((1..=200_000).contains(&oldest));
        assert_eq!(growth_after(&journal, oldest), (1_400_000 - oldest).cast_signed());
    }

    #[test]
    fn revisions_can_be_far_apart_or_span_chunks() {
        let mut journal = Journal::new(Revision(0));
        for revision in [5; 1500].into_iter().chain([65_540, 65_541, 1 << 50]) {
            journal.push(Revision(revision), Event::new(0, false));
        }
        let growths = [4, 5, 65_540, 65_541, 1 << 50].map(|it| growth_after(&journal, it));
        assert_eq!(growths, [-1503, -3, -2, -1, 0]);
        journal.trim(Revision(9), Revision(1));
        assert_eq!((journal.oldest(), growth_after(&journal, 5)), (Revision(5), -3));
    }
}
