//! Creates a cluster of one node from the data of a stopped node, after the old cluster has lost its quorum.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;

use remex_input::lookup;
use remex_input::temporary::Listed;

use super::revisions::skip_used_revisions;
use super::survivor::{Replayed, check_is_node, replay};
use super::workspace::Workspace;
use super::{
    CreateError, NewCluster, RECOVERING, RECOVERY_SNAPSHOT, create_cluster, is_recovering, verify,
};
use crate::OpenError;
use crate::disk::data_directory::{Directory, read_identity};
use crate::disk::file_ops::{remove_file, remove_folder};
use crate::disk::placement::DataPart;
use crate::disk::quarantine::{LOSSES, keep_part, store_file};
use crate::disk::replica_storage::SnapshotDir;
use crate::replica::snapshots::export_to;

/// Creates a cluster of one node, with a new cluster id, from the data directory of a stopped node. Applies
/// all entries of the node's log, and skips all revisions that the former cluster may have used. The old engine and
/// log move to the folder `set-aside`.
///
/// An interrupted recovery can be repeated. No node starts in the directory before it is complete.
///
/// # Errors
/// Returns an error if the directory is in use or damaged, or if its node belongs to no cluster.
pub fn recover(data_dir: &Path) -> Result<NewCluster, OpenError> {
    let failed = |error: &dyn std::fmt::Display| not_recovered(data_dir, error);
    let (identity, recovering) = (data_dir.join("identity"), data_dir.join(RECOVERING));
    let is_begun = is_recovering(data_dir)?;
    if !is_begun {
        check_is_node(data_dir)?;
    }
    let directory = Directory::open(data_dir)?;
    let snapshot = data_dir.join(RECOVERY_SNAPSHOT);
    if !is_begun {
        // An earlier attempt may have left a snapshot. It may be old, because the node may have run since.
        remove_file(&snapshot).map_err(|error| failed(&error))?;
        export(&directory, &identity)?;
        begin(&directory)?;
    } else if !lookup::exists(&snapshot)? {
        // Without the engine, the export would be an empty store. Without the log, it would lack the newest writes.
        if !lookup::exists(&directory.engine())? || !lookup::exists(&directory.log())? {
            return Err(OpenError::Recovery(format!(
                "cannot continue the recovery, because {} is missing. Put this file back, or else \
                 move the newest `log` and `engine` back from the folder `set-aside`, and rename \
                 `{RECOVERING}` to `identity`. Then run the command again",
                snapshot.display()
            )));
        }
        export(&directory, &recovering)?;
    }
    finish(&directory)
}

/// Keeps the node from starting as a member of the old cluster. Its new state may contain entries that the old cluster has
/// not committed.
pub(super) fn begin(directory: &Directory) -> Result<(), OpenError> {
    let data_dir = directory.path();
    fs::rename(data_dir.join("identity"), data_dir.join(RECOVERING))
        .and_then(|()| File::open(data_dir)?.sync_all())
        .map_err(|error| not_recovered(data_dir, &error))
}

/// Creates the new cluster from the snapshot of a recovery that has begun.
pub(super) fn finish(directory: &Directory) -> Result<NewCluster, OpenError> {
    let data_dir = directory.path();
    let failed = |error: &dyn std::fmt::Display| not_recovered(data_dir, error);
    let (snapshot, recovering) = (data_dir.join(RECOVERY_SNAPSHOT), data_dir.join(RECOVERING));
    let Some(survivor) = read_identity(&recovering)? else {
        return Err(failed(&"the identity file is missing"));
    };
    for part in [DataPart::Log, DataPart::Engine] {
        keep_part(directory.data_dirs(), part).map_err(|error| failed(&error))?;
    }
    // The snapshot of this recovery contains all data. Once the new identity exists, the node can start, so the other
    // files of the old cluster are deleted before.
    SnapshotDir::open(directory.snapshots())?.discard_pending().map_err(|error| failed(&error))?;
    remove_file(&data_dir.join("members")).map_err(|error| failed(&error))?;
    let founded = create_cluster(directory, &snapshot, survivor.name, |state| {
        Ok(skip_used_revisions(state)?)
    })
    .inspect_err(|_| remove_unfinished_cluster(directory))
    .map_err(|error| match error {
        CreateError::Open(error) => error,
        CreateError::Snapshot(error) => failed(&error),
    })?;
    for path in [snapshot, recovering] {
        remove_file(&path).map_err(|error| failed(&error))?;
    }
    Ok(founded)
}

