//! The directories of a node's data. Log, engine and snapshots can have separate parent directories, for
//! example on other disks.
//!
//! ```text
//! DATA/places           the parent directories of log, engine and snapshots
//! DATA/owner            a random number that identifies the node
//! PARENT/owner          the same number, in every parent directory
//! PARENT/log            the log, if this is its parent directory
//! PARENT/set-aside/log  the quarantine for old or damaged files of the log
//! ```
//!
//! A node without its log rejoins the cluster under a new node id. That must not happen only because an
//! option is missing or a disk is not mounted. So these rules apply:
//!
//! - The data directory stores the paths of log, engine and snapshots. A start without path options uses
//!   these paths. A start with other paths fails, unless the operator has moved the data there.
//! - Each stored parent directory must exist and contain the file `owner` of the node. If it does not, the
//!   node does not create it, because the file system may not be mounted. An operator who copies the file
//!   `owner` into an empty directory confirms that the data is lost.
//! - A new parent directory must be empty. It belongs to one node, and a lock on it excludes processes with a
//!   copy of the data directory.
//!
//! The first start of a node writes the list of parent directories to the file `places`. Then it writes a
//! file `owner` to each of them, `places` again, and the identity of the node last. If the first start is
//! interrupted, the next one repeats these steps.

mod places_file;
mod preview;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use remex_input::hint::NodeOption::{LogDir, SnapshotDir};
use remex_input::lookup::{self, Need};

use self::places_file::{OWNER, OwnerFile, PlacesFile};
use self::preview::{Claim, check_claim, check_parent_access};
use crate::disk::access::{Needs, check_files, holds_anything};
use crate::disk::file_ops::{create_durably, open_file};
use crate::disk::folder_lock::{FolderLock, TryLock};
use crate::disk::quarantine::SET_ASIDE;
use crate::disk::random;
use crate::{Config, OpenError};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::data_dirs";

/// The parts of a node's data that can have a separate parent directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataPart {
    Log,
    Engine,
    Snapshots,
}

impl DataPart {
    const ALL: [Self; 3] = [Self::Log, Self::Engine, Self::Snapshots];

    pub(crate) fn folder(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Engine => "engine",
            Self::Snapshots => "snapshots",
        }
    }

    fn setting(self) -> String {
        match self {
            Self::Log => LogDir.to_string(),
            Self::Engine => "--engine-dir".to_owned(),
            Self::Snapshots => SnapshotDir.to_string(),
        }
    }

    fn can_omit_setting(self) -> bool {
        match self {
            Self::Log => !LogDir.is_always_set(),
            Self::Engine => true,
            Self::Snapshots => !SnapshotDir.is_always_set(),
        }
    }
}

/// The parent directories of log, engine and snapshots, in this order. In the file `places`, `None` means the
/// data directory. In the options of a node, `None` means that the option is missing.
pub(crate) type ParentDirs = [Option<PathBuf>; 3];

pub(crate) fn configured(config: &Config) -> ParentDirs {
    [config.log_dir.clone(), config.engine_dir.clone(), config.snapshot_dir.clone()]
}

/// What the data directory contained before this start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PriorUse {
    /// The directory has no data of a node.
    None,
    /// A node has used the directory, but has not created its log yet.
    Fresh,
    /// The directory belongs to a node with a log.
    HasLog,
}

/// The data directory of a node, and the locked parent directories of its log, engine and snapshots.
#[derive(Debug)]
pub(crate) struct DataDirs {
    data_dir: PathBuf,
    parent_dirs: ParentDirs,
    pub(crate) locks: Vec<FolderLock>,
}

impl DataDirs {
    /// Opens the directories of a node, and creates them at the first start. The caller has locked
    /// `data_dir`.
    pub(crate) fn open(
        data_dir: &Path,
        configured: &ParentDirs,
        prior_use: PriorUse,
    ) -> Result<Self, OpenError> {
        let data_dir = fs::canonicalize(data_dir)
            .map_err(|source| OpenError::DataDir { path: data_dir.to_owned(), source })?;
        let places_file = match PlacesFile::read(&data_dir)? {
            Some(places_file) if places_file.is_complete => places_file,
            Some(places_file) => create_dirs(&data_dir, places_file.mark, configured)?,
            None if lookup::exists(&data_dir.join(OWNER))? => {
                return Err(missing_places_file(&data_dir));
            }
            None if prior_use == PriorUse::None => {
                create_dirs(&data_dir, random::id()?, configured)?
            }
            // A data directory without the file `places` was created by an old version of Remex, which kept
            // all data in the data directory.
            None => {
                let mark = random::id()?;
                let places_file =
                    PlacesFile { mark, is_complete: true, parent_dirs: ParentDirs::default() };
                places_file.write(&data_dir)?;
                places_file
            }
        };
        places_file.mend(&data_dir);
        if !lookup::exists(&data_dir.join(OWNER))? {
            places_file.write_owner(&data_dir, &data_dir).map_err(|error| at(&data_dir, error))?;
        }
        let places_file = apply_moves(&data_dir, places_file, configured, prior_use)?;
        let mut places =
            Self { data_dir, parent_dirs: places_file.parent_dirs.clone(), locks: Vec::new() };
        for part in DataPart::ALL {
            places.check(part, places_file.mark, prior_use)?;
        }
        places.lock(File::try_lock)?;
        places.check_files(Need::Write)?;
        Ok(places)
    }

