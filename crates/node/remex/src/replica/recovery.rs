//! Opens and recovers the replica of a node: the storage engine, the state in it, the log, and the Raft
//! implementation.
//!
//! The engine contains the state up to some log entry, and the log contains the later entries. The consensus
//! core applies them again once it knows that they are committed. If a snapshot is waiting, it replaces the
//! engine first.

use std::sync::{Arc, RwLock};

use remex_consensus::{Config as CoreConfig, Core, Mark};
use remex_engine::{LsmEngine, LsmOptions};
use remex_input::lookup::Need;
use remex_input::memory;
use remex_input::resource::{Exhausted, lacks_inodes};
use remex_log::{FileDisk, Log, Options as LogOptions, Owner};
use remex_model::{ClusterId, Index, Member, Membership, NodeId};
use remex_replica::{
    Capacity, Damage, Damaged, Ending, Installation, Recovery, RecoveryError, RecoveryOptions,
    SharedState,
};
use remex_state::{Options as StateOptions, Retention, SpaceOptions};

use crate::config::settings::{entry_bytes_max, segment_room};
use crate::disk::applied_file::AppliedFile;
use crate::disk::data_directory::Directory;
use crate::disk::peer_marks::PeerMarks;
use crate::disk::quarantine::salvage_hint;
use crate::disk::replica_storage::{NodeStorage, SnapshotDir, capacity};
use crate::replica::committed::{is_only_voter, last_committed};
use crate::replica::first_start;
use crate::replica::rebuild::is_bad_sector;
use crate::{Config, OpenError};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::recovery";

/// Minimum size of the write buffer, in bytes. Smaller buffers would create too many small tables in the
/// engine.
const BUFFER_BYTES_MIN: u64 = 1024 * 1024;

#[derive(Debug)]
pub(crate) struct RecoveredReplica {
    pub(crate) storage: NodeStorage,
    pub(crate) engine: Arc<LsmEngine>,
    pub(crate) state: SharedState<LsmEngine>,
    pub(crate) log: Log<FileDisk>,
    pub(crate) core: Core,
    /// The end of the log when it was opened. Other members compare it with what this node has acknowledged.
    pub(crate) position: Mark,
    pub(crate) sizes: StorageSizes,
    /// Whether the engine was replaced by a snapshot during this recovery.
    pub(crate) installed: bool,
}

/// Why the replica could not be opened.
#[derive(Debug)]
pub(crate) enum RecoveryFailure {
    /// The replica cannot be opened, and another attempt does not help.
    Error(OpenError),
    /// The node has lost data, or was removed from the cluster.
    Ended(Ending),
}

impl From<OpenError> for RecoveryFailure {
    fn from(error: OpenError) -> Self {
        Self::Error(error)
    }
}

/// Sizes of the log, the write buffer, the history and the engine. They are smaller on a small disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StorageSizes {
    pub(crate) segment_bytes: u64,
    /// Size of the state's write buffer.
    pub(crate) buffer_bytes: usize,
    /// Size of the log that is kept for lagging members.
    pub(crate) log_keep_bytes: u64,
    /// Size of the history that fits on the disk.
    pub(crate) history_bytes: u64,
    /// Settings of the engine's compaction.
    pub(crate) engine: LsmOptions,
    /// Whether the disk or the write buffer is so small that flushes often wait for compaction.
    pub(crate) compacts_before_flushes: bool,
}

/// Size of the segments of a new log. Later segments grow up to the configured size.
const FIRST_SEGMENT_BYTES: u64 = 4 << 20;

/// On a disk smaller than this, compaction starts earlier, so that it needs less disk space.
const SMALL_DISK_BYTES: u64 = 4 << 30;
const PENDING_TABLES_SMALL: u8 = 4;

/// A flush waits for compaction once about a hundred earlier ones are unmerged. With a smaller write buffer, that takes
/// only seconds of writes.
const SMALL_BUFFER_BYTES: usize = 4 << 20;

impl StorageSizes {
    /// Returns the configured sizes of log segments, write buffer and engine tables, or smaller ones on a
    /// small disk.
    pub(crate) fn of(config: &Config, directory: &Directory) -> Result<Self, OpenError> {
        let [log, engine] = directory
            .disks()
            .map(|path| capacity(&path).map_err(|source| OpenError::DataDir { path, source }));
        Ok(Self::on_disks(config, log?, engine?))
    }

    pub(crate) fn on_disks(config: &Config, log: Capacity, engine: Capacity) -> Self {
        // The disk size limits the write buffer. The configured size can be smaller.
        let buffer_bytes_max = engine.table(u64::MAX).max(BUFFER_BYTES_MIN);
        let buffer_bytes = buffer_bytes_max.min(config.buffer_bytes as u64);
        let mut options = LsmOptions::default();
        options.table_bytes = engine.table(options.table_bytes);
        if engine.total_bytes < SMALL_DISK_BYTES {
            options.pending_tables_max = PENDING_TABLES_SMALL;
        }
        Self {
            segment_bytes: log.scale(config.segment_bytes, segment_bytes_min(config)),
            buffer_bytes: usize::try_from(buffer_bytes).unwrap_or(config.buffer_bytes),
            log_keep_bytes: log.scale(config.log_keep_bytes, 0),
            history_bytes: engine.history(u64::MAX),
            engine: options,
            compacts_before_flushes: engine.total_bytes < SMALL_DISK_BYTES
                || config.buffer_bytes < SMALL_BUFFER_BYTES,
        }
    }
}

