//! [`PacedReader`]: a large file that is read in the background.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::sync::Arc;

use super::pacer::{Pacer, SMALL_PIECE_BYTES};

/// Reads a file in small pieces, with a pause before each one if the foreground needs it.
#[derive(Debug)]
pub struct PacedReader {
    pieces: BufReader<File>,
    pacer: Arc<Pacer>,
}

impl PacedReader {
    /// Reads from the current position of the file on.
    pub fn new(file: File, pacer: &Arc<Pacer>) -> Self {
        disable_read_ahead(&file);
        let capacity = usize::try_from(SMALL_PIECE_BYTES).expect("a piece fits into memory");
        Self { pieces: BufReader::with_capacity(capacity, file), pacer: Arc::clone(pacer) }
    }
}

impl Read for PacedReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.pieces.buffer().is_empty() {
            self.pacer.pause();
        }
        let bytes = out.len().min(self.pieces.capacity());
        self.pieces.read(&mut out[..bytes])
    }
}

/// Linux reads several megabytes ahead of a sequential reader, and the foreground would wait behind all of them.
#[cfg(target_os = "linux")]
pub(super) fn disable_read_ahead(file: &File) {
    // This is only advice, so the file is usable after an error.
    rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::Random).ok();
}

#[cfg(not(target_os = "linux"))]
pub(super) fn disable_read_ahead(_: &File) {}
