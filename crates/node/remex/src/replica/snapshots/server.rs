//! Creates snapshots and sends them to other members.

use std::io::{self, Read, Seek, SeekFrom};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use remex_engine::{Engine as _, LsmEngine};
use remex_model::container::Unpacker as _;
use remex_model::{ClusterId, Index};
use remex_replica::{
    CHUNK_BYTES, Ending, Hold, LogHolds, NeededLog, SharedState, SnapshotOffer, SnapshotRequest,
    keeps_unused_snapshot, snapshot_bytes_max,
};
use remex_state::snapshot;
use remex_tls::Stream;
use tokio::io::AsyncReadExt;

use super::file::{LOG_TARGET, SnapshotFile, export_to};
use crate::config::timeouts::{SNAPSHOT_PEER_MAX, STUCK, VITALS_INTERVAL, millis};
use crate::disk::file_ops::remove_file;
use crate::disk::pacing::OutgoingFile;
use crate::disk::replica_storage::SnapshotDir;
use crate::peers::cluster::{Cause, Cluster};
use crate::peers::protocol::frame;
use crate::shared::driver_inbox::{DriverInbox, Input};
use crate::shared::measurements::Measurements;
use crate::shared::status::PublishedStatus;
use crate::unpoisoned::{lock, read};

/// Longest time to wait until the engine contains the requested log entry. A busy disk can need many seconds.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(120);

/// The same limit while the disk is full. Then the flush probably fails.
const FULL_FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

const FLUSH_PAUSE: Duration = Duration::from_millis(50);

/// A member leaves a snapshot that has not grown for this time, even if the Raft log is idle or on another disk.
const STALL_MAX: Duration = Duration::from_secs(30);

/// A member that got no snapshot tries the other members, and asks again within this time if they have none either.
const RETRY_TIME_MAX: Duration = Duration::from_secs(300);

/// Both sides have a timeout for each frame, so frames must be short enough for the narrowest link.
const FRAME_BYTES: usize = 64 * 1024;

/// Error message of a snapshot that was cancelled.
const STOPPING: &str = "this node is stopping, so the snapshot was cancelled";

/// Why a snapshot could not be created.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotUnavailable {
    #[error("the disk has no space for a snapshot, which needs as much space as the data")]
    NoSpace,
    #[error("this node has not applied the requested log entry yet")]
    Behind,
    #[error("{0}")]
    Failed(String),
}

/// Returns an error if a flush that has not ended after this time is given up.
fn check_flush_time(waited: Duration, is_disk_full: bool) -> Result<(), SnapshotUnavailable> {
    if is_disk_full && waited >= FULL_FLUSH_TIMEOUT {
        Err(SnapshotUnavailable::NoSpace)
    } else if waited >= FLUSH_TIMEOUT {
        Err(SnapshotUnavailable::Failed(format!(
            "the disk has not stored the recent changes within {FLUSH_TIMEOUT:?}, so this node cannot create a snapshot"
        )))
    } else {
        Ok(())
    }
}

/// Returns how long a member waits for a snapshot that does not grow. The time doubles with each refusal, because the member would
/// otherwise alternate forever between sources whose disks stall during each snapshot.
fn stall_limit(is_disk_hanging: bool, refused_stall: Duration) -> Duration {
    let first = if is_disk_hanging { STUCK } else { STALL_MAX };
    (2 * refused_stall).clamp(first, FLUSH_TIMEOUT)
}

/// Creates snapshots and sends them to other members, while one replica of the node runs.
#[derive(Debug)]
pub(crate) struct SnapshotServer {
    pub(crate) snapshot_dir: SnapshotDir,
    cluster: ClusterId,
    state: SharedState<LsmEngine>,
    engine: Arc<LsmEngine>,
    inbox: Arc<DriverInbox>,
    measurements: Arc<Measurements>,
    status: Arc<PublishedStatus>,
    /// The newest snapshot, and when it was last used. The lock is held while a snapshot is created, so that
    /// several members share it.
    newest: tokio::sync::Mutex<Option<(Arc<SnapshotFile>, Instant)>>,
    holds: Mutex<LogHolds>,
    /// The time when this server was created. The times in `holds` are relative to it.
    started: Instant,
    /// Whether the replica has stopped. Then its engine can be replaced at any time.
    closed: AtomicBool,
    /// Held while a snapshot is created from the engine. Contains the minimum size of the next snapshot, if
    /// the last one did not fit on the disk.
    creating: Mutex<u64>,
    /// When a member last got no snapshot for lack of disk space.
    refused_at: Mutex<Option<Instant>>,
    /// The stall after which a member last got no snapshot. It is zero again once a member has waited until the end.
    refused_stall: Mutex<Duration>,
}

