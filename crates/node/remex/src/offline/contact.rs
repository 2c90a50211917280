//! Finds the running members in the cluster of a stopped node.

use std::time::Duration;

use remex_model::{ClusterId, Member};
use tokio::task::JoinSet;

use super::Survivor;
use crate::Security;
use crate::peers::protocol::client::send_request;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::refusal::Refusal;
use crate::peers::protocol::request::PeerRequest;

/// A node that responded at the peer address of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RespondingMember {
    /// The member.
    pub member: Member,
    /// The cluster to which the node belongs now. It is a new cluster if the node was recovered or restored
    /// from a snapshot.
    pub cluster: ClusterId,
}

/// Contacts the last known peer addresses of all other members in parallel, for at most `limit`. Returns
/// those that responded, ordered by name.
pub async fn contact_members(survivor: &Survivor, limit: Duration) -> Vec<RespondingMember> {
    let mut contacts = JoinSet::new();
    for (member, _) in survivor.membership.members() {
        if member.id != survivor.node && !member.is_pending() {
            contacts.spawn(contact(member.clone(), survivor.cluster, limit));
        }
    }
    let mut answering: Vec<_> = contacts.join_all().await.into_iter().flatten().collect();
    answering.sort_by(|one, other| one.member.name.cmp(&other.member.name));
    answering
}

async fn contact(member: Member, cluster: ClusterId, limit: Duration) -> Option<RespondingMember> {
    // The sender of the request is a command. It is not a member of any cluster.
    let local = Member { name: "remex cluster recover".to_owned(), ..Member::default() };
    let (handshake, address) = (Handshake::idle(None, local), &member.peer_address);
    let asked = send_request(
        &Security::default(),
        &handshake,
        address,
        None,
        &PeerRequest::Describe,
        limit,
    )
    .await;
    // A node with TLS or a peer secret does not name its cluster. Counting it as the member prevents a recovery.
    if asked.as_ref().is_err_and(|error| Refusal::is_authentication(&error.source)) {
        return Some(RespondingMember { member, cluster });
    }
    let (remote, _) = asked.ok()?;
    let its = remote.cluster?;
    // An unrelated node may use the address now.
    (its == cluster || remote.node.name == member.name)
        .then_some(RespondingMember { member, cluster: its })
}
