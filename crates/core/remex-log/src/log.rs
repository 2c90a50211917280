//! An open log.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use crate::contents::Contents;
use crate::format::{BLOCK_BYTES, GroupBuffer};
use crate::segment::Segment;
use crate::split_mix::SplitMix;
use crate::{Disk, HardState, LogError, Options, Spare};

/// The log of a node, open for appending. Only one thread may use it.
pub struct Log<D: Disk> {
    pub(crate) disk: Arc<D>,
    pub(crate) options: Options,
    pub(crate) salts: SplitMix,
    pub(crate) contents: Contents,
    /// All segments in ascending order. The list is never empty, and appends go to the last
    /// segment.
    pub(crate) segments: VecDeque<Segment<D::File>>,
    /// Offset in the last segment at which the next records are written.
    pub(crate) end: u64,
    /// Whether the last segment accepts no more records. Recovery on a full disk sets this, because
    /// incomplete data may follow the last record.
    pub(crate) closed: bool,
    /// The last segment is synced up to this offset.
    pub(crate) synced: u64,
    /// Headers in the last segment prove that the segment is synced up to this offset.
    pub(crate) proven: u64,
    pub(crate) spares: Vec<Spare<D>>,
    /// The highest number in the name of a spare file.
    pub(crate) spare_number: u64,
    /// Each job that creates a spare file holds a reference, so that the log can count these jobs.
    pub(crate) spare_jobs: Arc<()>,
    /// A running [`crate::TrimJob`] holds a reference, so that the log starts only one such job.
    pub(crate) trimming: Arc<()>,
    /// Whether a record that invalidates entries is not synced yet.
    pub(crate) truncation_unsynced: bool,
    pub(crate) buffer: GroupBuffer,
    /// Whether an operation has failed. Each operation sets this before its first change, and
    /// clears it when it succeeds.
    pub(crate) poisoned: bool,
}

impl<D: Disk> fmt::Debug for Log<D> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Log")
            .field("first_index", &self.first_index())
            .field("last_index", &self.last_index())
            .field("segments", &self.segments.len())
            .field("poisoned", &self.poisoned)
            .finish_non_exhaustive()
    }
}

impl<D: Disk> Log<D> {
    /// Returns the index of the first entry. It is [`Log::last_index`] + 1 if the log is empty. The
    /// log removes only whole segments, so it may contain older entries than requested.
    pub fn first_index(&self) -> u64 {
        self.contents.first_index()
    }

    /// Returns the index of the last entry, synced or not. It is 0 if the log never had an entry.
    pub fn last_index(&self) -> u64 {
        self.contents.last().index
    }

    /// Returns the term of an entry, or of the entry before the first one. Returns `None` for all
    /// others.
    pub fn term(&self, index: u64) -> Option<u64> {
        self.contents.term(index)
    }

    /// Returns the last appended hard state, synced or not. Its commit index is at most
    /// [`Log::last_index`].
    pub fn hard_state(&self) -> HardState {
        let state = self.contents.hard_state;
        // A hard state is written before its entries, so a crash can leave a commit index beyond the end of the log.
        HardState { commit: state.commit.min(self.last_index()), ..state }
    }

    /// Returns the size of all files, including spare ones.
    pub fn disk_bytes(&self) -> u64 {
        let segments: u64 = self.segments.iter().map(|segment| segment.bytes).sum();
        segments + self.spares.iter().map(|spare| spare.bytes).sum::<u64>()
    }

    /// Returns the size of the data in all segments except the oldest one.
    pub(crate) fn bytes_after_oldest(&self) -> u64 {
        let last = self.segments.len() - 1;
        let sealed = self.segments.iter().take(last).skip(1);
        let sealed: u64 = sealed.map(|segment| segment.end - BLOCK_BYTES).sum();
        if last == 0 { 0 } else { sealed + self.end - BLOCK_BYTES }
    }

    /// Returns the free space for records in the last segment. One block is reserved for closing
    /// the segment.
    pub(crate) fn free_space(&self) -> u64 {
        if self.closed { 0 } else { (self.active().bytes - BLOCK_BYTES).saturating_sub(self.end) }
    }

    pub(crate) fn active(&self) -> &Segment<D::File> {
        self.segments.back().expect("a log has at least one segment")
    }

    pub(crate) fn segment(&self, sequence: u64) -> Option<&Segment<D::File>> {
        let position = self.segments.binary_search_by_key(&sequence, |segment| segment.sequence);
        position.ok().and_then(|position| self.segments.get(position))
    }

    /// Runs an operation that changes files. If it fails, the log must be opened again, unless the
    /// error means that nothing has changed.
    pub(crate) fn change(
        &mut self,
        operation: impl FnOnce(&mut Self) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        if self.poisoned {
            return Err(LogError::Poisoned);
        }
        // The flag is set first, so that a panic in the operation also stops the log.
        self.poisoned = true;
        let result = operation(self);
        self.poisoned = matches!(result, Err(LogError::Io(_) | LogError::Poisoned));
        result
    }
}
