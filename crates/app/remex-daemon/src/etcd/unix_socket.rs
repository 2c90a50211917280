//! Creates and removes the file of a Unix socket. As in etcd, the umask decides who may connect.

use std::io::ErrorKind;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use remex_input::lookup;
use tokio::net::{UnixListener, UnixStream};

use crate::failure::Failure;
use crate::writable::check_writable;

/// Removes the file when it is dropped, unless another process has replaced it.
#[derive(Debug)]
pub(super) struct SocketFile {
    path: PathBuf,
    identity: Option<(u64, i64, i64)>,
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if identify(&self.path) == self.identity {
            // The next start removes a file that remains.
            fs::remove_file(&self.path).ok();
        }
    }
}

/// A new file can get the inode of a removed one, so the time counts too.
fn identify(path: &Path) -> Option<(u64, i64, i64)> {
    path.symlink_metadata().ok().map(|file| (file.ino(), file.mtime(), file.mtime_nsec()))
}

/// Opens a socket. Replaces the file that a killed process has left.
pub(super) async fn bind(path: &Path, option: &str) -> Result<(UnixListener, SocketFile), Failure> {
    check(path, option)?;
    let denied = |error| failure(path, error, "check the permissions of this process", option);
    match UnixStream::connect(path).await {
        Ok(_) => {
            return Err(failure(path, "it is in use", "stop the program that uses it", option));
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
            fs::remove_file(path).map_err(denied)?;
        }
        Err(error) => return Err(denied(error)),
    }
    let socket = UnixListener::bind(path).map_err(denied)?;
    Ok((socket, SocketFile { path: path.to_owned(), identity: identify(path) }))
}

/// Checks that the path can have a socket. Changes nothing.
pub(super) fn check(path: &Path, option: &str) -> Result<(), Failure> {
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let (why, remedy) = if SocketAddr::from_pathname(path).is_err() {
        ("the path is too long for a socket", "use a directory with a shorter path")
    } else if !lookup::is_dir(folder)? {
        ("its directory does not exist", "create the directory")
    } else if path.symlink_metadata().is_ok_and(|file| !file.file_type().is_socket()) {
        ("another kind of file has this name", "move that file away")
    } else {
        return check_writable(folder);
    };
    Err(failure(path, why, remedy, option))
}

fn failure(path: &Path, why: impl fmt::Display, remedy: &str, option: &str) -> Failure {
    Failure::other(format!("cannot listen on the socket {}: {why}", path.display()))
        .remedy(format!("{remedy}, or change {option}"))
}
