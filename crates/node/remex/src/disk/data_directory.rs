//! The data directory of a node:
//!
//! ```text
//! lock        process id of the running node
//! identity    id, name and cluster of the node (docs/reference/data-format.md)
//! places      separate parent directories of log, engine and snapshots
//! owner       random number of the node, which all its parent directories contain
//! defaults    marks a node that was created with the current default limits
//! restored    marks a restored node that other nodes have not joined yet
//! protections TLS, peer secret and client certificates of the last start
//! log/        the log
//! engine/     the storage engine
//! snapshots/  snapshots that are created, downloaded or about to be installed
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};

use remex_input::lookup::{self, Need};

use crate::OpenError;
use crate::disk::access::{check_access, holds_anything};
use crate::disk::file_ops::{
    create_durably, if_exists, open_file, read_file, remove_file, remove_folder, replace,
};
use crate::disk::folder_lock::FolderLock;
use crate::disk::identity::Identity;
pub(crate) use crate::disk::identity_file::read_identity;
use crate::disk::names::RECOVERING;
use crate::disk::placement::{DataDirs, DataPart, ParentDirs, PriorUse};
use crate::disk::{identity_file, private, quarantine};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::directory";

/// Name of the file that a node locks in its data directory.
const LOCK: &str = "lock";

/// Name of the empty file that marks a restored node.
pub(crate) const RESTORED: &str = "restored";

/// Name of the empty file that marks a node which was created with the current default limits.
pub(crate) const DEFAULTS: &str = "defaults";

/// A data directory that this process has locked.
#[derive(Debug)]
pub(crate) struct Directory {
    path: PathBuf,
    data_dirs: DataDirs,
    lock: FolderLock,
}

impl Directory {
    /// Locks a data directory, and creates it if it does not exist. The file `places` contains the paths of
    /// log, engine and snapshots.
    pub(crate) fn open(path: &Path) -> Result<Self, OpenError> {
        Self::open_with(path, &ParentDirs::default())
    }

    /// Like [`Directory::open`], but with separate parent directories for log, engine and snapshots. The
    /// operator must have moved existing data there.
    pub(crate) fn open_with(path: &Path, configured: &ParentDirs) -> Result<Self, OpenError> {
        Self::open_as(path, configured, prior_use)
    }

    /// Like [`Directory::open`], for a node with data whose identity may be unreadable.
    pub(crate) fn open_damaged(path: &Path) -> Result<Self, OpenError> {
        Self::open_as(path, &ParentDirs::default(), |_| Ok(PriorUse::HasLog))
    }

    fn open_as(
        path: &Path,
        configured: &ParentDirs,
        prior_use: fn(&Path) -> Result<PriorUse, OpenError>,
    ) -> Result<Self, OpenError> {
        let at = |source| OpenError::DataDir { path: path.to_owned(), source };
        check_access(path, Need::Write)?;
        create_durably(path).map_err(at)?;
        let lock = lock(path).map_err(|error| not_locked(path, error))?;
        let prior_use = prior_use(path)?;
        let data_dirs = DataDirs::open(path, configured, prior_use)?;
        identity_file::mend(path);
        for part in [DataPart::Engine, DataPart::Log] {
            quarantine::finish_replacement(&data_dirs, part).map_err(at)?;
        }
        let directory = Self { path: path.to_owned(), data_dirs, lock };
        directory.close_to_others(prior_use).map_err(at)?;
        Ok(directory)
    }

    /// Makes all folders private. An operator, a copy or a release before 0.5 may have created them with other modes.
    fn close_to_others(&self, prior_use: PriorUse) -> io::Result<()> {
        let parts = [DataPart::Log, DataPart::Engine, DataPart::Snapshots];
        let mut directories = BTreeSet::from(parts.map(|part| self.data_dirs.parent_dir(part)));
        directories.insert(&self.path);
        let closed = private::close(&directories)?;
        if let Some(file) = closed.exposed {
            tracing::warn!(
                target: LOG_TARGET,
                file = %file.display(),
                "all users of this machine can read data of this node, which cannot change the \
                 permissions; as root, run `chmod -R o-rwx` on the folders of the node"
            );
        } else if closed.has_changed && prior_use != PriorUse::None {
            tracing::info!(
                target: LOG_TARGET,
                path = %self.path.display(),
                "closed the data directory to other users, with the modes 0700 and 0600; a backup \
                 job without permission can use `remex snapshot save`"
            );
        }
        Ok(())
    }

