//! Writes the log on the driver thread or on a separate thread, depending on the disk.
//!
//! On a fast disk, the driver thread writes the log itself, because a second thread would cost two thread
//! switches for each write. On a slow disk, heartbeats and reads must not wait for a sync, so a separate
//! thread runs the [`LogWriter`]. The average duration of the last syncs decides.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use remex_engine::Pacer;
use remex_input::resource::Exhausted;
use remex_log::{FileDisk, Log};
use remex_replica::{Ending, LogDone, LogRequest, LogWriter};

use crate::shared::driver_inbox::{DriverInbox, Input};
use crate::shared::measurements::Measurements;
use crate::shared::status::PublishedStatus;
use crate::unpoisoned::lock;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::driver::log_runner";

/// If syncs take longer than this on average, a separate thread writes the log, so that the driver thread
/// does not wait for the disk.
const SLOW_SYNC: Duration = Duration::from_millis(1);

/// If syncs take less than this on average, the driver thread writes the log itself.
const FAST_SYNC: Duration = Duration::from_micros(500);

/// Runs the log requests of the replica, in order.
#[derive(Debug)]
pub(crate) struct LogRunner {
    requests: Vec<LogRequest<FileDisk>>,
    state: WriterState,
    inbox: Arc<DriverInbox>,
}

#[derive(Debug)]
enum WriterState {
    Driver(Box<TimedWriter>),
    Thread(LogThread),
    /// An earlier write to the log failed, so the driver thread ends.
    Failed,
}

impl LogRunner {
    pub(crate) fn new(
        log: Log<FileDisk>,
        inbox: Arc<DriverInbox>,
        measurements: Arc<Measurements>,
        status: Arc<PublishedStatus>,
        pacer: Arc<Pacer>,
    ) -> Self {
        let writer = LogWriter::new(log);
        let writer = TimedWriter {
            writer,
            pacer,
            measurements,
            status,
            average: Duration::ZERO,
            is_slow: false,
        };
        Self { requests: Vec::new(), state: WriterState::Driver(Box::new(writer)), inbox }
    }

    pub(crate) fn push(&mut self, request: LogRequest<FileDisk>) {
        self.requests.push(request);
    }

    /// Runs the collected requests, or passes them to the log thread. The result of the log thread arrives as
    /// [`Input::LogDone`].
    pub(crate) fn run(&mut self) -> Result<Option<LogDone<FileDisk>>, Ending> {
        if self.requests.is_empty() {
            return Ok(None);
        }
        if matches!(&self.state, WriterState::Thread(thread) if thread.is_fast()) {
            self.state = WriterState::Driver(self.take_writer()?);
        }
        match &mut self.state {
            WriterState::Driver(writer) => {
                let done = writer.run(&mut self.requests)?;
                if writer.is_slow {
                    let writer = self.take_writer()?;
                    self.state =
                        WriterState::Thread(LogThread::start(writer, Arc::clone(&self.inbox))?);
                }
                Ok(Some(done))
            }
            WriterState::Thread(thread) => {
                thread.send(std::mem::take(&mut self.requests));
                Ok(None)
            }
            WriterState::Failed => Ok(None),
        }
    }

    /// Syncs all collected requests.
    pub(crate) fn close(&mut self) -> Result<(), Ending> {
        self.requests.push(LogRequest::MarkSynced);
        self.take_writer()?.run(&mut self.requests).map(drop)
    }

    /// Waits for the log thread, if there is one, and returns the log writer.
    fn take_writer(&mut self) -> Result<Box<TimedWriter>, Ending> {
        match std::mem::replace(&mut self.state, WriterState::Failed) {
            WriterState::Driver(writer) => Ok(writer),
            WriterState::Thread(thread) => thread.finish(),
            WriterState::Failed => {
                Err(Ending::Failed("an earlier write to the Raft log failed".to_owned()))
            }
        }
    }
}

impl Drop for LogRunner {
    /// Waits for the log thread, because only one thread may have the log open.
    fn drop(&mut self) {
        drop(self.take_writer());
    }
}

/// A log writer that measures the duration of its syncs.
#[derive(Debug)]
struct TimedWriter {
    writer: LogWriter<FileDisk>,
    pacer: Arc<Pacer>,
    measurements: Arc<Measurements>,
    status: Arc<PublishedStatus>,
    /// Average duration of about the last 16 syncs.
    average: Duration,
    is_slow: bool,
}

