//! Changes of the membership that the leader makes without a request. It stores new names and addresses,
//! replaces members that lost their disks, and adds nodes that have started after their members were added.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_model::{Member, MemberChange, MemberRole, Membership, Retry};

use super::add::Admission;
use super::propose::{CHANGE_TIMEOUT, LeaderError, Proposer};
use super::started::StartedNodes;
use crate::config::timeouts::GONE;
use crate::membership::local::{LocalNode, RunningReplica};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_changes::maintenance";

/// Interval at which the leader checks all members.
const PAUSE: Duration = Duration::from_secs(1);

/// Checks all members once per second while this node is the leader. Never returns.
pub(crate) async fn run(local: Arc<LocalNode>) {
    let mut logged_reason = String::new();
    let mut started = StartedNodes::new(Arc::clone(&local));
    loop {
        tokio::time::sleep(PAUSE).await;
        let Some(replica) = local.running_replica() else { continue };
        let membership = replica.cluster.membership();
        let leads = replica.cluster.leader() == Some(replica.cluster.local_member.id);
        if !leads || membership.is_joint() {
            continue;
        }
        let done = change_one_member(&local, &replica, &membership).await;
        if done.is_ok() {
            logged_reason.clear();
        }
        if let Err(LeaderError::Error(error)) = done {
            let text = error.to_string();
            if text != logged_reason {
                tracing::warn!(
                    target: LOG_TARGET,
                    reason = %text, "cannot update or replace a member, still retrying"
                );
                logged_reason = text;
            }
        }
        if started.add_all(&replica).await.is_err() {
            tracing::debug!(
                target: LOG_TARGET,
                "stopped checking whether added nodes have started, because another node is \
                 the leader now"
            );
        }
    }
}

/// Makes at most one change, because `membership` is outdated after it.
async fn change_one_member(
    local: &LocalNode,
    replica: &RunningReplica,
    membership: &Membership,
) -> Result<(), LeaderError> {
    let mut updated = Ok(());
    for member in find_outdated_members(replica, membership) {
        updated = update_member(replica, member).await;
        // An invalid URL or a name in use stays refused, and must not hold up the other members.
        let stays_refused =
            matches!(&updated, Err(LeaderError::Error(error)) if error.retry == Retry::Never);
        if !stays_refused {
            return updated;
        }
    }
    replace_member_without_disk(local, replica, membership).await?;
    updated
}

/// Replaces a disconnected member by a new node that has the same name and address. The member has lost
/// its disk. If it was started without a `--join` list, it cannot ask for this itself.
async fn replace_member_without_disk(
    local: &LocalNode,
    replica: &RunningReplica,
    membership: &Membership,
) -> Result<(), LeaderError> {
    let cluster = &replica.cluster;
    let peers = cluster.peers();
    for (member, voting_role) in membership.members() {
        let silent = |since: Option<Duration>| since.is_none_or(|since| since > GONE);
        let gone = peers
            .get(&member.id)
            .is_some_and(|peer| !peer.is_connected() && silent(cluster.since_contact(peer)));
        if !gone || cluster.may_be_running(member.id) {
            continue;
        }
        let address = &member.peer_address;
        let Ok(found) = local.describe_node(address).await else { continue };
        let is_successor = found.member.name == member.name && found.member.id != member.id;
        if is_successor && found.is_without_data(cluster.id) {
            tracing::warn!(
                target: LOG_TARGET,
                member = %member.name, %address,
                "member has lost its data; the node rejoins the cluster under a new node id"
            );
            let role = match voting_role.is_voter() || member.promote {
                true => MemberRole::Voter,
                false => MemberRole::Learner,
            };
            let proposer = Proposer::new(replica, Instant::now() + CHANGE_TIMEOUT);
            Admission::new(local, proposer).invite(found, Some(&member.name), role).await?;
            return Ok(());
        }
    }
    Ok(())
}

/// Stores the new name or addresses of a member.
async fn update_member(replica: &RunningReplica, member: Member) -> Result<(), LeaderError> {
    member.check_texts()?;
    let name = member.name.clone();
    let proposer = Proposer::new(replica, Instant::now() + CHANGE_TIMEOUT);
    proposer.propose(vec![MemberChange::Update(member)]).await?;
    tracing::info!(
        target: LOG_TARGET,
        member = %name, "stored the new name or addresses of a member"
    );
    Ok(())
}

/// Returns the members that report another name or address than the membership has.
fn find_outdated_members(replica: &RunningReplica, membership: &Membership) -> Vec<Member> {
    let cluster = &replica.cluster;
    let outdated = membership.members().filter_map(|(member, _)| {
        let reported = if member.id == cluster.local_member.id {
            cluster.own_entry()
        } else {
            let peer = cluster.peers().get(&member.id).cloned()?;
            if !peer.is_connected() {
                return None;
            }
            peer.info().member
        };
        let reported = Member { promote: member.promote, ..reported };
        // If a voter was added before its node started, the membership does not contain the random number of
        // its data directory. Then this number cannot be compared.
        let is_same_node = reported.incarnation == member.incarnation || member.is_pending();
        (is_same_node && reported != *member).then_some(reported)
    });
    outdated.collect()
}
