//! Fetches snapshots from other members.
//!
//! The leader deletes old log entries. A member that still needs them gets a snapshot instead: the whole state as one file.
//! The leader only tells it so, and the member downloads the file over a connection of its own, so that the transfer does not
//! delay Raft's messages.
//!
//! [`SnapshotFetcher`] chooses the source and repeats failed attempts, and [`fetch`] makes one attempt. An interrupted
//! download continues where it has stopped, even after a restart. A complete file is verified and marked for installation.
//! The replica then restarts, and its recovery installs the file.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Seek, SeekFrom, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use remex_engine::PacedFile;
use remex_model::{Index, NodeId};
use remex_replica::{
    CHUNK_BYTES, Sha256, SnapshotInfo, SnapshotOffer, SnapshotReceiver, check_snapshot,
};
use remex_tls::Stream;
use tokio::sync::watch;

use crate::Security;
use crate::config::timeouts::{SNAPSHOT_SILENCE_MAX, START_MAX};
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{open_file, remove_file};
use crate::disk::private;
use crate::disk::replica_storage::{self, SnapshotDir};
use crate::peers::cluster::{Cause, Cluster, Obstacle};
use crate::peers::protocol::connect::{Connection, connect};
use crate::peers::protocol::frame;
use crate::peers::protocol::handshake::{Handshake, Purpose};
use crate::shared::driver_inbox::{DriverInbox, Input};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::snapshots::fetcher";

/// Pause after a failed attempt to fetch a snapshot.
const PAUSE: Duration = Duration::from_millis(500);

/// Number of reasons for failed attempts that are remembered, so that they are not logged again.
const REASONS_MAX: usize = 8;

/// The kind of the error of [`fetch`] if the other member has no snapshot. The fetcher then tries another member.
const NO_SNAPSHOT: io::ErrorKind = io::ErrorKind::ResourceBusy;

/// The snapshot that the replica needs.
#[derive(Clone, Copy, Debug)]
struct Request {
    /// The member that has offered it.
    leader: NodeId,
    /// An entry that it must contain.
    at_least: Index,
}

/// The member from which one attempt fetches.
struct Source {
    id: NodeId,
    address: String,
}

/// Fetches a snapshot when this node lags too far behind the leader.
#[derive(Debug, Default)]
pub(crate) struct SnapshotFetcher {
    requested: watch::Sender<Option<Request>>,
}

impl SnapshotFetcher {
    /// Requests a snapshot that contains the entry `at_least`. This replaces an earlier request.
    pub(crate) fn request(&self, leader: NodeId, at_least: Index) {
        self.requested.send_replace(Some(Request { leader, at_least }));
    }

    /// Cancels the request for a snapshot. A download that has already started continues.
    pub(crate) fn stop(&self) {
        self.requested.send_replace(None);
    }

