//! Prevents a new node from using a directory that contains files of other programs.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use remex::offline::{self, Contents};
use remex::{Config, OpenError};
use remex_migrate::adopt::Adoption;

use super::settings::{Layers, Server};
use crate::failure::{Failure, FailureKind};

/// Maximum number of file names in the error message.
const NAMES_MAX: usize = 3;

/// Like [`check`]. With the command line of etcd, other files are allowed, because programs such as k3s keep their
/// own files in its directory.
pub fn check_server(
    server: &Server,
    layers: &Layers,
    adoption: Option<&Adoption>,
) -> Result<(), Failure> {
    match (&server.etcd, adoption) {
        // The adoption makes its own checks first, which notice that an earlier data directory is missing.
        (_, Some(adoption)) if !adoption.is_complete => Ok(()),
        (Some(_), _) => check_data(&server.node),
        (None, _) => check(&server.node, &layers.files()),
    }
}

/// The node repeats these checks. But by then, this process may have written certificates or contacted other nodes.
fn check_data(node: &Config) -> Result<(), Failure> {
    Contents::of(&node.data_dir)?.check(&node.data_dir).map_err(Failure::of_directory)?;
    offline::check_directories(node).map_err(Failure::from)
}

/// Returns an error if the data directory contains files of other programs and no data of a node. The files in
/// `settings` and the output of this process are allowed.
pub fn check(node: &Config, settings: &[&str]) -> Result<(), Failure> {
    let data_dir = &node.data_dir;
    Contents::of(data_dir)?.check(data_dir).map_err(Failure::of_directory)?;
    let usable = match offline::check_directories(node) {
        Err(error @ OpenError::DataDir { .. }) => Err(Failure::from(error)),
        // The node reports other errors itself, after a wrong name that would require another restore.
        _ => Ok(()),
    };
    let mut names = match offline::foreign_files(data_dir) {
        Ok(names) => names,
        Err(source) => {
            // This error has the remedy for all files of the node.
            usable?;
            return Err(OpenError::DataDir { path: data_dir.clone(), source }.into());
        }
    };
    names.retain(|name| {
        let path = data_dir.join(name);
        !settings.iter().any(|file| is_inside(Path::new(file), &path)) && !is_output(&path)
    });
    if names.is_empty() {
        return usable;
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
    Err(Failure::new(FailureKind::Protected, message).remedy(remedy))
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
