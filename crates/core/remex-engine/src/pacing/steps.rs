//! [`Steps`]: syncs a growing file after each piece.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::pacer::{PIECE_BYTES, Pacer};

/// The time in which a usual disk writes [`PIECE_BYTES`].
const PIECE_TIME: Duration = Duration::from_millis(10);

/// Steps grow if a sync without data takes at least this long. Small ones would only delay the work on such a disk.
const SLOW_SYNC: Duration = Duration::from_millis(50);

/// Adapts the number of bytes between two syncs to the disk.
#[derive(Debug)]
pub(crate) struct Steps {
    pacer: Arc<Pacer>,
    /// Duration of a sync without data. It is measured after the first slow sync.
    latency: Option<Duration>,
}

impl Steps {
    pub(crate) fn new(pacer: &Arc<Pacer>) -> Self {
        Self { pacer: Arc::clone(pacer), latency: None }
    }

    /// Returns the size of a step. Writing it takes no longer than the latency of a slow disk.
    pub(crate) fn bytes(&self) -> u64 {
        let Some(latency) = self.latency.filter(|latency| *latency >= SLOW_SYNC) else {
            return self.pacer.piece_bytes();
        };
        let pieces =
            u64::try_from(latency.as_millis() / PIECE_TIME.as_millis()).unwrap_or(u64::MAX);
        pieces.saturating_mul(PIECE_BYTES)
    }

    /// Ends a step.
    pub(crate) fn sync(&mut self, sync: impl Fn() -> io::Result<()>) -> io::Result<()> {
        let timed = || {
            let started = Instant::now();
            sync().map(|()| started.elapsed())
        };
        self.pacer.pause();
        if timed()? >= SLOW_SYNC && self.latency.is_none() {
            self.latency = Some(timed()?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_grow_only_if_a_sync_without_data_is_slow() {
        let step_mib = |latency_ms: Option<u64>| {
            let latency = latency_ms.map(Duration::from_millis);
            Steps { pacer: Arc::default(), latency }.bytes() >> 20
        };
        assert_eq!([None, Some(0), Some(49), Some(200)].map(step_mib), [1, 1, 1, 20]);
    }
}
