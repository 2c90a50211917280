//! [`CachedFile`]: keeps a file open within the limit of the process.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::lsm::key_index::Indexing;

/// The place of one file in the cache of open files.
pub(super) struct CachedFile {
    id: u64,
    indexing: Arc<Indexing>,
}

impl CachedFile {
    pub(super) fn new(indexing: &Arc<Indexing>, id: u64) -> Self {
        Self { id, indexing: Arc::clone(indexing) }
    }

    pub(super) fn open(&self, path: &Path) -> io::Result<Arc<File>> {
        self.indexing.caches.open_file(self.id, path)
    }

    pub(super) fn close(&self) {
        self.indexing.caches.close_file(self.id);
    }
}

impl Drop for CachedFile {
    fn drop(&mut self) {
        self.close();
    }
}
