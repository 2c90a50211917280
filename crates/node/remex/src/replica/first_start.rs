//! Removes what an interrupted first start has left, so that it does not look like the old data of a repaired node.

use std::sync::Arc;

use remex_engine::{LsmEngine, LsmOptions};
use remex_log::{FileDisk, ReadOnlyLog};
use remex_model::Index;
use remex_state::{Options, State};

use crate::OpenError;
use crate::disk::access::holds_anything;
use crate::disk::data_directory::Directory;
use crate::disk::file_ops::remove_folder;
use crate::replica::rebuild::Failure;

/// Deletes the log and the engine if they are known to have no write. The identity must not have had a log.
pub(super) fn remove_leftovers(
    directory: &Directory,
    log: remex_log::Options,
) -> Result<(), OpenError> {
    // Files that cannot be examined move to the quarantine later.
    if !has_no_write(directory, log).unwrap_or(false) {
        return Ok(());
    }
    let path = directory.log();
    remove_folder(&path).map_err(|source| OpenError::DataDir { path, source })?;
    directory.remove_engine()
}

fn has_no_write(directory: &Directory, options: remex_log::Options) -> Result<bool, Failure> {
    // A first start creates the engine before the log.
    if !holds_anything(&directory.engine())? {
        return Ok(false);
    }
    if holds_anything(&directory.log())? {
        // This fails for the log of an earlier node id.
        let log = ReadOnlyLog::open(FileDisk::read_only(directory.log())?, options)?;
        if log.is_some_and(|log| log.last_index() > 1) {
            return Ok(false);
        }
    }
    let engine = Arc::new(LsmEngine::open(&directory.engine(), LsmOptions::default())?);
    let state = State::open(engine, Options::default(), None)?;
    Ok(state.applied() <= Index(1) && state.revision().get() <= 1)
}
