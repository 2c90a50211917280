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
        // On a busy disk, even a sync without data can be slow once. Large steps would then keep it busy.
        let is_slow = |latency: &Duration| *latency >= SLOW_SYNC && !self.pacer.had_fast_step();
        let Some(latency) = self.latency.filter(is_slow) else {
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
        if timed()? < SLOW_SYNC {
            self.pacer.record_fast_step();
        } else if self.latency.is_none() && !self.pacer.had_fast_step() {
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

    #[test]
    fn one_stall_of_a_disk_with_fast_syncs_does_not_enlarge_the_steps() {
        let steps = Steps { pacer: Arc::default(), latency: Some(Duration::from_millis(200)) };
        steps.pacer.record_fast_step();
        assert_eq!(steps.bytes(), PIECE_BYTES);
    }
}