/// Keeps log entries for a member that fetches a snapshot. Dropping it releases them.
struct HoldGuard<'a> {
    snapshot_server: &'a SnapshotServer,
    hold: Hold,
}

impl Drop for HoldGuard<'_> {
    fn drop(&mut self) {
        let now = self.snapshot_server.started.elapsed();
        lock(&self.snapshot_server.holds).end(self.hold, now);
    }
}

impl SnapshotServer {
    /// Returns the state, for a member that lacks only some changes.
    pub(crate) fn state(&self) -> SharedState<LsmEngine> {
        Arc::clone(&self.state)
    }

    pub(crate) fn new(
        snapshot_dir: SnapshotDir,
        cluster: ClusterId,
        state: SharedState<LsmEngine>,
        engine: Arc<LsmEngine>,
        inbox: Arc<DriverInbox>,
        measurements: Arc<Measurements>,
        status: Arc<PublishedStatus>,
    ) -> Self {
        Self {
            snapshot_dir,
            cluster,
            state,
            engine,
            inbox,
            measurements,
            status,
            newest: tokio::sync::Mutex::default(),
            holds: Mutex::default(),
            started: Instant::now(),
            closed: AtomicBool::new(false),
            creating: Mutex::default(),
            refused_at: Mutex::default(),
            refused_stall: Mutex::default(),
        }
    }

