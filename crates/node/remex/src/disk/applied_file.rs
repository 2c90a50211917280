//! The file `applied`: the last log entry whose effect clients may have seen.
//!
//! The log stores the commit index only together with later entries, so after a crash it does not show that its
//! last entries were committed. A node overwrites this file before it applies entries. The file is never synced:
//! it survives the end of the process, but may be old or damaged after a power failure.
//!
//! An old file does no harm. If a log has a committed entry of its cluster, all earlier entries of this log are
//! committed too (Raft §5.3).
//!
//! Format: `RMXAPPL1`, u64 cluster, u64 term, u64 index, CRC-32C.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use remex_consensus::Mark;
use remex_model::{ClusterId, Decoder, Encoder, Index, Term};

use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{add_checksum, read_file, verify_checksum};
use crate::disk::private;

const NAME: &str = "applied";
const MAGIC: &[u8; 8] = b"RMXAPPL1";

/// Writes the file `applied`.
#[derive(Debug)]
pub(crate) struct AppliedFile {
    directory: Arc<Directory>,
    cluster: ClusterId,
    /// The file, once it was written.
    file: Option<File>,
    buffer: Vec<u8>,
    has_failed: bool,
}

impl AppliedFile {
    pub(crate) fn new(directory: Arc<Directory>, cluster: ClusterId) -> Self {
        Self { directory, cluster, file: None, buffer: Vec::new(), has_failed: false }
    }

    /// Returns the entry in the file. Returns `None` if the file is missing, damaged or of another cluster.
    pub(crate) fn read(directory: &Directory, cluster: ClusterId) -> Option<Mark> {
        let (owner, entry) = Self::read_unlocked(directory.path())?;
        (owner == cluster).then_some(entry)
    }

    pub(super) fn read_unlocked(data_dir: &Path) -> Option<(ClusterId, Mark)> {
        let bytes = read_file(&data_dir.join(NAME)).ok()?;
        let body = verify_checksum(&bytes).ok()?.strip_prefix(MAGIC)?;
        let mut decoder = Decoder::new(Bytes::copy_from_slice(body));
        let mut next = |field| decoder.u64(field).ok();
        let (owner, term, index) = (next("cluster")?, next("term")?, next("index")?);
        Some((ClusterId(owner), Mark { term: Term(term), index: Index(index) }))
    }

    /// Stores a committed entry. The node continues after an error, because no write depends on the file.
    pub(crate) fn write(&mut self, entry: Mark) {
        if let Err(error) = self.try_write(entry)
            && !std::mem::replace(&mut self.has_failed, true)
        {
            tracing::warn!(
                reason = %error,
                "cannot write the file `applied`; after a crash, stale reads may miss the last \
                 writes until this node has a leader"
            );
        }
    }

    fn try_write(&mut self, entry: Mark) -> io::Result<()> {
        self.buffer.clear();
        let mut encoder = Encoder::new(&mut self.buffer);
        encoder.raw(MAGIC);
        for number in [self.cluster.get(), entry.term.get(), entry.index.get()] {
            encoder.u64(number);
        }
        add_checksum(&mut self.buffer);
        if let Some(file) = &self.file {
            return file.write_all_at(&self.buffer, 0);
        }
        self.directory.check()?;
        // Opening a named pipe only for writing would block.
        let mut options = private::file_options();
        options.read(true).write(true).create(true).truncate(false);
        let file = self.file.insert(options.open(self.directory.path().join(NAME))?);
        file.write_all_at(&self.buffer, 0)?;
        file.set_len(self.buffer.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_entry_is_read_unless_file_is_damaged_or_of_another_cluster() {
        let folder = tempfile::tempdir().unwrap();
        let directory = Arc::new(Directory::open(folder.path()).unwrap());
        std::fs::write(folder.path().join(NAME), [7; 100]).unwrap();
        assert_eq!(AppliedFile::read(&directory, ClusterId(1)), None);
        let mut file = AppliedFile::new(Arc::clone(&directory), ClusterId(1));
        for index in [5, 6] {
            let entry = Mark { term: Term(2), index: Index(index) };
            file.write(entry);
            assert_eq!(AppliedFile::read(&directory, ClusterId(1)), Some(entry));
        }
        assert_eq!(AppliedFile::read(&directory, ClusterId(2)), None);
    }
}
