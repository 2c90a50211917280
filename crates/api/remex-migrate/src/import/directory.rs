//! Reads the data directory of a stopped etcd for an import. Its database alone can lack acknowledged writes.

use std::fs::{self, File, TryLockError};
use std::path::Path;

use remex::offline::Contents;
use remex_input::lookup;

use super::{EtcdMember, EtcdSnapshot};
use crate::Failure;

pub(crate) const DATABASE: &str = "member/snap/db";
pub(crate) const LOG: &str = "member/wal";

/// An adoption adds this file, because etcd refuses a directory that has both this name and `member`.
pub(crate) const GUARD: &str = "proxy";

/// Reads a database together with its log. Returns `None` for a file that is not in a directory of etcd with a log.
///
/// # Errors
/// Fails if etcd or Remex may have later writes, or if the files are unusable.
pub fn read_with_log(database: &Path) -> Result<Option<EtcdSnapshot>, Failure> {
    let refuse = |cause: &dyn std::fmt::Display| {
        Failure::Refused(format!("cannot import {}: {cause}", database.display()))
    };
    let path = match database.ends_with(DATABASE) {
        // A link within the directory must not hide it.
        true => std::path::absolute(database),
        false => fs::canonicalize(database),
    };
    let Some(path) = path.ok().filter(|path| path.ends_with(DATABASE)) else { return Ok(None) };
    let Some(data_dir) = path.ancestors().nth(3) else { return Ok(None) };
    if Contents::of(data_dir)? == Contents::Adopted || lookup::is_file(&data_dir.join(GUARD))? {
        return Err(refuse(
            &"it lacks all writes since Remex adopted it, as the folder remex or the file proxy shows",
        ));
    }
    let file = File::open(&path).map_err(|error| refuse(&error))?;
    // A file system without locks has no running etcd either.
    if matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
        return Err(refuse(&"etcd still runs"));
    }
    let log_dir = data_dir.join(LOG);
    if lookup::list(&log_dir)?.is_empty() {
        return Ok(None);
    }
    let member = EtcdMember::read(&path, &log_dir).map_err(|error| refuse(&error))?;
    if member.is_removed() {
        return Err(refuse(&"its log has the removal of this member, so it may lack later writes"));
    }
    let mut snapshot = member.read_state().map_err(|error| refuse(&error))?;
    if member.members.len() > 1 {
        snapshot.uncompared_log_end = Some(member.last);
    }
    Ok(Some(snapshot))
}
