//! A time limit that ignores periods in which the whole machine was stopped.

use std::thread;
use std::time::{Duration, Instant};

use super::TEST_TIMEOUT;

/// Pause between two checks for the event that a test waits for.
const POLL_PAUSE: Duration = Duration::from_millis(10);

/// Maximum time that one pause takes from the time limit. Without it, the limit would expire if the virtual machine
/// is stopped for minutes.
const PAUSE_COST_MAX: Duration = Duration::from_secs(1);

/// Remaining time of a loop that waits for an event. It starts with [`TEST_TIMEOUT`].
#[derive(Debug)]
pub struct Deadline {
    left: Duration,
    last_pause: Instant,
}

impl Default for Deadline {
    fn default() -> Self {
        Self { left: TEST_TIMEOUT, last_pause: Instant::now() }
    }
}

impl Deadline {
    /// Sleeps for a moment. Returns false if the time limit has passed.
    #[must_use]
    pub fn pause(&mut self) -> bool {
        thread::sleep(POLL_PAUSE);
        let cost = self.last_pause.elapsed().min(PAUSE_COST_MAX);
        self.last_pause = Instant::now();
        self.left = self.left.saturating_sub(cost);
        !self.left.is_zero()
    }
}
