//! Gives a new file everything but the content of the file that it replaces.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use rustix::fs::{XattrFlags, lgetxattr, llistxattr, lremovexattr, lsetxattr};
use rustix::io::Errno;

/// The limit of Linux for the value of an extended attribute, and for the list of their names.
const ATTRIBUTE_BYTES_MAX: usize = 64 * 1024;

/// These attributes vouch for the content, so a write to the old file would invalidate them too.
const BOUND_TO_CONTENT: [&[u8]; 3] = [b"security.capability", b"security.evm", b"security.ima"];

/// Copies the owner, the group, the mode and the extended attributes, which include access lists and labels of SELinux.
pub(super) fn copy(old_path: &Path, old: &Metadata, new_path: &Path, new: &File) -> io::Result<()> {
    let created = new.metadata()?;
    if created.uid() != old.uid() || created.gid() != old.gid() {
        fchown(new, Some(old.uid()), Some(old.gid()))?;
    }
    let mut inherited = read_extended(new_path)?;
    for (name, value) in read_extended(old_path)? {
        if inherited.remove(&name).as_ref() != Some(&value) {
            lsetxattr(new_path, name, &value, XattrFlags::empty())?;
        }
    }
    // The default access list of the directory could admit more readers than the old file had.
    for name in inherited.into_keys() {
        lremovexattr(new_path, name)?;
    }
    // The mode comes last, because a new owner clears some of its bits, and a read-only file refuses attributes.
    new.set_permissions(old.permissions())
}

fn read_extended(path: &Path) -> io::Result<BTreeMap<Vec<u8>, Vec<u8>>> {
    let names = match read_sized(|buffer| llistxattr(path, buffer)) {
        Err(Errno::NOTSUP) => Vec::new(),
        names => names?,
    };
    let mut attributes = BTreeMap::new();
    for name in names.split(|byte| *byte == 0) {
        if !name.is_empty() && !BOUND_TO_CONTENT.contains(&name) {
            attributes.insert(name.to_vec(), read_sized(|buffer| lgetxattr(path, name, buffer))?);
        }
    }
    Ok(attributes)
}

/// Calls a function of the system that fills a buffer.
fn read_sized(read: impl Fn(&mut [u8]) -> Result<usize, Errno>) -> Result<Vec<u8>, Errno> {
    let mut buffer = vec![0; ATTRIBUTE_BYTES_MAX];
    let length = read(&mut buffer)?;
    Ok(buffer[..length].to_vec())
}