/// The identity of the node, and the settings of a recovery.
#[derive(Debug)]
pub(crate) struct RecoveryParameters<'a> {
    pub(crate) config: &'a Config,
    pub(crate) space: SpaceOptions,
    pub(crate) directory: &'a Arc<Directory>,
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
    /// The initial members of the cluster. Empty if the node joined later.
    pub(crate) initial_members: &'a [Member],
    pub(crate) has_log: bool,
    pub(crate) run_id: u64,
}

impl RecoveryParameters<'_> {
    /// Returns whether the node is the only voter, as far as its small files tell.
    pub(crate) fn was_only_voter(&self) -> bool {
        let membership = PeerMarks::read(self.directory).membership;
        if membership.is_empty() {
            return self.initial_members.len() == 1;
        }
        is_only_voter(&membership, self.node)
    }

    /// Returns an entry that the log must not take for an incomplete write, because no other voter could send it again.
    fn synced_index(&self) -> u64 {
        let applied = AppliedFile::read(self.directory, self.cluster);
        applied.filter(|_| self.has_log && self.was_only_voter()).map_or(0, |mark| mark.index.get())
    }
}

/// Opens and recovers the replica in the data directory.
pub(crate) fn open(
    parameters: &RecoveryParameters<'_>,
    snapshot_dir: &SnapshotDir,
) -> Result<RecoveredReplica, RecoveryFailure> {
    let RecoveryParameters { config, directory, .. } = *parameters;
    let sizes = StorageSizes::of(config, directory)?;
    let (snapshots, options) = (snapshot_dir.clone(), sizes.engine);
    let storage = NodeStorage { directory: Arc::clone(directory), snapshots, options };
    let convert_error = |error| convert_error(error, directory, snapshot_dir);
    let options = recovery_options(parameters, sizes);
    if !parameters.has_log {
        first_start::remove_leftovers(directory, options.log.clone())?;
    }
    let mut recovery = Recovery::open(&storage, options).map_err(convert_error)?;
    log_recovery(&recovery);
    let mut start = recovery.finish(&storage).map_err(convert_error)?;
    let applied = AppliedFile::read(directory, parameters.cluster);
    start.hard_state.commit = last_committed(&start, parameters.node, applied);
    let Recovery { engine, state, log, installation, .. } = recovery;
    let position = Mark { term: start.hard_state.term, index: Index(log.last_index()) };
    let core = Core::new(core_config(config, parameters.node, parameters.run_id), start).map_err(
        |error| {
            let (part, detail) = (Damaged::Log, error.to_string());
            RecoveryFailure::Ended(Ending::Damaged(Damage { part, detail }))
        },
    )?;
    tracing::info!(
        target: LOG_TARGET,
        applied = %state.applied(), last = log.last_index(), revision = %state.revision(),
        "loaded the data of this node from disk"
    );
    let (state, installed) =
        (Arc::new(RwLock::new(state)), matches!(installation, Installation::Done(_)));
    Ok(RecoveredReplica { storage, engine, state, log, core, position, sizes, installed })
}

pub(super) fn recovery_options(
    parameters: &RecoveryParameters<'_>,
    sizes: StorageSizes,
) -> RecoveryOptions {
    let retention = Retention {
        history_bytes_max: parameters.config.history_bytes,
        history_age_ms: parameters.config.history_age_ms,
        ..Retention::UNLIMITED
    };
    let initial_members = parameters.initial_members;
    RecoveryOptions {
        cluster: parameters.cluster,
        founded: (!initial_members.is_empty())
            .then(|| Membership::initial(initial_members.iter().cloned())),
        has_log: parameters.has_log,
        state: StateOptions {
            buffer_bytes_max: sizes.buffer_bytes,
            recent_bytes_max: memory::scale(StateOptions::default().recent_bytes_max),
            retention,
            history_disk_bytes: sizes.history_bytes,
            space: parameters.space,
            run_id: Some(parameters.run_id),
            ..StateOptions::default()
        },
        log: LogOptions {
            synced_index: parameters.synced_index(),
            ..log_options(
                parameters.cluster,
                parameters.node,
                sizes.segment_bytes,
                parameters.run_id,
            )
        },
    }
}

