//! Background threads of a node: one writes the state to the storage engine, one compacts the engine, one
//! prepares log segments, one verifies the engine's checksums, and one completes the index of counts.
//!
//! The checksum thread reads all engine files again, to find damage on the disk. Client requests do not wait
//! for the background threads, unless compaction or flushes fall far behind the writes.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use remex_engine::{Engine, EngineError, LsmEngine, Scrub};
use remex_replica::{Ending, StorageJob};
use tokio::sync::oneshot;

use crate::disk::replica_storage::NodeStorage;
use crate::replica::compactor::Compactor;
use crate::replica::indexer::Indexer;
use crate::replica::recovery::StorageSizes;
use crate::replica::snapshots::SnapshotServer;
use crate::shared::driver_inbox::{DriverInbox, Input};
use crate::shared::status::PublishedStatus;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::background";

/// Pause between two steps while there is more to do.
const PAUSE: Duration = Duration::from_millis(50);

/// Pause of the compaction while there is nothing to do, or while the disk is full. A flush ends it.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

/// Number of blocks of up to 1 MiB whose checksums are verified in one step. This limits the check to about
/// 150 MiB per second.
const SCRUB_SLICES: usize = 8;

/// Pause between two complete checks of all engine files.
const SCRUB_PAUSE: Duration = Duration::from_secs(3600);

/// Niceness (Unix priority) of compaction and checksums. On a busy machine they still get about a tenth of the
/// CPU time. Flushes keep the normal priority, because writes wait for a late flush.
const NICE: i32 = 10;

/// Longest time that a stopping node waits for its background threads. A compaction is not interrupted and
/// can take seconds. Ending the process during a compaction loses no data.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of requests that share one rewrite of the engine.
const REWRITES_MAX: usize = 16;

/// Asks the compaction thread to rewrite the whole engine. The reply is false if the disk had no space for that.
pub(crate) type Rewrites = tokio::sync::mpsc::Sender<oneshot::Sender<bool>>;

#[derive(Debug, Default)]
pub(crate) struct BackgroundThreads {
    threads: Vec<Worker>,
}

/// A message ends the current pause of a thread. Dropping all senders stops the thread. The receiver
/// disconnects when the thread has ended.
type Worker = (SyncSender<()>, mpsc::Receiver<()>);

impl BackgroundThreads {
    /// Starts the threads. Storage jobs run in the order in which they are sent.
    pub(crate) fn start(
        mut compactor: Compactor,
        storage: NodeStorage,
        sizes: &StorageSizes,
        engine: &Arc<LsmEngine>,
        snapshot_server: Arc<SnapshotServer>,
        status: Arc<PublishedStatus>,
        inbox: &Arc<DriverInbox>,
    ) -> std::io::Result<(Self, mpsc::Sender<StorageJob<NodeStorage>>, Rewrites)> {
        let mut background = Self::default();
        let compacted = Arc::clone(engine);
        let (rewrites, mut requested) = tokio::sync::mpsc::channel(REWRITES_MAX);
        // On a busy machine, a flush would wait for seconds for a compaction with a low priority.
        let nice = (!sizes.compacts_before_flushes).then_some(NICE);
        let compaction = background.spawn("remex-compact", nice, inbox, move || {
            let is_disk_full = status.values().disk.full;
            let replies: Vec<_> =
                std::iter::from_fn(|| requested.try_recv().ok()).take(REWRITES_MAX).collect();
            // A kept snapshot has the values that a rewrite should remove.
            snapshot_server.remove_unused(is_disk_full || !replies.is_empty());
            if !replies.is_empty() {
                rewrite(&compacted, replies)?;
            }
            pause_after(compactor.step())
        })?;
        let storage = Arc::new(storage);
        let segments = background.start_segment_maker(Arc::clone(&storage), inbox)?;
        let (jobs, received) = mpsc::channel::<StorageJob<NodeStorage>>();
        let results = Arc::clone(inbox);
        background.spawn("remex-flush", None, inbox, move || {
            while let Ok(job) = received.recv() {
                if matches!(job, StorageJob::MakeSegment(_)) {
                    // If that thread has failed, it has already sent its error to the inbox of the driver.
                    drop(segments.send(job));
                    continue;
                }
                let is_flush = matches!(job, StorageJob::Flush { .. });
                if let Some(done) = job.run(&storage)? {
                    results.push_urgent(Input::StorageDone(done));
                }
                if is_flush {
                    // Sending fails if the compaction has not handled the previous flush yet.
                    compaction.try_send(()).ok();
                }
            }
            Ok(PAUSE)
        })?;
        let (scrubbed, mut scrub) = (Arc::clone(engine), None);
        background.spawn("remex-scrub", Some(NICE), inbox, move || {
            verify_checksums(&scrubbed, &mut scrub)
        })?;
        Ok((background, jobs, rewrites))
    }

    /// Starts the thread that prepares log segments. On a slow disk, that takes longer than a flush can wait.
    fn start_segment_maker(
        &mut self,
        storage: Arc<NodeStorage>,
        inbox: &Arc<DriverInbox>,
    ) -> std::io::Result<mpsc::Sender<StorageJob<NodeStorage>>> {
        let (jobs, received) = mpsc::channel::<StorageJob<NodeStorage>>();
        let results = Arc::clone(inbox);
        self.spawn("remex-segment", None, inbox, move || {
            while let Ok(job) = received.recv() {
                if let Some(done) = job.run(&storage)? {
                    results.push_urgent(Input::StorageDone(done));
                }
            }
            Ok(PAUSE)
        })?;
        Ok(jobs)
    }

