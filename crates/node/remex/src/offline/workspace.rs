//! A temporary directory for copies of engines, so that the original files stay unchanged.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use remex_engine::{EngineError, LsmEngine, LsmOptions};
use remex_input::lookup;
use remex_input::resource::Exhausted;
use remex_input::temporary::Listed;
use remex_model::ClusterId;
use remex_state::snapshot::SnapshotError;

use crate::OpenError;
use crate::disk::file_ops::remove_folder;
use crate::disk::random;
use crate::disk::replica_storage;

/// Space for the small files of an engine, which a workspace copies.
const PROBE_BYTES: usize = 256 * 1024;

/// A temporary directory. Dropping it deletes the directory, so all engines in it must be closed first.
#[derive(Debug)]
pub(super) struct Workspace {
    path: PathBuf,
    _listed: Listed,
}

impl Workspace {
    /// Creates an empty directory, and deletes an existing one.
    pub(super) fn create(path: PathBuf) -> io::Result<Self> {
        remove_folder(&path)?;
        let listed = Listed::new(&path);
        DirBuilder::new().mode(0o700).create(&path)?;
        Ok(Self { path, _listed: listed })
    }

    /// Also writes a file, because a full file system may still accept a new directory.
    fn create_writable(path: PathBuf) -> io::Result<Self> {
        let workspace = Self::create(path)?;
        let probe = workspace.path.join("probe");
        fs::write(&probe, vec![1_u8; PROBE_BYTES])?;
        fs::remove_file(probe)?;
        Ok(workspace)
    }

    /// Creates a workspace in the system's temporary directory, or next to the data directory. In a
    /// container, often only the data volume is writable.
    pub(super) fn temporary(data_dir: &Path) -> Result<Self, OpenError> {
        let name = format!("remex-{:016x}", random::id()?);
        let usual = std::env::temp_dir();
        Self::create_writable(usual.join(&name)).or_else(|error| {
            let beside =
                fs::canonicalize(data_dir).ok().and_then(|path| Some(path.parent()?.join(name)));
            beside.and_then(|path| Self::create_writable(path).ok()).ok_or_else(|| {
                let remedy = match Exhausted::of(&error) {
                    // These limits of the process hold in every folder.
                    Some(limit @ (Exhausted::FileSize | Exhausted::OpenFiles)) => limit.remedy(),
                    _ => "set TMPDIR to another folder",
                };
                OpenError::Config(format!(
                    "cannot write temporary files to {}: {error}; {remedy}",
                    usual.display()
                ))
            })
        })
    }

    /// Opens a copy of the engine in `source`, or an empty engine. An open engine creates and deletes files.
    /// The copy contains only links to the large files.
    pub(super) fn open_engine(&self, source: &Path) -> Result<Arc<LsmEngine>, EngineError> {
        let copy = self.path.join("engine");
        fs::create_dir_all(&copy)?;
        if lookup::exists(source).map_err(io::Error::from)? {
            link_tree(&fs::canonicalize(source)?, &copy)?;
        }
        Ok(Arc::new(LsmEngine::open(&copy, LsmOptions::default())?))
    }

    /// Creates an empty engine.
    pub(super) fn create_engine(&self, name: &str) -> Result<Arc<LsmEngine>, EngineError> {
        Ok(Arc::new(LsmEngine::open(&self.path.join(name), LsmOptions::default())?))
    }

    /// Creates an engine from a snapshot of this cluster.
    pub(super) fn import(
        &self,
        path: &Path,
        cluster: ClusterId,
    ) -> Result<Arc<LsmEngine>, SnapshotError> {
        let reader = replica_storage::open_snapshot(path)?;
        let its = reader.header().cluster;
        if its != cluster {
            let text =
                format!("{} is a snapshot of cluster {its}, not of {cluster}", path.display());
            return Err(io::Error::other(text).into());
        }
        replica_storage::import_engine(&self.path.join("snapshot"), reader, None).map(Arc::new)
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        if let Err(error) = remove_folder(&self.path) {
            tracing::warn!(folder = %self.path.display(), %error, "cannot delete temporary files; delete this folder");
        }
    }
}

/// Copies the small files of a directory, and creates links to the files in its subdirectories.
fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (old, new) = (entry.path(), to.join(entry.file_name()));
        if !entry.file_type()?.is_dir() {
            fs::copy(old, new)?;
            continue;
        }
        fs::create_dir(&new)?;
        for table in fs::read_dir(old)? {
            let table = table?;
            symlink(table.path(), new.join(table.file_name()))?;
        }
    }
    Ok(())
}
