//! The checks of the parent directories that change nothing, for a start and for a check of its configuration.

use std::path::Path;

use remex_input::lookup::{self, Inaccessible, Need};

use super::places_file::{OWNER, OwnerFile, PlacesFile};
use super::{
    DataDirs, DataPart, ParentDirs, PriorUse, at, canonical, check_layout, check_moved,
    missing_places_file, prior_use_of, resolved,
};
use crate::OpenError;

impl DataDirs {
    /// Makes the checks of [`DataDirs::open`], and returns the directories that it would use, without their locks.
    pub(crate) fn preview(
        data_dir: &Path,
        configured: &ParentDirs,
        prior_use: PriorUse,
    ) -> Result<Self, OpenError> {
        let absolute = std::path::absolute(data_dir).and_then(|path| canonical(&path));
        let data_dir = absolute.map_err(|error| at(data_dir, error))?;
        let stored = PlacesFile::read(&data_dir)?;
        if stored.is_none() && lookup::exists(&data_dir.join(OWNER))? {
            return Err(missing_places_file(&data_dir));
        }
        let mark = stored.as_ref().map(|stored| stored.mark);
        let complete = stored.filter(|stored| stored.is_complete);
        let before = complete.as_ref().map(|it| it.parent_dirs.clone()).unwrap_or_default();
        let mut places = Self { data_dir, parent_dirs: before, locks: Vec::new() };
        for part in DataPart::ALL {
            let old = places.parent_dir(part).to_owned();
            if let Some(configured) = &configured[part as usize] {
                places.parent_dirs[part as usize] = resolved(&places.data_dir, configured)?;
            }
            let Some(stored) = &complete else { continue };
            let new = places.parent_dir(part);
            if new == old {
                places.check(part, stored.mark, prior_use)?;
            } else {
                let prior_use = prior_use_of(part, &places.data_dir, stored, prior_use)?;
                check_moved(part, &old, new, stored, prior_use)?;
            }
        }
        check_layout(&places.data_dir, &places.parent_dirs)?;
        for parent_dir in places.parent_dirs.iter().flatten() {
            check_claim(parent_dir, mark)?;
        }
        places.check_files(Need::Write)?;
        Ok(places)
    }
}

/// Checks that this process can see whose parent directory this is.
pub(super) fn check_parent_access(parent_dir: &Path) -> Result<(), Inaccessible> {
    lookup::check_access(&parent_dir.join(OWNER), Need::Read)
        .map_err(|error| error.within(parent_dir))
}

/// Why a node may use a parent directory.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Claim {
    Own,
    Empty,
}

/// Checks that a parent directory is empty, or belongs to the node with this mark.
pub(super) fn check_claim(parent_dir: &Path, mark: Option<u64>) -> Result<Claim, OpenError> {
    // If the disk of the data directory is missing, the node looks new, and its own log looks foreign.
    const MOUNT: &str = "check that the disk of the data directory is mounted; if it is";
    match OwnerFile::of(parent_dir).map_err(|error| at(parent_dir, error))? {
        OwnerFile::Node { mark: its, .. } if Some(its) == mark => return Ok(Claim::Own),
        OwnerFile::Node { data_dir, .. } => {
            return Err(OpenError::Identity(format!(
                "the directory {} belongs to another node, whose data directory is {data_dir}; \
                 {MOUNT}, use another directory, or move its content away if that node does not exist \
                 any more",
                parent_dir.display()
            )));
        }
        OwnerFile::Unreadable => {}
    }
    let names = lookup::list_contents(parent_dir)?;
    // An interrupted start can leave this file.
    let Some(name) = names.iter().find(|name| *name != "owner.new") else {
        return Ok(Claim::Empty);
    };
    Err(OpenError::Identity(format!(
        "the directory {} must be empty, but contains {}; {MOUNT}, use an empty directory",
        parent_dir.display(),
        name.display()
    )))
}
