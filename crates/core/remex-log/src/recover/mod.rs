//! Opens a log.
//!
//! 1. `chain` reads all segment headers and connects the segments.
//! 2. `replay` reads all records, from the oldest to the newest. The last segment may end with an
//!    incomplete write. All other segments must be intact.
//! 3. `rewrite` copies all data that may not be durable from the last segment to a new one, and
//!    syncs it.
//!
//! Recovery changes the log only while it copies data to a new segment. A crash at that time leaves
//! either the old log files or the new ones. On a full disk, the module `spares` finds a file for
//! the new segment.
#![deny(clippy::indexing_slicing)]

mod chain;
mod replay;
mod rewrite;
mod spares;

use std::collections::VecDeque;
use std::ops::{Deref, Range};
use std::sync::Arc;

use self::chain::{Chain, SegmentWithHeader};
use self::replay::{Boundary, Ending};
use self::spares::Spares;
use crate::contents::Contents;
use crate::error::{IoFailure, directory_failed};
use crate::format::{BLOCK_BYTES, GroupBuffer, Header};
use crate::segment::{Segment, spare_name};
use crate::split_mix::SplitMix;
use crate::{Disk, DiskFile, HardState, Log, OpenError, Options, Spare};

/// Result of opening a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoverySummary {
    /// The last hard state. Its commit index is limited to `last_index`, because the hard state may
    /// have been durable before the committed entries.
    pub hard_state: HardState,
    /// Index of the first entry.
    pub first_index: u64,
    /// Index of the last entry, or `first_index - 1` if the log is empty.
    pub last_index: u64,
    /// Term of the last entry, or of the entry before the first one.
    pub last_term: u64,
    /// The incomplete write that was removed from the end of the log.
    pub truncated_tail: Option<TruncatedTail>,
    /// Size of the data that was written again, because it may not have been durable.
    pub rewritten_bytes: u64,
}

/// An incomplete write at the end of the log. Nothing proves that it was synced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TruncatedTail {
    /// Name of the segment.
    pub file: String,
    /// Offset in the segment at which the removed data starts.
    pub offset: u64,
    /// Description of the invalid data.
    pub reason: String,
}

impl<D: Disk> Log<D> {
    /// Opens a log, or creates an empty one. All entries of the opened log are durable.
    ///
    /// # Errors
    /// Fails if the log is damaged or the disk has an error. The data on the disk stays valid, and
    /// the call can be retried.
    pub fn open(disk: D, options: Options) -> Result<(Self, RecoverySummary), OpenError> {
        let mut opening = Opener::new(disk, options);
        let (chain, spares) = chain::find(&*opening.disk, &opening.options)?;
        let (log, mut recovered) = match chain {
            None => (opening.first_segment(spares)?, RecoverySummary::default()),
            Some(chain) => opening.recover(chain, spares)?,
        };
        let last = log.contents.last();
        recovered.hard_state = log.hard_state();
        recovered.first_index = log.first_index();
        (recovered.last_index, recovered.last_term) = (last.index, last.term);
        Ok((log, recovered))
    }
}

/// A log that can only be read. Its files never change.
#[derive(Debug)]
pub struct ReadOnlyLog<D: Disk>(Log<D>);

impl<D: Disk> ReadOnlyLog<D> {
    /// Opens a log without changing it. Returns `None` if the directory has no log. No process may
    /// write to the log meanwhile.
    ///
    /// # Errors
    /// Fails if the log is damaged or cannot be read.
    pub fn open(disk: D, options: Options) -> Result<Option<Self>, OpenError> {
        let opening = Opener::new(disk, options);
        let (Some(chain), _) = chain::find(&*opening.disk, &opening.options)? else {
            return Ok(None);
        };
        let (contents, ending) = replay::replay(&chain, opening.options.synced_index)?;
        let Chain { older, last, superseded: _ } = chain;
        let segments = older.into_iter().chain([last]).map(|found| found.segment).collect();
        let log = opening.log(contents, segments, (Vec::new(), 0), ending.end);
        Ok(Some(Self(log)))
    }
}

/// `Deref` gives access only to methods with `&self`. These never write to the log.
impl<D: Disk> Deref for ReadOnlyLog<D> {
    type Target = Log<D>;

    fn deref(&self) -> &Log<D> {
        &self.0
    }
}

