//! Lets the disk read the blocks of many keys at the same time.
//!
//! One thread applies all writes, and reads one replaced row after the other. If these rows are not in
//! the page cache, the latency of the disk would limit the rate of writes. A request for each block
//! would waste time while all blocks are cached, so the engine then checks only one key of each call.

use std::fs::File;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::values::Reference;
use super::view::View;

/// After a block was missing in the page cache, the blocks of this many keys are requested. One miss makes further ones
/// likely, and the limit ends the additional system calls once the blocks are cached.
const KEYS_AFTER_MISS: usize = 2048;

#[derive(Default)]
pub(super) struct ReadAhead {
    keys_left: AtomicUsize,
}

impl ReadAhead {
    pub(super) fn start(
        &self,
        view: &View,
        keys: &mut dyn Iterator<Item = Vec<u8>>,
        with_large_values: bool,
    ) {
        let keys = Vec::from_iter(keys);
        view.prefetch(&keys);
        let mut left = self.keys_left.load(Ordering::Relaxed);
        for key in keys {
            let is_cached = request_row(view, &key, with_large_values).unwrap_or(true);
            left = if is_cached { left.saturating_sub(1) } else { KEYS_AFTER_MISS };
            if left == 0 {
                break;
            }
        }
        self.keys_left.store(left, Ordering::Relaxed);
    }
}

/// Calls [`request`] for the block of a key, or for its large value. Errors are left to the read of the row.
fn request_row(view: &View, key: &[u8], with_large_values: bool) -> Option<bool> {
    let (table, block) = view.block(key)?;
    let Some(Reference { span, .. }) = table.reference(key, view.indexing.hash(key)?) else {
        return Some(request(&*table.file(&view.indexing).ok()?, block.offset, block.bytes));
    };
    if !with_large_values {
        return None;
    }
    let (file, offset) = view.values.locate(span.address).ok()??;
    Some(request(&*file.open().ok()?, offset, span.bytes))
}

/// Returns whether a part of a file is in the page cache. Otherwise, the kernel starts to read it.
#[cfg(target_os = "linux")]
fn request(file: &File, offset: u64, bytes: u32) -> bool {
    use rustix::io::{Errno, ReadWriteFlags, preadv2};

    // The bytes are discarded, so a buffer on the stack is enough. It holds a usual block, or the start of a longer
    // value.
    let mut buffer = [0; 12 << 10];
    let bytes = buffer.len().min(bytes as usize);
    let parts = &mut [std::io::IoSliceMut::new(&mut buffer[..bytes])];
    match preadv2(file, parts, offset, ReadWriteFlags::NOWAIT) {
        Ok(read) => read == bytes,
        // Some file systems do not know the flag. Other errors are left to the read of the row.
        Err(error) => error != Errno::AGAIN,
    }
}

#[cfg(not(target_os = "linux"))]
fn request(_: &File, _: u64, _: u32) -> bool {
    true
}