impl TimedWriter {
    fn run(
        &mut self,
        requests: &mut Vec<LogRequest<FileDisk>>,
    ) -> Result<LogDone<FileDisk>, Ending> {
        let bytes = requests.iter().map(written_bytes).sum();
        let begun = Instant::now();
        *lock(&self.status.log_busy_since) = Some(begun);
        let done = self.writer.run(requests);
        *lock(&self.status.log_busy_since) = None;
        let done = done?;
        if done.synced.is_some() {
            let took = begun.elapsed();
            self.record(took);
            self.pacer.record_sync(took, bytes);
            if self.writer.needs_spare_soon() {
                self.pacer.hurry();
            }
        }
        Ok(done)
    }

    fn record(&mut self, took: Duration) {
        *lock(&self.status.last_sync) = took;
        self.measurements.log_sync.record(took);
        self.measurements.disk.log_sync.record(took);
        self.measurements.traffic.record_sync(took);
        self.average = (self.average * 15 + took) / 16;
        let is_slow =
            if self.is_slow { self.average >= FAST_SYNC } else { self.average > SLOW_SYNC };
        if is_slow != self.is_slow {
            self.is_slow = is_slow;
            let average_us = u64::try_from(self.average.as_micros()).unwrap_or(u64::MAX);
            match is_slow {
                true => {
                    tracing::debug!(
                        target: LOG_TARGET,
                        average_us,
                        "disk syncs are slow; a separate thread syncs the Raft log now"
                    )
                }
                false => {
                    tracing::debug!(
                        target: LOG_TARGET,
                        average_us,
                        "disk syncs are fast; the main thread of the node syncs the Raft log now"
                    )
                }
            }
        }
    }
}

/// Returns about how much of a segment a request fills.
fn written_bytes(request: &LogRequest<FileDisk>) -> u64 {
    const BLOCK_BYTES: u64 = 4096;
    let LogRequest::Write(write) = request else { return 0 };
    let bytes: u64 = write.entries.iter().map(|entry| entry.data.len() as u64).sum();
    bytes.max(BLOCK_BYTES)
}

/// The separate thread that writes the log.
#[derive(Debug)]
struct LogThread {
    /// Dropping the sender tells the thread to end.
    requests: Sender<Vec<LogRequest<FileDisk>>>,
    thread: JoinHandle<Result<Box<TimedWriter>, Ending>>,
    is_fast: Arc<AtomicBool>,
}

impl LogThread {
    fn start(writer: Box<TimedWriter>, inbox: Arc<DriverInbox>) -> Result<Self, Ending> {
        let (requests, received) = mpsc::channel();
        let is_fast = Arc::new(AtomicBool::new(false));
        let fast = Arc::clone(&is_fast);
        let work = move || {
            let done = write(writer, &received, &inbox, &fast);
            if let Err(ending) = &done {
                inbox.end(ending.clone());
            }
            done
        };
        let thread = thread::Builder::new().name("remex-log".to_owned()).spawn(work);
        let thread = thread.map_err(|error| {
            Ending::Failed(format!(
                "cannot start the thread that writes the Raft log: {error}: {}",
                Exhausted::Threads
            ))
        })?;
        Ok(Self { requests, thread, is_fast })
    }

    /// Returns whether syncs are fast enough for the driver thread.
    fn is_fast(&self) -> bool {
        self.is_fast.load(Ordering::Relaxed)
    }

    /// Passes requests to the log thread. If that thread has failed, it has already sent its error to the
    /// inbox of the driver.
    fn send(&self, requests: Vec<LogRequest<FileDisk>>) {
        drop(self.requests.send(requests));
    }

    /// Waits until all requests are done, and returns the log writer.
    fn finish(self) -> Result<Box<TimedWriter>, Ending> {
        drop(self.requests);
        self.thread.join().unwrap_or_else(|_| {
            Err(Ending::Failed(
                "the thread that writes the Raft log panicked because of a defect in Remex"
                    .to_owned(),
            ))
        })
    }
}

