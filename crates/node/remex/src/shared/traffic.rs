//! The load of this node in each of the last 900 seconds, and its busiest prefixes.
//!
//! Most requests of a busy node only increment a counter. About [`SAMPLES_PER_SECOND`] reads, and as many writes, also record
//! their latency and their prefix, and each of them stands for the requests that were left out. No timer runs: the next
//! sampled request, sync or report closes a second.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use remex_model::monitor::Load;

use crate::shared::clock::WallTime;
use crate::shared::prefixes::PrefixCounts;
use crate::unpoisoned::lock;

/// Number of seconds for which a node keeps its load.
pub(crate) const SECONDS_KEPT: u32 = 900;

/// Number of seconds for which a node keeps its prefixes.
pub(crate) const PREFIX_SECONDS: u32 = 5;

const SAMPLES_PER_SECOND: u32 = 2048;

/// The kind of a request, and its position in arrays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read = 0,
    Write = 1,
}

#[derive(Debug)]
pub(crate) struct Traffic {
    /// The start of second 0. It is a full second of the wall clock, so that the seconds of all nodes end together.
    origin: Instant,
    /// Requests in the open second.
    counts: [AtomicU32; 2],
    /// Requests in the second before it.
    previous: [AtomicU32; 2],
    seconds: Mutex<Seconds>,
}

#[derive(Debug, Default)]
struct Seconds {
    open: OpenSecond,
    /// The closed seconds in which something happened, oldest first.
    loads: VecDeque<(u64, Load)>,
    prefixes: VecDeque<(u64, PrefixCounts)>,
}

#[derive(Debug, Default)]
struct OpenSecond {
    number: u64,
    errors: u32,
    latencies: [Histogram; 2],
    syncs: Histogram,
    prefixes: PrefixCounts,
}

/// The closed seconds of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TrafficReport {
    /// The number of the open second.
    pub(crate) second: u64,
    /// The load by the number of the second. Seconds without load are missing.
    pub(crate) loads: BTreeMap<u64, Load>,
    /// The requests of the last [`PREFIX_SECONDS`].
    pub(crate) prefixes: PrefixCounts,
}

/// A request without a result.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request<'a> {
    traffic: &'a Traffic,
    access: Access,
    /// If the request is sampled: its start, and the number of requests for which it stands.
    sample: Option<(Instant, u32)>,
}

impl Default for Traffic {
    fn default() -> Self {
        let (now, phase) = (
            Instant::now(),
            Duration::from_millis(WallTime::now().since_1970().subsec_millis().into()),
        );
        Self {
            origin: now.checked_sub(phase).unwrap_or(now),
            counts: Default::default(),
            previous: Default::default(),
            seconds: Mutex::default(),
        }
    }
}

impl Traffic {
    /// Returns the time since the start of second 0.
    pub(crate) fn clock(&self) -> Duration {
        self.origin.elapsed()
    }

    /// Counts a request. `key` is its first key.
    pub(crate) fn begin(&self, access: Access, key: Option<&[u8]>) -> Request<'_> {
        let count = &self.counts[access as usize];
        let number = count.load(Ordering::Relaxed);
        let rate = number.max(self.previous[access as usize].load(Ordering::Relaxed));
        let weight = 1 + rate / SAMPLES_PER_SECOND;
        // The hash keeps a client with a fixed order of requests from hitting the same one each time.
        let is_sampled = (number.wrapping_mul(0x9E37_79B9) >> 16).is_multiple_of(weight);
        let sample = is_sampled.then(|| {
            let now = Instant::now();
            let mut seconds = self.seconds_at(now);
            if let Some(key) = key {
                seconds.open.prefixes.count(key, access as usize, weight);
            }
            (now, weight)
        });
        count.fetch_add(1, Ordering::Relaxed);
        Request { traffic: self, access, sample }
    }

    /// Returns a step that belongs to another request. Only its failure counts.
    pub(crate) fn follow_up(&self) -> Request<'_> {
        Request { traffic: self, access: Access::Read, sample: None }
    }

    pub(crate) fn record_sync(&self, took: Duration) {
        self.seconds_at(Instant::now()).open.syncs.record(took, 1);
    }

    /// Returns the closed seconds from the number `since` on.
    pub(crate) fn report(&self, since: u64) -> TrafficReport {
        self.report_at(Instant::now(), since)
    }

    fn report_at(&self, now: Instant, since: u64) -> TrafficReport {
        let seconds = self.seconds_at(now);
        let loads = seconds.loads.iter().rev().take_while(|(number, _)| *number >= since);
        let (second, loads) = (seconds.open.number, loads.copied().collect());
        let recent: Vec<_> = seconds.prefixes.iter().map(|(_, counts)| counts.clone()).collect();
        drop(seconds);
        TrafficReport { second, loads, prefixes: PrefixCounts::busiest(&recent) }
    }

    /// Locks the seconds, and closes the open one if it is over.
    fn seconds_at(&self, now: Instant) -> MutexGuard<'_, Seconds> {
        let number = now.saturating_duration_since(self.origin).as_secs();
        let mut seconds = lock(&self.seconds);
        if number <= seconds.open.number {
            return seconds;
        }
        let closed = std::mem::take(&mut seconds.open);
        seconds.open.number = number;
        let counts = self.counts.each_ref().map(|count| count.swap(0, Ordering::Relaxed));
        for (previous, count) in self.previous.iter().zip(counts) {
            previous.store(if closed.number + 1 == number { count } else { 0 }, Ordering::Relaxed);
        }
        let load = closed.load(counts);
        if load != Load::default() {
            seconds.loads.push_back((closed.number, load));
            seconds.prefixes.push_back((closed.number, closed.prefixes));
        }
        let is_older = |second: u64, kept: u32| second + u64::from(kept) < number;
        while seconds.loads.pop_front_if(|it| is_older(it.0, SECONDS_KEPT)).is_some() {}
        while seconds.prefixes.pop_front_if(|it| is_older(it.0, PREFIX_SECONDS)).is_some() {}
        seconds
    }
}

