//! Operations on the data directory of a stopped node: verify a snapshot, create a cluster from a snapshot,
//! and recover a cluster that has lost its quorum.
//!
//! The identity file determines the cluster of a data directory. A restore or a recovery deletes this file
//! first and writes it last, so a node never starts with incomplete data.

#[doc(hidden)]
pub mod addresses;
#[doc(hidden)]
pub mod adoption;
mod backup;
mod contact;
mod force;
mod foreign;
mod member;
mod reader;
mod recover;
mod revisions;
mod salvage;
mod survivor;
mod workspace;

use std::io::{ErrorKind, Read};
use std::path::Path;

use remex_engine::{LsmEngine, LsmOptions};
use remex_input::hint::NodeOption::DataDir;
use remex_input::lookup::{self, Inaccessible};
use remex_input::temporary::Listed;
use remex_log::{FileDisk, HardState, Log, LogError, Position};
use remex_model::container::{Container, Outline};
use remex_model::{ClusterId, Index, Membership, NodeId, Revision, Term, padding};
use remex_state::snapshot::Damage;
pub use remex_state::snapshot::{SnapshotError, Summary, is_snapshot};
use remex_state::{Options, State};
pub use remex_state::{REVIVED_LEASE_MS, Rewound};
use sha2::{Digest, Sha256};

pub use self::backup::{Coverage, TestedRestore, restore_at, test_restore};
pub use self::contact::{RespondingMember, contact_members};
#[doc(hidden)]
pub use self::force::remove_other_members;
pub use self::foreign::foreign_files;
#[doc(hidden)]
pub use self::member::{last_membership, rename};
#[doc(hidden)]
pub use self::reader::SnapshotReader;
pub use self::recover::recover;
use self::revisions::skip_used_revisions;
#[doc(hidden)]
pub use self::salvage::{Report, Salvaged, check_engine};
pub use self::survivor::{Survivor, inspect};
#[doc(hidden)]
pub use crate::disk::access::check_directories;
use crate::disk::access::holds_anything;
#[doc(hidden)]
pub use crate::disk::contents::{Contents, list_dev_nodes};
use crate::disk::data_directory::{DEFAULTS, Directory, read_identity};
use crate::disk::file_ops::{create_durably, if_exists, open_file, remove_files, remove_folder};
use crate::disk::identity::{Identity, Phase};
use crate::disk::names::{RECOVERING, RECOVERY_SNAPSHOT};
use crate::disk::random;
use crate::disk::replica_storage;
use crate::replica::recovery;
use crate::{Config, OpenError};

/// Returns whether a recovery of this data directory was interrupted.
///
/// The recovery writes the new identity last. If both files exist, the recovery has created its cluster, and only the
/// deletion of the old identity is missing, for example after a power failure.
fn is_recovering(data_dir: &Path) -> Result<bool, Inaccessible> {
    let has = |name| lookup::exists(&data_dir.join(name)).map_err(|error| error.within(data_dir));
    Ok(has(RECOVERING)? && !has("identity")?)
}

/// Returns whether the data directory belongs to a member of a cluster. Such a node needs no `join` setting.
/// Returns false if the directory cannot be read.
pub fn is_member(data_dir: &Path) -> bool {
    let identity = read_identity(&data_dir.join("identity"));
    matches!(identity, Ok(Some(Identity { phase: Phase::Member { .. }, .. })))
}

/// Returns whether a release with [earlier default limits](remex_model::SettingId::earlier_default) has created the node in this
/// directory.
pub fn has_earlier_defaults(data_dir: &Path) -> bool {
    lookup::may_exist(&data_dir.join("identity")) && !lookup::may_exist(&data_dir.join(DEFAULTS))
}

/// Returns the name of the node that a data directory belongs to. Returns `None` if the directory cannot be read.
pub fn node_name(data_dir: &Path) -> Option<String> {
    Some(read_identity(&data_dir.join("identity")).ok()??.name)
}

/// Verifies a snapshot file completely.
///
/// # Errors
/// Returns an error if the file cannot be read, is damaged or is incomplete. The error contains the position.
pub fn verify(path: &Path) -> Result<Summary, SnapshotError> {
    verify_hash(path)?;
    let summary = replica_storage::open_snapshot(path)?.verify()?;
    Ok(Summary { bytes: path.metadata()?.len(), ..summary })
}

