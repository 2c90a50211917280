//! A fixed sequence that contains all operations of a log, at different positions of a segment and
//! with background jobs in between. Tests run it many times with different faults.

use bytes::Bytes;
use remex_log::memory_disk::{MemoryDisk, Survivors};
use remex_log::{
    HardState, Log, LogEntry, LogError, OpenError, Options, Position, Spare, TrimJob, Trimmed,
};

use crate::faulty_disk::FaultyDisk;
use crate::model::ExpectedLog;
use crate::{OWNER, entry};

/// One test operation on a log.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Operation {
    /// Appends a new term and a vote without entries.
    Vote,
    /// Appends this number of entries of this size.
    Append(u64, usize),
    /// Removes this number of entries from the end of the log, and appends this number of entries
    /// with a new term.
    Replace(u64, u64),
    Sync,
    Mark,
    /// Requests a trim job. It may release all entries except the given number before the last
    /// durable one, and must keep the given number of bytes.
    TakeTrim(u64, u64),
    RunTrim,
    FinishTrim,
    /// Releases segments until none is left that can be released.
    TrimAll,
    MakeSpare,
    AddSpare,
    /// Installs a snapshot that ends this number of entries after the end of the log.
    StartAhead(u64),
    /// Installs a snapshot that ends this number of entries before the end of the log. Its last
    /// entry differs from the one in the log.
    StartBack(u64),
    ReadAll,
    /// Ends the process and opens the log again.
    Reopen,
}

use Operation::{
    AddSpare, Append, FinishTrim, MakeSpare, Mark, ReadAll, Reopen, Replace, RunTrim, StartAhead,
    StartBack, Sync, TakeTrim, TrimAll, Vote,
};

/// All operations on a log, in all orders in which one could disturb another.
#[rustfmt::skip]
pub(crate) const SCRIPT: &[Operation] = &[
    // A new cluster: the log starts after entry 1.
    StartAhead(1), Sync, Vote, Sync, Append(1, 100), Sync, Append(3, 200), Sync, Mark, ReadAll,
    // Several segments, with and without a spare file.
    MakeSpare, Append(2, 2000), AddSpare, Append(1, 3000), Sync, Append(2, 3500), Sync, Vote,
    Append(5, 3000), Sync, ReadAll,
    // No segment can be released at first, then one, while appends continue.
    TakeTrim(100, 0), TakeTrim(3, 0), Append(2, 900), RunTrim, Sync, Append(1, 3000), FinishTrim,
    ReadAll, Sync, Mark, Reopen,
    // Segments with replaced entries are released before and after the replacement is synced.
    Append(4, 700), Sync, Replace(3, 2), TakeTrim(0, 0), RunTrim, FinishTrim, Sync, TakeTrim(0, 0),
    RunTrim, MakeSpare, FinishTrim, AddSpare, Replace(1, 1), Append(2, 2500), Replace(2, 4),
    ReadAll, Reopen, Vote, Sync, Mark, Reopen, Reopen,
    // All entries of a segment become invalid. The segment must stay until this change is synced.
    Append(1, 10), Sync, TrimAll, Append(9, 2500), Sync, Replace(9, 1), TrimAll, ReadAll, Sync,
    TrimAll, Append(12, 2500), Sync, TrimAll, StartAhead(2), TrimAll, Append(2, 3000), TrimAll,
    // The log keeps some old entries for lagging followers.
    Append(6, 2500), Sync, TakeTrim(0, 16384), RunTrim, FinishTrim, TakeTrim(0, 8192), RunTrim,
    FinishTrim, TakeTrim(0, 1 << 40), ReadAll,
    // Snapshots after the end of the log, in its middle, and directly after each other.
    Append(3, 1000), StartAhead(5), TakeTrim(0, 1 << 40), Sync, TakeTrim(0, 1 << 40), RunTrim,
    FinishTrim, TakeTrim(0, 1 << 40), RunTrim, Append(2, 2000), FinishTrim, Sync, ReadAll,
    Append(4, 1500), Sync, StartBack(2), Append(1, 10), Sync, ReadAll, Reopen,
    StartAhead(3), StartAhead(4), Append(2, 3000), Mark, Reopen,
    // A new trim job replaces an earlier job that never ran. The new job runs, but the process ends before the
    // log uses its result.
    Append(5, 2500), Sync, TakeTrim(1, 0), TakeTrim(1, 0), RunTrim, Reopen, TakeTrim(1, 0), RunTrim,
    FinishTrim, Vote, Append(1, 2), Sync, Append(3, 3900), ReadAll,
];

#[derive(Debug)]
pub(crate) enum Failure {
    Open(OpenError),
    Log(LogError),
}

impl From<LogError> for Failure {
    fn from(error: LogError) -> Self {
        Self::Log(error)
    }
}

