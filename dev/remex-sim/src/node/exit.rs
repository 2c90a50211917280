//! Ends the process of a simulated node, and keeps the data that survives.

use remex_replica::{Damage, Damaged, Ending, Step};

use super::Node;
use super::process::reply;
use crate::client::{ClientRequest, ClientResponse};
use crate::environment::Environment;

/// A number of disk operations that no simulated process reaches.
const NEVER: u64 = u64::MAX / 2;

/// Reason why a process or its replica ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ExitReason {
    /// The machine lost power. Data that was not synced is lost, incomplete or complete.
    PowerCut,
    /// The process was killed. The operating system still writes all data to the disk.
    Killed,
    /// The process exited after a failed sync. The data of this sync may be lost, even if the page
    /// cache still contains it.
    DiskFailed,
    /// The process could not start because the disk was too full for its log.
    DiskFull,
    /// The replica has ended by itself, or could not start.
    Ended(Ending),
}

impl ExitReason {
    pub(super) fn damaged(part: Damaged) -> Self {
        Self::Ended(Ending::Damaged(Damage { part, detail: String::new() }))
    }

    /// Whether the process has exited, and the machine refuses connections.
    pub(crate) fn is_process_exit(&self) -> bool {
        match self {
            Self::Killed | Self::DiskFailed | Self::DiskFull => true,
            Self::PowerCut => false,
            Self::Ended(ending) => *ending == Ending::Stopped,
        }
    }

    /// Returns what the simulated node does next. If its process has exited, an operator starts the
    /// process again.
    pub(crate) fn next_step(self) -> Step {
        match self {
            Self::Ended(ending) if ending != Ending::Stopped => ending.into(),
            _ => Step::Stop.next(),
        }
    }
}

impl Node {
    /// Ends the process of the simulated node immediately.
    pub(crate) fn crash(&mut self, reason: &ExitReason, env: &mut Environment) {
        let Some(mut running) = self.running.take() else { return };
        running.finish_log_write(reason, env);
        env.coverage.lost_flushes += u64::from(running.process.flushes.is_running);
        let under_way = !env.checks.logs[running.process.id].pending.is_empty();
        env.coverage.crashes_in_writing += u64::from(under_way);
        for pending in running.process.pending.values() {
            let response = match pending.request {
                ClientRequest::Write(_) => ClientResponse::Unknown,
                ClientRequest::Read(_) => ClientResponse::NotApplied,
            };
            reply(pending.request_id, response, env);
        }
        self.durable_before = running.state().durable();
        self.applied_before = self.applied_before.max(running.applied());
        drop(running);
        self.keep_durable_data(reason);
    }

    /// Counts the reason why a process has ended or could not start.
    pub(crate) fn count(&self, reason: &ExitReason, env: &mut Environment) {
        let ends = match reason {
            ExitReason::PowerCut => &mut env.coverage.power_cuts,
            ExitReason::Killed => &mut env.coverage.kills,
            ExitReason::DiskFull => &mut env.coverage.full_disks,
            ExitReason::DiskFailed | ExitReason::Ended(Ending::Failed(_)) => {
                &mut env.coverage.disk_failures
            }
            ExitReason::Ended(Ending::Stopped) => &mut env.coverage.stops,
            ExitReason::Ended(Ending::Install) => &mut env.coverage.installs_started,
            ExitReason::Ended(Ending::Removed(_)) => &mut env.coverage.removed_nodes_ended,
            ExitReason::Ended(Ending::Damaged(damage)) => match damage.part {
                Damaged::RolledBack => &mut env.coverage.old_disks_found,
                Damaged::Log => &mut env.coverage.corrupted_logs_found,
                Damaged::Engine => &mut env.coverage.corrupted_engines_found,
            },
        };
        *ends += 1;
        let machine = self.machine;
        env.trace.record([6, machine as u64]);
        env.trace.record_bytes(format!("{reason:?}").as_bytes());
        env.print(|| format!("n{machine} ENDS: {reason:?}"));
    }

    /// Keeps only the data on the simulated disk that survives this kind of exit, for example a
    /// power failure.
    pub(super) fn keep_durable_data(&mut self, reason: &ExitReason) {
        self.storage.survive(reason, &mut self.rng);
        self.fetch_interrupted = true;
        if *reason == ExitReason::PowerCut && self.rng.chance(5_000) {
            // The node does not sync the file with the last known log positions of other members.
            // So a power failure may restore the previous file.
            self.saved_marks.swap(0, 1);
        }
    }

    /// Plans a power failure during the disk operation with this number, counted from now.
    pub(crate) fn plan_power_cut(&mut self, nth: u64) {
        self.storage.log.cut_power_at(nth);
    }

    /// Plans the failure of the sync with this number, counted from now.
    pub(crate) fn plan_disk_failure(&mut self, nth: u64) {
        if let Some(running) = &mut self.running {
            running.disk_fails = true;
            self.storage.log.fail_sync_at(nth);
        }
    }

    /// Makes the disk full, or frees its space.
    pub(crate) fn set_disk_full(&mut self, full: bool) {
        self.storage.set_full(full);
        if let Some(running) = &mut self.running {
            running.process.disk_full |= full;
        }
    }

    /// Ends all faults of the disk and the clock, and cancels planned ones.
    pub(crate) fn end_faults(&mut self, now_us: u64) {
        self.set_disk_full(false);
        self.storage.log.cut_power_at(NEVER);
        self.storage.log.fail_sync_at(NEVER);
        if let Some(running) = &mut self.running {
            running.slow_until_us = 0;
            running.clock.set_rate(now_us, 100);
        }
    }
}
