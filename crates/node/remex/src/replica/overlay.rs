//! Finds an older copy of the log that was written over the log, as kubeadm does when it rolls an upgrade back.
//!
//! The copy replaces the segments that it has, and the later ones stay. That looks like a lost part of the log. But the
//! kernel sets the change time of each file that is written, whatever the tool, and a node writes its segments in order. So
//! the copy ends with the last segment whose change time is later than that of the newest segment.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::disk::file_ops::create_durably;

/// Copies the segments that were written over a log to the folder `new`. Returns false if the log has no such segments.
pub(super) fn extract(log: &Path, new: &Path) -> io::Result<bool> {
    let segments = list_segments(log)?;
    let Some(count) = count_overwritten(&segments)? else { return Ok(false) };
    create_durably(new)?;
    for segment in &segments[..count] {
        let target = new.join(segment.file_name().unwrap_or_default());
        fs::copy(segment, &target)?;
        File::open(target)?.sync_all()?;
    }
    File::open(new)?.sync_all()?;
    Ok(true)
}

/// Returns the segments in their order, which is that of their names.
fn list_segments(log: &Path) -> io::Result<Vec<PathBuf>> {
    let mut segments = Vec::new();
    for entry in fs::read_dir(log)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            segments.push(path);
        }
    }
    segments.sort();
    Ok(segments)
}

/// Returns the number of segments that belong to the copy, or `None` if no segment has changed after the newest segment.
fn count_overwritten(segments: &[PathBuf]) -> io::Result<Option<usize>> {
    let mut changed = Vec::new();
    for segment in segments {
        let file = fs::metadata(segment)?;
        changed.push((file.ctime(), file.ctime_nsec()));
    }
    let Some(newest) = changed.last() else { return Ok(None) };
    Ok(changed.iter().rposition(|time| time > newest).map(|position| position + 1))
}