fn log_recovery(recovery: &Recovery<NodeStorage>) {
    match &recovery.installation {
        Installation::None => {}
        Installation::Done(header) => {
            tracing::info!(
                target: LOG_TARGET,
                index = %header.index, revision = %header.revision, "installed a snapshot from another node"
            );
        }
        Installation::Superseded(index) => {
            tracing::info!(
                target: LOG_TARGET,
                %index, "deleted a snapshot from another node, because the data of this node is newer"
            );
        }
        Installation::Damaged(damage) => {
            tracing::error!(
                target: LOG_TARGET,
                %damage, "deleted a damaged snapshot from another node; this node fetches another snapshot if necessary"
            );
        }
    }
    if let Some(tail) = &recovery.log_end.truncated_tail {
        tracing::warn!(
            target: LOG_TARGET,
            file = %tail.file, offset = tail.offset, reason = %tail.reason,
            "truncated an incomplete last write of the log"
        );
    }
}

/// Converts an error of the recovery. Damaged data can be repaired with the help of other members, and other
/// errors are final.
fn convert_error(
    error: RecoveryError,
    directory: &Directory,
    snapshot_dir: &SnapshotDir,
) -> RecoveryFailure {
    if let Err(inaccessible) = directory.data_dirs().check_files(Need::Write) {
        return inaccessible.into();
    }
    let place = match &error {
        RecoveryError::Snapshot(_) | RecoveryError::OtherCluster(_) => {
            return RecoveryFailure::Error(installation_error(&error, snapshot_dir));
        }
        RecoveryError::Engine(_) => format!("the engine in {}", directory.engine().display()),
        _ => format!("the log in {}", directory.log().display()),
    };
    if let Some(ending) = error.ending(&place) {
        return RecoveryFailure::Ended(ending);
    }
    let detail = format!("{place}: {error}");
    if error.is_full() && directory.disks().iter().any(|disk| lacks_inodes(disk)) {
        return OpenError::Recovery(format!("cannot open {place}: {}", Exhausted::Inodes)).into();
    }
    RecoveryFailure::Error(match error {
        RecoveryError::Directory(source) => OpenError::DataDir { path: directory.log(), source },
        RecoveryError::Engine(error) if error.is_full() => disk_full_error(&detail),
        RecoveryError::Engine(error) if is_bad_sector(&error) => OpenError::Recovery(format!(
            "cannot open {detail}. Nothing was changed; check the disk, and start the node again. If \
             the error stays and no other member has the data, {}",
            salvage_hint(directory.path())
        )),
        _ => open_error(&detail),
    })
}

/// Returns the error for a snapshot that could not be installed. The snapshot file stays.
fn installation_error(error: &RecoveryError, snapshot_dir: &SnapshotDir) -> OpenError {
    let path = snapshot_dir.pending().unwrap_or_default();
    let path = path.display();
    if error.is_full() {
        return OpenError::Full(format!(
            "the disk is too full to install the snapshot {path}: {error}; free disk space, for \
             example by moving the folder `set-aside` next to the engine to another disk"
        ));
    }
    OpenError::Recovery(format!(
        "cannot install the snapshot {path}: {error}. Remove the cause, and start the node \
         again. If other members have the data, you can also move this file away, and the node \
         fetches another snapshot"
    ))
}

/// Returns the options for the log of a node.
pub(crate) fn log_options(
    cluster: ClusterId,
    node: NodeId,
    segment_bytes: u64,
    seed: u64,
) -> LogOptions {
    let owner = Owner { cluster: cluster.get(), node: node.get() };
    let (grown_bytes, segment_bytes) = (segment_bytes, segment_bytes.min(FIRST_SEGMENT_BYTES));
    LogOptions { segment_bytes, grown_bytes, ..LogOptions::new(owner, seed) }
}

fn core_config(config: &Config, id: NodeId, run_id: u64) -> CoreConfig {
    let tick_ms = tick_ms(config);
    let ticks = |ms: u64| usize::try_from(ms.div_ceil(tick_ms)).unwrap_or(usize::MAX).max(1);
    let usual = CoreConfig::new(id, run_id);
    CoreConfig {
        tail_bytes_max: memory::scale(usual.tail_bytes_max),
        election_ticks: ticks(config.election_timeout_ms),
        heartbeat_ticks: ticks(config.heartbeat_ms),
        ..usual
    }
}

/// Returns the minimum size of a segment that can hold the largest entry.
fn segment_bytes_min(config: &Config) -> u64 {
    let mut bytes = 1024 * 1024;
    while segment_room(bytes) < entry_bytes_max(config) {
        bytes *= 2;
    }
    bytes.min(config.segment_bytes)
}

/// Returns the length of one tick of the Raft implementation, in milliseconds. It is half of the heartbeat
/// interval.
pub(crate) fn tick_ms(config: &Config) -> u64 {
    (config.heartbeat_ms / 2).max(1)
}

/// Returns the error for a disk that is too full to open the data.
fn disk_full_error(detail: &str) -> OpenError {
    OpenError::Recovery(format!(
        "cannot open {detail}. The disk is full, and no data was changed; free disk space and \
         start the node again"
    ))
}

/// Returns the error for data that is not known to be damaged, so that a restore could lose writes for no reason.
pub(crate) fn open_error(detail: &str) -> OpenError {
    OpenError::Recovery(format!(
        "cannot open {detail}. Nothing was changed; remove the cause, and start the node again"
    ))
}