impl Request<'_> {
    pub(crate) fn end(self, has_failed: bool) {
        if self.sample.is_none() && !has_failed {
            return;
        }
        let now = Instant::now();
        let mut seconds = self.traffic.seconds_at(now);
        seconds.open.errors = seconds.open.errors.saturating_add(has_failed.into());
        if let Some((start, weight)) = self.sample {
            seconds.open.latencies[self.access as usize].record(now - start, weight);
        }
    }
}

impl OpenSecond {
    fn load(&self, [reads, writes]: [u32; 2]) -> Load {
        let ([read, write], mut load) = (&self.latencies, Load::default());
        (load.reads, load.writes, load.errors) = (reads, writes, self.errors);
        (load.read_p50_us, load.read_p99_us) = (read.percentile(50), read.percentile(99));
        (load.write_p50_us, load.write_p99_us) = (write.percentile(50), write.percentile(99));
        load.sync_p99_us = self.syncs.percentile(99);
        load
    }
}

/// Durations in buckets, by their middle in microseconds. Each power of two has 16 buckets, so there are at most 464.
#[derive(Debug, Default)]
struct Histogram(BTreeMap<u32, u64>);

impl Histogram {
    fn record(&mut self, took: Duration, weight: u32) {
        let us = u32::try_from(took.as_micros()).unwrap_or(u32::MAX).max(1);
        let width = 1 << us.ilog2().saturating_sub(4);
        *self.0.entry(us - us % width + width / 2).or_default() += u64::from(weight);
    }

    fn percentile(&self, percent: u64) -> Option<u32> {
        let (rank, mut seen) = ((self.0.values().sum::<u64>() * percent).div_ceil(100), 0);
        self.0.iter().find_map(|(us, count)| {
            seen += count;
            (seen >= rank).then_some(*us)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns counters whose first second does not end during a test.
    fn traffic() -> Traffic {
        Traffic { origin: Instant::now() + Duration::from_secs(3600), ..Traffic::default() }
    }

    fn report(traffic: &Traffic, second: u64, since: u64) -> TrafficReport {
        traffic.report_at(traffic.origin + Duration::from_secs(second), since)
    }

    #[test]
    fn requests_are_counted_exactly_and_prefixes_are_estimated_from_few_samples() {
        let (traffic, mut sampled) = (traffic(), 0);
        for number in 0..100_000 {
            let key: &[u8] = if number % 4 == 0 { b"app/a" } else { b"/registry/pods/default/a" };
            let request = traffic.begin(Access::Read, Some(key));
            sampled += usize::from(request.sample.is_some());
            request.end(number % 1000 == 0);
        }
        traffic.begin(Access::Write, None).end(false);
        let TrafficReport { loads, prefixes, .. } = report(&traffic, 1, 0);
        assert_eq!((loads[&0].reads, loads[&0].writes, loads[&0].errors), (100_000, 1, 100));
        assert!(loads[&0].write_p99_us.is_some() && loads[&0].sync_p99_us.is_none());
        assert!(sampled < 12_000, "{sampled}");
        assert!(prefixes.0[&b"app/"[..]][0].abs_diff(25_000) < 2500, "{prefixes:?}");
        assert!(prefixes.0[&b"/registry/pods/"[..]][0].abs_diff(75_000) < 5000, "{prefixes:?}");
    }

    #[test]
    fn old_seconds_are_forgotten() {
        let traffic = traffic();
        for second in 1..=2000 {
            traffic.begin(Access::Write, Some(b"a/b")).end(false);
            report(&traffic, second, second);
        }
        assert!(report(&traffic, 2000, 0).loads.into_keys().eq(1100..2000));
        assert!(report(&traffic, 2000, 1998).loads.into_keys().eq([1998, 1999]));
        assert_eq!(report(&traffic, 2000, 0).prefixes.0[&b"a/"[..]], [0, 5]);
        assert_eq!(report(&traffic, 3000, 0), TrafficReport { second: 3000, ..Default::default() });
    }

    #[test]
    fn percentiles_are_within_four_percent() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.percentile(50), None);
        (1..=1000).for_each(|ms| histogram.record(Duration::from_millis(ms), 1));
        for (percent, us) in [(50, 500_000), (99, 990_000)] {
            assert!(histogram.percentile(percent).unwrap().abs_diff(us) < us / 25);
        }
        histogram.record(Duration::MAX, 5000);
        assert!(histogram.percentile(50) > Some(4_000_000_000));
    }
}
