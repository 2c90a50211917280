//! Runs many seeds on several threads.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;

use crate::coverage::Coverage;
use crate::planted_bug::PlantedBug;
use crate::simulation::{Report, run};
use crate::violation::Violation;

/// One of this many seeds runs twice, to check that both runs are identical.
const REPEATED_EVERY: u64 = 100;

/// A range of seeds to run. Each seed runs on one thread.
#[derive(Clone, Debug)]
pub struct Campaign {
    /// Seeds to run.
    pub seeds: Range<u64>,
    /// Number of seeds that run at the same time.
    pub threads: usize,
    /// A known bug that is added to every run.
    pub bug: Option<PlantedBug>,
    /// Whether the remaining seeds still run after a seed has failed.
    pub keep_going: bool,
}

/// Combined result of all runs.
#[derive(Debug, Default)]
pub struct Summary {
    /// Number of completed runs.
    pub seeds: u64,
    /// Number of simulated events in all runs.
    pub steps: u64,
    /// Virtual time of all runs, in microseconds.
    pub virtual_us: u64,
    /// Number of client operations whose history was checked.
    pub operations: u64,
    /// Number of runs whose history was too complex for the linearizability check.
    pub undecided: u64,
    /// Sum of the event counters of all runs.
    pub coverage: Coverage,
    /// Number of failed runs.
    pub failures: u64,
    /// The failed run with the smallest seed.
    pub failed: Option<Report>,
}

impl Campaign {
    /// Runs the seeds. Without [`Campaign::keep_going`], no larger seed starts after a failure, but
    /// smaller seeds that are already running complete. So the result contains the smallest seed
    /// that failed. Calls `ended` after each run, with its report and the sum of the earlier runs.
    pub fn run(&self, ended: impl Fn(&Report, &Summary) + Sync) -> Summary {
        let next = AtomicU64::new(self.seeds.start);
        let stop = AtomicU64::new(self.seeds.end);
        let summary = Mutex::new(Summary::default());
        thread::scope(|scope| {
            for _ in 0..self.threads.max(1) {
                scope.spawn(|| {
                    loop {
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        if seed >= stop.load(Ordering::Relaxed) {
                            break;
                        }
                        let report = self.run_one(seed);
                        if report.violation.is_some() && !self.keep_going {
                            stop.fetch_min(seed, Ordering::Relaxed);
                        }
                        let mut summary = summary.lock().unwrap_or_else(PoisonError::into_inner);
                        ended(&report, &summary);
                        summary.add(report);
                    }
                });
            }
        });
        summary.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a seed. Runs one of [`REPEATED_EVERY`] seeds twice and compares the results.
    fn run_one(&self, seed: u64) -> Report {
        let mut report = run(seed, self.bug, None);
        if seed.is_multiple_of(REPEATED_EVERY) && report.violation.is_none() {
            let again = run(seed, self.bug, None);
            if (again.trace_hash, again.coverage) != (report.trace_hash, report.coverage) {
                let (first, second) = (report.trace_hash, again.trace_hash);
                let detail = format!("two runs of the seed differ: {first:016x}, {second:016x}");
                let at_us = again.virtual_us;
                report.violation = Some(Violation { invariant: "determinism", detail, at_us });
            }
        }
        report
    }
}

impl Summary {
    fn add(&mut self, report: Report) {
        self.seeds += 1;
        self.failures += u64::from(report.violation.is_some());
        self.steps += report.steps;
        self.virtual_us += report.virtual_us;
        self.operations += report.operations as u64;
        self.undecided += u64::from(report.is_undecided);
        self.coverage += report.coverage;
        let first = self.failed.as_ref().is_none_or(|failed| report.seed < failed.seed);
        if report.violation.is_some() && first {
            self.failed = Some(report);
        }
    }
}
