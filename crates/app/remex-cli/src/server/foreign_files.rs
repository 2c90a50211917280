//! Prevents a new node from using a directory that contains files of other programs.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use remex::{Config, offline};

use crate::terminal::exit::{Exit, Failure};
use crate::terminal::shell;

/// Maximum number of file names in the error message.
const NAMES_MAX: usize = 3;

/// Returns an error if the data directory contains files of other programs and no data of a node. The files in
/// `settings` and the output of this process are allowed.
pub(crate) fn check(node: &Config, settings: &[&str]) -> Result<(), Failure> {
    let data_dir = &node.data_dir;
    // If the directory cannot be read, the node reports the error when it opens the directory.
    let mut names = offline::foreign_files(data_dir).unwrap_or_default();
    names.retain(|name| {
        let path = data_dir.join(name);
        !settings.iter().any(|file| is_inside(Path::new(file), &path)) && !is_output(&path)
    });
    if names.is_empty() {
        return Ok(());
    }
    if names.iter().any(|name| name == "member") {
        check_etcd(data_dir, &node.node_name())?;
    }
    let shown = names.iter().take(NAMES_MAX).map(|name| name.display().to_string());
    let mut shown: Vec<String> = shown.collect();
    if names.len() > NAMES_MAX {
        shown.push(format!("{} more", names.len() - NAMES_MAX));
    }
    let message = format!(
        "the directory {} contains files of other programs ({}); nothing was changed",
        data_dir.display(),
        shown.join(", ")
    );
    let example = data_dir.join("remex-data");
    let remedy = format!("use a new or empty data directory, such as {}", example.display());
    Err(Failure::new(Exit::Protected, message).remedy(remedy))
}

/// Returns an error if the directory has the files of etcd.
fn check_etcd(data_dir: &Path, name: &str) -> Result<(), Failure> {
    let database = data_dir.join("member/snap/db");
    if !database.exists() && !data_dir.join("member/wal").exists() {
        return Ok(());
    }
    let message = format!(
        "the directory {} contains the data of etcd, which has another format; nothing was changed",
        data_dir.display()
    );
    Err(Failure::new(Exit::Protected, message).remedy(format!(
        "stop etcd, copy its data to a new directory, and use that as --data-dir: remex import \
         --from etcd-snapshot {} --data-dir NEW --name {}",
        shell::quoted(&database.display().to_string()),
        shell::quoted(name)
    )))
}

/// Returns whether `file` is `path` or a file below `path`.
fn is_inside(file: &Path, path: &Path) -> bool {
    let paths = (fs::canonicalize(file), fs::canonicalize(path));
    matches!(paths, (Ok(file), Ok(path)) if file.starts_with(&path))
}

/// Returns whether standard output or standard error is redirected to this file.
fn is_output(path: &Path) -> bool {
    let Ok(found) = fs::metadata(path) else { return false };
    let is_same = |stream: BorrowedFd<'_>| {
        let file = stream.try_clone_to_owned().and_then(|file| File::from(file).metadata());
        file.is_ok_and(|file| (file.dev(), file.ino()) == (found.dev(), found.ino()))
    };
    is_same(io::stdout().as_fd()) || is_same(io::stderr().as_fd())
}
