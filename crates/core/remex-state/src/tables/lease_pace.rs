//! Decides how often an idle leader makes a batch only to advance the lease clock.
//!
//! An election loses the time since the last batch, so leases end that much later. But each batch costs every member
//! several pages of its flash memory. So the interval depends on the shortest time to live. It is not part of the log format.

use std::collections::BTreeMap;

use super::lease::{Lease, STEP_MS_MAX, Stage};

pub(super) const INTERVAL_MS_MIN: u64 = 1_000;

/// The margin lets a late batch still count fully.
const INTERVAL_MS_MAX: u64 = STEP_MS_MAX - 5_000;

/// A lease with at most this time to live shows that a client is alive, and gets the shortest interval.
const SHORT_TTL_MS: u64 = 60_000;

/// The intervals that the existing leases need.
#[derive(Debug, Default)]
pub(super) struct LeasePace {
    /// The number of leases for each interval in milliseconds.
    counts: BTreeMap<u64, usize>,
}

impl LeasePace {
    pub(super) fn add(&mut self, lease: &Lease) {
        *self.counts.entry(interval_ms(lease)).or_default() += 1;
    }

    pub(super) fn remove(&mut self, lease: &Lease) {
        let interval_ms = interval_ms(lease);
        if let Some(count @ 2..) = self.counts.remove(&interval_ms) {
            self.counts.insert(interval_ms, count - 1);
        }
    }

    /// Returns the longest time between two batches of any leader.
    pub(super) fn interval_ms_max(&self) -> u64 {
        self.counts.keys().next().copied().unwrap_or(INTERVAL_MS_MIN)
    }

    /// Returns the time until the next batch, if the last one came `term_ms` after the first batch of its term.
    pub(super) fn next_interval_ms(&self, term_ms: u64) -> u64 {
        // A new leader begins with short intervals. So at least half of each term counts, and leases also end if no
        // leader lasts for the longest interval.
        term_ms.clamp(INTERVAL_MS_MIN, self.interval_ms_max())
    }
}

/// Returns the interval for one lease. It grows by a second with each ten seconds of the time to live.
fn interval_ms(lease: &Lease) -> u64 {
    // The next step of an ended lease is due within seconds.
    if lease.stage != Stage::Live {
        return INTERVAL_MS_MIN;
    }
    let added_seconds = lease.ttl_ms.saturating_sub(SHORT_TTL_MS) / 10_000;
    (INTERVAL_MS_MIN + added_seconds * 1_000).min(INTERVAL_MS_MAX)
}