    /// Opens the directories of a stopped node for reading. In a copy of a data directory, the log may be in
    /// the copy instead of its separate parent directory. The same applies to engine and snapshots.
    pub(crate) fn open_read_only(data_dir: &Path) -> Result<Self, OpenError> {
        let data_dir = fs::canonicalize(data_dir)
            .map_err(|source| OpenError::DataDir { path: data_dir.to_owned(), source })?;
        let (mark, parent_dirs) = match PlacesFile::read(&data_dir)? {
            Some(places_file) => (places_file.mark, places_file.parent_dirs),
            None if lookup::exists(&data_dir.join(OWNER))? => {
                return Err(missing_places_file(&data_dir));
            }
            None => (0, ParentDirs::default()),
        };
        let mut places = Self { data_dir, parent_dirs, locks: Vec::new() };
        for part in DataPart::ALL {
            let Err(error) = places.check(part, mark, PriorUse::HasLog) else { continue };
            let inside = places.data_dir.join(part.folder());
            if !lookup::is_dir(&inside)? {
                // The folder may exist, but be inaccessible.
                if matches!(error, OpenError::DataDir { .. }) {
                    return Err(error);
                }
                return Err(OpenError::Identity(format!(
                    "the {} of this node is in {}, which does not exist; mount the disk, or copy \
                     the folder to {}",
                    part.folder(),
                    places.folder(part).display(),
                    inside.display()
                )));
            }
            places.parent_dirs[part as usize] = None;
        }
        places.lock(File::try_lock_shared)?;
        places.check_files(Need::Read)?;
        Ok(places)
    }

    pub(crate) fn parent_dir(&self, part: DataPart) -> &Path {
        self.parent_dirs[part as usize].as_deref().unwrap_or(&self.data_dir)
    }

    pub(crate) fn folder(&self, part: DataPart) -> PathBuf {
        self.parent_dir(part).join(part.folder())
    }

    /// Returns the quarantine: the directory for damaged or replaced data of the log, the engine or the
    /// snapshots.
    pub(crate) fn quarantine_dir(&self, part: DataPart) -> PathBuf {
        self.parent_dir(part).join(SET_ASIDE).join(part.folder())
    }

    pub(crate) fn unlock(&self) -> io::Result<()> {
        self.locks.iter().try_for_each(FolderLock::release)
    }

    /// Checks that the parent directory of the log, the engine or the snapshots exists and contains the file
    /// `owner` of this node.
    fn check(&self, part: DataPart, mark: u64, prior_use: PriorUse) -> Result<(), OpenError> {
        let Some(parent_dir) = &self.parent_dirs[part as usize] else { return Ok(()) };
        check_parent_access(parent_dir)?;
        let (name, parent_dir, data_dir) =
            (part.folder(), parent_dir.display(), self.data_dir.display());
        let found = OwnerFile::of(self.parent_dir(part))
            .map_err(|error| at(self.parent_dir(part), error))?;
        let what = match found {
            OwnerFile::Node { mark: its, .. } if its == mark => {
                let stray = self.data_dir.join(name);
                if prior_use == PriorUse::HasLog
                    && !holds_anything(&self.folder(part))?
                    && holds_anything(&stray)?
                {
                    return Err(OpenError::Identity(format!(
                        "the {name} of this node should be in {parent_dir}, which is empty. To use \
                         the existing folder {} instead, start the node with {} {data_dir}",
                        stray.display(),
                        part.setting()
                    )));
                }
                return Ok(());
            }
            OwnerFile::Node { data_dir, .. } => {
                format!(
                    "this directory belongs to another node, whose data directory is \
                    {data_dir}"
                )
            }
            OwnerFile::Unreadable => "this directory does not exist or has no file \
                `owner`"
                .to_owned(),
        };
        Err(OpenError::Identity(format!(
            "the {name} of this node is in {parent_dir}, but {what}. Check that the disk is \
             mounted, and start the node again. If only its file `owner` is damaged, or if the data \
             on this disk is lost permanently, run `mkdir -p {parent_dir} && cp {data_dir}/owner \
             {parent_dir}/`, and the node fetches any missing data from the other members"
        )))
    }

