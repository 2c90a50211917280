//! Changes of the membership, for administrators and for nodes that join.
//!
//! Only the leader can change the membership. The [`client`] of any node forwards a request to the leader. If
//! the leader changes meanwhile, it sends the request again. Repeating a request is safe and completes an
//! interrupted change.
//!
//! The leader also changes the membership without a request. Its Raft implementation promotes learners that
//! have caught up. [`maintenance`] stores new addresses, and replaces members that lost their disks.
//!
//! If a new member has missed its invitation to the cluster, the other members repeat the invitation when
//! they connect ([`crate::peers::connections`]).
//!
//! The leader checks [`incoming`] requests, and executes them in [`leading`] and [`add`]. It proposes changes with
//! [`propose`], if [`decide`] and [`guard`] allow them. [`pending`] adds members whose nodes have not started, [`started`]
//! finds these nodes later, and [`reservation`] gives such a node the id of its member.

mod add;
pub(super) mod client;
mod decide;
pub(crate) mod forecast;
mod guard;
pub(super) mod incoming;
mod leading;
pub(crate) mod maintenance;
pub(crate) mod naming;
pub(super) mod pending;
mod promotion;
pub(super) mod propose;
pub(super) mod reservation;
mod started;
mod version;

use std::time::Duration;

use remex_consensus::Role;
use remex_model::{Member, MemberRole, VotingRole};

use super::local::RunningReplica;

/// While the cluster has no leader, a request to the leader is repeated after this pause.
const PAUSE: Duration = Duration::from_millis(50);

/// A member as it is after a change, or as it was before its removal.
pub(crate) type ChangedMember = (Member, MemberRole);

/// Returns the leader that this node knows. It can be this node itself.
fn find_leader(replica: &RunningReplica) -> Option<Member> {
    let leadership = replica.cluster.status.values().leadership;
    if leadership.role == Role::Leader {
        return Some(replica.cluster.local_member.clone());
    }
    let peer = replica.cluster.peers().get(&leadership.leader?).cloned()?;
    Some(peer.info().member)
}

fn role(part: VotingRole) -> MemberRole {
    if part.is_voter() { MemberRole::Voter } else { MemberRole::Learner }
}
