//! Loads memory into the processor cache before it is needed.
//!
//! A loop that only prefetches is so short that the processor waits for many cache misses at the same time.

use std::hint::black_box;

const CACHE_LINE_BYTES: usize = 64;

/// The processor prefetches the rest of a longer value by itself.
const CACHE_LINES_MAX: usize = 8;

/// Reads one byte of each cache line, because the prefetch instruction needs unsafe code.
pub(crate) fn prefetch(bytes: &[u8]) {
    let lines = bytes.iter().step_by(CACHE_LINE_BYTES).take(CACHE_LINES_MAX);
    black_box(lines.chain(bytes.last()).fold(0, |sum, byte| sum ^ byte));
}