/// Runs the operations of [`SCRIPT`] on a log and compares its content with the expected one.
pub(crate) struct Sequence {
    pub(crate) disk: FaultyDisk,
    pub(crate) expected_log: ExpectedLog,
    /// The open log. `None` if the log was not opened yet, or could not be opened.
    pub(crate) log: Option<Log<FaultyDisk>>,
    segment_bytes: u64,
    opened: u64,
    term: u64,
    trim_job: Option<TrimJob<FaultyDisk>>,
    trimmed: Option<Trimmed>,
    spare: Option<Spare<FaultyDisk>>,
    /// Number of operations that failed on a full disk without changing the log.
    pub(crate) refusals: usize,
}

impl Sequence {
    pub(crate) fn new(disk: FaultyDisk, segment_bytes: u64) -> Self {
        Self {
            disk,
            expected_log: ExpectedLog::new(),
            log: None,
            segment_bytes,
            opened: 0,
            term: 1,
            trim_job: None,
            trimmed: None,
            spare: None,
            refusals: 0,
        }
    }

    /// Opens the log and runs [`SCRIPT`] twice. The second time, the operations write to other
    /// positions of the segments.
    pub(crate) fn run(&mut self) -> Result<(), Failure> {
        self.open()?;
        for run_operation in SCRIPT.iter().chain(SCRIPT) {
            self.run_operation(*run_operation)?;
        }
        Ok(())
    }

    /// Opens the log. If the disk is full, frees its space and retries.
    pub(crate) fn open(&mut self) -> Result<(), Failure> {
        self.opened += 1;
        let options = || options(self.segment_bytes, self.opened);
        let opened = match Log::open(self.disk.clone(), options()) {
            Err(OpenError::Full { .. }) => {
                self.refusals += 1;
                self.disk.memory.set_full(false);
                Log::open(self.disk.clone(), options())
            }
            opened => opened,
        };
        let (log, _) = opened.map_err(Failure::Open)?;
        self.disk.without_counting(|| self.expected_log.recovered(&log));
        self.log = Some(log);
        Ok(())
    }

    fn run_operation(&mut self, run_operation: Operation) -> Result<(), Failure> {
        let log = self.log.as_mut().expect("it is open");
        match run_operation {
            Vote => {
                self.term += 1;
                self.append(true, Vec::new())
            }
            Append(count, bytes) => {
                let next = self.expected_log.now().last_index() + 1;
                let entries = next..next + count;
                self.append(false, entries.map(|index| entry(index, self.term, bytes)).collect())
            }
            Replace(back, count) => {
                self.term += 1;
                let next = self.expected_log.now().last_index() + 1 - back;
                let entries = next..next + count;
                self.append(true, entries.map(|index| entry(index, self.term, 300)).collect())
            }
            Sync => Ok(self.expected_log.sync(log)?),
            Mark => Ok(log.mark_synced()?),
            TakeTrim(back, keep_bytes) => {
                let up_to = self.expected_log.certain_index().saturating_sub(back);
                self.expected_log.allow_trim(up_to);
                // A log allows only one trim job at a time, so the previous one is dropped first.
                self.trim_job = None;
                self.trim_job = log.trim_job(up_to, keep_bytes);
                Ok(())
            }
            RunTrim => self.run_trim(),
            TrimAll => self.trim_all(),
            FinishTrim => {
                if let Some(trimmed) = self.trimmed.take() {
                    drop(log.finish_trim(trimmed));
                }
                Ok(())
            }
            MakeSpare => {
                if let Some(job) = log.spare_job() {
                    match job.run() {
                        Err(LogError::Full(_)) => self.refused(),
                        made => self.spare = Some(made?),
                    }
                }
                Ok(())
            }
            AddSpare => {
                if let Some(spare) = self.spare.take() {
                    log.add_spare(spare);
                }
                Ok(())
            }
            StartAhead(ahead) => self.start_after(self.expected_log.now().last_index() + ahead),
            StartBack(back) => self.start_after(self.expected_log.now().last_index() - back),
            ReadAll => {
                let read = log.read(log.first_index(), log.last_index() + 1, usize::MAX)?;
                let now = self.expected_log.now();
                let skipped = now.entries.len() - read.len();
                assert_eq!(read, now.entries[skipped..]);
                Ok(())
            }
            Reopen => {
                self.end_process();
                self.open()
            }
        }
    }

    /// Simulates the end of the process, which keeps the page cache.
    fn end_process(&mut self) {
        (self.log, self.trim_job, self.trimmed, self.spare) = (None, None, None, None);
    }

    fn trim_all(&mut self) -> Result<(), Failure> {
        self.run_operation(FinishTrim)?;
        loop {
            self.run_operation(TakeTrim(0, 0))?;
            if self.trim_job.is_none() {
                return Ok(());
            }
            self.run_operation(RunTrim)?;
            self.run_operation(FinishTrim)?;
        }
    }

