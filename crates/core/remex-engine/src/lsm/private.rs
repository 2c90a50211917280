//! Gives the files of the storage library the modes 0700 and 0600.
//!
//! The library creates them with the mode of the umask, so they are corrected after each write. Until then, the directory
//! of the engine protects them, which its creator must have made private.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use lsm_tree::{AbstractTree, AnyTree};

/// Makes the files of a new, empty tree private.
pub(super) fn close_new_tree(tree: &AnyTree) {
    let directory = &tree.tree_config().path;
    set_mode(&directory.join("tables"), 0o700);
    set_mode(&directory.join(format!("v{}", tree.current_version().id())), 0o600);
}

/// Runs a write, and makes its tables and its lists of tables private.
pub(super) fn close_after<T>(tree: &AnyTree, write: impl FnOnce() -> T) -> T {
    let first_table = tree.next_table_id();
    let first_list = tree.current_version().id() + 1;
    let result = write();
    let directory = &tree.tree_config().path;
    for table in first_table..tree.next_table_id() {
        set_mode(&directory.join(format!("tables/{table}")), 0o600);
    }
    for list in first_list..=tree.current_version().id() {
        set_mode(&directory.join(format!("v{list}")), 0o600);
    }
    result
}

fn set_mode(path: &Path, mode: u32) {
    // A merge may have deleted the file, and some file systems have no modes. Neither must fail a durable write.
    fs::set_permissions(path, Permissions::from_mode(mode)).ok();
}
