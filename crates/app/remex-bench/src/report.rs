//! The result of a benchmark.

use std::collections::BTreeMap;

use clap::ValueEnum;
use hdrhistogram::Histogram;
use serde::Serialize;

use super::heartbeat::Heartbeats;
use super::plan::{Operation, Plan, Protocol};
use super::recorder::Recorder;
use super::servers::ServerUsage;

/// The result of a benchmark. Its JSON form is the output of `remex bench -o json`.
#[derive(Debug, Serialize)]
pub struct Report {
    operation: String,
    protocol: &'static str,
    endpoints: Vec<String>,
    clients: usize,
    /// Requested rate; `null` for a closed loop.
    rate: Option<f64>,
    seconds: f64,
    keys: u64,
    value_bytes: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    list_keys: Option<u64>,
    consistency: &'static str,
    /// Successful requests during the measurement.
    pub ops: u64,
    ops_per_s: f64,
    /// Events that all watchers together have received per second. `None` without watchers.
    #[serde(skip_serializing_if = "Option::is_none")]
    events_per_s: Option<f64>,
    /// Number of reads whose key did not exist, or of listings that were too short.
    not_found: u64,
    /// Number of failed requests by error code.
    errors: BTreeMap<String, u64>,
    /// Times from sending a failed request until its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    errors_latency_ms: Option<Latency>,
    /// Requests of an open loop that were due but not sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    backlog: Option<u64>,
    /// Includes the times for which the requests of the backlog have waited.
    latency_ms: Latency,
    /// `None` for other operations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heartbeats: Option<HeartbeatPart>,
    /// Longest time without a successful response.
    gap_max_ms: f64,
    /// `None` if a node did not send its metrics.
    #[serde(skip_serializing_if = "Option::is_none")]
    servers: Option<ServerCost>,
    /// Whether a node runs a debug build, whose speed says nothing about a release.
    #[serde(skip)]
    pub has_debug_node: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    reads: Option<Part>,
    #[serde(skip_serializing_if = "Option::is_none")]
    writes: Option<Part>,
    /// Detail of the last failed request.
    #[serde(skip)]
    pub last_error: Option<String>,
    /// Detail of the last request that failed before the measurement. Its client may have moved to another node.
    #[serde(skip)]
    pub warmup_error: Option<String>,
}

/// The results that only heartbeats have.
#[derive(Debug, Serialize)]
pub struct HeartbeatPart {
    /// Transactions that found another revision, and were repeated.
    conflicts: u64,
    /// Acknowledged updates that a watcher did not receive in order and with the replaced record.
    pub missing_events: u64,
    /// Events that arrived or were due during the measurement, to all watchers together.
    deliveries: u64,
    /// Times from when an update was due until a watcher received it.
    delivery_ms: Latency,
}

/// What all tested nodes together use for one request, on average.
#[derive(Debug, Serialize)]
struct ServerCost {
    cpu_us_per_op: f64,
    thread_switches_per_op: f64,
}

/// The results of all reads or of all writes, for a benchmark with both.
#[derive(Debug, Serialize)]
struct Part {
    ops: u64,
    latency_ms: Latency,
}

/// Latencies in milliseconds.
#[derive(Debug, Serialize)]
struct Latency {
    p50: f64,
    p90: f64,
    p99: f64,
    p99_9: f64,
    max: f64,
    mean: f64,
}

impl Latency {
    fn of(histogram: &Histogram<u64>) -> Self {
        let at = |quantile| milliseconds(histogram.value_at_quantile(quantile));
        Self {
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p99_9: at(0.999),
            max: milliseconds(histogram.max()),
            mean: (histogram.mean() / 1e3).round() / 1e3,
        }
    }
}

/// Converts nanoseconds to milliseconds, rounded to microseconds.
#[expect(clippy::cast_precision_loss, reason = "latencies stay below 2^53 ns")]
fn milliseconds(ns: u64) -> f64 {
    (ns as f64 / 1e3).round() / 1e3
}

