//! Metrics of requests and connections.
//!
//! Every request updates the metrics, so updates must be cheap: each thread has its own set of atomic counters. Reading
//! the metrics adds up these sets. Labels have fixed values, and never contain a part of a request.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use remex_model::{Metric, MetricKind, MetricValue, Series};
use remex_ops::refused_connections::{Cause, Line, RefusedConnections};

use crate::log_target::CONNECTION;

/// Number of sets of counters. Additional threads share a set.
const SHARDS: usize = 8;
/// Maximum number of values of the label `route`. Requests with a further value are not counted.
const LABELS_MAX: usize = 128;
/// Values of the label `method`. The last one stands for all other methods.
const METHODS: [&str; 8] = ["GET", "HEAD", "PUT", "POST", "PATCH", "DELETE", "OPTIONS", "other"];
const STATUSES: [&str; 4] = ["2xx", "3xx", "4xx", "5xx"];
/// Upper bounds of the histogram buckets in microseconds. One more bucket has no bound.
const BOUNDS_US: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
];

/// A request that has arrived: its time, and its labels in the metrics.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    /// See [`Class::label`](crate::Class::label).
    label: &'static str,
    /// Position in [`METHODS`].
    method: usize,
    pub(crate) time: Instant,
}

impl Arrival {
    pub(crate) fn now(label: &'static str, method: &Method) -> Self {
        let method = METHODS.iter().position(|name| *name == method.as_str());
        let method = method.unwrap_or(METHODS.len() - 1);
        Self { label, method, time: Instant::now() }
    }
}

/// The counters of one server.
#[derive(Debug)]
pub(crate) struct Traffic {
    /// A new label takes the first free slot, so finding the counters of a known label needs no lock.
    routes: [OnceLock<Route>; LABELS_MAX],
    /// Number of open connections.
    pub(crate) connections: AtomicU64,
    refused: RefusedConnections,
}

/// The counters of the requests with one label.
#[derive(Debug)]
struct Route {
    label: &'static str,
    shards: Box<[Shard; SHARDS]>,
}

impl Route {
    fn sum(&self, counter: impl Fn(&Shard) -> &AtomicU64) -> u64 {
        self.shards.iter().map(|shard| counter(shard).load(Ordering::Relaxed)).sum()
    }
}

/// The counters of one or more threads. The alignment keeps them out of the cache lines of other threads.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Shard {
    requests: [[AtomicU64; STATUSES.len()]; METHODS.len()],
    durations: Durations,
}

#[derive(Debug, Default)]
struct Durations {
    /// Number of requests in each bucket. A request counts in one bucket only.
    buckets: [AtomicU64; BOUNDS_US.len() + 1],
    sum_ns: AtomicU64,
}

impl Traffic {
    /// Creates counters whose metrics begin with these labels.
    pub(crate) fn new(labels: &[&'static str]) -> Self {
        let traffic = Self {
            routes: [const { OnceLock::new() }; LABELS_MAX],
            connections: AtomicU64::new(0),
            refused: RefusedConnections::default(),
        };
        for label in labels {
            traffic.route(label);
        }
        traffic
    }

    /// Returns the counters of a label, and creates them at its first use.
    fn route(&self, label: &'static str) -> Option<&Route> {
        let create = || Route { label, shards: Box::default() };
        self.routes.iter().map(|slot| slot.get_or_init(create)).find(|route| route.label == label)
    }

    fn routes(&self) -> impl Iterator<Item = &Route> {
        self.routes.iter().map_while(OnceLock::get)
    }

    /// Counts a response that is sent now.
    pub(crate) fn count(&self, arrival: Arrival, status: StatusCode) {
        self.count_after(arrival, status, arrival.time.elapsed());
    }

    fn count_after(&self, arrival: Arrival, status: StatusCode, duration: Duration) {
        let Some(status) = status_position(status) else { return };
        let Some(route) = self.route(arrival.label) else { return };
        let shard = &route.shards[shard()];
        shard.requests[arrival.method][status].fetch_add(1, Ordering::Relaxed);
        let durations = &shard.durations;
        let ns = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let bucket = BOUNDS_US.iter().position(|bound_us| ns <= bound_us * 1_000);
        durations.buckets[bucket.unwrap_or(BOUNDS_US.len())].fetch_add(1, Ordering::Relaxed);
        durations.sum_ns.fetch_add(ns, Ordering::Relaxed);
    }

    /// Counts a refused connection, and logs it at a bounded rate.
    pub(crate) fn record_refused(&self, cause: Cause, address: Option<SocketAddr>, reason: &str) {
        let line = self.refused.record(cause, address, reason, Instant::now());
        let address = address.map_or_else(|| "local".to_owned(), |address| address.to_string());
        match line {
            Some(Line { reason, omitted, .. }) => {
                tracing::warn!(target: CONNECTION, %address, reason, omitted, "refused a client connection");
            }
            None => {
                tracing::debug!(target: CONNECTION, %address, reason, "refused a client connection")
            }
        }
    }

    /// Returns all metrics. Series without any request are omitted.
    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let connections = self.connections.load(Ordering::Relaxed);
        vec![
            Metric {
                name: "remex_http_requests_total",
                help: "HTTP responses, by method, subject of the request and class of the status.",
                kind: MetricKind::Counter,
                series: self.requests(),
            },
            Metric {
                name: "remex_http_request_seconds",
                help: "Time from the head of a request to the head of its response.",
                kind: MetricKind::Histogram,
                series: self.durations(),
            },
            Metric::gauge("remex_http_connections", "Open client connections.", float(connections)),
            self.refused.metric(
                "remex_http_refused_connections_total",
                "Refused client connections, by cause.",
            ),
        ]
    }

