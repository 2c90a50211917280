//! [`Pieces`]: lets background work read value files in few, paced requests.
//!
//! After overwrites, the needed values of a file have gaps between them. The kernel would read each one by itself, and so use up
//! the operations of a cheap disk.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt;

use super::file::ValueFile;
use crate::lsm::block_rows::READ_BYTES_MAX;
use crate::pacing::{SMALL_PIECE_BYTES, will_need};
use crate::{EngineError, Pacer};

/// The requested pieces are forgotten at this number (64 MiB), because the earliest may have left the page cache.
const REQUESTED_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Pieces {
    /// The id of the file and the offset of each piece.
    requested: BTreeSet<(u64, u64)>,
    buffer: Vec<u8>,
}

impl Pieces {
    /// Prepares the read of a frame.
    pub(super) fn request(
        &mut self,
        file: &ValueFile,
        offset: u64,
        bytes: u32,
        pacer: &Pacer,
    ) -> Result<(), EngineError> {
        if self.requested.len() >= REQUESTED_MAX {
            self.requested.clear();
        }
        // A window reads beyond its frame. If it missed the cache there, Linux would read megabytes ahead.
        let end = offset + READ_BYTES_MAX.max(bytes.into());
        for piece in offset / SMALL_PIECE_BYTES..end.div_ceil(SMALL_PIECE_BYTES) {
            let start = piece * SMALL_PIECE_BYTES;
            if self.requested.insert((file.entry.id, start)) {
                self.load(&*file.open()?, start, pacer);
            }
        }
        Ok(())
    }

    /// Brings a piece into the page cache. Errors are left to the read of the frame.
    fn load(&mut self, file: &File, start: u64, pacer: &Pacer) {
        // The last byte arrives last, unless it was cached. A scarce disk must not collect the requests of such pieces.
        let awaited = if pacer.is_disk_scarce() { SMALL_PIECE_BYTES } else { 1 };
        self.buffer.resize(usize::try_from(awaited).expect("a piece fits into memory"), 0);
        pacer.read_piece(|| {
            will_need(file, start, SMALL_PIECE_BYTES);
            file.read_at(&mut self.buffer, start + SMALL_PIECE_BYTES - awaited).ok();
        });
    }
}