    fn run_trim(&mut self) -> Result<(), Failure> {
        let Some(job) = self.trim_job.take() else { return Ok(()) };
        match job.run() {
            Ok(trimmed) => self.trimmed = Some(trimmed),
            // The segment file could not be deleted, because the disk was full. A later trim job
            // deletes it.
            Err(LogError::Full(_)) => self.refused(),
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    fn append(&mut self, vote: bool, entries: Vec<LogEntry>) -> Result<(), Failure> {
        let commit = self.expected_log.certain_index();
        let hard_state = vote.then_some(HardState { term: self.term, vote: 2, commit });
        self.unless_full(|expected_log, log| expected_log.append(log, hard_state, &entries))
    }

    fn start_after(&mut self, index: u64) -> Result<(), Failure> {
        self.term += 1;
        let hard_state = Some(HardState { term: self.term, vote: 0, commit: index });
        let position = Position { index, term: self.term };
        self.unless_full(|expected_log, log| expected_log.start_after(log, hard_state, position))
    }

    /// Runs an operation. If the disk is full, checks the content of the log, frees space and
    /// retries.
    fn unless_full(
        &mut self,
        change: impl Fn(&mut ExpectedLog, &mut Log<FaultyDisk>) -> Result<(), LogError>,
    ) -> Result<(), Failure> {
        let log = self.log.as_mut().expect("it is open");
        let before = self.expected_log.possible.len() - 1;
        match change(&mut self.expected_log, log) {
            Err(LogError::Full(_)) => {}
            changed => return Ok(changed?),
        }
        let attempted = &self.expected_log.possible[before..];
        let trimmed = self.expected_log.trimmed;
        let holds = attempted.iter().position(|model| model.matches(log, trimmed));
        let appended = holds.expect("the log has none or some of the new entries");
        // On a full disk, the log may store only some of the new entries. This happens only if it
        // cannot rename or overwrite the spare file for the next segment.
        let named =
            self.disk.failed_call().is_some_and(|failed_call| failed_call.file.ends_with(".spare"));
        assert!(appended == 0 || named, "{:?} left {appended} entries", self.disk.failed_call());
        self.expected_log.possible.truncate(before + appended + 1);
        self.refused();
        let log = self.log.as_mut().expect("it is open");
        Ok(change(&mut self.expected_log, log)?)
    }

    fn refused(&mut self) {
        self.refusals += 1;
        self.disk.memory.set_full(false);
    }
}

/// With an odd seed, the segments grow.
pub(crate) fn options(segment_bytes: u64, seed: u64) -> Options {
    Options {
        segment_bytes,
        grown_bytes: seed % 2 * 3 * segment_bytes,
        ..Options::new(OWNER, seed)
    }
}

/// How the process or the machine ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CrashKind {
    /// The process is killed, and the page cache stays unchanged.
    Kill,
    /// The process is killed, and then the page cache is emptied.
    KillAndDropCaches,
    /// The power fails. The values say which part of the data and of the file names survives.
    Cut(Survivors, Survivors),
}

impl CrashKind {
    pub(crate) fn all() -> Vec<Self> {
        let survivors = [Survivors::None, Survivors::Some, Survivors::All];
        let cuts = survivors
            .into_iter()
            .flat_map(|bytes| survivors.into_iter().map(move |names| Self::Cut(bytes, names)));
        [Self::Kill, Self::KillAndDropCaches].into_iter().chain(cuts).collect()
    }

    /// The kinds of crashes that are tested after a disk error, when the page cache may differ from
    /// the disk.
    pub(crate) const AFTER_A_FAILURE: [Self; 3] =
        [Self::Kill, Self::KillAndDropCaches, Self::Cut(Survivors::Some, Survivors::Some)];

    /// Returns a copy of the disk with its content after this kind of crash.
    pub(crate) fn of(self, disk: &MemoryDisk) -> MemoryDisk {
        let disk = disk.fork();
        match self {
            Self::Kill => disk.kill_process(),
            Self::KillAndDropCaches => {
                disk.kill_process();
                disk.drop_caches();
            }
            Self::Cut(bytes, names) => disk.power_cut_with(bytes, names),
        }
        disk
    }
}

/// Opens the log after a crash and compares it with the expected content. Then appends entries,
/// releases a segment, and opens the log after another power failure.
pub(crate) fn check_after_crash(disk: &MemoryDisk, expected_log: &ExpectedLog, segment_bytes: u64) {
    let mut expected_log = expected_log.clone();
    let (mut log, _) = Log::open(disk.clone(), options(segment_bytes, 900)).expect("it opens");
    expected_log.recovered(&log);
    let last = log.last_index();
    let data = Bytes::from(vec![9; 3000]);
    let vote = HardState { term: 1000, vote: 3, commit: last };
    for index in last + 1..=last + 4 {
        let entry = LogEntry { index, term: 1000, kind: 1, data: data.clone() };
        expected_log.append(&mut log, Some(vote), &[entry]).expect("the disk has no fault now");
        expected_log.sync(&mut log).expect("the disk has no fault now");
    }
    expected_log.trim(&mut log, last, 4096).expect("the disk has no fault now");
    assert!(expected_log.matches(&log));
    drop(log);
    disk.power_cut();
    let (log, _) = Log::open(disk.clone(), options(segment_bytes, 901)).expect("it opens");
    expected_log.recovered(&log);
}
