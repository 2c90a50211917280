//! Spare files for new segments. They have the full size of a segment and contain zeros or old
//! data. Overwriting existing blocks avoids metadata updates of the file system, so syncs are
//! faster. A background thread creates the files before the log needs them.

use std::sync::Arc;

use crate::error::{IoFailure, failed, failed_at, full_or_io};
use crate::segment::{Segment, spare_name};
use crate::split_mix::SplitMix;
use crate::{Disk, DiskFile, Log, LogError};

/// Number of zeros in one write. Linux caches the file in units of this size (folios), and each later append
/// and sync examines a whole unit.
const FILL_BYTES: usize = 64 * 1024;

/// The file is synced after this number of bytes, so that syncs of the log on the same disk are not
/// delayed for long.
const FILL_SYNC_BYTES: u64 = 1024 * 1024;

/// A file that can become a segment.
#[derive(Debug)]
pub struct Spare<D: Disk> {
    pub(crate) file: D::File,
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// Salt of the segment that used this file before. The next segment needs a different salt.
    pub(crate) salt: u64,
    /// Set while a background job creates the spare file, so that the log can count these jobs.
    pub(crate) spare_jobs: Option<Arc<()>>,
}

impl<D: Disk> Spare<D> {
    /// Makes a spare file from the file of a log segment that is no longer needed. The file must
    /// already have the name `name`.
    pub(crate) fn recycled(name: String, segment: Segment<D::File>) -> Self {
        let Segment { salt, file, bytes, .. } = segment;
        Self { file, name, bytes, salt, spare_jobs: None }
    }

    /// Returns a random salt that the file has not had before. The result depends on the old salt,
    /// so it differs even if the seed of [`crate::Options`] is repeated.
    pub(crate) fn draw_salt(&self, salts: &mut SplitMix) -> u64 {
        salts.mix_in(self.salt);
        salts.next()
    }
}

/// A job that creates a spare file in a background thread. It can be dropped without running it.
#[derive(Debug)]
pub struct SpareJob<D: Disk> {
    disk: Arc<D>,
    name: String,
    bytes: u64,
    /// The size of the current segments.
    bytes_min: u64,
    spare_jobs: Arc<()>,
}

impl<D: Disk> SpareJob<D> {
    /// Keeps the current size of the segments if they would grow beyond `bytes_max`.
    #[must_use]
    pub fn limit_growth(mut self, bytes_max: u64) -> Self {
        if self.bytes > bytes_max {
            self.bytes = self.bytes_min;
        }
        self
    }

    /// Creates a file for a later log segment. This takes as long as writing a whole segment. The
    /// caller must pass the result to [`Log::add_spare`].
    ///
    /// # Errors
    /// [`LogError::Full`] or [`LogError::Io`] if the file cannot be created. The log stays usable:
    /// [`Log::append`] creates the file when it needs the next segment.
    pub fn run(self) -> Result<Spare<D>, LogError> {
        self.run_in_pieces(&|| FILL_SYNC_BYTES)
    }

    /// Like [`Self::run`]. `next_piece` may pause, and returns the number of bytes until the next sync.
    ///
    /// # Errors
    /// See [`Self::run`].
    pub fn run_in_pieces(self, next_piece: &dyn Fn() -> u64) -> Result<Spare<D>, LogError> {
        let mut spare =
            make_in_pieces(&*self.disk, self.name, self.bytes, next_piece).map_err(full_or_io)?;
        spare.spare_jobs = Some(self.spare_jobs);
        Ok(spare)
    }
}

/// Creates a file with this number of zeros and syncs it.
pub(crate) fn make<D: Disk>(disk: &D, name: String, bytes: u64) -> Result<Spare<D>, IoFailure> {
    make_in_pieces(disk, name, bytes, &|| FILL_SYNC_BYTES)
}

fn make_in_pieces<D: Disk>(
    disk: &D,
    name: String,
    bytes: u64,
    next_piece: &dyn Fn() -> u64,
) -> Result<Spare<D>, IoFailure> {
    let made = fill(disk, &name, bytes, next_piece);
    if made.is_err() {
        // Deletes the incomplete file if possible. Otherwise, the next start deletes it, because
        // its size is wrong.
        drop(disk.remove(&name));
    }
    Ok(Spare { file: made?, name, bytes, salt: 0, spare_jobs: None })
}