/// State while a log is being opened.
struct Opener<D: Disk> {
    disk: Arc<D>,
    options: Options,
    salts: SplitMix,
}

/// The offsets that must be copied to a new segment, and the file for the new segment.
type CopyPlan<D> = (Range<u64>, Spare<D>);

/// Returns the minimum size of a new log segment that gets a copy of this data. The segment header
/// and the record that closes the segment need a block each.
fn segment_bytes_min(copied: &Range<u64>) -> u64 {
    copied.end - copied.start + 2 * BLOCK_BYTES
}

impl<D: Disk> Opener<D> {
    fn new(disk: D, options: Options) -> Self {
        let salts = SplitMix::new(options.seed);
        Self { disk: Arc::new(disk), options, salts }
    }

    fn first_segment(&mut self, spares: Vec<u64>) -> Result<Log<D>, OpenError> {
        let mut spares = Spares::find(&self.disk, &self.options, spares)?;
        let bytes = self.options.segment_size();
        let disk_error = |failure| self.disk_error(failure, bytes);
        let mut spare = match spares.take(0) {
            Err(failure) if failure.is_full() => spares.take_any(bytes),
            taken => taken,
        }
        .map_err(disk_error)?;
        let header = Header {
            owner: self.options.owner,
            sequence: 1,
            salt: spare.draw_salt(&mut self.salts),
            segment_bytes: spare.bytes,
            synced_to: BLOCK_BYTES,
            ..Header::default()
        };
        spare.install(&*self.disk, &header).map_err(|failure| self.disk_error(failure, bytes))?;
        self.disk.sync_dir().map_err(directory_failed("sync"))?;
        spares.remove_others()?;
        let contents = Contents::new(header.base, header.hard_state);
        let segments = VecDeque::from([spare.into_segment(&header)]);
        Ok(self.log(contents, segments, spares.into_parts(), BLOCK_BYTES))
    }

    fn recover(
        &mut self,
        chain: Chain<D::File>,
        spares: Vec<u64>,
    ) -> Result<(Log<D>, RecoverySummary), OpenError> {
        let (mut contents, ending) = replay::replay(&chain, self.options.synced_index)?;
        // All following operations change the disk. The directory is synced first, because the
        // previous process may have exited after this sync had failed.
        self.disk.sync_dir().map_err(directory_failed("sync"))?;
        // A growing log continues with the size of its spare file, because the disk may have no space for another one.
        let sizes =
            spares.iter().filter_map(|it| self.disk.open(&spare_name(*it)).ok()?.size().ok());
        let bytes = sizes.max().unwrap_or(chain.last.segment.bytes);
        if self.options.allows(bytes) {
            self.options.segment_bytes = bytes;
        }
        let mut spares = Spares::find(&self.disk, &self.options, spares)?;
        let Chain { older, mut last, superseded } = chain;
        let mut segments: VecDeque<_> = older.into_iter().map(|older| older.segment).collect();
        let mut recovered = RecoverySummary {
            truncated_tail: ending.truncated_tail.clone(),
            ..RecoverySummary::default()
        };
        let mut obsolete = superseded;
        let (mut end, mut closed) = (ending.end, false);
        // Only a segment without any append continues as it is. Otherwise the log moves to a segment with a new salt,
        // so that a leftover group after the end can never become valid between new groups.
        if ending.clean {
            segments.push_back(last.segment);
        } else if let Some((copied, spare)) =
            self.plan_copy(&ending, last.segment.bytes, &mut spares)?
        {
            last.segment.end = copied.start;
            let segment = self.rewrite(&last, &ending, &copied, spare)?;
            contents.relocate(last.segment.sequence, copied.start, segment.sequence, BLOCK_BYTES);
            recovered.rewritten_bytes = copied.end - copied.start;
            end = segment.end;
            if copied.start > BLOCK_BYTES {
                segments.push_back(last.segment);
            } else {
                obsolete.push(last.segment);
            }
            segments.push_back(segment);
        } else {
            // The disk has no space for a copy. The log becomes durable where it is, and appends wait for a new
            // segment.
            let tail = ending.proven..ending.end;
            recovered.rewritten_bytes = tail.end - tail.start;
            let disk_error = |failure| self.disk_error(failure, last.segment.bytes);
            rewrite::rewrite_in_place(&last.segment, tail, disk_error)?;
            closed = true;
            segments.push_back(last.segment);
        }
        // These files had to stay until now, because the copy may need one of them on a full disk.
        spares.remove_others()?;
        let mut log = self.log(contents, segments, spares.into_parts(), end);
        log.closed = closed;
        // The old segments are released last, when their copy is durable.
        for segment in obsolete {
            log.recycle(segment)?;
        }
        Ok((log, recovered))
    }

