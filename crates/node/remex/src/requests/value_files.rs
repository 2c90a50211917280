//! Raises the cluster version once clients write so much that value files are worth it.

use std::time::{Duration, Instant};

use remex_model::{ClusterVersion, Context};

use crate::requests::context::NodeContext;
use crate::unpoisoned::read;

/// The leader makes one attempt for each such amount of keys and values. A cluster with less can still return to an earlier
/// release.
const ATTEMPT_BYTES: u64 = 64 << 20;

const PAUSE: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns when the cluster has [`ClusterVersion::VALUE_FILES`].
pub(crate) async fn enable_value_files(node_context: &NodeContext) {
    let (requests, version) = (&node_context.requests, ClusterVersion::VALUE_FILES);
    let mut attempts = 0;
    while node_context.status.membership().version() < version {
        tokio::time::sleep(PAUSE).await;
        let Some(replica) = requests.ready_replica() else { continue };
        let due = read(&replica.state).written_bytes() / ATTEMPT_BYTES;
        let leads = replica.cluster.leader() == Some(replica.cluster.local_member.id);
        if std::mem::replace(&mut attempts, due) < due && leads {
            let context = Context::of_node(Instant::now() + TIMEOUT);
            if let Err(error) = requests.membership.leader.require_version(version, &context).await
            {
                tracing::debug!(%error, "cannot enable value files, still retrying");
            }
        }
    }
}