/// Passes the contents of a snapshot file to a container, and verifies them.
#[doc(hidden)]
pub fn unpack(path: &Path, container: &mut dyn Container) -> Result<Outline, SnapshotError> {
    verify_hash(path)?;
    remex_state::snapshot::unpack(replica_storage::open_snapshot(path)?, container)
}

/// Verifies the SHA-256 at the end of a file that `etcdctl` has saved.
fn verify_hash(path: &Path) -> Result<(), SnapshotError> {
    let mut file = open_file(path)?;
    if !replica_storage::has_hash(&file)? {
        return Ok(());
    }
    let offset = file.metadata()?.len().saturating_sub(padding::HASH_BYTES);
    let (mut hash, mut buffer) = (Sha256::new(), vec![0; 256 * 1024]);
    let mut hashed = file.by_ref().take(offset);
    while let count @ 1.. = hashed.read(&mut buffer)? {
        hash.update(&buffer[..count]);
    }
    let mut stored = [0; 32];
    file.read_exact(&mut stored)?;
    match hash.finalize()[..] == stored {
        true => Ok(()),
        false => Err(SnapshotError::Damaged { offset, damage: Damage::Checksum("whole file") }),
    }
}

/// A cluster of one node that was created from a snapshot or from the data of a stopped node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewCluster {
    /// The new cluster.
    pub cluster: ClusterId,
    /// Its only member.
    pub node: NodeId,
    /// Name of the member.
    pub name: String,
    /// Revision of the store. It is higher than all revisions of the former cluster.
    pub revision: Revision,
    /// The last log entry that the state contains.
    pub index: Index,
}

/// See [`NewCluster`].
#[deprecated(note = "use `NewCluster`")]
pub type Founded = NewCluster;

/// Creates a cluster of one node from a snapshot, with a new cluster id. Other nodes can join it. The cluster
/// skips all revisions that the former cluster may have used.
///
/// Restore a snapshot on one node only. If the settings of that node name other nodes, it accepts writes once a
/// majority of them belong to its cluster.
///
/// # Errors
/// Returns an error if the snapshot is damaged, or if the directory contains anything except `lost+found`.
pub fn restore(
    snapshot: &Path,
    data_dir: &Path,
    name: Option<String>,
) -> Result<NewCluster, OpenError> {
    restore_with(snapshot, data_dir, name, |state| Ok(skip_used_revisions(state)?))
}

/// Restores a snapshot. `prepare` must skip the used revisions, and can change the keys after that.
fn restore_with(
    snapshot: &Path,
    data_dir: &Path,
    name: Option<String>,
    prepare: impl FnOnce(&mut State<LsmEngine>) -> Result<(), CreateError>,
) -> Result<NewCluster, OpenError> {
    let unusable = |error: SnapshotError| {
        OpenError::Recovery(format!(
            "cannot restore {}: {error}. Check it with: remex snapshot verify {}",
            snapshot.display(),
            snapshot.display()
        ))
    };
    // The whole snapshot is verified before anything is written to the data directory.
    verify(snapshot).map_err(unusable)?;
    if holds_anything(data_dir)? {
        return Err(OpenError::Identity(format!(
            "the directory {} is not empty; restore the snapshot into an empty directory with \
             another {DataDir}",
            data_dir.display()
        )));
    }
    let name = name.unwrap_or_else(crate::config::settings::default_name);
    let create = |directory: &Directory| {
        directory.mark_restored()?;
        create_cluster(directory, snapshot, name, prepare)
    };
    fill_empty_dir(data_dir, create).map_err(|error| match error {
        error if error.is_full() => OpenError::Full(format!(
            "the disk of {} is full: the snapshot was not restored, and its files were removed; \
             free space, or choose another {DataDir}",
            data_dir.display()
        )),
        CreateError::Open(error) => error,
        CreateError::Snapshot(error) => unusable(error),
    })
}

