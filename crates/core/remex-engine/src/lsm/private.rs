//! Gives the files of the storage library the modes 0700 and 0600.
//!
//! The library creates them with the mode of the umask, so they are corrected after each write. Until then, the directory
//! of the engine protects them, which its creator must have made private.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::library::Tree;

/// Makes the files of a new, empty tree private.
pub(super) fn close_new_tree(tree: &Tree) {
    let directory = tree.directory();
    restrict(&directory.join("tables"));
    restrict(&directory.join(format!("v{}", tree.list_number())));
}

/// Runs a write, and makes its tables and its lists of tables private.
pub(super) fn close_after<T>(tree: &Tree, write: impl FnOnce() -> T) -> T {
    let first_table = tree.next_table_id();
    let first_list = tree.list_number() + 1;
    let result = write();
    let directory = tree.directory();
    for table in first_table..tree.next_table_id() {
        restrict(&directory.join(format!("tables/{table}")));
    }
    for list in first_list..=tree.list_number() {
        restrict(&directory.join(format!("v{list}")));
    }
    result
}

/// Ignores errors: a merge may have deleted the file, and some file systems have no modes. Neither must fail a durable write.
fn restrict(path: &Path) {
    let Ok(found) = fs::metadata(path) else { return };
    // The set-group-ID bit stays, so new files still get the group of their volume.
    let private = found.permissions().mode() & !0o077;
    fs::set_permissions(path, Permissions::from_mode(private)).ok();
}
