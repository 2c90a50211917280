//! Files that other users of the machine cannot read, whatever the umask is.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Like [`File::create`], but a new file has the mode 0600.
pub fn create(path: impl AsRef<Path>) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// Like [`std::fs::write`], but a new file has the mode 0600.
pub fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    create(path)?.write_all(content.as_ref())
}
