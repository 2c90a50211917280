//! Lets the disk read the blocks of many keys at the same time.
//!
//! One thread applies all writes, and reads one replaced row after the other. If these rows are not in
//! the page cache, the latency of the disk would limit the rate of writes. A request for each block
//! would waste time while all blocks are cached, so the engine then checks only one key of each call.

use std::fs::File;
use std::sync::atomic::{AtomicUsize, Ordering};

use lsm_tree::table::BlockHandle;

use super::view::View;

/// After a block was missing in the page cache, the blocks of this many keys are requested.
const KEYS_AFTER_MISS: usize = 2048;

#[derive(Default)]
pub(super) struct ReadAhead {
    keys_left: AtomicUsize,
}

impl ReadAhead {
    pub(super) fn start(&self, view: &View, keys: &mut dyn Iterator<Item = Vec<u8>>) {
        let mut left = self.keys_left.load(Ordering::Relaxed);
        for key in keys {
            let is_cached = view.block(&key).is_none_or(|(file, block)| request(&file, block));
            left = if is_cached { left.saturating_sub(1) } else { KEYS_AFTER_MISS };
            if left == 0 {
                break;
            }
        }
        self.keys_left.store(left, Ordering::Relaxed);
    }
}

/// Returns whether a block is in the page cache. Otherwise, the kernel starts to read it.
#[cfg(target_os = "linux")]
fn request(file: &File, block: BlockHandle) -> bool {
    use rustix::io::{Errno, ReadWriteFlags, preadv2};

    let mut buffer = [0; 12 << 10];
    let bytes = buffer.len().min(block.size() as usize);
    let parts = &mut [std::io::IoSliceMut::new(&mut buffer[..bytes])];
    match preadv2(file, parts, *block.offset(), ReadWriteFlags::NOWAIT) {
        Ok(read) => read == bytes,
        // Some file systems do not know the flag. Other errors are left to the read of the row.
        Err(error) => error != Errno::AGAIN,
    }
}

#[cfg(not(target_os = "linux"))]
fn request(_: &File, _: BlockHandle) -> bool {
    true
}
