//! Builds a directory that shows the result of a plan, so that a command can check it first.
//!
//! The files of the export are copies. Configuration often includes other files of its directory, such as `mime.types` of
//! nginx, so these appear as symbolic links.

use std::collections::BTreeSet;
use std::fs::{self, DirEntry};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use remex_input::private_file;
use remex_model::{Error, Key};

use super::paths::{create_parents, metadata, name_of, relative, unwritable};
use super::plan::{DirectoryPlan, FileChange};
use super::scratch::Scratch;

/// Returns the preview of a plan, as a new directory in `parent`.
///
/// # Errors
/// Fails if the preview cannot be written.
pub async fn preview(plan: &DirectoryPlan, parent: &Path) -> Result<Scratch, Error> {
    let scratch = Scratch::new(parent)?;
    let preview = scratch.path();
    let failed = |error| unwritable(parent, &error);
    for file in plan.all_files()? {
        let file = file?;
        let path = preview.join(relative(&file.key));
        let failed = |error| unwritable(&plan.root.join(relative(&file.key)), &error);
        create_parents(preview, &file.key).map_err(failed)?;
        private_file::write(&path, file.content.bytes()).map_err(failed)?;
        if let Some(old) =
            metadata(&plan.root.join(relative(&file.key)))?.filter(fs::Metadata::is_file)
        {
            fs::set_permissions(&path, old.permissions()).map_err(failed)?;
        }
        // A signal can end the export here, which deletes the preview.
        tokio::task::yield_now().await;
    }
    if metadata(&plan.root)?.is_some() {
        let removed = match plan.removed() {
            0 => BTreeSet::new(),
            _ => plan.names(FileChange::Stale)?.collect::<Result<_, _>>()?,
        };
        let root = plan.root.canonicalize().map_err(failed)?;
        OtherFiles { root, preview, removed }.link_all().map_err(failed)?;
    }
    Ok(scratch)
}

/// Adds the files that the export leaves alone to a preview.
struct OtherFiles<'a> {
    root: PathBuf,
    preview: &'a Path,
    removed: BTreeSet<Key>,
}

impl OtherFiles<'_> {
    fn link_all(&self) -> io::Result<()> {
        let mut folders = vec![PathBuf::new()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(self.root.join(&folder))? {
                let entry = entry?;
                let name = folder.join(entry.file_name());
                if self.link(&entry, &name)? {
                    folders.push(name);
                }
            }
        }
        Ok(())
    }

    /// Adds one entry. Returns whether it is a directory whose entries must follow.
    fn link(&self, entry: &DirEntry, name: &Path) -> io::Result<bool> {
        let last = entry.file_name();
        if last.as_bytes().starts_with(b".remex-") || self.removed.contains(&name_of(name)) {
            return Ok(false);
        }
        let kind = entry.file_type()?;
        let place = self.preview.join(name);
        match place.symlink_metadata() {
            Ok(exported) => return Ok(exported.is_dir() && kind.is_dir()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        let path = entry.path();
        if kind.is_dir() && last != ".git" && fs::read_dir(&path).is_ok() {
            fs::create_dir(place)?;
            return Ok(true);
        }
        // A link such as `sites-enabled/shop` must lead to the new file.
        let inner = if kind.is_symlink() { self.target_inside(&path) } else { None };
        symlink(inner.unwrap_or(path), place)?;
        Ok(false)
    }

    /// Returns the place in the preview of a link's target, if the target is in the directory. It need not exist yet.
    fn target_inside(&self, link: &Path) -> Option<PathBuf> {
        let target = link.parent()?.join(link.read_link().ok()?);
        let resolve =
            |start: &Path| Some(start.canonicalize().ok()?.join(target.strip_prefix(start).ok()?));
        let resolved = target.ancestors().find_map(resolve)?;
        Some(self.preview.join(resolved.strip_prefix(&self.root).ok()?))
    }
}
