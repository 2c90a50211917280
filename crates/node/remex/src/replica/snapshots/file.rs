//! [`SnapshotFile`]: a snapshot of the engine on the disk of this node.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use remex_engine::{LsmEngine, PacedFile, Pacer};
use remex_model::expendable::ExpendableKeys;
use remex_model::{ClusterId, Index};
use remex_replica::{CHUNK_BYTES, HashingWriter, Sha256, SnapshotInfo};
use remex_state::snapshot;

use crate::disk::file_ops::remove_file;
use crate::disk::private;

/// Log filters of users contain this name, so it does not follow the module.
pub(super) const LOG_TARGET: &str = "remex::snapshots::server";

/// The creation of a snapshot yields to writes only for this time, because a client waits ten minutes for its first byte.
const YIELDING_TIME: Duration = Duration::from_secs(180);

/// A snapshot file. Dropping the last reference deletes the file.
#[derive(Debug)]
pub(crate) struct SnapshotFile {
    pub(super) path: PathBuf,
    pub(crate) summary: snapshot::Summary,
    pub(crate) bytes: u64,
    pub(crate) sha256: Sha256,
}

impl Drop for SnapshotFile {
    fn drop(&mut self) {
        if let Err(error) = remove_file(&self.path) {
            tracing::warn!(
                target: LOG_TARGET,
                reason = %error, "cannot delete a snapshot file; the next start deletes it"
            );
        }
    }
}

impl SnapshotFile {
    pub(crate) fn open(&self) -> io::Result<File> {
        File::open(&self.path)
    }

    pub(crate) fn index(&self) -> Index {
        self.summary.header.index
    }

    pub(super) fn info(&self) -> SnapshotInfo {
        let Self { bytes, sha256, .. } = *self;
        let term = self.summary.header.term;
        SnapshotInfo { index: self.index(), term, bytes, sha256 }
    }
}

/// A new snapshot file with a maximum size.
struct LimitedFile<'a> {
    file: PacedFile,
    pacer: &'a Pacer,
    yields_until: Instant,
    bytes_left: u64,
    before_write: &'a dyn Fn() -> io::Result<()>,
}

impl Write for LimitedFile<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        (self.before_write)()?;
        if data.len() as u64 > self.bytes_left {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if Instant::now() >= self.yields_until {
            self.pacer.hurry();
        }
        let written = self.file.write(data)?;
        self.bytes_left -= written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Writes a snapshot of the engine to a new file of at most `bytes_max` bytes. Returns its size and digest.
/// An error of `before_write` stops the function early.
pub(crate) fn export_to(
    path: &Path,
    engine: &LsmEngine,
    cluster: ClusterId,
    expendable: Option<&'static ExpendableKeys>,
    bytes_max: u64,
    before_write: &dyn Fn() -> io::Result<()>,
) -> Result<(snapshot::Summary, u64, Sha256), snapshot::SnapshotError> {
    let pacer = engine.pacer();
    let file = PacedFile::new(private::create_file(path)?, pacer);
    let yields_until = Instant::now() + YIELDING_TIME;
    let limited = LimitedFile { file, pacer, yields_until, bytes_left: bytes_max, before_write };
    let hashing = HashingWriter::new(limited);
    let mut out = BufWriter::with_capacity(CHUNK_BYTES, hashing);
    let summary = snapshot::export_with(engine, cluster, expendable, &mut out)?;
    let hashing = out.into_inner().map_err(io::IntoInnerError::into_error)?;
    let (bytes, sha256) = hashing.finish();
    Ok((summary, bytes, sha256))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn snapshot_stops_yielding_before_its_client_gives_up() {
        let hurries = |time_left| {
            let pacer = Arc::default();
            let mut file = LimitedFile {
                file: PacedFile::new(tempfile::tempfile().unwrap(), &pacer),
                pacer: &pacer,
                yields_until: Instant::now() + time_left,
                bytes_left: 1,
                before_write: &|| Ok(()),
            };
            file.write_all(b"a").unwrap();
            pacer.is_hurried()
        };
        assert_eq!([YIELDING_TIME, Duration::ZERO].map(hurries), [false, true]);
    }
}
