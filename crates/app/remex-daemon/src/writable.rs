//! Checks the permissions for a directory without writing to it.

use std::path::Path;

use remex_input::lookup;
use rustix::fs::{Access, access};
use rustix::io::Errno;

use crate::failure::Failure;

/// Checks that this user can write to a directory, or can create it.
pub fn check_writable(directory: &Path) -> Result<(), Failure> {
    lookup::find(directory)?;
    let existing = directory.ancestors().find(|path| path.symlink_metadata().is_ok());
    let existing = existing.unwrap_or(Path::new("."));
    let cause = match access(existing, Access::WRITE_OK | Access::EXEC_OK) {
        _ if !lookup::is_dir(existing)? => "is not a directory",
        Err(Errno::ROFS) => "is on a read-only file system",
        Err(_) => "is not writable for this user",
        Ok(()) => return Ok(()),
    };
    let message =
        format!("cannot write to {}: {} {cause}", directory.display(), existing.display());
    Err(Failure::other(message).remedy("check the path, its owner and its permissions"))
}