    /// Checks that this process can use all files in the directories, and that they are regular files. Opening a named
    /// pipe would block the process.
    pub(crate) fn check_files(&self, need: Need) -> Result<(), OpenError> {
        DataPart::ALL.into_iter().try_for_each(|part| {
            // Only the log changes existing files.
            let files = if part == DataPart::Log { need } else { Need::Read };
            let needs = Needs { folders: need, files, root: self.parent_dir(part) };
            let path = self.folder(part);
            check_files(&path, needs).map_err(|source| OpenError::DataDir { path, source })
        })
    }

    /// Locks the parent directories of log, engine and snapshots, except the data directory.
    fn lock(&mut self, try_lock: TryLock) -> Result<(), OpenError> {
        for parent_dir in distinct(&self.parent_dirs) {
            let locked = FolderLock::take(parent_dir, OWNER, try_lock).and_then(|mut lock| {
                lock.add_file(open_file(&parent_dir.join(OWNER))?, try_lock)?;
                Ok(lock)
            });
            match locked {
                Ok(lock) => self.locks.push(lock),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Err(OpenError::Identity(format!(
                        "the directory {} is in use by another process, which uses a copy of this \
                         data directory; stop that process first",
                        parent_dir.display()
                    )));
                }
                Err(error) => return Err(at(parent_dir, error)),
            }
        }
        Ok(())
    }
}

/// Creates the parent directories of a new node.
fn create_dirs(
    data_dir: &Path,
    mark: u64,
    configured: &ParentDirs,
) -> Result<PlacesFile, OpenError> {
    let mut parent_dirs = ParentDirs::default();
    for (parent_dir, configured) in parent_dirs.iter_mut().zip(configured) {
        let Some(configured) = configured else { continue };
        lookup::find(configured)?;
        create_durably(configured).map_err(|error| at(configured, error))?;
        *parent_dir = resolved(data_dir, configured)?;
    }
    check_layout(data_dir, &parent_dirs)?;
    let mut places_file = PlacesFile { mark, is_complete: false, parent_dirs };
    places_file.write(data_dir)?;
    for parent_dir in distinct(&places_file.parent_dirs) {
        claim_dir(data_dir, &places_file, parent_dir)?;
    }
    places_file.is_complete = true;
    places_file.write(data_dir)?;
    Ok(places_file)
}

/// Stores the new paths of log, engine and snapshots if the operator has moved them since the last start.
/// Returns an error if the settings have a new path, but the files are still at the old one.
fn apply_moves(
    data_dir: &Path,
    mut places_file: PlacesFile,
    configured: &ParentDirs,
    prior_use: PriorUse,
) -> Result<PlacesFile, OpenError> {
    let before = places_file.clone();
    for part in DataPart::ALL {
        let Some(configured) = &configured[part as usize] else { continue };
        let to = resolved(data_dir, configured)?;
        let from = &mut places_file.parent_dirs[part as usize];
        if *from != to {
            let old = from.clone().unwrap_or_else(|| data_dir.to_owned());
            let new = to.clone().unwrap_or_else(|| data_dir.to_owned());
            let prior_use = prior_use_of(part, data_dir, &before, prior_use)?;
            check_moved(part, &old, &new, &before, prior_use)?;
            if prior_use != PriorUse::HasLog
                && let Some(parent_dir) = &to
            {
                create_durably(parent_dir).map_err(|error| at(parent_dir, error))?;
                claim_dir(data_dir, &before, parent_dir)?;
            }
            tracing::info!(
                target: LOG_TARGET,
                part = part.folder(), from = %old.display(), to = %new.display(), "moved files of this node to another directory"
            );
            *from = to;
        }
    }
    if places_file != before {
        check_layout(data_dir, &places_file.parent_dirs)?;
        places_file.write(data_dir)?;
    }
    Ok(places_file)
}

/// A restored node has no folder for snapshots yet, so the operator has nothing to move.
fn prior_use_of(
    part: DataPart,
    data_dir: &Path,
    places_file: &PlacesFile,
    prior_use: PriorUse,
) -> Result<PriorUse, OpenError> {
    let is_unused = part == DataPart::Snapshots
        && places_file.parent_dirs[part as usize].is_none()
        && !lookup::exists(&data_dir.join(part.folder()))?;
    Ok(if is_unused { PriorUse::Fresh } else { prior_use })
}

