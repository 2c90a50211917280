//! [`PacedReader`]: a large file that is read in the background.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek};
use std::sync::Arc;
use std::time::Instant;

use super::advice::{disable_read_ahead, evict};
use super::pacer::{CACHED_READ_MAX, Pacer, SMALL_PIECE_BYTES};

/// Reads a file in small pieces, with pauses between them if the foreground needs it.
#[derive(Debug)]
pub struct PacedReader {
    pieces: BufReader<File>,
    pacer: Arc<Pacer>,
    has_missed_cache: bool,
}

impl PacedReader {
    /// Reads from the current position of the file on.
    pub fn new(file: File, pacer: &Arc<Pacer>) -> Self {
        disable_read_ahead(&file);
        let capacity = usize::try_from(SMALL_PIECE_BYTES).expect("a piece fits into memory");
        Self {
            pieces: BufReader::with_capacity(capacity, file),
            pacer: Arc::clone(pacer),
            has_missed_cache: false,
        }
    }

    fn read_piece(&mut self) -> io::Result<()> {
        if self.has_missed_cache && self.pacer.is_disk_scarce() {
            // In a partly cached file, each gap costs one operation. A cached page can also have a mark that makes Linux request
            // all gaps of the next megabytes at once, whatever we advise. A piece without cached pages costs one operation.
            let offset = self.pieces.stream_position()?;
            evict(self.pieces.get_ref(), offset, SMALL_PIECE_BYTES);
        }
        self.pacer.read_piece(|| {
            let begun = Instant::now();
            self.pieces.fill_buf()?;
            self.has_missed_cache |= begun.elapsed() > CACHED_READ_MAX;
            Ok(())
        })
    }
}

impl Read for PacedReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.pieces.buffer().is_empty() {
            self.read_piece()?;
        }
        let bytes = out.len().min(self.pieces.capacity());
        self.pieces.read(&mut out[..bytes])
    }
}
