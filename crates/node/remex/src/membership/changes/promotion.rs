//! Promotes a learner at once or not at all, for clients that repeat their request until it succeeds.
//!
//! A promotion that happened after its request had timed out would make every later attempt fail. So the leader proposes it
//! only if the learner is ready while half of the time is left.

use std::time::{Duration, Instant};

use remex_model::{Error, ErrorCode, Member, MemberChange, MemberRole, NodeId};

use super::leading::find;
use super::propose::{LeaderError, Proposer};
use super::{ChangedMember, PAUSE};
use crate::peers::cluster::Cluster;

/// Longest wait for a learner that has just started.
const READY_WAIT: Duration = Duration::from_secs(2);

/// As in etcd, a learner is ready with this percentage of the log.
const READY_PERCENT: u128 = 90;

pub(super) async fn promote_if_ready(
    proposer: &Proposer<'_>,
    id: NodeId,
) -> Result<ChangedMember, LeaderError> {
    let cluster = &proposer.replica.cluster;
    let (member, part) = find(cluster, &id.to_string())?;
    if part.is_voter() {
        // The previous leader has carried out this request.
        return Ok((member, MemberRole::Voter));
    }
    let (checks, start) = (with_half_the_time(proposer), Instant::now());
    while !is_ready(cluster, id) {
        if Instant::now() + PAUSE >= checks.deadline.min(start + READY_WAIT) {
            let detail = format!("{} has not caught up with the leader", member.name);
            return Err(Error::new(ErrorCode::Conflict, detail).retry_after(500).into());
        }
        tokio::time::sleep(PAUSE).await;
    }
    let member = Member { promote: true, ..find(cluster, &id.to_string())?.0 };
    let changes = vec![MemberChange::Update(member.clone()), MemberChange::Promote(id)];
    checks.check_quorum(&changes).await?;
    // Without `force`, the same check would use up the other half of the time.
    Proposer { force: true, ..*proposer }.propose(changes).await?;
    // The promotion is committed, even if the joint membership ends later.
    with_half_the_time(proposer).wait_for_membership(|_| true).await.ok();
    Ok((member, MemberRole::Voter))
}

fn with_half_the_time<'a>(proposer: &Proposer<'a>) -> Proposer<'a> {
    let now = Instant::now();
    Proposer { deadline: now + proposer.deadline.saturating_duration_since(now) / 2, ..*proposer }
}

fn is_ready(cluster: &Cluster, id: NodeId) -> bool {
    let values = cluster.status.values();
    let has_log = values.progress.iter().any(|it| {
        let is_near =
            u128::from(it.matched.get()) * 100 >= u128::from(values.commit.get()) * READY_PERCENT;
        it.id == id && it.active && !it.needs_snapshot && is_near
    });
    has_log && cluster.obstacle(id).is_none()
}