/// Checks that the operator has moved the log, the engine or the snapshots to the new directory in the
/// settings.
fn check_moved(
    part: DataPart,
    old: &Path,
    new: &Path,
    places_file: &PlacesFile,
    prior_use: PriorUse,
) -> Result<(), OpenError> {
    let name = part.folder();
    let is_left = !holds_anything(&old.join(name))?;
    let has_come = match prior_use {
        PriorUse::None | PriorUse::Fresh => true,
        PriorUse::HasLog => {
            let owner = OwnerFile::of(new).map_err(|error| at(new, error))?;
            let is_ours = matches!(owner, OwnerFile::Node { mark, .. } if mark == places_file.mark);
            // The directory of the snapshots can be empty.
            is_ours && (part == DataPart::Snapshots || holds_anything(&new.join(name))?)
        }
    };
    if is_left && has_come {
        return Ok(());
    }
    let (old, new, setting) = (old.display(), new.display(), part.setting());
    let choice = match part.can_omit_setting() {
        true => format!("Omit {setting}, or move"),
        false => "Move".to_owned(),
    };
    // The command uses `cp` and `sync`. Between file systems, `mv` would delete the old files before the new
    // ones are on disk.
    Err(OpenError::Identity(format!(
        "{setting} is {new}, but the {name} of this node is in {old}. {choice} the \
         {name} while the node is stopped: run `mkdir -p {new} && cp -a {old}/owner {old}/{name} \
         {new}/ && sync && rm -r {old}/{name}`, and start the node with {setting} {new} again"
    )))
}

/// Writes the file `owner` into an empty directory, which then belongs to this node.
fn claim_dir(
    data_dir: &Path,
    places_file: &PlacesFile,
    parent_dir: &Path,
) -> Result<(), OpenError> {
    if check_claim(parent_dir, Some(places_file.mark))? == Claim::Own {
        return Ok(());
    }
    places_file.write_owner(data_dir, parent_dir).map_err(|error| at(parent_dir, error))
}

/// Returns the absolute path without symbolic links, even if the directory does not exist yet. Returns `None`
/// for the data directory.
fn resolved(data_dir: &Path, configured: &Path) -> Result<Option<PathBuf>, OpenError> {
    check_parent_access(configured)?;
    let path = std::path::absolute(configured).and_then(|path| canonical(&path));
    let path = path.map_err(|error| at(configured, error))?;
    Ok((path != data_dir).then_some(path))
}

/// Resolves the symbolic links in the existing part of a path.
fn canonical(path: &Path) -> io::Result<PathBuf> {
    match (fs::canonicalize(path), path.parent(), path.file_name()) {
        (Err(error), Some(parent), Some(name)) if error.kind() == io::ErrorKind::NotFound => {
            Ok(canonical(parent)?.join(name))
        }
        (found, _, _) => found,
    }
}

/// Checks that no parent directory is inside a directory that the node deletes or replaces.
fn check_layout(data_dir: &Path, parent_dirs: &ParentDirs) -> Result<(), OpenError> {
    for (part, parent_dir) in DataPart::ALL.into_iter().zip(parent_dirs) {
        let Some(parent_dir) = parent_dir else { continue };
        let outer = DataPart::ALL.into_iter().zip(parent_dirs).find_map(|(other, other_home)| {
            let folders = [other.folder(), SET_ASIDE, "engine.new"];
            let other_home = other_home.as_deref()?;
            let mut folders = folders.into_iter().map(|name| other_home.join(name));
            folders.find(|folder| parent_dir.starts_with(folder) || data_dir.starts_with(folder))
        });
        let outer = outer.or_else(|| parent_dir.starts_with(data_dir).then(|| data_dir.to_owned()));
        if let Some(outer) = outer {
            return Err(OpenError::Identity(format!(
                "{} is {}, which contains {} or is inside of that directory; use a separate \
                 directory, or omit the setting",
                part.setting(),
                parent_dir.display(),
                outer.display()
            )));
        }
    }
    Ok(())
}

/// Returns the parent directories of log, engine and snapshots without duplicates.
fn distinct(parent_dirs: &ParentDirs) -> BTreeSet<&Path> {
    parent_dirs.iter().flatten().map(PathBuf::as_path).collect()
}

fn missing_places_file(data_dir: &Path) -> OpenError {
    places_file::lost_places_file(data_dir, "missing")
}

fn at(parent_dir: &Path, error: io::Error) -> OpenError {
    OpenError::Identity(format!(
        "cannot use the directory {}: {error}; check its owner and permissions",
        parent_dir.display()
    ))
}

#[cfg(test)]
mod tests;
