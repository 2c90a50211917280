//! Finds out which nodes run at the addresses of the `--join` list.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use remex_model::{ClusterId, Member, NodeId};

use crate::OpenError;
use crate::disk::identity::Phase;
use crate::membership::changes::pending::pending_member;
use crate::membership::local::{LocalNode, NodeDescription};
use crate::peers::protocol::client::RequestError;

/// The nodes that have responded, each with its relation to a cluster ([`Phase`]).
pub(crate) type Nodes = BTreeMap<NodeId, (Member, Phase)>;

/// The responses of all listed addresses in one attempt to create or join a cluster.
#[derive(Debug)]
pub(crate) struct DiscoveryRound {
    /// The nodes that have responded, and this node itself.
    pub(crate) nodes: Nodes,
    /// The listed addresses. Each one has the id of the node that responded there, or `None`.
    pub(crate) nodes_by_address: BTreeMap<String, Option<NodeId>>,
    /// Listed addresses where something else than a Remex node responded, by error message.
    pub(crate) wrong_addresses: BTreeMap<String, Vec<String>>,
}

impl DiscoveryRound {
    /// Returns a voter that has not started yet for each listed address where none of `nodes` responded.
    /// Returns `None` if one of these addresses may be the address of this node.
    pub(crate) fn pending(
        &self,
        nodes: &[Member],
        local: NodeId,
    ) -> Result<Option<Vec<Member>>, OpenError> {
        if !self.nodes_by_address.values().any(|node| *node == Some(local)) {
            return Ok((nodes.len() >= self.nodes_by_address.len()).then(Vec::new));
        }
        let is_there = |id: &Option<NodeId>| nodes.iter().any(|node| Some(node.id) == *id);
        let missing = self.nodes_by_address.iter().filter(|(_, id)| !is_there(id));
        // The name of a node is unknown until it starts, so its address is used instead.
        missing
            .map(|(address, _)| pending_member(address, address, true))
            .collect::<Result<_, _>>()
            .map(Some)
    }

    /// Returns the initial members of a cluster if one of them has responded.
    pub(crate) fn initial_members(&self, cluster: ClusterId) -> &[Member] {
        let initial_members = self.nodes.values().find_map(|(_, phase)| match phase {
            Phase::Member { cluster: node_cluster, initial_members }
                if *node_cluster == cluster && !initial_members.is_empty() =>
            {
                Some(&initial_members[..])
            }
            _ => None,
        });
        initial_members.unwrap_or_default()
    }

    /// Returns whether a node has responded at the address of this member. It may be another node.
    pub(crate) fn has_answered(&self, member: &Member) -> bool {
        let is_there = |other: &Member| other.peer_address == member.peer_address;
        self.nodes.contains_key(&member.id)
            || matches!(self.nodes_by_address.get(&member.peer_address), Some(Some(_)))
            || self.nodes.values().any(|(other, _)| is_there(other))
    }

    /// Returns the node id that the cluster has reserved for the address of this node.
    pub(crate) fn reserved(&self, cluster: ClusterId, local: NodeId) -> Option<NodeId> {
        let is_mine = |member: &&Member| {
            member.is_pending()
                && self.nodes_by_address.get(&member.peer_address) == Some(&Some(local))
        };
        self.initial_members(cluster).iter().find(is_mine).map(|member| member.id)
    }
}

/// Asks all listed addresses for the node that runs there.
pub(crate) async fn contact_listed_nodes(
    local: &LocalNode,
    addresses: &[String],
) -> DiscoveryRound {
    let own = local.member();
    let mut nodes = Nodes::new();
    nodes.insert(own.id, (own.clone(), local.identity.phase()));
    let (mut nodes_by_address, mut wrong_addresses) =
        (BTreeMap::new(), BTreeMap::<_, Vec<String>>::new());
    for address in addresses {
        if *address == own.peer_address {
            nodes_by_address.insert(address.clone(), Some(own.id));
            continue;
        }
        let found = local.describe_node(address).await;
        if let Err(RequestError { source, .. }) = &found
            && source.kind() == ErrorKind::InvalidData
        {
            wrong_addresses.entry(source.to_string()).or_default().push(address.clone());
        }
        let found = found.ok();
        nodes_by_address.insert(address.clone(), found.as_ref().map(|found| found.member.id));
        if let Some(NodeDescription { member, phase, .. }) = found
            && member.id != own.id
        {
            nodes.insert(member.id, (member, phase));
        }
    }
    DiscoveryRound { nodes, nodes_by_address, wrong_addresses }
}

/// Returns whether a node with another id responds at the address of this member. Then the member has lost
/// its disk.
pub(crate) fn is_replaced(nodes: &Nodes, member: &Member) -> bool {
    let is_there = |other: &Member| other.peer_address == member.peer_address;
    !member.is_pending()
        && !nodes.contains_key(&member.id)
        && nodes.values().any(|(other, _)| is_there(other))
}