    /// Returns the part of the last log segment that recovery copies to a new segment, and a file
    /// for the new segment. Returns `None` if no file is large enough. If the last segment contains
    /// little data, recovery copies all of it and deletes the old file. Otherwise, frequent
    /// restarts would leave many small segments. On a full disk, recovery copies only the records
    /// that may not be durable.
    fn plan_copy(
        &self,
        ending: &Ending,
        last_bytes: u64,
        spares: &mut Spares<D>,
    ) -> Result<Option<CopyPlan<D>>, IoFailure> {
        let (all, tail) = (BLOCK_BYTES..ending.end, ending.proven..ending.end);
        let little = ending.end - BLOCK_BYTES <= last_bytes / 4
            && segment_bytes_min(&all) <= self.options.segment_size();
        let preferred = if little { all } else { tail.clone() };
        let taken = match spares.take(segment_bytes_min(&preferred)) {
            Err(failure) if failure.is_full() => {
                spares.take_any(segment_bytes_min(&tail)).map(|spare| (tail, spare))
            }
            taken => taken.map(|spare| (preferred, spare)),
        };
        match taken {
            Err(failure) if failure.is_full() => Ok(None),
            taken => taken.map(Some),
        }
    }

    /// Copies the data that may not be durable to a new segment. The new segment replaces the old
    /// one from the offset `copied.start` on.
    fn rewrite(
        &mut self,
        last: &SegmentWithHeader<D::File>,
        ending: &Ending,
        copied: &Range<u64>,
        mut spare: Spare<D>,
    ) -> Result<Segment<D::File>, OpenError> {
        let salt = spare.draw_salt(&mut self.salts);
        let (previous, state) = if copied.start > BLOCK_BYTES {
            (Some(last.segment.as_previous()), ending.proven_state)
        } else {
            let header = &last.header;
            (header.previous, Boundary { last: header.base, hard_state: header.hard_state })
        };
        let bytes = spare.bytes;
        let disk_error = |failure| self.disk_error(failure, bytes);
        // The groups are written before the file gets its name, because its header states that they are synced.
        rewrite::copy_groups(&last.segment, copied.clone(), &spare, salt, disk_error)?;
        let header = Header {
            owner: self.options.owner,
            sequence: last.segment.sequence + 1,
            salt,
            previous,
            base: state.last,
            hard_state: state.hard_state,
            segment_bytes: spare.bytes,
            synced_to: BLOCK_BYTES + (copied.end - copied.start),
        };
        spare.install(&*self.disk, &header).map_err(disk_error)?;
        self.disk.sync_dir().map_err(directory_failed("sync"))?;
        Ok(spare.into_segment(&header))
    }

    /// Returns [`OpenError::Full`] for a full disk and [`OpenError::Io`] for all other errors.
    /// `bytes` is the required space.
    fn disk_error(&self, source: IoFailure, bytes: u64) -> OpenError {
        if source.is_full() {
            OpenError::Full { directory: self.disk.location(), bytes, source }
        } else {
            OpenError::Io(source)
        }
    }

    /// Creates the log. All its data is durable up to the offset `end` of the last segment.
    fn log(
        &self,
        contents: Contents,
        segments: VecDeque<Segment<D::File>>,
        (spares, spare_number): (Vec<Spare<D>>, u64),
        end: u64,
    ) -> Log<D> {
        Log {
            disk: Arc::clone(&self.disk),
            options: self.options.clone(),
            salts: self.salts.clone(),
            contents,
            segments,
            end,
            synced: end,
            proven: end,
            spares,
            spare_number,
            spare_jobs: Arc::new(()),
            trimming: Arc::new(()),
            truncation_unsynced: false,
            closed: false,
            buffer: GroupBuffer::new(),
            poisoned: false,
        }
    }
}