    /// Locks a data directory for reading, so that no node can start in it. The directory can be a copy from
    /// another machine.
    pub(crate) fn open_read_only(path: &Path) -> Result<Self, OpenError> {
        check_access(path, Need::Read)?;
        let lock = lock_shared(path).map_err(|error| not_locked(path, error))?;
        Ok(Self { path: path.to_owned(), data_dirs: DataDirs::open_read_only(path)?, lock })
    }

    /// Releases the locks. The node must not write to the directory afterwards.
    pub(crate) fn unlock(&self) {
        if let Err(error) = self.data_dirs.unlock().and_then(|()| self.lock.release()) {
            tracing::warn!(
                target: LOG_TARGET,
                reason = %error, "cannot release the lock of the data directory; it stays locked until this process exits"
            );
        }
    }

    /// Checks that the paths of the data directory and its parts still lead to the directories that this
    /// process has locked. If a directory was moved, another node may use its path now.
    pub(crate) fn check(&self) -> io::Result<()> {
        for lock in self.data_dirs.locks.iter().chain([&self.lock]) {
            lock.check().map_err(|error| {
                io::Error::other(format!(
                    "the directory {} was moved, removed or unmounted while this node used it \
                     ({error}); put it back and start the node again",
                    lock.path().display()
                ))
            })?;
        }
        Ok(())
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn data_dirs(&self) -> &DataDirs {
        &self.data_dirs
    }

    pub(crate) fn snapshots(&self) -> PathBuf {
        self.data_dirs.folder(DataPart::Snapshots)
    }

    /// Returns the parent directory of the snapshots.
    pub(crate) fn snapshots_parent(&self) -> &Path {
        self.data_dirs.parent_dir(DataPart::Snapshots)
    }

    /// Returns the parent directory of the engine, where a new engine can be built.
    pub(crate) fn engine_parent(&self) -> &Path {
        self.data_dirs.parent_dir(DataPart::Engine)
    }

    /// Returns the directories of the disks that a write needs. A write goes to the log first, and to the
    /// engine later.
    pub(crate) fn disks(&self) -> [PathBuf; 2] {
        [DataPart::Log, DataPart::Engine].map(|part| self.data_dirs.parent_dir(part).to_owned())
    }

    pub(crate) fn remove_engine(&self) -> Result<(), OpenError> {
        let path = self.engine();
        remove_folder(&path).map_err(|source| OpenError::DataDir { path, source })
    }

    /// Moves log and engine to quarantine. Deletes the previous content of the quarantine.
    pub(crate) fn quarantine(&self) -> Result<(), OpenError> {
        let parts = [DataPart::Log, DataPart::Engine];
        if !holds_anything(&self.log())? && !holds_anything(&self.engine())? {
            return Ok(());
        }
        for part in parts {
            let (folder, quarantine_dir) =
                (self.data_dirs.folder(part), self.data_dirs.quarantine_dir(part));
            let at = |source| OpenError::DataDir { path: quarantine_dir.clone(), source };
            // After a salvage, the quarantine has the only copy of the lost data.
            if lookup::exists(&quarantine_dir.with_file_name(quarantine::LOSSES))? {
                quarantine::keep_part(&self.data_dirs, part).map_err(at)?;
                continue;
            }
            remove_folder(&quarantine_dir).map_err(at)?;
            if !lookup::exists(&folder)? {
                continue;
            }
            quarantine_dir.parent().map_or(Ok(()), create_durably).map_err(at)?;
            // Both directories have the same parent, so they are on the same file system, and renaming works.
            fs::rename(&folder, &quarantine_dir).map_err(at)?;
            File::open(self.data_dirs.parent_dir(part))
                .and_then(|home| home.sync_all())
                .map_err(at)?;
            tracing::info!(
                target: LOG_TARGET,
                folder = %quarantine_dir.display(),
                "moved the old data of this node to a quarantine folder; delete this folder once \
                 you have checked that the cluster has all your keys"
            );
        }
        Ok(())
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.data_dirs.folder(DataPart::Log)
    }

    pub(crate) fn engine(&self) -> PathBuf {
        self.data_dirs.folder(DataPart::Engine)
    }

    /// Returns whether the node was restored from a snapshot, and has not accepted a write since.
    pub(crate) fn is_restored(&self) -> bool {
        lookup::may_exist(&self.path.join(RESTORED))
    }

    pub(crate) fn mark_restored(&self) -> Result<(), OpenError> {
        replace(&self.path, RESTORED, &[])
            .map_err(|source| OpenError::DataDir { path: self.path.join(RESTORED), source })
    }

    pub(crate) fn unmark_restored(&self) -> io::Result<()> {
        remove_file(&self.path.join(RESTORED))
    }

    /// Reads the identity of the node. Returns `None` in a new directory.
    pub(crate) fn read_identity(&self) -> Result<Option<Identity>, OpenError> {
        read_identity(&self.path.join("identity"))
    }

    /// Replaces the identity file atomically, and syncs it.
    pub(crate) fn write_identity(&self, identity: &Identity) -> Result<(), OpenError> {
        let content = identity_file::encode(identity);
        let has = |name| lookup::exists(&self.path.join(name));
        let is_new = !has("identity")? && !has(RECOVERING)?;
        self.check()
            // The marker comes first. An identity without it looks like that of an earlier release, with lower limits.
            .and_then(|()| if is_new { replace(&self.path, DEFAULTS, &[]) } else { Ok(()) })
            .and_then(|()| replace(&self.path, "identity", &content))
            .map_err(|source| OpenError::DataDir { path: self.path.join("identity"), source })
    }
}

/// Locks a data directory, and writes the process id to the file `lock`.
fn lock(path: &Path) -> io::Result<FolderLock> {
    let mut lock = FolderLock::take(path, LOCK, File::try_lock)?;
    let name = path.join(LOCK);
    if_exists(open_file(&name))?;
    let mut options = private::file_options();
    let file = options.create(true).truncate(false).read(true).write(true).open(name)?;
    let file = lock.add_file(file, File::try_lock)?;
    file.set_len(0)?;
    file.rewind()?;
    writeln!(file, "process {}", std::process::id())?;
    Ok(lock)
}

/// Locks a data directory for reading. Other readers can lock it too.
fn lock_shared(path: &Path) -> io::Result<FolderLock> {
    let mut lock = FolderLock::take(path, LOCK, File::try_lock_shared)?;
    if let Some(file) = if_exists(open_file(&path.join(LOCK)))? {
        lock.add_file(file, File::try_lock_shared)?;
    }
    Ok(lock)
}

fn not_locked(path: &Path, error: io::Error) -> OpenError {
    let path = path.to_owned();
    match error.kind() {
        io::ErrorKind::WouldBlock => OpenError::Locked { holder: holder(&path), path },
        _ => OpenError::DataDir { path, source: error },
    }
}

/// Returns the process that has locked a data directory, or `unknown`.
fn holder(path: &Path) -> String {
    let bytes = read_file(&path.join(LOCK)).unwrap_or_default();
    match String::from_utf8_lossy(&bytes).lines().next().unwrap_or_default().trim() {
        "" => "unknown".to_owned(),
        holder => holder.to_owned(),
    }
}

/// Returns what the data directory contains: nothing, a node without a log, or a node with a log.
pub(super) fn prior_use(path: &Path) -> Result<PriorUse, OpenError> {
    if let Some(identity) = read_identity(&path.join("identity"))? {
        return Ok(if identity.has_log { PriorUse::HasLog } else { PriorUse::Fresh });
    }
    // A directory with data but without an identity file belongs to an interrupted recovery, or its identity
    // file was lost. The caller reports both cases.
    let lived = lookup::exists(&path.join(RECOVERING))?
        || holds_anything(&path.join("log"))?
        || holds_anything(&path.join("engine"))?;
    Ok(if lived { PriorUse::HasLog } else { PriorUse::None })
}

#[cfg(test)]
mod tests {
    use std::fs::TryLockError;

