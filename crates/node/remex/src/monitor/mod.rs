//! Describes this node and its cluster: status, health checks, metrics, `GET /v1/cluster/events` and `remex doctor`.
//!
//! The [`views`], the [`readiness`] and the [`metrics`] use only what this node knows. For the events and the doctor, each node
//! describes itself in a [`report`]: its role, its load, and what [`local`], [`refusals`] and [`security`] find wrong with it.
//! While a caller has an [`observer`], the [`collector`] of its node [`fetch`]es the reports of all members each second. It
//! combines them into the state of the [`members`], the [`samples`] and the [`findings`], and publishes these for all
//! observers.
//!
//! Invariants:
//! - No report waits for a quorum, for a disk, or for the lock of the state.
//! - Without an observer in the cluster, nothing here runs in the background.
//! - A member that sends no report, for example because it runs an earlier release, is missing only in the results.

mod backups;
mod checks;
pub(crate) mod collector;
mod etcd_metrics;
mod fetch;
mod findings;
mod local;
mod members;
pub(crate) mod metrics;
mod mirror;
mod observation;
pub(crate) mod observer;
mod preferred_leaders;
pub(crate) mod readiness;
pub(crate) mod refusals;
pub(crate) mod report;
pub(crate) mod resources;
mod samples;
pub(crate) mod security;
mod swap;
mod timeouts;
pub(crate) mod views;

use std::sync::{Arc, Mutex};

use remex_state::ShortHistory;

use self::observation::Observations;
use self::refusals::lasting::ReachedLimits;
use crate::backup::service::BackupService;
use crate::disk::comparison::Comparison;
use crate::disk::probe::DiskProbe;
use crate::requests::context::NodeContext;

/// The observed parts of a node, and the results that last from one report to the next.
#[derive(Debug)]
pub(crate) struct Monitor {
    node: Arc<NodeContext>,
    backups: Arc<BackupService>,
    observations: Observations,
    disk_probe: DiskProbe,
    /// The last result of [`remex_state::State::short_histories`].
    short_histories: Mutex<Vec<ShortHistory>>,
    reached_limits: ReachedLimits,
    /// From the swap, if the node has taken the place of a member of etcd.
    comparison: Option<Comparison>,
}

impl Monitor {
    pub(crate) fn new(node: Arc<NodeContext>, backups: Arc<BackupService>) -> Self {
        Self {
            comparison: Comparison::read(node.directory.path()),
            node,
            backups,
            observations: Observations::default(),
            disk_probe: DiskProbe::default(),
            short_histories: Mutex::default(),
            reached_limits: ReachedLimits::default(),
        }
    }
}