impl Report {
    pub(super) fn new(
        plan: &Plan,
        recorder: &Recorder,
        usage: Option<(ServerUsage, ServerUsage)>,
        has_debug_node: bool,
        heartbeats: Option<&Heartbeats>,
    ) -> Self {
        let operation = plan.operation.to_possible_value().expect("no operation is hidden");
        let seconds = plan.duration.as_secs_f64();
        let ops = recorder.count();
        let mut all = recorder.reads.clone();
        all += &recorder.writes;
        all += &recorder.unsent;
        let part = |histogram: &Histogram<u64>| {
            let mixed = plan.operation == Operation::Mixed;
            mixed.then(|| Part { ops: histogram.len(), latency_ms: Latency::of(histogram) })
        };
        #[expect(clippy::cast_precision_loss, reason = "a run has fewer than 2^53 requests")]
        let (ops_count, events) = (ops as f64, recorder.events as f64);
        let ops_per_s = (ops_count / seconds * 10.0).round() / 10.0;
        Self {
            operation: operation.get_name().to_owned(),
            protocol: if plan.protocol == Protocol::Grpc { "grpc" } else { "http" },
            endpoints: plan.endpoints.iter().map(ToString::to_string).collect(),
            clients: plan.clients,
            rate: plan.rate,
            seconds,
            keys: plan.keys,
            value_bytes: plan.value_bytes,
            list_keys: (plan.operation == Operation::List).then_some(plan.list_keys),
            consistency: if plan.stale { "stale" } else { "linearizable" },
            ops,
            ops_per_s,
            events_per_s: (plan.watchers > 0).then(|| (events / seconds).round()),
            not_found: recorder.not_found,
            errors: recorder.errors.clone(),
            errors_latency_ms: (!recorder.failures.is_empty())
                .then(|| Latency::of(&recorder.failures)),
            backlog: plan.rate.map(|_| recorder.unsent.len()),
            latency_ms: Latency::of(&all),
            heartbeats: heartbeats.map(|heartbeats| HeartbeatPart {
                conflicts: heartbeats.conflicts(),
                missing_events: heartbeats.missing(),
                deliveries: recorder.deliveries.len(),
                delivery_ms: Latency::of(&recorder.deliveries),
            }),
            gap_max_ms: (recorder.gap_max.as_secs_f64() * 1e4).round() / 10.0,
            has_debug_node,
            servers: usage.filter(|_| ops > 0).map(|(before, after)| {
                let per_op = |used: f64, digits: f64| (used / ops_count * digits).round() / digits;
                ServerCost {
                    cpu_us_per_op: per_op((after.cpu_seconds - before.cpu_seconds) * 1e6, 10.0),
                    thread_switches_per_op: per_op(
                        after.thread_switches - before.thread_switches,
                        1e3,
                    ),
                }
            }),
            reads: part(&recorder.reads),
            writes: part(&recorder.writes),
            last_error: recorder.last_error.clone(),
            warmup_error: recorder.warmup_error.clone(),
        }
    }

    /// Formats the result for people. `align` formats a heading and rows as columns.
    pub fn table(&self, align: fn(&[&str], Vec<Vec<String>>) -> String) -> String {
        let row = |name: &str, ops: u64, latency: &Latency| {
            #[expect(clippy::cast_precision_loss, reason = "a run has fewer than 2^53 requests")]
            let rate = ops as f64 / self.seconds;
            let Latency { p50, p90, p99, p99_9, max, .. } = latency;
            let mut row = vec![name.to_owned(), format!("{rate:.0}")];
            row.extend([p50, p90, p99, p99_9, max].map(|ms| format!("{ms:.3}")));
            row
        };
        let mut rows = vec![row(&self.operation, self.ops, &self.latency_ms)];
        for (name, part) in [("  reads", &self.reads), ("  writes", &self.writes)] {
            rows.extend(part.iter().map(|part| row(name, part.ops, &part.latency_ms)));
        }
        let watched = self.heartbeats.as_ref().filter(|_| self.events_per_s.is_some());
        rows.extend(watched.map(|it| row("delivery", it.deliveries, &it.delivery_ms)));
        let heading = ["", "OPS/S", "P50 MS", "P90 MS", "P99 MS", "P99.9 MS", "MAX MS"];
        let mut text = align(&heading, rows);
        if let Some(rate) = self.events_per_s {
            text.push_str(&format!("events per second, to all watchers together: {rate}\n"));
        }
        if let Some(HeartbeatPart { conflicts, missing_events, .. }) = &self.heartbeats {
            text.push_str(&format!("missing events: {missing_events}, conflicts: {conflicts}\n"));
        }
        text.push_str(&format!("longest time without a response: {} ms\n", self.gap_max_ms));
        if let Some(ServerCost { cpu_us_per_op, thread_switches_per_op }) = &self.servers {
            text.push_str(&format!(
                "cost of a request on all nodes: {cpu_us_per_op} µs of CPU time, \
                 {thread_switches_per_op} thread switches (only the nodes of --endpoint)\n"
            ));
        }
        let errors = self.errors.iter().map(|(code, count)| format!("{count} {code}"));
        let errors: Vec<String> = errors.collect();
        let errors = if errors.is_empty() { "none".to_owned() } else { errors.join(", ") };
        text.push_str(&format!("errors: {errors}\n"));
        if let Some(Latency { p50, p99, max, .. }) = &self.errors_latency_ms {
            text.push_str(&format!(
                "time until an error response: p50 {p50} ms, p99 {p99} ms, maximum {max} ms\n"
            ));
        }
        if self.not_found > 0 {
            let count = self.not_found;
            text.push_str(&format!("reads of missing keys: {count} (--fill writes all keys)\n"));
        }
        if let Some(backlog) = self.backlog.filter(|&backlog| backlog > 0) {
            text.push_str(&format!("the rate was too high: {backlog} requests were not sent\n"));
        }
        text
    }
}
