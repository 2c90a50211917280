//! Writes the log. All waiting writes are appended together and synced once (group commit).
//!
//! The replica does no I/O, so it describes its needs as [`LogRequest`]s. The host (the node or the simulator) passes them to
//! [`LogWriter::run`] on a thread of its choice, and returns the [`LogDone`] to the replica as an input.
//!
//! The log consists of segment files. Creating or deleting one is slow and would delay writes, so the writer only returns a
//! job for it. The host runs the job elsewhere, and its result comes back as another request. A *spare* is a segment file
//! that was created in advance, and to *trim* is to delete the oldest segment.

use std::collections::VecDeque;

use remex_consensus::{Entry, FetchId, HardState};
use remex_log::{Disk, Log, LogEntry, LogError, ReleasedFile, Spare, SpareJob, TrimJob, Trimmed};
use remex_model::Index;

use crate::convert::{ReadError, entry_from_log, entry_to_log, hard_state_to_log};
use crate::log_retention::Retained;
use crate::{Damage, Damaged, Ending};

/// Work for the [`LogWriter`].
#[derive(Debug)]
pub enum LogRequest<D: Disk> {
    /// Append entries and sync them.
    Write(LogWrite),
    /// Repeat writes that did not fit on the disk.
    Retry,
    /// Read entries for a lagging follower.
    Read {
        /// The id of the request.
        fetch: FetchId,
        /// The first entry.
        from: Index,
        /// The entry after the last requested one.
        to: Index,
        /// The approximate size limit of the result, in bytes.
        bytes_max: usize,
    },
    /// Record that the whole log is synced. Without this mark, recovery takes damage at the end of
    /// the log for an incomplete write.
    MarkSynced,
    /// Old entries may be deleted. The log must keep the entries after `after`, and at least
    /// `bytes` bytes.
    Keep {
        /// The last entry that is no longer needed.
        after: Index,
        /// The minimum size of the log.
        bytes: u64,
    },
    /// Use a segment file that was created in advance.
    AddSegment(Spare<D>),
    /// Remove a segment from the list after its file was deleted.
    ForgetSegment(Trimmed),
}

/// A write that the consensus core has requested.
#[derive(Debug)]
pub struct LogWrite {
    /// Number of the write. Later writes have higher numbers.
    pub number: u64,
    /// The new hard state (term, vote and commit index), if it has changed.
    pub hard_state: Option<HardState>,
    /// New entries. They replace existing entries from the first new index on.
    pub entries: Vec<Entry>,
}

/// The result of a call of the [`LogWriter`].
#[derive(Debug)]
pub struct LogDone<D: Disk> {
    /// The number of the last write that this call has synced, if any.
    pub synced: Option<u64>,
    /// The entries that were read.
    pub read: Vec<(FetchId, Vec<Entry>)>,
    /// Whether writes wait for disk space.
    pub is_full: bool,
    /// Whether they wait because of a disk quota.
    pub exceeds_quota: bool,
    /// The first entry of the log.
    pub first_index: Index,
    /// The size of the log on disk, in bytes.
    pub bytes: u64,
    /// A job that creates the next segment file in advance.
    pub make_segment: Option<SpareJob<D>>,
    /// A job that deletes the first segment file.
    pub remove_segment: Option<TrimJob<D>>,
    /// The open files of removed segments. Closing them frees their disk space, and is a job too.
    pub released: Vec<ReleasedFile<D>>,
}

/// Writes and reads the log of one replica. No other part has access to the log.
///
/// If the disk is full, writes wait: the log is unchanged, and no write was acknowledged. Any other
/// error ends the replica. A failed sync is never repeated, because the page cache may contain data
/// that the disk lacks.
#[derive(Debug)]
pub struct LogWriter<D: Disk> {
    log: Log<D>,
    /// The content of the last [`LogRequest::Keep`]. Until the first one, the log keeps everything.
    retained: Retained,
    /// Writes that did not fit on the disk, in order.
    waiting: VecDeque<LogWrite>,
    /// See [`LogDone::exceeds_quota`].
    exceeds_quota: bool,
}

impl<D: Disk> LogWriter<D> {
    /// Creates a writer for this log.
    pub fn new(log: Log<D>) -> Self {
        Self {
            log,
            retained: Retained { after: Index(0), bytes: 0 },
            waiting: VecDeque::new(),
            exceeds_quota: false,
        }
    }

