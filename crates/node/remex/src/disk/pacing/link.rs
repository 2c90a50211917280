//! [`Link`]: notices when the network link of this node is congested.
//!
//! A transfer that is faster than the link fills the queue in front of it, and then *every* write is late. A busy disk or
//! processor delays only some. So the fastest write of each short window decides.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::unpoisoned::lock;

pub(super) const WINDOW: Duration = Duration::from_millis(50);

/// A window is compared with this many earlier ones. So a lasting change of the latency soon counts as usual.
const WINDOWS_MAX: usize = 400;

/// A window is late if it is this much slower than most earlier ones, and by half.
const DELAY_MIN: Duration = Duration::from_millis(4);

/// After this time without a write, transfers may use the whole link.
const IDLE: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Link {
    has_probe: AtomicBool,
    latencies: Mutex<Latencies>,
}

/// Measures one write. Dropping it discards the measurement.
#[derive(Debug)]
pub(crate) struct Probe {
    link: Arc<Link>,
    begun: Instant,
}

impl Link {
    /// Begins a measurement, unless one is running. So most writes of a busy node only read a flag.
    pub(crate) fn probe(self: &Arc<Self>) -> Option<Probe> {
        if self.has_probe.load(Ordering::Relaxed) || self.has_probe.swap(true, Ordering::Relaxed) {
            return None;
        }
        Some(Probe { link: Arc::clone(self), begun: Instant::now() })
    }

    /// Returns the number of congested windows so far, or `None` while no client writes.
    pub(super) fn congestions(&self) -> Option<u64> {
        let latencies = lock(&self.latencies);
        let is_active = latencies.window_start?.elapsed() < IDLE;
        is_active.then_some(latencies.congestions)
    }
}

impl Probe {
    pub(crate) fn finish(self) {
        let now = Instant::now();
        lock(&self.link.latencies).record(now, now - self.begun);
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.link.has_probe.store(false, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
struct Latencies {
    window_start: Option<Instant>,
    /// The fastest write of the current window, and that of each earlier one.
    fastest: Option<Duration>,
    earlier: VecDeque<Duration>,
    was_late: bool,
    congestions: u64,
}

impl Latencies {
    fn record(&mut self, now: Instant, took: Duration) {
        let fastest = self.fastest.take().map_or(took, |fastest| fastest.min(took));
        if now - *self.window_start.get_or_insert(now) < WINDOW {
            self.fastest = Some(fastest);
            return;
        }
        let faster =
            self.earlier.iter().filter(|&&it| it + DELAY_MIN.max(it / 2) < fastest).count();
        let is_late = 2 * faster > self.earlier.len();
        // One slow sync can fill a whole window.
        if is_late && self.was_late {
            self.congestions += 1;
        }
        self.was_late = is_late;
        self.earlier.push_front(fastest);
        self.earlier.truncate(WINDOWS_MAX);
        self.window_start = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_delay_of_all_writes_is_congestion() {
        let mut latencies = Latencies::default();
        let mut now = Instant::now();
        let mut congestions_after = |pattern_ms: &[u64]| {
            for took_ms in pattern_ms.repeat(2000) {
                now += WINDOW / 5;
                latencies.record(now, Duration::from_millis(took_ms));
            }
            latencies.congestions
        };
        assert_eq!(congestions_after(&[30, 31]), 0);
        assert_eq!(congestions_after(&[30, 200, 90]), 0);
        let congestions = congestions_after(&[60]);
        assert!(congestions > 0);
        assert_eq!(congestions_after(&[60]), congestions);
    }
}
