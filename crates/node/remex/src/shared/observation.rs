//! What a node has collected about its cluster, for all open streams and diagnoses.

use std::sync::Arc;
use std::time::Instant;

use remex_model::monitor::{CheckResult, Finding, LiveCluster, Sample};
use tokio::sync::{Notify, watch};

/// The newest observation. It is `None` while no caller wants one.
#[derive(Debug, Default)]
pub(crate) struct Observations {
    pub(crate) newest: watch::Sender<Option<Observation>>,
    /// Signals a new receiver of `newest`.
    pub(crate) wanted: Notify,
}

impl Observations {
    /// Lets the node collect reports until the receiver is dropped.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Option<Observation>> {
        let receiver = self.newest.subscribe();
        self.wanted.notify_one();
        receiver
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Observation {
    pub(crate) cluster: Arc<LiveCluster>,
    /// `None` until the first reports have arrived.
    pub(crate) round: Option<Arc<Round>>,
}

/// The result of asking all members for their reports, once per second.
#[derive(Debug)]
pub(crate) struct Round {
    /// When the round began, or when its oldest report arrived, whichever is earlier.
    pub(crate) observed_at: Instant,
    /// The seconds before `sample`, oldest first.
    pub(crate) past: Vec<Sample>,
    /// The last second, with the prefixes for all callers.
    pub(crate) sample: Sample,
    pub(crate) examination: Examination,
}

/// The findings for all callers. The same problem can occur twice, and then its better description is first.
#[derive(Debug, Default)]
pub(crate) struct Examination {
    /// The findings of the members about themselves.
    pub(crate) reported: Vec<Finding>,
    /// The findings that follow from what every user may read.
    pub(crate) public: Vec<Finding>,
    /// The checks, without regard to findings.
    pub(crate) checks: Vec<CheckResult>,
    /// Whether later rounds cannot complete the checks.
    pub(crate) is_complete: bool,
}
