//! Results of the requests so far.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

/// Range (in nanoseconds) and precision (in digits) of the recorded latencies.
const LOWEST_NS: u64 = 1_000;
const HIGHEST_NS: u64 = 60_000_000_000;
const DIGITS: u8 = 3;

/// Latencies of successful requests, and numbers of failed requests.
#[derive(Debug)]
pub(crate) struct Recorder {
    pub(crate) reads: Histogram<u64>,
    pub(crate) writes: Histogram<u64>,
    /// Times from sending a failed request until its end. They do not include the time that the request waited for a
    /// client.
    pub(crate) failures: Histogram<u64>,
    /// Times for which the requests of an open loop have waited that were not sent until the end.
    pub(crate) unsent: Histogram<u64>,
    /// Times from when a heartbeat was due until a watcher received it.
    pub(crate) deliveries: Histogram<u64>,
    /// Number of reads whose key did not exist.
    pub(crate) not_found: u64,
    /// Number of events that all watchers have received.
    pub(crate) events: u64,
    /// Number of failed requests by error code.
    pub(crate) errors: BTreeMap<String, u64>,
    /// Longest time without a successful response.
    pub(crate) gap_max: Duration,
    /// Time of the last successful response, or the begin of the measurement.
    last_success: Instant,
    /// Detail of the last failed request.
    pub(crate) last_error: Option<String>,
    /// Detail of the last request that failed before the measurement.
    pub(crate) warmup_error: Option<String>,
}

impl Recorder {
    pub(crate) fn new(begin: Instant) -> Self {
        let latencies = Histogram::new_with_bounds(LOWEST_NS, HIGHEST_NS, DIGITS)
            .expect("the bounds and digits are valid");
        Self {
            reads: latencies.clone(),
            writes: latencies.clone(),
            unsent: latencies.clone(),
            deliveries: latencies.clone(),
            failures: latencies,
            not_found: 0,
            events: 0,
            errors: BTreeMap::new(),
            gap_max: Duration::ZERO,
            last_success: begin,
            last_error: None,
            warmup_error: None,
        }
    }

    pub(crate) fn succeeded(&mut self, is_read: bool, found: bool, sent: Instant, now: Instant) {
        self.end_gap(now);
        record(if is_read { &mut self.reads } else { &mut self.writes }, now - sent);
        self.not_found += u64::from(!found);
    }

    /// Ends the current time without a response. Also called at the end of the measurement.
    pub(crate) fn end_gap(&mut self, now: Instant) {
        self.gap_max = self.gap_max.max(now.saturating_duration_since(self.last_success));
        self.last_success = self.last_success.max(now);
    }

    pub(crate) fn failed(&mut self, code: String, detail: String, latency: Duration) {
        record(&mut self.failures, latency);
        *self.errors.entry(code).or_default() += 1;
        self.last_error = Some(detail);
    }

    /// Returns the number of successful requests.
    pub(crate) fn count(&self) -> u64 {
        self.reads.len() + self.writes.len()
    }
}

pub(super) fn record(latencies: &mut Histogram<u64>, latency: Duration) {
    latencies.saturating_record(u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX));
}