    /// See [`Log::needs_spare_soon`].
    pub fn needs_spare_soon(&self) -> bool {
        self.log.needs_spare_soon()
    }

    /// Carries out all requests. Writes are synced together at the end.
    ///
    /// # Errors
    /// Returns an error if the log cannot be read or written. The writer must not be used again
    /// then.
    pub fn run(&mut self, requests: &mut Vec<LogRequest<D>>) -> Result<LogDone<D>, Ending> {
        let mut read = Vec::new();
        let mut released = Vec::new();
        let mut mark_synced = false;
        for request in requests.drain(..) {
            match request {
                LogRequest::Write(write) => self.waiting.push_back(write),
                // Every call appends the waiting writes, so this request only has to cause one.
                LogRequest::Retry => {}
                LogRequest::Read { fetch, from, to, bytes_max } => {
                    let entries = self.read(from, to, bytes_max).map_err(cannot_read)?;
                    read.push((fetch, entries));
                }
                LogRequest::MarkSynced => mark_synced = true,
                LogRequest::Keep { after, bytes } => self.retained = Retained { after, bytes },
                LogRequest::AddSegment(segment) => self.log.add_spare(segment),
                LogRequest::ForgetSegment(segment) => released.push(self.log.finish_trim(segment)),
            }
        }
        let synced = self.append()?;
        if synced.is_some() {
            self.log.sync().map_err(cannot_write)?;
        }
        // The mark comes after the sync, because it claims that everything before it is on the disk.
        if mark_synced {
            self.log.mark_synced().map_err(cannot_write)?;
        }
        // `trim_job` comes before `spare_job`, because the log can reuse the file of a removed
        // segment.
        let remove_segment = self.log.trim_job(self.retained.after.get(), self.retained.bytes);
        Ok(LogDone {
            synced,
            read,
            is_full: !self.waiting.is_empty(),
            exceeds_quota: self.exceeds_quota,
            first_index: Index(self.log.first_index()),
            bytes: self.log.disk_bytes(),
            make_segment: self.log.spare_job(),
            remove_segment,
            released,
        })
    }

    /// Appends waiting writes until the disk is full. Returns the number of the last appended
    /// write.
    fn append(&mut self) -> Result<Option<u64>, Ending> {
        let mut last = None;
        self.exceeds_quota = false;
        while let Some(write) = self.waiting.front() {
            assert!(
                last.is_none_or(|last| last < write.number),
                "writes reach the log in the order of their numbers"
            );
            let entries: Vec<LogEntry> = write.entries.iter().cloned().map(entry_to_log).collect();
            // An entry must fit into one segment. The limits of the cluster can allow larger entries than the options of
            // this node expect.
            for entry in &entries {
                self.log.enlarge_segments(entry.data.len());
            }
            match self.log.append(write.hard_state.map(hard_state_to_log), &entries) {
                Ok(()) => last = Some(write.number),
                // The write stays in the queue, and later ones must not pass it.
                Err(LogError::Full(failure)) => {
                    self.exceeds_quota = failure.source.kind() == std::io::ErrorKind::QuotaExceeded;
                    break;
                }
                Err(error) => return Err(cannot_write(error)),
            }
            self.waiting.pop_front();
        }
        Ok(last)
    }

    /// Reads entries. Returns no entries if the log was trimmed in the meantime.
    fn read(&self, from: Index, to: Index, bytes_max: usize) -> Result<Vec<Entry>, ReadError> {
        if from.get() < self.log.first_index() {
            return Ok(Vec::new());
        }
        let entries = self.log.read(from.get(), to.get(), bytes_max)?;
        entries.into_iter().map(entry_from_log).collect()
    }
}

/// Other members can repair damaged data. Any other failure of the disk ends the process.
fn cannot_read(error: ReadError) -> Ending {
    let detail = format!("cannot read the log: {error}");
    if error.is_damage() {
        return Ending::Damaged(Damage { part: Damaged::Log, detail });
    }
    Ending::Failed(detail)
}

fn cannot_write(error: LogError) -> Ending {
    Ending::of_log("cannot write the log", &error)
}