    use remex_model::{ClusterId, Incarnation, Member, NodeId};

    use super::*;
    use crate::disk::identity::Phase;

    fn identity() -> Identity {
        let local = Member {
            id: NodeId(7),
            incarnation: Incarnation(9),
            name: "n1".to_owned(),
            peer_address: "127.0.0.1:7481".to_owned(),
            client_url: "http://127.0.0.1:7480".to_owned(),
            promote: false,
        };
        let phase = Phase::Member { cluster: ClusterId(3), initial_members: vec![local.clone()] };
        Identity {
            id: local.id,
            incarnation: local.incarnation,
            name: local.name.clone(),
            has_log: true,
            phase,
            claims: vec![local],
        }
    }

    #[test]
    fn flipped_bit_of_identity_is_corrected_and_other_damage_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let directory = Directory::open(folder.path()).unwrap();
        assert!(directory.read_identity().unwrap().is_none());
        directory.write_identity(&identity()).unwrap();
        assert_eq!(directory.read_identity().unwrap(), Some(identity()));

        let path = folder.path().join("identity");
        let good = fs::read(&path).unwrap();
        for position in 0..good.len() {
            let mut bad = good.clone();
            bad[position] ^= 1 << (position % 8);
            fs::write(&path, &bad).unwrap();
            assert_eq!(directory.read_identity().unwrap(), Some(identity()), "byte {position}");
            bad[position.max(8)] ^= 0xff;
            fs::write(&path, &bad).unwrap();
            let error = directory.read_identity().unwrap_err().to_string();
            assert!(error.contains("damaged"), "byte {position}: {error}");
        }
    }

