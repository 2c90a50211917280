//! The samples and findings of a run, and the rule that decides whether a figure is flat.

use serde::{Deserialize, Serialize};

use crate::cluster::NODES;
use crate::tables::{heading, number, row};

/// A third of the run with fewer samples has no meaningful median.
const SAMPLES_MIN: usize = 3;

/// The clients must complete this share of the due puts.
const PUT_SHARE_MIN: f64 = 0.99;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Record {
    /// Names the program and the machine.
    pub(super) setup: String,
    pub(super) seconds: f64,
    /// A quick run is too short to become flat, so growth does not fail it.
    pub(super) is_quick: bool,
    pub(super) keys: usize,
    pub(super) rate: f64,
    /// `None` with `--rate`.
    pub(super) sustained_rate: Option<f64>,
    /// The first sample at which every node had dropped a part of its history.
    pub(super) history_full_seconds: Option<f64>,
    /// Whether the final checks have run.
    pub(super) is_complete: bool,
    pub(super) findings: Vec<String>,
    pub(super) counts: Counts,
    pub(super) kills: Vec<Kill>,
    pub(super) samples: Vec<Sample>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) puts: u64,
    pub(super) gets: u64,
    pub(super) listings: u64,
    pub(super) events: u64,
    pub(super) renewals: u64,
    pub(super) expiries: u64,
    pub(super) compactions: u64,
    pub(super) failures: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Kill {
    pub(super) seconds: f64,
    pub(super) node: usize,
    pub(super) was_leader: bool,
}

/// A value is missing while a node is down, or if no request has ended.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Sample {
    pub(super) seconds: f64,
    pub(super) memory_mb: [Option<f64>; NODES],
    pub(super) disk_mb: [Option<f64>; NODES],
    pub(super) open_files: [Option<f64>; NODES],
    /// Of the puts and of the gets since the last sample.
    pub(super) p99_ms: [Option<f64>; 2],
}

#[derive(Debug)]
pub(super) struct Figure {
    pub(super) name: &'static str,
    pub(super) values: fn(&Sample) -> &[Option<f64>],
    growth_percent_max: f64,
}

pub(super) const FIGURES: [Figure; 4] = [
    Figure { name: "memory, MB", values: |it| &it.memory_mb, growth_percent_max: 10.0 },
    Figure { name: "disk, MB", values: |it| &it.disk_mb, growth_percent_max: 10.0 },
    Figure { name: "open files", values: |it| &it.open_files, growth_percent_max: 10.0 },
    Figure { name: "p99, ms", values: |it| &it.p99_ms, growth_percent_max: 25.0 },
];

impl Figure {
    pub(super) fn highest(&self, sample: &Sample) -> Option<f64> {
        (self.values)(sample).iter().flatten().copied().reduce(f64::max)
    }
}

/// The medians of a figure in the first and the last third of the time with a full history.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trend {
    pub(super) first: f64,
    pub(super) last: f64,
    is_flat: bool,
}

impl Trend {
    pub(super) fn verdict(self) -> String {
        let word = if self.is_flat { "flat" } else { "not flat" };
        format!("{word} ({:+.1}%)", (self.last / self.first - 1.0) * 100.0)
    }
}

impl Record {
    pub(super) fn trend(&self, figure: &Figure) -> Option<Trend> {
        let full = self.history_full_seconds?;
        let samples: Vec<_> = self.samples.iter().filter(|it| it.seconds >= full).collect();
        let median = |samples: &[&Sample]| {
            let mut values: Vec<f64> = samples.iter().filter_map(|it| figure.highest(it)).collect();
            values.sort_by(f64::total_cmp);
            (values.len() >= SAMPLES_MIN).then(|| values[values.len() / 2])
        };
        let third = samples.len() / 3;
        let (first, last) =
            (median(&samples[..third])?, median(&samples[samples.len() - third..])?);
        Some(Trend {
            first,
            last,
            is_flat: last <= first * (1.0 + figure.growth_percent_max / 100.0),
        })
    }

    pub(super) fn peak(&self, figure: &Figure) -> Option<f64> {
        self.samples.iter().filter_map(|it| figure.highest(it)).reduce(f64::max)
    }

