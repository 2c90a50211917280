//! Fetches snapshots from other members.

use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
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

/// The kind of the error if the other member has no snapshot.
const NO_SNAPSHOT: io::ErrorKind = io::ErrorKind::ResourceBusy;

/// Fetches a snapshot when this node lags too far behind the leader.
#[derive(Debug, Default)]
pub(crate) struct SnapshotFetcher {
    requested: watch::Sender<Option<(NodeId, Index)>>,
}

impl SnapshotFetcher {
    /// Requests a snapshot that contains the entry `index` from the member `from`.
    pub(crate) fn request(&self, from: NodeId, index: Index) {
        self.requested.send_replace(Some((from, index)));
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
        // The last member that failed to send a snapshot. The leader counts only if it has no snapshot, for example
        // because of its disk space. After other errors, the download from the leader can continue.
        let mut without_snapshot = None;
        loop {
            let now = *requested.borrow_and_update();
            let source = now.and_then(|(leader, index)| {
                let from =
                    without_snapshot.and_then(|id| next_source(&cluster, id)).unwrap_or(leader);
                let peer = cluster.peers().get(&from).cloned()?;
                Some((from, from == leader, index, peer.info().member.peer_address))
            });
            let Some((from, is_leader, index, address)) = source else {
                (failure_log, without_snapshot) = (FailureLog::default(), None);
                cluster.set_snapshot_wait(None);
                if requested.changed().await.is_err() {
                    return;
                }
                continue;
            };
            let (handshake, name) =
                (Handshake { purpose: Purpose::Fetch, ..cluster.handshake() }, cluster.name(from));
            let local = &cluster.local_member.name;
            if failure_log.since.is_none() {
                cluster.set_snapshot_wait(Some(Obstacle::needs_snapshot(local)));
                tracing::info!(
                    target: LOG_TARGET,
                    from = %name, %index, "this node lags too far behind the leader, fetching a snapshot"
                );
            }
            let target = (&directory, &snapshot_dir);
            match fetch(&cluster.security, &address, Some(&name), &handshake, index, target).await {
                Ok(index) => {
                    tracing::info!(target: LOG_TARGET, from = %name, %index, "fetched a snapshot");
                    failure_log = FailureLog::default();
                    self.requested.send_replace(None);
                    inbox.push(Input::SnapshotFetched { index });
                }
                Err(error) => {
                    if !is_leader || error.kind() == NO_SNAPSHOT {
                        without_snapshot = Some(from);
                    }
                    let reason = format!("{name}: {error}");
                    cluster.set_snapshot_wait(Some(describe_failure(
                        local,
                        &reason,
                        &snapshot_dir,
                    )));
                    match failure_log.record(&reason, Instant::now()) {
                        Report::None => {}
                        Report::Interruption => {
                            tracing::info!(
                                target: LOG_TARGET,
                                %reason, "fetching a snapshot was interrupted, still retrying"
                            );
                        }
                        Report::Warning => {
                            tracing::warn!(
                                target: LOG_TARGET,
                                %reason, "cannot fetch a snapshot, still retrying"
                            );
                        }
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
}

/// Returns why the node `local` has no snapshot after an attempt that failed for `reason`.
fn describe_failure(local: &str, reason: &str, snapshot_dir: &SnapshotDir) -> Obstacle {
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
    connected.min_by_key(|&id| (id <= previous, id))
}

/// The failed attempts to fetch a snapshot since the last success. They decide what is logged.
#[derive(Debug, Default)]
struct FailureLog {
    since: Option<Instant>,
    /// The latest reasons, and whether each was logged as a warning. Members with different reasons may take turns.
    reasons: VecDeque<(String, bool)>,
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

impl FailureLog {
    fn record(&mut self, reason: &str, now: Instant) -> Report {
        let lasts = now.duration_since(*self.since.get_or_insert(now)) >= START_MAX;
        let known = self.reasons.iter().position(|(known, _)| known == reason);
        let is_warned = known.and_then(|at| self.reasons.remove(at)).is_some_and(|known| known.1);
        self.reasons.push_front((reason.to_owned(), lasts));
        self.reasons.truncate(REASONS_MAX);
        if lasts && !is_warned {
            return Report::Warning;
        }
        if known.is_none() { Report::Interruption } else { Report::None }
    }
}

/// Fetches a snapshot that contains at least the entry `at_least`. Continues an interrupted download,
/// verifies the file, and marks it for installation. Returns the index of the snapshot. Fetches nothing if
/// the disk has no space to install the snapshot.
///
/// If the other node refuses the connection of this node, the error contains its
/// [`Refusal`](crate::peers::protocol::handshake::Refusal).
pub(crate) async fn fetch(
    security: &Security,
    address: &str,
    expected: Option<&str>,
    handshake: &Handshake,
    at_least: Index,
    (directory, snapshot_dir): (&Arc<Directory>, &SnapshotDir),
) -> io::Result<Index> {
    if let Some(refused_bytes) = snapshot_dir.refused_bytes() {
        check_space(directory, snapshot_dir, refused_bytes).await?;
    }
    let Connection { mut stream, mut buffer, .. } =
        connect(security, address, expected, handshake, SNAPSHOT_SILENCE_MAX).await?;
    let mut part = blocking(snapshot_dir, PartialSnapshot::open).await?;
    let mut receiver = SnapshotReceiver::new(at_least, (part.sha256, part.bytes));
    frame::within(
        SNAPSHOT_SILENCE_MAX,
        frame::write(&mut stream, |out| receiver.request().encode(out)),
    )
    .await?;
    let payload = next(&mut stream, &mut buffer).await?;
    let offer = SnapshotOffer::decode(payload).map_err(io::Error::other)?;
    let kind = if let SnapshotOffer::None(_) = offer { NO_SNAPSHOT } else { io::ErrorKind::Other };
    let continues = receiver.accept(offer).map_err(|error| io::Error::new(kind, error))?;
    let SnapshotInfo { index, sha256, bytes, .. } = receiver.info();
    let fits = check_space(directory, snapshot_dir, bytes).await;
    snapshot_dir.set_refused(fits.is_err().then_some(bytes));
    fits?;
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
    while !receiver.is_complete() {
        let chunk = next(&mut stream, &mut buffer).await?;
        let offset = receiver.receive(chunk.len()).map_err(io::Error::other)?;
        let file = Arc::clone(&part.file);
        let writing = tokio::task::spawn_blocking(move || file.write_all_at(&chunk, offset));
        writing.await.map_err(io::Error::other)??;
    }
    drop(part);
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
        let partial = snapshot_dir.parts()?.into_iter().map(|(path, _)| path.metadata());
        let partial_bytes = partial.map(|found| found.map(|found| found.len()));
        let partial_bytes: u64 = partial_bytes.sum::<io::Result<_>>()?;
        replica_storage::check_space(&directory, bytes, bytes.saturating_sub(partial_bytes))
    };
    blocking(snapshot_dir, check).await
}

/// Reads the next frame that is not empty. The other node sends empty frames while it prepares the snapshot.
async fn next(stream: &mut Stream, buffer: &mut BytesMut) -> io::Result<bytes::Bytes> {
    loop {
        let payload =
            frame::within(SNAPSHOT_SILENCE_MAX, frame::read(stream, buffer, CHUNK_BYTES)).await?;
        if !payload.is_empty() {
            return Ok(payload);
        }
    }
}

async fn blocking<T: Send + 'static>(
    snapshot_dir: &SnapshotDir,
    work: impl FnOnce(&SnapshotDir) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let snapshot_dir = snapshot_dir.clone();
    tokio::task::spawn_blocking(move || work(&snapshot_dir)).await.map_err(io::Error::other)?
}

/// An incomplete snapshot file. Its name contains the SHA-256 digest of the complete file.
struct PartialSnapshot {
    file: Arc<File>,
    sha256: Sha256,
    bytes: u64,
}

impl PartialSnapshot {
    /// Opens the file of an interrupted download, or creates an empty one. After a crash its last bytes may
    /// be wrong. The digest detects that, and the download starts again.
    fn open(snapshot_dir: &SnapshotDir) -> io::Result<Self> {
        let Some((path, sha256)) = snapshot_dir.parts()?.into_iter().next() else {
            return Self::create(snapshot_dir, [0; 32]);
        };
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let bytes = file.metadata()?.len();
        Ok(Self { file: Arc::new(file), sha256, bytes })
    }

    /// Deletes all incomplete files, and creates an empty one.
    fn create(snapshot_dir: &SnapshotDir, sha256: Sha256) -> io::Result<Self> {
        for (path, _) in snapshot_dir.parts()? {
            remove_file(&path)?;
        }
        let path = snapshot_dir.part(&sha256);
        let mut options = private::file_options();
        let file = options.read(true).write(true).create(true).truncate(true).open(path)?;
        Ok(Self { file: Arc::new(file), sha256, bytes: 0 })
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