    /// Stops the creation of snapshots, because the replica stops. Existing files can still be sent.
    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        drop(lock(&self.creating));
    }

    /// Returns whether the replica has stopped, so that its engine may be replaced. A read of the engine is
    /// valid only if this function returns false after the read.
    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Returns the log entries that must be kept for members that fetch a snapshot.
    pub(crate) fn needed_log(&self) -> Option<NeededLog> {
        lock(&self.holds).needed(self.started.elapsed())
    }

    /// Deletes a snapshot that no member has fetched for a while. Deletes an unused snapshot at once
    /// if the disk is full, or if it contains erased values.
    pub(crate) fn remove_unused(&self, is_disk_full: bool) {
        let Ok(mut newest) = self.newest.try_lock() else { return };
        let Some((built, used)) = newest.as_mut() else { return };
        if Arc::strong_count(built) > 1 {
            *used = Instant::now();
        } else if !keeps_unused_snapshot(used.elapsed(), is_disk_full)
            || built.index() < read(&self.state).last_erasure()
        {
            *newest = None;
        }
    }

    /// Returns a snapshot that contains at least the entry `at_least`. Uses the existing snapshot if it
    /// `fits`, and creates a new one otherwise.
    pub(crate) async fn get_or_create(
        self: &Arc<Self>,
        at_least: Index,
        fits: impl Fn(&SnapshotFile) -> bool,
    ) -> Result<Arc<SnapshotFile>, SnapshotUnavailable> {
        let mut newest = self.newest.lock().await;
        let at_least = at_least.max(read(&self.state).last_erasure());
        if let Some((built, used)) = newest.as_mut()
            && built.index() >= at_least
            && fits(built)
        {
            *used = Instant::now();
            return Ok(Arc::clone(built));
        }
        let outdated = newest.take();
        let server = Arc::clone(self);
        let building = tokio::task::spawn_blocking(move || {
            // This deletes the file. On a thread of the runtime, a hanging disk would block all requests.
            drop(outdated);
            server.build(at_least)
        });
        let failed = |error: tokio::task::JoinError| SnapshotUnavailable::Failed(error.to_string());
        let built = building.await.map_err(failed)??;
        let built = Arc::new(built);
        *newest = Some((Arc::clone(&built), Instant::now()));
        Ok(built)
    }

    fn build(&self, at_least: Index) -> Result<SnapshotFile, SnapshotUnavailable> {
        let mut bytes_min = lock(&self.creating);
        if self.is_closed() {
            return Err(SnapshotUnavailable::Failed(STOPPING.to_owned()));
        }
        self.wait_for_flush(at_least)?;
        let bytes_max = self.check_space(*bytes_min)?;
        let path = self.snapshot_dir.new_export_path();
        let begun = Instant::now();
        let expendable = read(&self.state).space_options().expendable;
        let before_write = || {
            self.snapshot_dir.record_progress();
            if self.is_closed() { Err(io::Error::other(STOPPING)) } else { Ok(()) }
        };
        let exported =
            export_to(&path, &self.engine, self.cluster, expendable, bytes_max, &before_write);
        *bytes_min = match &exported {
            Err(error) if error.is_full() => bytes_max + 1,
            _ => 0,
        };
        let (summary, bytes, sha256) = exported.map_err(|error| {
            // If the incomplete file cannot be removed, the next start of the process deletes it.
            remove_file(&path).ok();
            self.creation_error(&error)
        })?;
        let built = SnapshotFile { path, summary, bytes, sha256 };
        let took_ms = millis(begun.elapsed());
        tracing::info!(
            target: LOG_TARGET,
            index = %built.index(), bytes, took_ms, "created a snapshot"
        );
        Ok(built)
    }

    /// Returns the maximum size of a new snapshot. The engine compresses its data, so a snapshot can be
    /// larger than the engine.
    fn check_space(&self, bytes_min: u64) -> Result<u64, SnapshotUnavailable> {
        let disk = self.snapshot_dir.capacity().map_err(|error| {
            SnapshotUnavailable::Failed(format!("cannot read the free disk space: {error}"))
        })?;
        let expected_bytes = bytes_min.max(self.engine.disk_bytes());
        let disk = disk.for_store(self.status.store_bytes());
        snapshot_bytes_max(disk, expected_bytes).ok_or(SnapshotUnavailable::NoSpace)
    }

    /// Waits until the engine contains this entry.
    fn wait_for_flush(&self, index: Index) -> Result<(), SnapshotUnavailable> {
        let begun = Instant::now();
        self.inbox.push(Input::Flush);
        loop {
            {
                let state = read(&self.state);
                if state.durable() >= index {
                    return Ok(());
                }
                if state.applied() < index {
                    return Err(SnapshotUnavailable::Behind);
                }
            }
            if self.is_closed() {
                return Err(SnapshotUnavailable::Failed(STOPPING.to_owned()));
            }
            check_flush_time(begun.elapsed(), self.status.read(|values| values.disk.full))?;
            thread::sleep(FLUSH_PAUSE);
        }
    }

    /// Converts an error of the snapshot creation. If the state is damaged, also stops the replica, so that
    /// the node repairs its data.
    fn creation_error(&self, error: &snapshot::SnapshotError) -> SnapshotUnavailable {
        match error {
            error if error.is_full() => SnapshotUnavailable::NoSpace,
            snapshot::SnapshotError::State(fatal) => {
                let ending = Ending::of_state("cannot read the stored data", fatal);
                let reason = format!("this node cannot read its state: {ending:?}");
                self.inbox.end(ending);
                SnapshotUnavailable::Failed(reason)
            }
            other => SnapshotUnavailable::Failed(other.to_string()),
        }
    }

    /// Returns the snapshot for a member. Fails once the disk hangs, so that the member asks another one.
    async fn obtain(
        self: &Arc<Self>,
        request: SnapshotRequest,
        cluster: &Cluster,
    ) -> Result<Arc<SnapshotFile>, SnapshotUnavailable> {
        let is_disk_hanging = || cluster.cause(cluster.local_member.id) == Some(Cause::DiskHangs);
        let refusal = SnapshotUnavailable::Failed("its disk hangs".to_owned());
        if is_disk_hanging() {
            return Err(refusal);
        }
        // The task outlasts this request. So after a short stall, the next request may find its snapshot.
        let server = Arc::clone(self);
        let mut creating = tokio::spawn(async move {
            server.get_or_create(request.at_least, |built| built.info().serves(&request)).await
        });
        let mut known_progress = self.snapshot_dir.progress();
        let mut grown_at = Instant::now();
        loop {
            if let Ok(ended) = tokio::time::timeout(VITALS_INTERVAL, &mut creating).await {
                *lock(&self.refused_stall) = Duration::ZERO;
                return ended.map_err(|error| SnapshotUnavailable::Failed(error.to_string()))?;
            }
            let progress = self.snapshot_dir.progress();
            if progress != known_progress {
                known_progress = progress;
                grown_at = Instant::now();
            }
            let stall = grown_at.elapsed();
            let limit = stall_limit(is_disk_hanging(), *lock(&self.refused_stall));
            if stall >= limit {
                *lock(&self.refused_stall) = stall;
                return Err(refusal);
            }
        }
    }

    /// Sends a snapshot to a member.
    pub(crate) async fn serve(
        self: &Arc<Self>,
        stream: &mut Stream,
        buffer: &mut BytesMut,
        cluster: &Cluster,
    ) -> io::Result<()> {
        let asked = frame::read(stream, buffer, frame::HANDSHAKE_BYTES_MAX);
        let payload = frame::within(SNAPSHOT_PEER_MAX, asked).await?;
        let request = SnapshotRequest::decode(payload).map_err(io::Error::other)?;
        // The log must keep all entries after the snapshot, also those that are applied while it is created.
        let hold = lock(&self.holds).start(request.at_least, self.started.elapsed());
        let holding = HoldGuard { snapshot_server: self, hold };
        let obtaining = self.obtain(request, cluster);
        tokio::pin!(obtaining);
        let built = loop {
            tokio::select! {
                built = &mut obtaining => break built,
                () = tokio::time::sleep(VITALS_INTERVAL) => {
                    frame::within(SNAPSHOT_PEER_MAX, frame::write(stream, |_| ())).await?;
                }
            }
        };
        if matches!(built, Err(SnapshotUnavailable::NoSpace)) {
            // Freeing space can cost history, which is needless if another member sends the snapshot.
            let previous = lock(&self.refused_at).replace(Instant::now());
            if previous.is_some_and(|at| at.elapsed() < RETRY_TIME_MAX) {
                self.status.update(|values| values.snapshot_needs_space = true);
            }
        }
        let (offer, found) = match built {
            Ok(built) => {
                let (offer, offset) = built.info().offer(&request);
                (offer, Some((built, offset)))
            }
            Err(unavailable) => (SnapshotOffer::None(unavailable.to_string()), None),
        };
        frame::within(SNAPSHOT_PEER_MAX, frame::write(stream, |out| offer.encode(out))).await?;
        let Some((built, offset)) = found else { return Ok(()) };
        let mut file = built.open()?;
        file.seek(SeekFrom::Start(offset))?;
        send_file(stream, self.snapshot_dir.outgoing(file), built.bytes.saturating_sub(offset))
            .await?;
        self.measurements.snapshots_sent.add();
        // The sockets can still contain megabytes, so the transfer lasts until the member closes the connection. An
        // error or a timeout ends the transfer too.
        frame::within(SNAPSHOT_PEER_MAX, stream.read(&mut [0])).await.ok();
        drop(holding);
        Ok(())
    }
}