    /// Returns all reasons for which the run has failed.
    pub(super) fn failures(&self) -> Vec<String> {
        let mut failures = self.findings.clone();
        if !self.is_complete {
            failures.push("the run has ended before its final checks".to_owned());
            return failures;
        }
        for figure @ Figure { name, growth_percent_max, .. } in &FIGURES {
            failures.push(match self.trend(figure) {
                Some(trend) if trend.is_flat || self.is_quick => continue,
                Some(trend) => {
                    format!("{name}: {}, the limit is {growth_percent_max}%", trend.verdict())
                }
                None => "too few samples have a full history: raise --duration".to_owned(),
            });
        }
        let (puts, due) = (self.counts.puts, self.rate * self.seconds);
        if (puts as f64) < due * PUT_SHARE_MIN {
            failures.push(format!("the nodes have served only {puts} of {due:.0} puts"));
        }
        let missing = self.work().into_iter().filter(|(count, _)| *count == 0);
        failures.extend(missing.map(|(_, name)| format!("the run had no {name}")));
        failures.dedup();
        failures
    }

    fn work(&self) -> [(u64, &str); 9] {
        let kills = |leads| self.kills.iter().filter(|it| it.was_leader == leads).count() as u64;
        [
            (self.counts.puts, "puts"),
            (self.counts.gets, "gets"),
            (self.counts.listings, "listings"),
            (self.counts.events, "events"),
            (self.counts.renewals, "renewals"),
            (self.counts.expiries, "expired leases"),
            (self.counts.compactions, "calls of `Compact`"),
            (kills(true), "killed leaders"),
            (kills(false), "killed followers"),
        ]
    }

    /// Returns the results as Markdown.
    pub(super) fn summarize(&self) -> String {
        let mut text =
            heading("figure", &["first third", "last third", "highest sample", "verdict"]);
        for figure in &FIGURES {
            let trend = self.trend(figure);
            let [first, last, peak] =
                [trend.map(|it| it.first), trend.map(|it| it.last), self.peak(figure)].map(number);
            text +=
                &row(figure.name, &[first, last, peak, trend.map_or(number(None), Trend::verdict)]);
        }
        let count = |count: u64| number(Some(count as f64));
        let origin = self.sustained_rate.map_or("set with `--rate`".to_owned(), |rate| {
            format!("half of the sustained {}", number(Some(rate)))
        });
        text += &format!(
            "\n{}\nThe rate was {} puts per second, {origin}, and {} attempts failed.\nThe run had {}.\n",
            self.setup,
            number(Some(self.rate)),
            count(self.counts.failures),
            self.work().map(|(it, name)| format!("{} {name}", count(it))).join(", "),
        );
        if self.is_complete && self.findings.is_empty() {
            text += "No acknowledged write was lost, no watcher missed an event, and the nodes ended with equal keys.\n";
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(memory_mb: fn(f64) -> f64) -> Record {
        let samples = (0..100).map(f64::from).map(|seconds| Sample {
            seconds,
            memory_mb: [Some(50.0), None, Some(memory_mb(seconds))],
            ..Sample::default()
        });
        Record {
            samples: samples.collect(),
            history_full_seconds: Some(40.0),
            is_complete: true,
            ..Record::default()
        }
    }

    #[test]
    fn growth_before_the_full_history_and_a_spike_are_flat() {
        let record = record(|seconds| if seconds == 95.0 { 9e3 } else { seconds.min(40.0) * 10.0 });
        assert_eq!(record.trend(&FIGURES[0]).unwrap().verdict(), "flat (+0.0%)");
    }

    #[test]
    fn a_leak_on_one_node_fails_the_run() {
        let failures = record(|seconds| 150.0 + seconds).failures();
        assert_eq!(failures[0], "memory, MB: not flat (+20.0%), the limit is 10%");
    }

    #[test]
    fn a_run_fails_without_a_full_history_or_its_final_checks() {
        let short = Record { history_full_seconds: None, ..record(|_| 1.0) };
        assert!(short.failures()[0].contains("raise --duration"));
        let aborted = Record { is_complete: false, ..record(|_| 1.0) };
        assert!(aborted.failures()[0].contains("before its final checks"));
        assert!(!aborted.summarize().contains("No acknowledged write"));
    }
}
