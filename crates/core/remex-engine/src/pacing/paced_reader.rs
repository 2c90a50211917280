//! [`PacedReader`]: a large file that is read in the background.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::sync::Arc;

use super::advice::disable_read_ahead;
use super::pacer::{Pacer, SMALL_PIECE_BYTES};

/// Reads a file in small pieces, with pauses between them if the foreground needs it.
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
            self.pacer.read_piece(|| self.pieces.fill_buf().map(drop))?;
        }
        let bytes = out.len().min(self.pieces.capacity());
        self.pieces.read(&mut out[..bytes])
    }
}