    /// Starts the thread for the index of counts. It keeps the normal priority, because writes wait for its lock on the state.
    pub(crate) fn start_indexer(
        &mut self,
        mut indexer: Indexer,
        inbox: &Arc<DriverInbox>,
    ) -> std::io::Result<()> {
        self.spawn("remex-index", None, inbox, move || Ok(indexer.step())).map(drop)
    }

    /// Starts a thread that repeats `step` until the threads are stopped or `step` fails. `step` returns the
    /// pause before the next call. A message to the returned channel ends the pause.
    fn spawn(
        &mut self,
        name: &str,
        nice: Option<i32>,
        inbox: &Arc<DriverInbox>,
        mut step: impl FnMut() -> Result<Duration, Ending> + Send + 'static,
    ) -> std::io::Result<SyncSender<()>> {
        let (wake, woken) = mpsc::sync_channel(1);
        let (ending, ended) = mpsc::channel();
        let inbox = Arc::clone(inbox);
        thread::Builder::new().name(name.to_owned()).spawn(move || {
            let _ending: mpsc::Sender<()> = ending;
            if let Some(nice) = nice {
                lower_priority(nice);
            }
            loop {
                let pause = match step() {
                    Ok(pause) => pause,
                    Err(ending) => return inbox.end(ending),
                };
                if woken.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
                    return;
                }
            }
        })?;
        self.threads.push((wake.clone(), ended));
        Ok(wake)
    }

    /// Stops the threads. The engine is not flushed, because the log contains all entries. With `has_limit`,
    /// the call waits at most [`STOP_TIMEOUT`], and returns false if a thread is still busy.
    pub(crate) fn stop(&mut self, has_limit: bool) -> bool {
        let deadline = Instant::now() + STOP_TIMEOUT;
        let (wakes, ending): (Vec<_>, Vec<_>) = self.threads.drain(..).unzip();
        drop(wakes);
        ending.into_iter().all(|ended| {
            if !has_limit {
                return ended.recv().is_err();
            }
            let left = deadline.saturating_duration_since(Instant::now());
            ended.recv_timeout(left) == Err(RecvTimeoutError::Disconnected)
        })
    }
}

/// Lowers the priority of the calling thread, so that the driver and client requests run first. On other
/// systems than Linux, the call would change the whole process, so it does nothing there.
fn lower_priority(nice: i32) {
    if cfg!(target_os = "linux")
        && let Err(error) = rustix::process::setpriority_process(None, nice)
    {
        tracing::debug!(
            target: LOG_TARGET,
            reason = %error, "cannot lower the priority of a background thread"
        );
    }
}

/// Returns the pause after a step of compaction.
fn pause_after(compacted: Result<bool, EngineError>) -> Result<Duration, Ending> {
    match compacted {
        Ok(true) => Ok(PAUSE),
        Ok(false) => Ok(IDLE_PAUSE),
        // The disk is full. During the pause, other writes can use the disk space that compaction has freed.
        Err(error) if error.is_full() => {
            tracing::debug!(
                target: LOG_TARGET,
                "compaction of the storage engine waits for free disk space"
            );
            Ok(IDLE_PAUSE)
        }
        Err(error) => Err(Ending::of_state("compaction failed", &error.into())),
    }
}

fn rewrite(engine: &LsmEngine, replies: Vec<oneshot::Sender<bool>>) -> Result<(), Ending> {
    let had_space = match engine.compact() {
        Ok(()) => true,
        Err(error) if error.is_full() => false,
        Err(error) => return Err(Ending::of_state("compaction failed", &error.into())),
    };
    for reply in replies {
        // Sending fails if the client no longer waits.
        reply.send(had_space).ok();
    }
    Ok(())
}

/// Verifies the next checksums of the engine files. Returns the pause before the next step.
fn verify_checksums(engine: &LsmEngine, scrub: &mut Option<Scrub>) -> Result<Duration, Ending> {
    let slices = scrub.get_or_insert_with(|| engine.scrub());
    for _ in 0..SCRUB_SLICES {
        match slices.next() {
            Some(Ok(_bytes)) => {}
            Some(Err(error @ EngineError::Corrupt(_))) => {
                return Err(Ending::of_state(
                    "found a damaged file of the storage engine",
                    &error.into(),
                ));
            }
            Some(Err(error)) => {
                tracing::warn!(
                    target: LOG_TARGET,
                    reason = %error, "cannot read a file of the storage engine to verify its checksum, still retrying"
                );
                break;
            }
            None => {
                *scrub = None;
                return Ok(SCRUB_PAUSE);
            }
        }
    }
    Ok(PAUSE)
}

#[cfg(test)]
mod tests {
    use remex_engine::LsmOptions;

    use super::*;

    #[test]
    fn compaction_pauses_while_there_is_nothing_to_merge() {
        let folder = tempfile::tempdir().unwrap();
        let engine = LsmEngine::open(folder.path(), LsmOptions::default()).unwrap();
        for compacted in [engine.maintain(), engine.reclaim()] {
            assert_eq!(pause_after(compacted), Ok(IDLE_PAUSE));
        }
    }
}
