//! Finds the causes of refusals that last even while no client sends a request.

use std::collections::BTreeMap;
use std::sync::Mutex;

use remex_engine::LsmEngine;
use remex_model::quota::{QuotaUsage, Resource};
use remex_model::{AlarmKind, LEASES_MAX, RefusalCause, SESSIONS_MAX};
use remex_state::State;

use crate::monitor::Monitor;
use crate::peers::no_leader::has_no_leader_for_long;
use crate::requests::context::NodeContext;
use crate::requests::tables::is_forget_table_full;
use crate::unpoisoned::lock;

/// Maximum number of quotas that a finding names.
const NAMED_QUOTAS_MAX: usize = 3;

/// Active causes, each with sentences about it if its definition does not say everything.
type Causes = BTreeMap<RefusalCause, String>;

/// The limits that the state had reached when it was last read. Reports use them while the driver changes the state.
#[derive(Debug, Default)]
pub(crate) struct ReachedLimits(Mutex<Causes>);

impl ReachedLimits {
    pub(super) fn update(&self, state: &State<LsmEngine>) {
        let tables = [
            (RefusalCause::Leases, (state.lease_count() >= LEASES_MAX).then_some("leases")),
            (RefusalCause::Sessions, (state.session_count() >= SESSIONS_MAX).then_some("sessions")),
            (RefusalCause::ForgetTable, is_forget_table_full(state).then_some("erased keys")),
            (RefusalCause::AuthTable, state.rules().full_table()),
            (RefusalCause::QuotaTable, state.settings().quotas.full_table()),
        ];
        let describe = |(cause, table): (RefusalCause, Option<&str>)| {
            Some((cause, format!("The table of {} is full.", table?)))
        };
        let mut causes: Causes = tables.into_iter().filter_map(describe).collect();
        let quotas: Vec<String> =
            state.quotas().iter().filter_map(describe_used_up).take(NAMED_QUOTAS_MAX).collect();
        if !quotas.is_empty() {
            causes.insert(RefusalCause::QuotaExceeded, quotas.join(" "));
        }
        *lock(&self.0) = causes;
    }
}

/// A limit of 0 forbids a resource on purpose, so it counts only when it refuses a request.
fn describe_used_up(QuotaUsage { quota, used, .. }: &QuotaUsage) -> Option<String> {
    Resource::ALL.into_iter().zip(*used).find_map(|(resource, used)| {
        let (used, limit) = used.zip(quota.limit(resource))?;
        let (name, unit) = (quota.name, resource.name());
        (limit > 0 && used >= limit)
            .then(|| format!("The quota `{name}` is used up, with {used} of {limit} {unit}."))
    })
}

/// Returns whether a cause can no longer refuse a request, so that advice about a recent refusal would be wrong.
pub(super) fn has_ended(node: &NodeContext, cause: RefusalCause) -> bool {
    match cause {
        RefusalCause::Learner => !node.is_learner(),
        RefusalCause::ClusterVersion => node.membership.leader.supports_all_versions(),
        _ => false,
    }
}

pub(super) fn causes(monitor: &Monitor) -> Causes {
    let node = &*monitor.node;
    let replica = node.requests.ready_replica();
    if let Some(replica) = &replica
        && let Ok(state) = replica.state.try_read()
    {
        monitor.reached_limits.update(&state);
    }
    let is_ready =
        replica.is_some_and(|it| node.membership.restored.check(&it.cluster.membership()).is_ok());
    let maintenance = node.requests.maintenance.load().with_own_mark();
    let states = [
        (RefusalCause::NoLeader, has_no_leader_for_long(&node.status)),
        (RefusalCause::NotReady, !is_ready),
        (RefusalCause::DiskFull, node.status.refuses_puts()),
        (RefusalCause::AlarmNoSpace, maintenance.has_alarm(AlarmKind::NoSpace)),
        (RefusalCause::AlarmCorrupt, maintenance.has_alarm(AlarmKind::Corrupt)),
    ];
    let active = states.into_iter().filter(|(_, is_active)| *is_active);
    let mut causes = lock(&monitor.reached_limits.0).clone();
    causes.extend(active.map(|(cause, _)| (cause, String::new())));
    causes
}
