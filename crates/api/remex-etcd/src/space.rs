//! The quota of a node, and its alarm `NOSPACE`.
//!
//! Only the current keys can exceed the quota, because the node shortens its history as they grow.

use std::sync::Weak;
use std::time::Duration;

use remex_model::{Alarm, AlarmKind, Caller, Consistency, DiskUsage, MaintenanceWrite};

use crate::api::{Api, catch_up};

const LOG_TARGET: &str = "remex_etcd::services::maintenance::space";

/// etcd's default for `--quota-backend-bytes`.
pub const ETCD_QUOTA_BYTES: u64 = 2 << 30;

/// Interval at which a member compares its keys with its quota.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the quota that tools see. Without one, the disk is the limit. Tools divide by it, so it is never 0.
pub(crate) fn limit_bytes(api: &Api) -> u64 {
    let of_disk = || {
        // A starting node has not measured its disk yet, and must not look full.
        let disk = Some(api.admin().status().disk).filter(|disk| *disk != DiskUsage::default());
        api.admin().stored_bytes().saturating_add(disk.map_or(ETCD_QUOTA_BYTES, |it| it.free_bytes))
    };
    api.options.quota_bytes.unwrap_or_else(of_disk).max(1)
}

/// Returns whether the keys fit into the quota with this many more bytes.
pub(crate) fn fits(api: &Api, bytes: usize) -> bool {
    let live = || api.admin().live_bytes().unwrap_or(0);
    api.options.quota_bytes.is_none_or(|quota| live() + bytes as u64 <= quota)
}

/// Raises `NOSPACE` for this member. Returns whether the cluster has stored the alarm.
pub(crate) async fn raise_alarm(api: &Api) -> bool {
    let alarm = Alarm { kind: AlarmKind::NoSpace, member: api.admin().id() };
    let written = api.server.call(Caller::Node).maintain(MaintenanceWrite::Raise(alarm)).await;
    if written.as_ref().is_ok_and(|it| !it.results.is_empty()) {
        tracing::warn!(
            target: LOG_TARGET,
            live_bytes = api.admin().live_bytes(),
            quota_bytes = api.options.quota_bytes,
            "quota exceeded, refusing puts of etcd clients; delete keys or raise --quota-backend-bytes, \
             then run: etcdctl alarm disarm"
        );
    }
    written.is_ok()
}

/// Raises the alarm when puts through other members exceed the quota of this one. As in etcd, a cleared alarm returns only
/// when the keys grow again.
pub(crate) async fn watch_quota(api: Weak<Api>) {
    let mut checked_bytes = None;
    while let Some(api) = api.upgrade() {
        let bytes = api.admin().live_bytes();
        let is_due = || {
            checked_bytes.is_some_and(|checked| api.admin().live_bytes() > Some(checked))
                && !fits(&api, 0)
                && !api.admin().maintenance().has_alarm(AlarmKind::NoSpace)
        };
        let mut is_checked = true;
        if is_due() {
            // A lagging member may still count keys that were deleted long ago.
            let caught_up =
                catch_up(&api.server.call(Caller::Node), Consistency::Linearizable).await;
            is_checked = caught_up.is_ok() && (!is_due() || raise_alarm(&api).await);
        }
        if is_checked {
            checked_bytes = bytes;
        }
        drop(api);
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