    #[test]
    fn directory_is_locked_by_one_process() {
        let folder = tempfile::tempdir().unwrap();
        let first = Directory::open(folder.path()).unwrap();
        let error = Directory::open(folder.path()).unwrap_err().to_string();
        assert!(error.contains(&format!("process {}", std::process::id())), "{error}");
        drop(first);
        Directory::open(folder.path()).unwrap();
    }

    #[test]
    fn directory_stays_locked_when_lock_file_is_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let (data, link) = (folder.path().join("data"), folder.path().join("link"));
        let first = Directory::open(&data).unwrap();
        fs::remove_file(data.join("lock")).unwrap();
        std::os::unix::fs::symlink(&data, &link).unwrap();
        for path in [&data, &link] {
            let error = Directory::open(path).map(drop).unwrap_err();
            assert!(matches!(error, OpenError::Locked { .. }), "{error}");
        }
        first.unlock();
        Directory::open(&data).unwrap();
    }

    #[test]
    fn old_and_new_versions_exclude_each_other() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lock");
        fs::write(&path, "process 7\n").unwrap();
        let earlier = File::open(&path).unwrap();
        earlier.lock().unwrap();
        let error = Directory::open(folder.path()).map(drop).unwrap_err().to_string();
        assert!(error.contains("process 7"), "{error}");
        earlier.unlock().unwrap();
        let _directory = Directory::open(folder.path()).unwrap();
        assert!(matches!(earlier.try_lock(), Err(TryLockError::WouldBlock)));
    }

    #[test]
    fn moved_or_replaced_directory_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let (data, old) = (folder.path().join("data"), folder.path().join("old"));
        let directory = Directory::open(&data).unwrap();
        directory.check().unwrap();
        fs::rename(&data, &old).unwrap();
        assert!(directory.check().unwrap_err().to_string().contains("moved"));
        fs::create_dir(&data).unwrap();
        assert!(directory.check().unwrap_err().to_string().contains("a different directory"));
        fs::remove_dir(&data).unwrap();
        fs::rename(&old, &data).unwrap();
        directory.check().unwrap();
    }
}
