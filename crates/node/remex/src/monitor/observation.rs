//! What a node has collected about its cluster, for all open streams and diagnoses.

use std::sync::Arc;
use std::time::Instant;

use remex_model::monitor::{CheckResult, Finding, LiveCluster, Sample};
use tokio::sync::{Notify, watch};

/// The newest observation. It is `None` while no caller wants one.
#[derive(Debug, Default)]
pub(super) struct Observations {
    pub(super) newest: watch::Sender<Option<Observation>>,
    /// Signals a new receiver of `newest`.
    pub(super) wanted: Notify,
}

impl Observations {
    /// Lets the node collect reports until the receiver is dropped.
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Observation>> {
        let receiver = self.newest.subscribe();
        self.wanted.notify_one();
        receiver
    }
}

#[derive(Clone, Debug)]
pub(super) struct Observation {
    pub(super) cluster: Arc<LiveCluster>,
    /// `None` until the first reports have arrived.
    pub(super) round: Option<Arc<Round>>,
}

/// The result of asking all members for their reports, once per second.
#[derive(Debug)]
pub(super) struct Round {
    /// When the round began, or when its oldest report arrived, whichever is earlier.
    pub(super) observed_at: Instant,
    /// The seconds before `sample`, oldest first.
    pub(super) past: Vec<Sample>,
    /// The last second, with the prefixes for all callers.
    pub(super) sample: Sample,
    pub(super) examination: Examination,
}

/// The findings for all callers. The same problem can occur twice, and then its better description is first.
#[derive(Debug, Default)]
pub(super) struct Examination {
    /// The findings of the members about themselves.
    pub(super) reported: Vec<Finding>,
    /// The findings that follow from what every user may read.
    pub(super) public: Vec<Finding>,
    /// The checks, without regard to findings.
    pub(super) checks: Vec<CheckResult>,
    /// Whether later rounds cannot complete the checks.
    pub(super) is_complete: bool,
}
