//! Reads a file that may be damaged, and corrects single flipped bits.

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::io::Errno;

/// The search hashes the data once for each of its bits, which takes some seconds at this size.
const CORRECTED_BYTES_MAX: usize = 72 << 10;

/// After failed searches that have hashed this many bytes, a file clearly has other damage than single bits.
const WASTED_BYTES_MAX: u64 = 16 << 30;

pub(super) struct DamagedFile {
    /// `None` if the file is missing.
    pub(super) file: Option<File>,
    pub(super) bytes: u64,
}

impl DamagedFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        match File::open(path) {
            Ok(file) => Ok(Self { bytes: file.metadata()?.len(), file: Some(file) }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Ok(Self { file: None, bytes: 0 })
            }
            Err(error) => Err(error),
        }
    }

    /// Returns fewer bytes at the end of the file, and zeros for what the disk cannot read.
    pub(super) fn read(&self, offset: u64, bytes: u64) -> io::Result<Vec<u8>> {
        let Some(file) = &self.file else { return Ok(Vec::new()) };
        let bytes = bytes.min(self.bytes.saturating_sub(offset));
        let mut data = vec![0; usize::try_from(bytes).map_err(io::Error::other)?];
        match file.read_exact_at(&mut data, offset) {
            Err(error) if Errno::from_io_error(&error) != Some(Errno::IO) => Err(error),
            Ok(()) | Err(_) => Ok(data),
        }
    }
}

/// Searches for flipped bits in the parts of one file.
#[derive(Default)]
pub(super) struct Corrector {
    wasted_bytes: Cell<u64>,
}

impl Corrector {
    /// Returns whether the data is intact, after the correction of at most one bit. The checksums of the engine have 64 bits
    /// or more, so no wrong bit passes.
    pub(super) fn correct(&self, data: &mut [u8], is_intact: impl Fn(&[u8]) -> bool) -> bool {
        if is_intact(data) {
            return true;
        }
        if data.len() > CORRECTED_BYTES_MAX || self.wasted_bytes.get() > WASTED_BYTES_MAX {
            return false;
        }
        for bit in 0..8 * data.len() {
            data[bit / 8] ^= 1 << (bit % 8);
            if is_intact(data) {
                return true;
            }
            data[bit / 8] ^= 1 << (bit % 8);
        }
        self.wasted_bytes.update(|bytes| bytes + 8 * (data.len() as u64).pow(2));
        false
    }
}
