//! Finds out whether two directories are on the same volume.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Follows symbolic links.
pub(super) fn is_same(first: &Path, second: &Path) -> io::Result<bool> {
    Ok(identify(&File::open(first)?)? == identify(&File::open(second)?)?)
}

fn identify(directory: &File) -> io::Result<u64> {
    // The device does not show a bind mount, such as a volume of a container.
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, StatxFlags, statx};

        if let Ok(found) = statx(directory, "", AtFlags::EMPTY_PATH, StatxFlags::MNT_ID)
            && found.stx_mask & StatxFlags::MNT_ID.bits() != 0
        {
            return Ok(found.stx_mnt_id);
        }
    }
    Ok(directory.metadata()?.dev())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_counts_for_the_volume_of_its_target() {
        let folder = tempfile::tempdir().unwrap();
        for (name, target, expected) in [("near", ".", true), ("far", "/dev", false)] {
            let link = folder.path().join(name);
            std::os::unix::fs::symlink(target, &link).unwrap();
            assert_eq!(is_same(folder.path(), &link).unwrap(), expected);
        }
    }
}
