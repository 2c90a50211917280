//! Metrics of a node, in the terms of Prometheus.

/// A metric with all of its series.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    /// Name of the metric. It ends with the unit, and the name of a counter with `_total`.
    pub name: &'static str,
    /// Description in one sentence.
    pub help: &'static str,
    /// Kind of the metric.
    pub kind: MetricKind,
    /// The time series of the metric, which differ in their labels.
    pub series: Vec<Series>,
}

/// The kinds of metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// A value that only increases while the process runs.
    Counter,
    /// A value that increases and decreases.
    Gauge,
    /// Counts observed values, such as durations, in buckets.
    Histogram,
}

/// One series of a metric. A label has few possible values, such as the members or the kinds of
/// operations. Keys and values of the store are never labels.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// Names and values of the labels.
    pub labels: Vec<(&'static str, String)>,
    /// Current value of the series.
    pub value: MetricValue,
}

/// The current value of one time series of a metric ([`Series`]).
#[derive(Clone, Debug, PartialEq)]
pub enum MetricValue {
    /// Value of a counter or a gauge.
    Number(f64),
    /// Value of a histogram.
    Histogram {
        /// Upper bound of each bucket, ascending, with the number of observations up to that bound. The
        /// last bucket has no bound and is not in this list.
        buckets: Vec<(f64, u64)>,
        /// Number of all observations.
        count: u64,
        /// Sum of all observations.
        sum: f64,
    },
}

impl Metric {
    /// Creates a gauge without labels.
    pub fn gauge(name: &'static str, help: &'static str, value: f64) -> Self {
        Self::single(name, help, MetricKind::Gauge, value)
    }

    /// Creates a counter without labels.
    pub fn counter(name: &'static str, help: &'static str, value: f64) -> Self {
        Self::single(name, help, MetricKind::Counter, value)
    }

    fn single(name: &'static str, help: &'static str, kind: MetricKind, value: f64) -> Self {
        let series = Series { labels: Vec::new(), value: MetricValue::Number(value) };
        Self { name, help, kind, series: vec![series] }
    }
}
