//! Releases old segments. The file operations run outside of the log, so that the caller need not
//! hold its lock.

use std::sync::Arc;

use crate::error::{IoFailure, directory_failed, failed, full_or_io};
use crate::segment::Segment;
use crate::{Disk, Log, LogError, Spare};

/// A job that releases the file of the oldest segment in a background thread. The log keeps the
/// segment until [`Log::finish_trim`]. The job can be dropped without running it.
#[derive(Debug)]
pub struct TrimJob<D: Disk> {
    disk: Arc<D>,
    name: String,
    trimmed: Trimmed,
}

/// A segment whose file was released. The caller must pass it to [`Log::finish_trim`].
#[derive(Debug)]
#[must_use = "the log keeps the segment until `finish_trim` is called"]
pub struct Trimmed {
    sequence: u64,
    /// The new name of the file, or `None` if it was deleted.
    spare: Option<FutureSpare>,
    /// Allows only one job at a time, because segments must be released in order.
    _trimming: Arc<()>,
}

/// The deleted file of a released segment, which is still open. See [`Log::finish_trim`].
#[derive(Debug)]
#[must_use = "drop the file after the lock of the log is released"]
pub struct ReleasedFile<D: Disk>(Option<D::File>);

#[derive(Debug)]
struct FutureSpare {
    name: String,
    _spare_jobs: Arc<()>,
}

impl<D: Disk> TrimJob<D> {
    /// Renames or deletes the file and syncs the directory. The caller must pass the result to
    /// [`Log::finish_trim`].
    ///
    /// # Errors
    /// [`LogError::Full`] if a full file system refuses the deletion. Nothing has changed, and a
    /// later job can retry it. After [`LogError::Io`], the process must exit.
    pub fn run(mut self) -> Result<Trimmed, LogError> {
        let spare = self.trimmed.spare.as_ref().map(|spare| spare.name.as_str());
        if !release_file(&*self.disk, &self.name, spare).map_err(full_or_io)? {
            self.trimmed.spare = None;
        }
        // The old name must be durably gone before the file is overwritten, and before the next segment is released.
        // Otherwise a power cut could leave a segment with wrong content, or a gap between two segments.
        self.disk.sync_dir().map_err(directory_failed("sync"))?;
        Ok(self.trimmed)
    }
}

/// Renames the file of a segment to a spare file, or deletes it. Returns whether it is a spare file
/// now.
fn release_file<D: Disk>(disk: &D, name: &str, spare: Option<&str>) -> Result<bool, IoFailure> {
    if let Some(spare) = spare {
        match disk.rename(name, spare).map_err(failed("rename", name)) {
            Ok(()) => return Ok(true),
            // If the disk is too full to rename the file to a spare file, the file is deleted.
            Err(failure) if failure.is_full() => {}
            Err(failure) => return Err(failure),
        }
    }
    disk.remove(name).map_err(failed("remove", name))?;
    Ok(false)
}