fn fill<D: Disk>(
    disk: &D,
    name: &str,
    bytes: u64,
    next_piece: &dyn Fn() -> u64,
) -> Result<D::File, IoFailure> {
    let file = disk.create(name).map_err(failed("create", name))?;
    let piece_bytes = usize::try_from(bytes).map_or(FILL_BYTES, |bytes| bytes.min(FILL_BYTES));
    let zeros = vec![0; piece_bytes];
    // The zeros are really written. In a sparse or merely allocated file, each append would still change metadata.
    let mut offset = 0;
    let mut sync_offset = next_piece();
    while offset < bytes {
        let left =
            usize::try_from(bytes - offset).map_or(piece_bytes, |left| left.min(piece_bytes));
        let piece = zeros.split_at(left).0;
        file.write_all_at(piece, offset).map_err(failed_at("fill", name, offset))?;
        offset += left as u64;
        if offset >= sync_offset || offset == bytes {
            file.sync().map_err(failed("sync", name))?;
            sync_offset = offset + next_piece();
        }
    }
    Ok(file)
}

impl<D: Disk> Log<D> {
    /// Returns a job if the log has fewer spare files than [`crate::Options::spares`]. Without the
    /// job, [`Log::append`] must create the next segment, which takes as long as writing a whole
    /// segment. Call [`Log::trim_job`] first, because reusing a file costs nothing.
    pub fn spare_job(&mut self) -> Option<SpareJob<D>> {
        if self.poisoned || !self.wants_spare() {
            return None;
        }
        let full_bytes = self.segments.iter().rev().skip(1).map(|segment| segment.bytes).sum();
        Some(SpareJob {
            disk: Arc::clone(&self.disk),
            name: self.next_spare_name(),
            bytes: self.options.grown_size(full_bytes),
            bytes_min: self.options.segment_size(),
            spare_jobs: Arc::clone(&self.spare_jobs),
        })
    }

    /// Returns whether [`Log::append`] will soon have to create a segment itself, unless a [`SpareJob`] ends first.
    pub fn needs_spare_soon(&self) -> bool {
        // The answer comes while two fifths of the segment are free, because the job needs time to finish.
        self.spares.is_empty() && self.free_space() < self.active().bytes / 5 * 2
    }

    /// Makes new segments large enough for an entry of this size, until the log is opened again.
    pub fn enlarge_segments(&mut self, entry_bytes: usize) {
        let missing = (entry_bytes as u64).saturating_sub(self.options.entry_bytes_max());
        if missing > 0 {
            self.options.segment_bytes =
                (self.options.segment_size() + missing).next_power_of_two();
        }
    }

    /// Adds a spare file that a [`SpareJob`] of this log has created.
    pub fn add_spare(&mut self, spare: Spare<D>) {
        // The size grows only now, so that a full disk does not keep the log from reusing its files.
        self.options.segment_bytes = self.options.segment_size().max(spare.bytes);
        self.spares.push(Spare { spare_jobs: None, ..spare });
    }

    /// Whether the log has fewer spare files than configured, including those that are being
    /// created.
    pub(crate) fn wants_spare(&self) -> bool {
        // One reference belongs to the log itself.
        let spare_jobs = Arc::strong_count(&self.spare_jobs) - 1;
        self.spares.len() + spare_jobs < self.options.spares
    }

    /// Whether a released file is kept as a spare one. The log keeps one more than configured,
    /// because deleting and creating a file costs more than keeping it.
    pub(crate) fn keeps_spare(&self) -> bool {
        let spare_jobs = Arc::strong_count(&self.spare_jobs) - 1;
        self.spares.len() + spare_jobs <= self.options.spares
    }

    pub(crate) fn next_spare_name(&mut self) -> String {
        self.spare_number += 1;
        spare_name(self.spare_number)
    }

    /// Creates spare files until the log has `count` of them. Returns [`LogError::Full`] on a full
    /// disk, and the log then stays unchanged.
    pub(crate) fn reserve_spares(&mut self, count: usize) -> Result<(), LogError> {
        // Files from before [`Log::enlarge_segments`] are too small.
        let bytes = self.options.segment_size();
        for spare in self.spares.extract_if(.., |spare| spare.bytes < bytes) {
            self.disk
                .remove(&spare.name)
                .map_err(failed("remove", &spare.name))
                .map_err(full_or_io)?;
        }
        while self.spares.len() < count {
            let name = self.next_spare_name();
            let spare = make(&*self.disk, name, self.options.segment_size()).map_err(full_or_io)?;
            self.spares.push(spare);
        }
        Ok(())
    }
}