/// Runs the log thread. All waiting requests share one sync (group commit).
fn write(
    mut writer: Box<TimedWriter>,
    received: &Receiver<Vec<LogRequest<FileDisk>>>,
    inbox: &DriverInbox,
    is_fast: &AtomicBool,
) -> Result<Box<TimedWriter>, Ending> {
    while let Ok(mut requests) = received.recv() {
        while let Ok(more) = received.try_recv() {
            requests.extend(more);
        }
        let done = writer.run(&mut requests)?;
        is_fast.store(!writer.is_slow, Ordering::Relaxed);
        inbox.push_urgent(Input::LogDone(done));
    }
    Ok(writer)
}

#[cfg(test)]
mod tests {
    use remex_consensus::{Entry, EntryKind};
    use remex_log::{Options, Owner};
    use remex_model::{Index, Term};
    use remex_replica::LogWrite;

    use super::*;

    fn open(path: &std::path::Path) -> Log<FileDisk> {
        let options =
            Options { segment_bytes: 256 * 1024, ..Options::new(Owner { cluster: 1, node: 2 }, 3) };
        Log::open(FileDisk::open(path).unwrap(), options).unwrap().0
    }

    fn runner(log: Log<FileDisk>, inbox: &Arc<DriverInbox>) -> LogRunner {
        LogRunner::new(log, Arc::clone(inbox), Arc::default(), Arc::default(), Arc::default())
    }

    /// Returns a [`LogRunner`] that writes the log on a separate thread.
    fn slow_runner(log: Log<FileDisk>, inbox: &Arc<DriverInbox>) -> LogRunner {
        let mut runner = runner(log, inbox);
        let mut writer = runner.take_writer().unwrap();
        (writer.is_slow, writer.average) = (true, 2 * FAST_SYNC);
        runner.state = WriterState::Thread(LogThread::start(writer, Arc::clone(inbox)).unwrap());
        runner
    }

    fn write(runner: &mut LogRunner, number: u64) -> Option<u64> {
        let (index, term) = (Index(number), Term(1));
        let data = bytes::Bytes::from(number.to_string());
        let entries = vec![Entry { index, term, kind: EntryKind::Data, data }];
        runner.push(LogRequest::Write(LogWrite { number, hard_state: None, entries }));
        runner.run().unwrap()?.synced
    }

    #[tokio::test]
    async fn log_thread_writes_in_order_and_returns_log() {
        let folder = tempfile::tempdir().unwrap();
        let inbox = Arc::new(DriverInbox::default());
        let mut runner = slow_runner(open(folder.path()), &inbox);
        for number in 1..=20 {
            // If syncs are fast, the driver thread writes the log itself, instead of the separate log thread.
            let synced = write(&mut runner, number);
            assert!(synced.is_none_or(|synced| synced == number));
        }
        runner.close().unwrap();
        let (mut last, mut inputs) = (0, Vec::new());
        assert!(inbox.drain(&mut inputs, Instant::now(), false).await.is_none(), "nothing failed");
        for input in inputs {
            let Input::LogDone(LogDone { synced: Some(synced), .. }) = input else {
                panic!("unexpected input: {input:?}")
            };
            assert!(synced > last, "results arrive in order");
            last = synced;
        }
        drop(runner);
        assert_eq!(open(folder.path()).read(1, 21, usize::MAX).unwrap().len(), 20);
    }

    #[test]
    fn log_thread_ends_before_dropped_runner() {
        let folder = tempfile::tempdir().unwrap();
        let inbox = Arc::new(DriverInbox::default());
        for _ in 0..20 {
            let log = open(folder.path());
            let next = log.last_index() + 1;
            let mut runner = slow_runner(log, &inbox);
            for number in next..next + 50 {
                write(&mut runner, number);
            }
            drop(runner);
            assert_eq!(open(folder.path()).last_index(), next + 49);
        }
    }

    #[test]
    fn single_slow_sync_does_not_start_log_thread() {
        let folder = tempfile::tempdir().unwrap();
        let mut writer = runner(open(folder.path()), &Arc::default()).take_writer().unwrap();
        writer.record(Duration::from_millis(10));
        assert!(!writer.is_slow);
        for _ in 0..8 {
            writer.record(Duration::from_millis(10));
        }
        assert!(writer.is_slow);
        writer.record(Duration::from_micros(30));
        assert!(writer.is_slow, "one fast sync is not enough");
        for _ in 0..64 {
            writer.record(Duration::from_micros(30));
        }
        assert!(!writer.is_slow);
    }
}