    /// Fetches the requested snapshots while the replica runs.
    pub(crate) async fn run(
        self: Arc<Self>,
        cluster: Arc<Cluster>,
        directory: Arc<Directory>,
        snapshot_dir: SnapshotDir,
        inbox: Arc<DriverInbox>,
    ) {
        let mut requested = self.requested.subscribe();
        let mut failure_log = FailureLog::default();
        // The last member that could not send a snapshot.
        let mut failed_source = None;
        loop {
            let request = *requested.borrow_and_update();
            let source =
                request.and_then(|request| choose_source(&cluster, request.leader, failed_source));
            let (Some(request), Some(source)) = (request, source) else {
                // There is nothing to do until the next request, which starts without the failures of this one.
                failure_log = FailureLog::default();
                failed_source = None;
                // This clears the obstacle that the node reports while it waits for a snapshot.
                cluster.set_snapshot_wait(None);
                if requested.changed().await.is_err() {
                    return;
                }
                continue;
            };
            let name = cluster.name(source.id);
            let local = &cluster.local_member.name;
            if failure_log.is_empty() {
                cluster.set_snapshot_wait(Some(Obstacle::needs_snapshot(local)));
                tracing::info!(
                    target: LOG_TARGET,
                    from = %name, index = %request.at_least, "this node lags too far behind the leader, fetching a snapshot"
                );
            }

            let handshake = Handshake { purpose: Purpose::Fetch, ..cluster.handshake() };
            let target = (&directory, &snapshot_dir);
            let fetching = fetch(
                &cluster.security,
                &source.address,
                Some(&name),
                &handshake,
                request.at_least,
                target,
            );
            match fetching.await {
                Ok(index) => {
                    tracing::info!(target: LOG_TARGET, from = %name, %index, "fetched a snapshot");
                    failure_log = FailureLog::default();
                    self.requested.send_replace(None);
                    inbox.push(Input::SnapshotFetched { index });
                }
                Err(error) => {
                    // Another source replaces the leader only if the leader cannot deliver. After other errors, the download
                    // from the leader can continue where it has stopped.
                    let is_alive =
                        cluster.peers().get(&source.id).is_some_and(|peer| cluster.is_alive(peer));
                    if source.id != request.leader || cannot_deliver(error.kind(), is_alive) {
                        failed_source = Some(source.id);
                    }
                    let reason = format!("{name}: {error}");
                    let obstacle = describe_failure(local, &reason, &snapshot_dir);
                    cluster.set_snapshot_wait(Some(obstacle));
                    failure_log.record(&reason, Instant::now()).log(&reason);
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
}

/// Returns whether another attempt with the same member would probably fail too.
fn cannot_deliver(error: io::ErrorKind, is_alive: bool) -> bool {
    // If short messages arrive while the snapshot does not, the network may drop large packets.
    error == NO_SNAPSHOT || (error == io::ErrorKind::TimedOut && is_alive)
}

/// Returns the leader, or after a failure the next connected member. Returns `None` if the leader is not a known peer.
fn choose_source(cluster: &Cluster, leader: NodeId, failed: Option<NodeId>) -> Option<Source> {
    let id = match failed {
        Some(failed) => next_source(cluster, failed).unwrap_or(leader),
        None => leader,
    };
    let address = cluster.peers().get(&id)?.info().member.peer_address;
    Some(Source { id, address })
}

/// Returns why the node `local` has no snapshot after an attempt that failed for `reason`.
fn describe_failure(local: &str, reason: &str, snapshot_dir: &SnapshotDir) -> Obstacle {
    // `refused_bytes` is the size of a snapshot for which the disk of this node has recently had no space.
    if snapshot_dir.refused_bytes().is_some() {
        let detail = format!("{local} has no disk space for the snapshot that it needs");
        return Obstacle::new(Cause::NoSpaceForSnapshot, detail);
    }
    let detail = format!("{local} cannot fetch the snapshot that it needs from {reason}");
    Obstacle::new(Cause::NeedsSnapshot, detail)
}

/// Returns the connected member that follows this one in the order of the ids. The first member follows the last one.
fn next_source(cluster: &Cluster, previous: NodeId) -> Option<NodeId> {
    let peers = cluster.peers();
    let connected = peers.values().filter(|peer| cluster.is_alive(peer)).map(|peer| peer.id);
    // `false` sorts first, so the higher ids come before the others.
    connected.min_by_key(|&id| (id <= previous, id))
}

/// The failed attempts to fetch a snapshot since the last success. They decide what is logged.
#[derive(Debug, Default)]
struct FailureLog {
    /// The time of the first failure.
    since: Option<Instant>,
    /// The latest reasons, newest first. One is not enough, because members with different reasons may take turns.
    reasons: VecDeque<LoggedReason>,
}

#[derive(Debug)]
struct LoggedReason {
    text: String,
    is_warned: bool,
}

/// What to log about a failed attempt to fetch a snapshot.
#[derive(Debug, PartialEq, Eq)]
enum Report {
    /// A recent attempt failed for the same reason, which was logged already.
    None,
    /// The attempt failed for a new reason. The other node may be restarting.
    Interruption,
    /// Fetching the snapshot has failed for longer than a restart of the other node takes.
    Warning,
}

impl Report {
    fn log(self, reason: &str) {
        match self {
            Self::None => {}
            Self::Interruption => tracing::info!(
                target: LOG_TARGET,
                %reason, "fetching a snapshot was interrupted, still retrying"
            ),
            Self::Warning => tracing::warn!(
                target: LOG_TARGET,
                %reason, "cannot fetch a snapshot, still retrying"
            ),
        }
    }
}

impl FailureLog {
    fn is_empty(&self) -> bool {
        self.since.is_none()
    }

    /// Adds a failure. Each reason is reported once when it appears, and once more if the failures last.
    fn record(&mut self, reason: &str, now: Instant) -> Report {
        let since = *self.since.get_or_insert(now);
        // `START_MAX` is the longest normal duration of a restart of the other node.
        let is_lasting = now.duration_since(since) >= START_MAX;
        let position = self.reasons.iter().position(|known| known.text == reason);
        let earlier = position.and_then(|position| self.reasons.remove(position));
        self.reasons.push_front(LoggedReason { text: reason.to_owned(), is_warned: is_lasting });
        self.reasons.truncate(REASONS_MAX);
        match earlier {
            None if is_lasting => Report::Warning,
            None => Report::Interruption,
            Some(earlier) if is_lasting && !earlier.is_warned => Report::Warning,
            Some(_) => Report::None,
        }
    }
}

/// Fetches a snapshot that contains at least the entry `at_least`. Continues an interrupted download,
/// verifies the file, and marks it for installation. Returns the index of the snapshot. Fetches nothing if
/// the disk has no space to install the snapshot.
///
/// `expected` is the name of the member at `address`, if it is known.
/// If the other node refuses the connection of this node, the error contains its
/// [`Refusal`](crate::peers::protocol::refusal::Refusal).
pub(crate) async fn fetch(
    security: &Security,
    address: &str,
    expected: Option<&str>,
    handshake: &Handshake,
    at_least: Index,
    (directory, snapshot_dir): (&Arc<Directory>, &SnapshotDir),
) -> io::Result<Index> {
    // If the last snapshot did not fit, the other member should not prepare another one for nothing.
    if let Some(refused_bytes) = snapshot_dir.refused_bytes() {
        check_space(directory, snapshot_dir, refused_bytes).await?;
    }
    let Connection { mut stream, mut buffer, .. } =
        connect(security, address, expected, handshake, SNAPSHOT_SILENCE_MAX).await?;

    // The request names the incomplete file. If the other member still has that snapshot, it sends only the rest.
    let mut part = blocking(snapshot_dir, PartialSnapshot::open).await?;
    let mut receiver = SnapshotReceiver::new(at_least, (part.sha256, part.bytes));
    let sending = frame::write(&mut stream, |out| receiver.request().encode(out));
    frame::within(SNAPSHOT_SILENCE_MAX, sending).await?;
    let payload = read_frame(&mut stream, &mut buffer).await?;
    let offer = SnapshotOffer::decode(payload).map_err(io::Error::other)?;
    let error_kind =
        if matches!(offer, SnapshotOffer::None(_)) { NO_SNAPSHOT } else { io::ErrorKind::Other };
    let continues = receiver.accept(offer).map_err(|error| io::Error::new(error_kind, error))?;

    let SnapshotInfo { index, sha256, bytes, .. } = receiver.info();
    if let Err(error) = check_space(directory, snapshot_dir, bytes).await {
        snapshot_dir.set_refused(Some(bytes));
        return Err(error);
    }
    snapshot_dir.set_refused(None);

    if continues {
        tracing::info!(
            target: LOG_TARGET,
            offset = part.bytes,
            bytes,
            "continuing an interrupted download of a snapshot"
        );
    } else {
        part = blocking(snapshot_dir, move |dir| PartialSnapshot::create(dir, sha256)).await?;
    }
    part.file.seek(SeekFrom::Start(part.bytes))?;
    let mut file = PacedFile::new(part.file, &snapshot_dir.pacer);
    while !receiver.is_complete() {
        let chunk = read_frame(&mut stream, &mut buffer).await?;
        receiver.receive(chunk.len()).map_err(io::Error::other)?;
        let writing = tokio::task::spawn_blocking(move || file.write_all(&chunk).map(|()| file));
        file = writing.await.map_err(io::Error::other)??;
    }
    drop(file);
    blocking(snapshot_dir, move |dir| check_and_store(dir, sha256)).await?;
    Ok(index)
}

/// Checks that the disk has space to fetch and install a snapshot of this size.
async fn check_space(
    directory: &Arc<Directory>,
    snapshot_dir: &SnapshotDir,
    bytes: u64,
) -> io::Result<()> {
    let directory = Arc::clone(directory);
    let check = move |snapshot_dir: &SnapshotDir| {
        // The new download continues or replaces the incomplete one, whose space counts as free.
        let mut partial_bytes = 0;
        for (path, _) in snapshot_dir.parts()? {
            partial_bytes += path.metadata()?.len();
        }
        // The first size is for the new engine, which is about as large as the snapshot. The second is for the download.
        replica_storage::check_space(&directory, bytes, bytes.saturating_sub(partial_bytes))
    };
    blocking(snapshot_dir, check).await
}

/// Reads the next frame that is not empty. The other node sends empty frames while it prepares the snapshot.
async fn read_frame(stream: &mut Stream, buffer: &mut BytesMut) -> io::Result<bytes::Bytes> {
    loop {
        let payload =
            frame::within(SNAPSHOT_SILENCE_MAX, frame::read(stream, buffer, CHUNK_BYTES)).await?;
        if !payload.is_empty() {
            return Ok(payload);
        }
    }
}

/// Runs file operations on another thread, because they would block the other tasks of this one.
async fn blocking<T: Send + 'static>(
    snapshot_dir: &SnapshotDir,
    work: impl FnOnce(&SnapshotDir) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let snapshot_dir = snapshot_dir.clone();
    tokio::task::spawn_blocking(move || work(&snapshot_dir)).await.map_err(io::Error::other)?
}

/// An incomplete snapshot file. Its name contains the SHA-256 digest of the complete file.
struct PartialSnapshot {
    file: File,
    sha256: Sha256,
    bytes: u64,
}

impl PartialSnapshot {
    /// Opens the file of an interrupted download, or creates an empty one. After a crash its last bytes may
    /// be wrong. The digest detects that, and the download starts again.
    fn open(snapshot_dir: &SnapshotDir) -> io::Result<Self> {
        let Some((path, sha256)) = snapshot_dir.parts()?.into_iter().next() else {
            // No snapshot has this digest, so the other member sends its whole file.
            return Self::create(snapshot_dir, [0; 32]);
        };
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let bytes = file.metadata()?.len();
        Ok(Self { file, sha256, bytes })
    }

    /// Deletes all incomplete files, and creates an empty one.
    fn create(snapshot_dir: &SnapshotDir, sha256: Sha256) -> io::Result<Self> {
        for (path, _) in snapshot_dir.parts()? {
            remove_file(&path)?;
        }
        let path = snapshot_dir.part(&sha256);
        let mut options = private::file_options();
        let file = options.read(true).write(true).create(true).truncate(true).open(path)?;
        Ok(Self { file, sha256, bytes: 0 })
    }
}

/// Verifies a complete file and marks it for installation. Deletes a damaged file.
fn check_and_store(snapshot_dir: &SnapshotDir, sha256: Sha256) -> io::Result<()> {
    let path = snapshot_dir.part(&sha256);
    let checked = check_snapshot(|| open_file(&path).map(BufReader::new), &sha256);
    match checked {
        Ok(_summary) => snapshot_dir.mark_for_install(&path),
        Err(error) => {
            remove_file(&path)?;
            Err(io::Error::other(error))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interruption_causes_warning_only_if_it_lasts() {
        let create = Instant::now();
        let later = create + START_MAX;
        let mut failure_log = FailureLog::default();
        let mut record = |reason: &str, now| failure_log.record(reason, now);
        assert_eq!(record("the node stops", create), Report::Interruption);
        assert_eq!(record("the node stops", create), Report::None);
        assert_eq!(record("nothing answers", create), Report::Interruption);
        assert_eq!(record("nothing answers", later), Report::Warning);
        assert_eq!(record("nothing answers", later), Report::None);
        assert_eq!(record("its disk is full", later), Report::Warning);
        assert_eq!(record("nothing answers", later), Report::None);
    }
}
