//! The health checks of a node.

use remex_model::{Error, HealthCheck};

use crate::peers::cluster::{Cause, Cluster};
use crate::peers::no_leader::no_leader;
use crate::requests::context::NodeContext;
use crate::shared::status::{Stage, StatusValues};

/// Largest lag of a node that is ready, in log entries.
const CAUGHT_UP_ENTRIES: u64 = 1000;

/// Describes what the node does while it has no replica with data.
pub(super) fn describe_stage(node: &NodeContext) -> &'static str {
    match node.status.stage() {
        Stage::Waiting => "waiting for other nodes or for an invitation",
        Stage::Running => "installing a snapshot of another member",
        Stage::Repairing => "repairing damaged data from the other members",
    }
}

pub(crate) fn checks(node: &NodeContext) -> Vec<HealthCheck> {
    let Some(replica) = node.requests.ready_replica() else {
        let join_problem = node.membership.joiner.problem.get();
        let mut checks = vec![check("cluster", false, describe_stage(node))];
        checks.extend(join_problem.map(|reason| check("join", false, &**reason)));
        checks.push(failure_check(node));
        return checks;
    };
    let (cluster, snapshot) = (&replica.cluster, replica.cluster.status.values());
    let draining = node.requests.is_draining();
    let leader = snapshot.leadership.leader;
    let behind = snapshot.commit.get().saturating_sub(snapshot.applied.get());
    let leader_state = match leader {
        Some(leader) => format!("{} is the leader", cluster.name(leader)),
        None => no_leader(cluster).detail,
    };
    let lag = format!("{behind} committed entries are not applied yet");
    let mut applied = check("applied", behind <= CAUGHT_UP_ENTRIES, lag);
    let mut disk = disk_check(cluster, &snapshot);
    if let Some(obstacle) = cluster.obstacle(cluster.local_member.id) {
        match obstacle.cause {
            Cause::DiskFull | Cause::NoSpace => {}
            Cause::DiskHangs => disk = check("disk", false, obstacle.detail),
            _ => applied = check("applied", false, obstacle.detail),
        }
    }
    vec![
        match node.membership.restored.check(&cluster.membership()) {
            Ok(()) => check("cluster", true, format!("cluster {}", cluster.id)),
            Err(Error { detail, hint, .. }) => {
                check("cluster", false, format!("{detail}; {}", hint.unwrap_or_default()))
            }
        },
        check("leader", leader.is_some(), leader_state),
        applied,
        disk,
        check("serving", !draining, if draining { "is shutting down" } else { "accepts requests" }),
        failure_check(node),
    ]
}

fn check(name: &'static str, ok: bool, detail: impl Into<String>) -> HealthCheck {
    HealthCheck { name, ok, detail: detail.into() }
}

/// Returns the health check of the disk. Clients should use another node if this node refuses puts that
/// the leader accepts. If the disk of the leader is full too, all nodes refuse puts. Then clients must
/// still reach a node to delete keys.
fn disk_check(cluster: &Cluster, snapshot: &StatusValues) -> HealthCheck {
    let peers = cluster.peers();
    let leader = snapshot.leadership.leader.and_then(|leader| peers.get(&leader));
    let leader_accepts_puts =
        leader.is_some_and(|peer| peer.vitals().is_some_and(|vitals| !vitals.disk.full));
    let is_ready = !(cluster.status.refuses_puts() && leader_accepts_puts);
    let detail = format!("{} bytes are free", snapshot.disk.free_bytes);
    check("disk", is_ready, detail)
}

pub(crate) fn failure_check(node_context: &NodeContext) -> HealthCheck {
    match node_context.status.failure() {
        None => check("process", true, "runs"),
        Some(fatal) => check("process", false, fatal.to_string()),
    }
}
