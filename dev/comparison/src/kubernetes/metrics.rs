//! What the API server has measured of its requests to the store.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};

const BUCKETS: &str = "etcd_request_duration_seconds_bucket";

/// A response of `/metrics`.
#[derive(Debug)]
pub(super) struct Metrics(pub(super) String);

impl Metrics {
    /// Returns the number of objects that lists have read from the store, and not from the cache of the API server.
    pub(super) fn count_fetched(&self, resource: &str) -> f64 {
        self.sum("apiserver_storage_list_fetched_objects_total", resource)
    }

    /// Returns the mean time of the requests since the earlier reading.
    pub(super) fn mean_ms(&self, earlier: &Self) -> f64 {
        let seconds = self.increase(earlier, "etcd_request_duration_seconds_sum", "");
        let requests = self.increase(earlier, "etcd_request_duration_seconds_count", "");
        seconds / requests * 1e3
    }

    /// Returns the p99 of the requests since the earlier reading. Like Prometheus, it interpolates within a bucket.
    pub(super) fn p99_ms(&self, earlier: &Self) -> anyhow::Result<f64> {
        let count_up_to = |bound: &str| self.increase(earlier, BUCKETS, &format!("le=\"{bound}\""));
        let rank = 0.99 * count_up_to("+Inf");
        ensure!(rank > 0.0, "the API server has counted no request in {BUCKETS}");
        let mut lower_seconds = 0.0;
        let mut lower_count = 0.0;
        for (seconds, bound) in self.list_bounds()? {
            let count = count_up_to(bound);
            if count >= rank && seconds.is_finite() {
                let share = (rank - lower_count) / (count - lower_count);
                return Ok((lower_seconds + share * (seconds - lower_seconds)) * 1e3);
            }
            lower_seconds = seconds;
            lower_count = count;
        }
        bail!("the p99 of the requests to the store is above {lower_seconds} s")
    }

    /// Returns the upper bounds of the buckets in ascending order, as a number and as the text of the label.
    fn list_bounds(&self) -> anyhow::Result<Vec<(f64, &str)>> {
        let mut texts = BTreeSet::new();
        for (labels, _) in self.list_series(BUCKETS) {
            if let Some((_, bound)) = labels.rsplit_once("le=") {
                texts.insert(bound.trim_matches('"'));
            }
        }
        let mut bounds = Vec::new();
        for text in texts {
            bounds.push((text.parse::<f64>()?, text));
        }
        bounds.sort_by(|left, right| left.0.total_cmp(&right.0));
        Ok(bounds)
    }

    fn increase(&self, earlier: &Self, name: &str, label: &str) -> f64 {
        self.sum(name, label) - earlier.sum(name, label)
    }

    /// Adds the series whose labels contain this text.
    fn sum(&self, name: &str, label: &str) -> f64 {
        let series = self.list_series(name).filter(|(labels, _)| labels.contains(label));
        series.map(|(_, value)| value).sum()
    }

    fn list_series(&self, name: &str) -> impl Iterator<Item = (&str, f64)> {
        self.0.lines().filter_map(move |line| {
            let rest = line.strip_prefix(name)?.strip_prefix('{')?;
            let (labels, value) = rest.rsplit_once("} ")?;
            Some((labels, value.parse().ok()?))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn histogram(operation: &str, counts: [u32; 3]) -> String {
        let mut text = String::new();
        for (bound, count) in ["2", "10", "+Inf"].iter().zip(counts) {
            text += &format!("{BUCKETS}{{operation=\"{operation}\",le=\"{bound}\"}} {count}\n");
        }
        text
    }

    #[test]
    fn p99_covers_all_operations_since_the_earlier_reading() {
        let earlier = Metrics(histogram("list", [0, 0, 50]));
        let later = Metrics(histogram("list", [0, 2, 52]) + &histogram("create", [98, 98, 98]));
        assert_eq!(later.p99_ms(&earlier).unwrap(), 6000.0);
    }

    #[test]
    fn p99_is_unknown_without_requests_and_above_the_last_bound() {
        let slow = Metrics(histogram("list", [0, 0, 50]));
        slow.p99_ms(&slow).unwrap_err();
        slow.p99_ms(&Metrics(String::new())).unwrap_err();
    }
}
