//! Replaces the engine by a snapshot.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use remex_engine::{LsmEngine, LsmOptions};
use remex_model::Membership;
use remex_replica::InstallSpace;
use remex_state::snapshot;

use super::capacity;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{folder_bytes, remove_folder};
use crate::disk::private;

/// Creates a directory with an engine that contains the data of a snapshot.
pub(crate) fn import_engine(
    folder: &Path,
    reader: snapshot::Reader<impl Read>,
    membership: Option<Membership>,
) -> Result<LsmEngine, snapshot::SnapshotError> {
    private::create_folder(folder)?;
    // A sweep needs space for the copy of a value file, so a small disk needs small files.
    let table_bytes = capacity(folder)?.table(LsmOptions::default().table_bytes);
    let engine = LsmEngine::open(folder, LsmOptions { table_bytes, ..LsmOptions::default() })?;
    snapshot::import(&engine, reader, membership)?;
    Ok(engine)
}

/// Checks that the disks have space for a snapshot and for a new engine with its data. The new engine is
/// about as large as the snapshot, and replaces the old one. `missing_bytes` is the size of the part of the
/// snapshot that this node has not fetched yet.
pub(crate) fn check_space(
    directory: &Directory,
    snapshot_bytes: u64,
    missing_bytes: u64,
) -> io::Result<()> {
    let (engines, snapshots) = (directory.engine_parent(), directory.snapshots_parent());
    let has_one_disk = fs::metadata(engines)?.dev() == fs::metadata(snapshots)?.dev();
    let space = InstallSpace {
        old_engine_bytes: folder_bytes(&directory.engine())?,
        engine_free_bytes: capacity(engines)?.free_bytes,
        snapshot_free_bytes: (!has_one_disk).then_some(capacity(snapshots)?.free_bytes),
    };
    if space.fits(snapshot_bytes, missing_bytes) {
        return Ok(());
    }
    // The free space changes all the time. A message without it is logged only once.
    let text = format!(
        "this node has no disk space to install a snapshot of {snapshot_bytes} bytes; free disk \
         space in {}",
        engines.display()
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}

/// Creates a new engine from a snapshot of this size, and replaces the old engine by it. If the disk has no
/// space for the new engine, the old one stays.
pub(crate) fn replace_engine(
    directory: &Directory,
    (reader, snapshot_bytes): (snapshot::Reader<impl Read>, u64),
    membership: Option<Membership>,
) -> Result<(), snapshot::SnapshotError> {
    let (engine, fresh) = (directory.engine(), directory.engine_parent().join("engine.new"));
    remove_folder(&fresh)?;
    check_space(directory, snapshot_bytes, 0)?;
    remove_folder(&engine)?;
    let index = reader.header().index;
    let imported = import_engine(&fresh, reader, membership)?;
    // A snapshot has no erased values, so the cleaner need not rewrite this engine.
    imported.mark_erased(index.get())?;
    drop(imported);
    fs::rename(&fresh, &engine)?;
    Ok(File::open(directory.engine_parent())?.sync_all()?)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use remex_log::{Options as LogOptions, Owner};
    use remex_model::{ClusterId, Index, Term};
    use remex_replica::{Installation, Recovery, RecoveryError, RecoveryOptions};
    use remex_state::{Options, State};

    use super::*;
    use crate::disk::replica_storage::{NodeStorage, SnapshotDir, open_snapshot};
    use crate::shared::samples;

    const CLUSTER: ClusterId = ClusterId(9);

    /// Creates a data directory with a snapshot at index 1 that is about to be installed.
    fn waiting(folder: &Path) -> (NodeStorage, SnapshotDir) {
        let directory = Directory::open(&folder.join("node")).unwrap();
        let snapshot_dir = SnapshotDir::open(directory.snapshots()).unwrap();
        let source = folder.join("source");
        fs::create_dir_all(&source).unwrap();
        let engine = Arc::new(LsmEngine::open(&source, LsmOptions::default()).unwrap());
        let founded = Some(Membership::initial([samples::member(1)]));
        let state = State::open(Arc::clone(&engine), Options::default(), founded).unwrap();
        assert_eq!((state.durable(), state.applied_term()), (Index(1), Term(1)));
        let path = folder.join("complete");
        snapshot::export(&*engine, CLUSTER, &mut File::create(&path).unwrap()).unwrap();
        snapshot_dir.mark_for_install(&path).unwrap();
        (
            NodeStorage {
                directory: Arc::new(directory),
                snapshots: snapshot_dir.clone(),
                options: LsmOptions::default(),
            },
            snapshot_dir,
        )
    }

    /// Installs the snapshot, and simulates a crash before the log is emptied.
    fn install(
        storage: &NodeStorage,
        cluster: ClusterId,
        has_log: bool,
    ) -> Result<Installation, RecoveryError> {
        let log = LogOptions::new(Owner { cluster: cluster.get(), node: 2 }, 3);
        let state = Options::default();
        let options = RecoveryOptions { cluster, founded: None, has_log, state, log };
        Recovery::open(storage, options).map(|recovery| recovery.installation)
    }

    #[test]
    fn interrupted_installation_is_repeated() {
        let folder = tempfile::tempdir().unwrap();
        let (storage, _) = waiting(folder.path());
        // After the crash, the log ends before the state of the engine. The second start must not report that
        // as damage.
        for has_log in [false, true] {
            let installation = install(&storage, CLUSTER, has_log).unwrap();
            let Installation::Done(header) = installation else { panic!("{installation:?}") };
            assert_eq!(header.index, Index(1));
        }
    }

    #[test]
    fn engine_stays_if_snapshot_does_not_fit() {
        let folder = tempfile::tempdir().unwrap();
        let (storage, snapshot_dir) = waiting(folder.path());
        let old = storage.directory.engine().join("old");
        fs::create_dir_all(&old).unwrap();
        let install = |bytes| {
            let reader = open_snapshot(&snapshot_dir.pending().unwrap()).unwrap();
            replace_engine(&storage.directory, (reader, bytes), None)
        };
        assert!(install(1 << 60).unwrap_err().is_full());
        assert!(remex_input::lookup::exists(&old).unwrap(), "the old engine is still needed");
        install(1).unwrap();
        let marker = fs::read(storage.directory.engine().join("erased")).unwrap();
        assert_eq!(marker, 1_u64.to_le_bytes());
        assert!(
            !remex_input::lookup::exists(&old).unwrap(),
            "the new engine has replaced the old one"
        );
    }

    #[test]
    fn damaged_snapshot_is_deleted_and_node_starts() {
        let folder = tempfile::tempdir().unwrap();
        let (storage, snapshot_dir) = waiting(folder.path());
        let path = snapshot_dir.pending().unwrap();
        let good = fs::read(&path).unwrap();
        for place in [0, good.len() / 2, good.len() - 1] {
            let mut bad = good.clone();
            bad[place] ^= 1;
            fs::write(&path, bad).unwrap();
            assert!(matches!(install(&storage, CLUSTER, false).unwrap(), Installation::Damaged(_)));
            assert_eq!(snapshot_dir.pending(), None);
        }
        fs::write(&path, good).unwrap();
        assert!(install(&storage, ClusterId(8), false).is_err(), "another cluster's");
        assert!(snapshot_dir.pending().is_some());
    }
}
