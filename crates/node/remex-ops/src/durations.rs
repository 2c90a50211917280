//! [`Durations`]: a histogram for the metrics of the node and of the APIs.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use remex_model::MetricValue;

/// The default upper bounds of the buckets, in microseconds.
const BOUNDS_US: [u64; 18] = [
    25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
];

/// A histogram of durations. Recording takes no lock.
#[derive(Debug)]
pub struct Durations {
    bounds_us: Box<[u64]>,
    /// The last bucket has no bound.
    buckets: Box<[AtomicU64]>,
    sum_us: AtomicU64,
}

impl Default for Durations {
    fn default() -> Self {
        Self::new(BOUNDS_US.into())
    }
}

impl Durations {
    /// Creates a histogram in which each bound is twice the previous one.
    pub fn doubling(first_us: u64, bounds: u32) -> Self {
        Self::new((0..bounds).map(|step| first_us << step).collect())
    }

    fn new(bounds_us: Box<[u64]>) -> Self {
        let buckets = (0..=bounds_us.len()).map(|_| AtomicU64::new(0)).collect();
        Self { bounds_us, buckets, sum_us: AtomicU64::new(0) }
    }

    /// Adds one observation.
    pub fn record(&self, took: Duration) {
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let bucket = self.bounds_us.partition_point(|&bound| bound < us);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_us.fetch_add(us, Ordering::Relaxed);
    }

    /// Returns the cumulative buckets, in seconds.
    pub fn value(&self) -> MetricValue {
        let mut count = 0;
        let mut buckets = Vec::with_capacity(self.bounds_us.len());
        for (bucket, &bound) in self.buckets.iter().zip(&self.bounds_us) {
            count += bucket.load(Ordering::Relaxed);
            buckets.push((seconds(bound), count));
        }
        count += self.buckets[self.bounds_us.len()].load(Ordering::Relaxed);
        MetricValue::Histogram { buckets, count, sum: seconds(self.sum_us.load(Ordering::Relaxed)) }
    }
}

#[expect(clippy::cast_precision_loss, reason = "microseconds of many years fit")]
fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_cumulative_and_include_their_bound() {
        let durations = Durations::default();
        for us in [25, 26, 10_000_001] {
            durations.record(Duration::from_micros(us));
        }
        let MetricValue::Histogram { buckets, count, sum } = durations.value() else {
            panic!("durations are a histogram")
        };
        assert_eq!((buckets[0].1, buckets[1].1, buckets[17].1, count), (1, 2, 2, 3));
        assert!((sum - 10.000_052).abs() < 1e-9);
    }
}