/// Calls `work` with an empty data directory. If `work` fails, removes everything that it has written.
fn fill_empty_dir<T>(
    data_dir: &Path,
    work: impl FnOnce(&Directory) -> Result<T, CreateError>,
) -> Result<T, CreateError> {
    let existed = lookup::exists(data_dir).map_err(OpenError::from)?;
    let clean = || {
        let removed = match existed {
            true => if_exists(remove_files(data_dir)).map(drop),
            false => remove_folder(data_dir),
        };
        if let Err(error) = removed {
            let path = data_dir.display();
            tracing::warn!(%path, reason = %error, "cannot delete the incomplete data; delete this directory before the next attempt");
        }
    };
    let directory = Directory::open(data_dir).inspect_err(|error| {
        // If another process has locked the directory, the files in it belong to that process.
        if matches!(error, OpenError::DataDir { .. }) {
            clean();
        }
    })?;
    let _listed =
        if existed { Listed::with(data_dir, remove_files) } else { Listed::new(data_dir) };
    work(&directory).inspect_err(|_| clean())
}

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
enum CreateError {
    Open(#[from] OpenError),
    Snapshot(#[from] SnapshotError),
}

impl CreateError {
    fn is_full(&self) -> bool {
        match self {
            Self::Open(OpenError::DataDir { source, .. }) => {
                matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
            }
            Self::Open(error) => matches!(error, OpenError::Full(_)),
            Self::Snapshot(error) => error.is_full(),
        }
    }
}

/// Creates a cluster of one node from a snapshot, in a directory without an identity.
fn create_cluster(
    directory: &Directory,
    snapshot: &Path,
    name: String,
    prepare: impl FnOnce(&mut State<LsmEngine>) -> Result<(), CreateError>,
) -> Result<NewCluster, CreateError> {
    let former = replica_storage::open_snapshot(snapshot)?.header().cluster;
    let cluster = former.of_successor(random::id()?);
    let phase = Phase::Member { cluster, initial_members: Vec::new() };
    let identity = Identity { has_log: true, ..Identity::new(name.clone(), phase)? };
    // The addresses are unknown until the node starts. The node then stores them in the membership.
    let member = identity.member(String::new(), String::new());
    let mut state = install_state(directory, snapshot, Membership::initial([member]))?;
    prepare(&mut state)?;
    let (index, revision) = (state.applied(), state.revision());
    begin_log(directory, cluster, identity.id, last_applied(&state), Term(0))?;
    directory.write_identity(&identity)?;
    Ok(NewCluster { cluster, node: identity.id, name, revision, index })
}

/// Creates the engine from a snapshot, with another membership.
fn install_state(
    directory: &Directory,
    snapshot: &Path,
    membership: Membership,
) -> Result<State<LsmEngine>, SnapshotError> {
    let (reader, bytes) = (replica_storage::open_snapshot(snapshot)?, snapshot.metadata()?.len());
    replica_storage::replace_engine(directory, (reader, bytes), Some(membership))?;
    let engine = LsmEngine::open(&directory.engine(), LsmOptions::default())?;
    State::open(engine.into(), Options::default(), None).map_err(SnapshotError::State)
}

fn last_applied(state: &State<LsmEngine>) -> Position {
    Position { index: state.applied().get(), term: state.applied_term().get() }
}

/// Creates an empty log that continues after the entry `last`.
fn begin_log(
    directory: &Directory,
    cluster: ClusterId,
    node: NodeId,
    last: Position,
    term_min: Term,
) -> Result<(), OpenError> {
    let path = directory.log();
    let at = |source| OpenError::DataDir { path: path.clone(), source };
    let disk = create_durably(&path).and_then(|()| FileDisk::open(&path)).map_err(at)?;
    let segment_bytes = Config::new(directory.path()).segment_bytes;
    let options = recovery::log_options(cluster, node, segment_bytes, random::id()?);
    let failed = |error: &dyn std::fmt::Display, is_full: bool| {
        let message = format!("cannot create the log in {}: {error}", path.display());
        if is_full { OpenError::Full(message) } else { OpenError::Recovery(message) }
    };
    let (mut log, _) = Log::open(disk, options)
        .map_err(|error| failed(&error, matches!(error, remex_log::OpenError::Full { .. })))?;
    let hard_state = HardState { term: last.term.max(term_min.get()), vote: 0, commit: last.index };
    log.start_after(Some(hard_state), last)
        .and_then(|()| log.sync())
        .map_err(|error| failed(&error, matches!(error, LogError::Full(_))))
}

#[cfg(test)]
mod tests;