impl<D: Disk> Log<D> {
    /// Returns a job that deletes the file of the oldest segment, or keeps it as a spare file.
    /// Returns `None` if the segment is still needed.
    ///
    /// The oldest segment is still needed in two cases:
    /// - It contains entries after `up_to`. The state up to this entry must be durable elsewhere.
    /// - Without this segment, the log would have less than `keep_bytes` bytes for lagging
    ///   followers.
    ///
    /// A segment without valid entries is always released, and the last segment never.
    ///
    /// Each job releases one segment, from the oldest to the newest, so a crash leaves no gap. The
    /// caller repeats the call until it returns `None`:
    ///
    /// ```
    /// # use remex_log::{memory_disk::MemoryDisk, Log, Options, Owner};
    /// # use std::sync::Mutex;
    /// # let options = Options::new(Owner::default(), 1);
    /// # let options = Options { segment_bytes: Options::SEGMENT_BYTES_MIN, ..options };
    /// # let (log, _) = Log::open(MemoryDisk::new(1), options)?;
    /// # let (log, applied) = (Mutex::new(log), 7);
    /// # let lock = || log.lock().expect("no thread panics");
    /// loop {
    ///     // The lock is never held during I/O.
    ///     let Some(job) = lock().trim_job(applied, 64 * 1024 * 1024) else { break };
    ///     let trimmed = job.run()?;
    ///     let released = lock().finish_trim(trimmed);
    ///     drop(released);
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// `trim_job` also returns `None` while another trim job is in progress, or while a record that
    /// invalidates entries is not synced. After a crash, the invalidated entries could become valid
    /// again.
    pub fn trim_job(&mut self, up_to: u64, keep_bytes: u64) -> Option<TrimJob<D>> {
        let under_way = Arc::strong_count(&self.trimming) > 1;
        if self.poisoned || under_way || self.truncation_unsynced || self.segments.len() < 2 {
            return None;
        }
        let oldest = self.segments.front()?;
        let (sequence, name, bytes) = (oldest.sequence, oldest.name.clone(), oldest.bytes);
        let first_after = self.contents.first_index_after(sequence);
        let holds_entries = first_after > self.first_index();
        let wanted = first_after - 1 > up_to || self.bytes_after_oldest() < keep_bytes;
        if holds_entries && wanted {
            return None;
        }
        let trimmed = Trimmed {
            sequence,
            spare: self.future_spare(bytes, keep_bytes == 0),
            _trimming: self.trimming.clone(),
        };
        Some(TrimJob { disk: Arc::clone(&self.disk), name, trimmed })
    }

    /// Removes the segment of a completed [`TrimJob`] from the log, and updates
    /// [`Log::first_index`]. The log still knows the hard state and the term of the entry before
    /// the first one.
    ///
    /// The caller should drop the result after it has released the lock of the log. Closing a
    /// deleted file frees its space, which can take a tenth of a second.
    pub fn finish_trim(&mut self, trimmed: Trimmed) -> ReleasedFile<D> {
        let segment = self.segments.pop_front().expect("a log has at least one segment");
        assert_eq!(segment.sequence, trimmed.sequence, "the job must belong to this log");
        assert!(!self.segments.is_empty(), "the last segment is never released");
        self.contents.release(trimmed.sequence);
        match trimmed.spare {
            Some(spare) => {
                self.reuse(spare.name, segment);
                ReleasedFile(None)
            }
            None => ReleasedFile(Some(segment.file)),
        }
    }

    /// Returns the name for a spare file, if a released file of this size should be kept.
    ///
    /// `is_space_short` keeps the file of an earlier size as the only spare one, because a new file may not fit on the disk.
    fn future_spare(&mut self, bytes: u64, is_space_short: bool) -> Option<FutureSpare> {
        let is_needed = is_space_short && self.spares.is_empty();
        let fits = bytes == self.options.segment_size() || is_needed && self.options.allows(bytes);
        (fits && self.keeps_spare()).then(|| FutureSpare {
            name: self.next_spare_name(),
            _spare_jobs: Arc::clone(&self.spare_jobs),
        })
    }

    /// Releases a file that recovery does not need any more. Syncs the directory each time, because
    /// a file must not be reused while a crash can restore its old name.
    pub(crate) fn recycle(&mut self, segment: Segment<D::File>) -> Result<(), IoFailure> {
        let spare = self.future_spare(segment.bytes, true);
        let spare = spare.map(|spare| spare.name);
        let kept = release_file(&*self.disk, &segment.name, spare.as_deref())?;
        self.disk.sync_dir().map_err(directory_failed("sync"))?;
        if let Some(name) = spare.filter(|_| kept) {
            self.reuse(name, segment);
        }
        Ok(())
    }

    /// Adds a released file to the spare ones. A growing log continues with the size of this file.
    fn reuse(&mut self, name: String, segment: Segment<D::File>) {
        if self.options.allows(segment.bytes) {
            self.options.segment_bytes = segment.bytes;
        }
        self.spares.push(Spare::recycled(name, segment));
    }
}
