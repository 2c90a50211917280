//! Hashes all events of a run, and prints them on request.

use std::fmt;
use std::io::Write;

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The golden ratio as a 64-bit fraction. It is odd, and its bits have no pattern.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// Destination of the printed trace.
pub type TraceOutput = Box<dyn Write + Send>;

/// Hashes all events and effects of a run. Two runs with equal hashes were identical.
pub(crate) struct Trace {
    hash: u64,
    output: Option<TraceOutput>,
    /// The first write error of the output. After it, the run continues without printing.
    failed: Option<std::io::Error>,
}

impl Trace {
    pub(crate) fn new(output: Option<TraceOutput>) -> Self {
        Self { hash: 0, output, failed: None }
    }

    pub(crate) fn record<const N: usize>(&mut self, numbers: [u64; N]) {
        for number in numbers {
            // If the hashes of two simulations differ, equal later events cannot make them equal
            // again. The formula must be fast, because a simulation uses it millions of times.
            self.hash = (self.hash.rotate_left(23) ^ number).wrapping_mul(MULTIPLIER);
        }
    }

    pub(crate) fn record_bytes(&mut self, bytes: &[u8]) {
        self.hash = xxh3_64_with_seed(bytes, self.hash);
    }

    /// Prints a line if an output is set.
    pub(crate) fn print(&mut self, now_us: u64, text: impl FnOnce() -> String) {
        let Some(output) = &mut self.output else { return };
        let (seconds, rest) = (now_us / 1_000_000, now_us % 1_000_000);
        if let Err(error) = writeln!(output, "{seconds:>4}.{rest:06} {}", text()) {
            self.output = None;
            self.failed = Some(error);
        }
    }

    /// Returns the hash of all events, and the write error of the output if there was one.
    pub(crate) fn finish(self) -> (u64, Option<std::io::Error>) {
        (xxh3_64_with_seed(&[], self.hash), self.failed)
    }
}

impl fmt::Debug for Trace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Trace")
            .field("hash", &self.hash)
            .field("printed", &self.output.is_some())
            .finish_non_exhaustive()
    }
}