async fn send_file(
    stream: &mut Stream,
    mut file: OutgoingFile,
    mut left_bytes: u64,
) -> io::Result<()> {
    while left_bytes > 0 {
        let reading = tokio::task::spawn_blocking(move || {
            let mut chunk = vec![0; CHUNK_BYTES];
            let read = file.read(&mut chunk)?;
            chunk.truncate(read);
            io::Result::Ok((file, chunk))
        });
        let chunk;
        (file, chunk) = reading.await.map_err(io::Error::other)??;
        if chunk.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        left_bytes = left_bytes.saturating_sub(chunk.len() as u64);
        for part in chunk.chunks(FRAME_BYTES) {
            let sending = frame::write(stream, |out| out.extend_from_slice(part));
            frame::within(SNAPSHOT_PEER_MAX, sending).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_waits_longer_after_each_refusal_but_never_forever() {
        let limits = |is_disk_hanging| {
            [0, 4, 30, 120]
                .map(|seconds| stall_limit(is_disk_hanging, Duration::from_secs(seconds)).as_secs())
        };
        assert_eq!(limits(true), [3, 8, 60, 120]);
        assert_eq!(limits(false), [30, 30, 60, 120]);
    }

    #[test]
    fn slow_flush_is_not_a_full_disk() {
        let check = |seconds, is_full| check_flush_time(Duration::from_secs(seconds), is_full);
        assert!(check(60, false).is_ok() && check(4, true).is_ok());
        assert!(matches!(check(5, true), Err(SnapshotUnavailable::NoSpace)));
        assert!(matches!(check(120, false), Err(SnapshotUnavailable::Failed(_))));
    }
}