    fn requests(&self) -> Vec<Series> {
        let mut series = Vec::new();
        for route in self.routes() {
            for (method, method_name) in METHODS.into_iter().enumerate() {
                for (status, status_name) in STATUSES.into_iter().enumerate() {
                    let count = route.sum(|shard| &shard.requests[method][status]);
                    if count == 0 {
                        continue;
                    }
                    let labels = vec![
                        ("method", method_name.to_owned()),
                        ("route", route.label.to_owned()),
                        ("status", status_name.to_owned()),
                    ];
                    series.push(Series { labels, value: MetricValue::Number(float(count)) });
                }
            }
        }
        series
    }

    fn durations(&self) -> Vec<Series> {
        let mut series = Vec::new();
        for route in self.routes() {
            let in_bucket = |bucket: usize| route.sum(|shard| &shard.durations.buckets[bucket]);
            let mut count = 0;
            let mut buckets = Vec::with_capacity(BOUNDS_US.len());
            for (bucket, bound_us) in BOUNDS_US.into_iter().enumerate() {
                count += in_bucket(bucket);
                buckets.push((float(bound_us) / 1e6, count));
            }
            count += in_bucket(BOUNDS_US.len());
            if count == 0 {
                continue;
            }
            let sum = float(route.sum(|shard| &shard.durations.sum_ns)) / 1e9;
            let value = MetricValue::Histogram { buckets, count, sum };
            series.push(Series { labels: vec![("route", route.label.to_owned())], value });
        }
        series
    }
}

/// Increments a counter, and decrements it when it is dropped.
#[derive(Debug)]
pub(crate) struct Counted<'a>(&'a AtomicU64);

impl<'a> Counted<'a> {
    pub(crate) fn new(counter: &'a AtomicU64) -> Self {
        counter.fetch_add(1, Ordering::SeqCst);
        Self(counter)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Returns the position of this thread's set of counters.
fn shard() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    thread_local! {
        static SHARD: usize = NEXT.fetch_add(1, Ordering::Relaxed) % SHARDS;
    }
    SHARD.with(|shard| *shard)
}

/// Returns the position in [`STATUSES`]. `None` for status 1xx, which is never the final response.
fn status_position(status: StatusCode) -> Option<usize> {
    usize::from(status.as_u16() / 100).checked_sub(2).filter(|class| *class < STATUSES.len())
}

#[expect(clippy::cast_precision_loss, reason = "counts stay far below 2^53")]
fn float(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_add_up_counts_of_all_threads() {
        let traffic = Traffic::new(&[]);
        let put = Arrival::now("item", &Method::PUT);
        std::thread::scope(|scope| {
            for _ in 0..2 * SHARDS {
                scope.spawn(|| {
                    let duration = Duration::from_micros(300);
                    traffic.count_after(put, StatusCode::CREATED, duration);
                });
            }
        });
        let duration = Duration::from_secs(60);
        let trace = Arrival::now("other", &Method::TRACE);
        traffic.count_after(trace, StatusCode::NOT_FOUND, duration);
        let metrics = traffic.metrics();
        let labels = |series: &Series| {
            series.labels.iter().map(|(_, value)| value.clone()).collect::<Vec<_>>().join(" ")
        };
        let numbers: Vec<_> =
            metrics[0].series.iter().map(|series| (labels(series), series.value.clone())).collect();
        let puts = (2 * SHARDS) as f64;
        assert_eq!(
            numbers,
            [
                ("PUT item 2xx".to_owned(), MetricValue::Number(puts)),
                ("other other 4xx".to_owned(), MetricValue::Number(1.0)),
            ]
        );
        let MetricValue::Histogram { buckets, count, sum } = &metrics[1].series[0].value else {
            panic!("{metrics:?}")
        };
        assert_eq!(*count, 2 * SHARDS as u64);
        assert_eq!((buckets[1], buckets[2]), ((0.000_25, 0), (0.000_5, *count)));
        assert!((sum - puts * 300e-6).abs() < 1e-9, "{sum}");
        let MetricValue::Histogram { buckets, count, .. } = &metrics[1].series[1].value else {
            panic!("{metrics:?}")
        };
        assert_eq!((buckets[BOUNDS_US.len() - 1], *count), ((10.0, 0), 1));
    }

    #[test]
    fn metrics_list_configured_labels_first() {
        let traffic = Traffic::new(&["first", "unused"]);
        for label in ["second", "third", "first", "second"] {
            traffic.count(Arrival::now(label, &Method::GET), StatusCode::OK);
        }
        let labels: Vec<_> =
            traffic.durations().into_iter().map(|it| it.labels[0].1.clone()).collect();
        assert_eq!(labels, ["first", "second", "third"]);
    }

    #[test]
    fn connection_counts_as_open_until_drop() {
        let traffic = Traffic::new(&[]);
        let open = |traffic: &Traffic| traffic.metrics()[2].series[0].value.clone();
        let (one, other) = (Counted::new(&traffic.connections), Counted::new(&traffic.connections));
        assert_eq!(open(&traffic), MetricValue::Number(2.0));
        drop((one, other));
        assert_eq!(open(&traffic), MetricValue::Number(0.0));
    }
}
