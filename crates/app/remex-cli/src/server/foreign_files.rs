//! Prevents a new node from using a directory that contains files of other programs.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use remex::{Config, offline};

use super::adopt::refuse_unrequested;
use super::settings::{Layers, Server};
use crate::terminal::exit::{Exit, Failure};

/// Maximum number of file names in the error message.
const NAMES_MAX: usize = 3;

/// Like [`check`]. With the command line of etcd, only the data of etcd is refused, because programs such as k3s keep their
/// own files in its directory.
pub(super) fn check_server(server: &Server, layers: &Layers) -> Result<(), Failure> {
    match server.etcd {
        Some(_) => refuse_unrequested(&server.node.data_dir),
        None => check(&server.node, &layers.files()),
    }
}

/// Returns an error if the data directory contains files of other programs and no data of a node. The files in
/// `settings` and the output of this process are allowed.
pub(crate) fn check(node: &Config, settings: &[&str]) -> Result<(), Failure> {
    let data_dir = &node.data_dir;
    refuse_unrequested(data_dir)?;
    // If the directory cannot be read, the node reports the error when it opens the directory.
    let mut names = offline::foreign_files(data_dir).unwrap_or_default();
    names.retain(|name| {
        let path = data_dir.join(name);
        !settings.iter().any(|file| is_inside(Path::new(file), &path)) && !is_output(&path)
    });
    if names.is_empty() {
        return Ok(());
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
