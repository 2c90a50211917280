//! The quota of a node, and the defragmentation that frees its space.

use std::sync::Arc;
use std::time::Duration;

use remex_model::{Admin, Alarm, AlarmKind, Caller, Error, MaintenanceWrite};
use remex_ops::Call;

use crate::context::Context;
use crate::status::Status;

/// A defragmentation copies all data of the node.
const DEFRAGMENT_MAX: Duration = Duration::from_secs(3600);

pub(super) async fn defragment(admin: &dyn Admin, call: &Call) -> Result<(), Error> {
    admin.defragment(&call.context_until(call.deadline_in(DEFRAGMENT_MAX))).await
}

/// Decides about a put on a node that stores more than its quota.
///
/// etcd reuses the space of compacted revisions, so its users need not defragment to stay below the quota. If this node
/// still has such revisions, it frees them, and accepts puts meanwhile. Otherwise it raises `NOSPACE`.
pub(crate) async fn exceed_quota(context: &Context) -> Result<(), Status> {
    let Ok(freeing) = Arc::clone(&context.api.freeing_space).try_lock_owned() else {
        return Ok(());
    };
    let (admin, call) = (context.admin(), context.call.restarted().with_caller(Caller::Node));
    if admin.status().oldest_revision < context.compaction_mark() {
        let api = Arc::clone(&context.api);
        tokio::spawn(async move {
            let _freeing = freeing;
            if let Err(error) = defragment(api.admin(), &call).await {
                tracing::warn!(
                    reason = error.detail,
                    "quota exceeded, and cannot free compacted revisions"
                );
            }
        });
        return Ok(());
    }
    drop(freeing);
    let alarm = Alarm { kind: AlarmKind::NoSpace, member: admin.id() };
    // The put is refused even if the cluster cannot store the alarm.
    if call.maintain(MaintenanceWrite::Raise(alarm)).await.is_ok_and(|it| !it.results.is_empty()) {
        tracing::warn!(
            stored_bytes = admin.stored_bytes(),
            "quota exceeded, refusing puts of etcd clients; run: etcdctl compact REVISION, etcdctl defrag --cluster, \
             etcdctl alarm disarm"
        );
    }
    Err(Status::NO_SPACE)
}