/// Deletes the new log and engine after a failure. The next attempt would move them to the quarantine, so each attempt on a
/// full disk would need space for one more copy of the data.
fn remove_unfinished_cluster(directory: &Directory) {
    // With an identity, the node can start and needs these files.
    if lookup::may_exist(&directory.path().join("identity")) {
        return;
    }
    for folder in [directory.log(), directory.engine()] {
        // The caller reports the first error, and a remaining folder only costs space.
        remove_folder(&folder).ok();
    }
}

pub(super) fn not_recovered(data_dir: &Path, error: &dyn std::fmt::Display) -> OpenError {
    OpenError::Recovery(format!(
        "cannot recover {}: {error}. No data was lost; run the command again",
        data_dir.display()
    ))
}

/// Writes the state of a stopped node to a snapshot, including all entries of its log.
fn export(directory: &Directory, identity: &Path) -> Result<(), OpenError> {
    let failed = |error: &dyn std::fmt::Display| not_recovered(directory.path(), error);
    let Some(identity) = read_identity(identity)? else {
        return Err(failed(&"the identity file is missing"));
    };
    let workspace = create_workspace(directory)?;
    // Another leader may have replaced unconfirmed entries, and used their revisions for other writes.
    let replayed = replay(directory, identity, &workspace, skip_used_revisions)?;
    if let Some(damage) = &replayed.survivor.damage {
        // The old log may have the only copy of these writes. This file marks it as data that must stay.
        let last = replayed.survivor.last;
        let text = format!("LOST    any writes after log entry {last}: {damage}\n");
        for parent in BTreeSet::from(directory.disks()) {
            store_file(&parent, LOSSES, text.as_bytes()).map_err(|error| failed(&error))?;
        }
    }
    store_snapshot(directory, replayed)
}

/// Writes the snapshot from which [`finish`] creates the cluster.
pub(super) fn store_snapshot(directory: &Directory, replayed: Replayed) -> Result<(), OpenError> {
    let failed = |error: &dyn std::fmt::Display| not_recovered(directory.path(), error);
    let snapshot = directory.path().join(RECOVERY_SNAPSHOT);
    let part = snapshot.with_extension("part");
    let _listed = Listed::new(&part);
    // An incomplete file would keep the disk full.
    write_snapshot(directory, replayed, &part).inspect_err(|_| drop(remove_file(&part)))?;
    // The snapshot gets its final name last. If a recovery is interrupted, the next one continues with the
    // snapshot under this name.
    File::open(&part)
        .and_then(|file| file.sync_all())
        .and_then(|()| fs::rename(&part, snapshot))
        .and_then(|()| File::open(directory.path())?.sync_all())
        .map_err(|error| failed(&error))
}

/// The temporary copy of the storage engine is on the same disk as the engine itself. That disk needs space for a second
/// engine anyway, to install the snapshot.
pub(super) fn create_workspace(directory: &Directory) -> Result<Workspace, OpenError> {
    Workspace::create(directory.engine_parent().join("engine.new"))
        .map_err(|error| not_recovered(directory.path(), &error))
}

/// Writes a replayed state to a snapshot, and verifies the file.
pub(super) fn write_snapshot(
    directory: &Directory,
    replayed: Replayed,
    path: &Path,
) -> Result<(), OpenError> {
    let failed = |error: &dyn std::fmt::Display| not_recovered(directory.path(), error);
    let Replayed { survivor, mut state, engine, .. } = replayed;
    state.flush().map_err(|error| failed(&error))?;
    drop(state);
    export_to(path, &engine, survivor.cluster, None, u64::MAX, &|| Ok(()))
        .map_err(|error| failed(&error))?;
    drop(engine);
    verify(path).map(drop).map_err(|error| failed(&error))
}
