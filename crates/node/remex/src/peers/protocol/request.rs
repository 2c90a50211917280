//! The requests that nodes send to each other. Encoding after the handshakes, all numbers little-endian:
//!
//! ```text
//! request   u8 0 describe | 1 promise, u64 cluster, members | 2 release, u64 cluster
//!           | 3 created, u64 cluster, members | 4 join, member, u64 cluster or 0
//!           | 5 invite, u64 cluster | 6 change membership, u64 ms left, u8 force, action
//!           | 7 transfer leadership, u64 ms left, u8 has a target, bytes target
//!           | 8 leave for repair | 9 claim, u64 cluster, u64 node | 10 compare join lists, u64 cluster
//!           | 11 locate, u64 cluster, u64 node
//!           | 12 raise version, u64 ms left, u32 cluster version
//!           | 13 replaces, u64 cluster, u64 node
//!           | 14 take id, u64 cluster, u64 node | 15 move, u64 ms left, u64 node, bytes address
//!           | 16 report, u64 first second | 17 promote if ready, u64 ms left, u64 node
//!           | 18 adopt | 23 first state | 24 adopted changes, u64 after, u64 through
//!           | 26 compare, bytes question | 27 comparison
//!           | 20 CA, u8 0 create token, u32 seconds
//!           | 20 CA, u8 1 sign, bytes token, bytes name, hosts, bytes public key
//!           | 22 take name, bytes name | 25 renew, renewals
//! action    u8 0 add, bytes address, u8 has a name, bytes name, u8 learner, u8 allow pending
//!           | 1 remove | 2 promote | 3 demote, each: bytes member
//! ```

use bytes::Bytes;
use remex_model::{
    ClusterId, ClusterVersion, DecodeError, Decoder, Encoder, Member, MemberAction, MemberRole,
    NodeId, Revision,
};

use super::ca_request::CaRequest;
use super::error::{decode_optional, encode_optional};
use super::frame::{HANDSHAKE_BYTES_MAX, PAYLOAD_BYTES_MAX};
use super::renewals;
use crate::disk::identity::{decode_all, encode_all};

/// A request of one node to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PeerRequest {
    /// Asks for the identity of the node, and for its relation to a cluster.
    Describe,
    /// Asks the node to promise that it joins a cluster which the sender wants to create.
    Promise { cluster: ClusterId, members: Vec<Member> },
    /// Cancels the creation of a cluster that the node has promised to join.
    Release { cluster: ClusterId },
    /// Reports that the sender has created the cluster, because all members have promised to join it.
    Created { cluster: ClusterId, members: Vec<Member> },
    /// Asks the node to add the sender to its cluster. If `cluster` is set, the sender joins only that
    /// cluster.
    Join { member: Member, cluster: Option<ClusterId> },
    /// Tells the node that it was added to this cluster, so that it starts as a member.
    Invite { cluster: ClusterId },
    /// Asks the leader to carry out a request within this time.
    Lead { request: LeaderRequest, ttl_ms: u64 },
    /// Asks the leader whether the other members have a quorum without the sender. The sender has lost data
    /// and wants to rejoin under a new node id.
    LeaveForRepair,
    /// Asks a member to let the sender join under `id`, which the cluster has reserved for the sender's
    /// address.
    Claim { cluster: ClusterId, id: NodeId },
    /// Asks whether the `--join` list of the node contains the sender. The sender is the only member of this
    /// cluster, has data, and has the node in its own list.
    CompareJoinLists { cluster: ClusterId },
    /// Asks for the current address of the member `id`, which the sender cannot reach.
    Locate { cluster: ClusterId, id: NodeId },
    /// Tells a node without data that it replaces the member `old`, which has the same name.
    Replaces { cluster: ClusterId, old: NodeId },
    /// Tells a node without data the id that the cluster has reserved for it.
    TakeId { cluster: ClusterId, id: NodeId },
    /// Offers a name to a node that waits for an invitation.
    TakeName { name: String },
    /// Asks a member for its report, with its load from the second `since` on. The connection stays open for the next one.
    Report { since: u64 },
    /// Asks for the progress of an [adoption](crate::offline::adoption), in which the sender takes part.
    Adopt,
    /// Asks a member that waits for an adoption about its data. `remex-migrate` defines the content.
    Compare(Bytes),
    /// Asks for the result of comparing the members of an adoption.
    Comparison,
    /// Asks for the state on which the members of an adoption have agreed.
    FirstState,
    /// Asks for the first changes after a revision, which the sender lacks for that state.
    AdoptedChanges { after: Revision, through: Revision },
    /// Asks a member that has the key of the CA for a join token or a certificate.
    Ca(CaRequest),
    /// Asks a member to carry out these encoded renewals, because the replica of the sender is late.
    Renew(Vec<Bytes>),
}

/// A request that only the leader can carry out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LeaderRequest {
    /// Changes the membership.
    ChangeMembership { action: MemberAction, force: bool },
    /// Transfers leadership to a voter, by name or id, or to the best successor.
    TransferLeadership { to: Option<String> },
    /// Changes the peer address of a member.
    Move { id: NodeId, address: String },
    /// Makes a learner a voter if it has caught up, and otherwise changes nothing.
    PromoteIfReady(NodeId),
    /// Raises the cluster version to at least this version.
    RaiseVersion(ClusterVersion),
}

pub(super) fn encode_role(role: MemberRole, encoder: &mut Encoder<'_>) {
    encoder.bool(role == MemberRole::Learner);
}

pub(super) fn decode_role(decoder: &mut Decoder) -> Result<MemberRole, DecodeError> {
    Ok(if decoder.bool("learner")? { MemberRole::Learner } else { MemberRole::Voter })
}

fn encode_action(action: &MemberAction, encoder: &mut Encoder<'_>) {
    let mut named = |kind: u8, name: &str| {
        encoder.u8(kind);
        encoder.bytes(name.as_bytes());
    };
    match action {
        MemberAction::Add { peer_address, name, role, allow_pending } => {
            named(0, peer_address);
            encode_optional(name.as_deref(), encoder);
            encode_role(*role, encoder);
            encoder.bool(*allow_pending);
        }
        MemberAction::Remove(name) => named(1, name),
        MemberAction::Promote(name) => named(2, name),
        MemberAction::Demote(name) => named(3, name),
    }
}

fn decode_action(decoder: &mut Decoder) -> Result<MemberAction, DecodeError> {
    let kind = decoder.u8("action")?;
    let text = decoder.text("member or address")?;
    Ok(match kind {
        0 => MemberAction::Add {
            peer_address: text,
            name: decode_optional(decoder, "name")?,
            role: decode_role(decoder)?,
            allow_pending: decoder.bool("allow pending")?,
        },
        1 => MemberAction::Remove(text),
        2 => MemberAction::Promote(text),
        3 => MemberAction::Demote(text),
        other => return Err(DecodeError::unknown("action", other)),
    })
}

impl LeaderRequest {
    fn encode(&self, ttl_ms: u64, encoder: &mut Encoder<'_>) {
        let mut begin = |kind: u8| {
            encoder.u8(kind);
            encoder.u64(ttl_ms);
        };
        match self {
            Self::ChangeMembership { action, force } => {
                begin(6);
                encoder.bool(*force);
                encode_action(action, encoder);
            }
            Self::TransferLeadership { to } => {
                begin(7);
                encode_optional(to.as_deref(), encoder);
            }
            Self::Move { id, address } => {
                begin(15);
                encoder.u64(id.get());
                encoder.bytes(address.as_bytes());
            }
            Self::PromoteIfReady(id) => {
                begin(17);
                encoder.u64(id.get());
            }
            Self::RaiseVersion(version) => {
                begin(12);
                encoder.u32(version.0);
            }
        }
    }
}

impl PeerRequest {
    /// Returns the size of the largest valid response.
    pub(super) fn response_bytes_max(&self) -> usize {
        match self {
            Self::Adopt | Self::Compare(_) | Self::FirstState | Self::AdoptedChanges { .. } => {
                PAYLOAD_BYTES_MAX
            }
            _ => HANDSHAKE_BYTES_MAX,
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        let mut begin = |kind: u8, number: u64| {
            encoder.u8(kind);
            encoder.u64(number);
        };
        match self {
            Self::Describe => encoder.u8(0),
            Self::Promise { cluster, members } => {
                begin(1, cluster.get());
                encode_all(members, &mut encoder);
            }
            Self::Release { cluster } => begin(2, cluster.get()),
            Self::Created { cluster, members } => {
                begin(3, cluster.get());
                encode_all(members, &mut encoder);
            }
            Self::Join { member, cluster } => {
                encoder.u8(4);
                member.encode(&mut encoder);
                encoder.u64(cluster.map_or(0, ClusterId::get));
            }
            Self::Invite { cluster } => begin(5, cluster.get()),
            Self::Lead { request, ttl_ms } => request.encode(*ttl_ms, &mut encoder),
            Self::Ca(request) => {
                encoder.u8(20);
                request.encode(&mut encoder);
            }
            Self::TakeName { name } => {
                encoder.u8(22);
                encoder.bytes(name.as_bytes());
            }
            Self::Renew(proposals) => {
                encoder.u8(25);
                renewals::encode_proposals(proposals, &mut encoder);
            }
            Self::Adopt => encoder.u8(18),
            Self::Compare(question) => {
                encoder.u8(26);
                encoder.bytes(question);
            }
            Self::Comparison => encoder.u8(27),
            Self::FirstState => encoder.u8(23),
            Self::AdoptedChanges { after, through } => {
                begin(24, after.get());
                encoder.u64(through.get());
            }
            Self::LeaveForRepair => encoder.u8(8),
            Self::Report { since } => begin(16, *since),
            Self::Claim { cluster, id } => {
                begin(9, cluster.get());
                encoder.u64(id.get());
            }
            Self::CompareJoinLists { cluster } => begin(10, cluster.get()),
            Self::Locate { cluster, id } => {
                begin(11, cluster.get());
                encoder.u64(id.get());
            }
            Self::TakeId { cluster, id } => {
                begin(14, cluster.get());
                encoder.u64(id.get());
            }
            Self::Replaces { cluster, old } => {
                begin(13, cluster.get());
                encoder.u64(old.get());
            }
        }
    }

    pub(crate) fn decode(payload: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(payload);
        let cluster = |decoder: &mut Decoder| decoder.u64("cluster").map(ClusterId);
        let request = match decoder.u8("question")? {
            0 => Self::Describe,
            1 => Self::Promise {
                cluster: cluster(&mut decoder)?,
                members: decode_all(&mut decoder)?,
            },
            2 => Self::Release { cluster: cluster(&mut decoder)? },
            3 => Self::Created {
                cluster: cluster(&mut decoder)?,
                members: decode_all(&mut decoder)?,
            },
            4 => Self::Join {
                member: Member::decode(&mut decoder)?,
                cluster: Some(cluster(&mut decoder)?).filter(|cluster| cluster.get() != 0),
            },
            5 => Self::Invite { cluster: cluster(&mut decoder)? },
            kind @ (6 | 7 | 12 | 15 | 17) => {
                let ttl_ms = decoder.u64("time left")?;
                let request = decode_leader_request(kind, &mut decoder)?;
                Self::Lead { request, ttl_ms }
            }
            18 => Self::Adopt,
            26 => Self::Compare(decoder.bytes("question")?),
            27 => Self::Comparison,
            23 => Self::FirstState,
            24 => Self::AdoptedChanges {
                after: Revision(decoder.u64("last known revision")?),
                through: Revision(decoder.u64("last wanted revision")?),
            },
            8 => Self::LeaveForRepair,
            9 => Self::Claim {
                cluster: cluster(&mut decoder)?,
                id: NodeId(decoder.u64("claimed id")?),
            },
            10 => Self::CompareJoinLists { cluster: cluster(&mut decoder)? },
            11 => Self::Locate {
                cluster: cluster(&mut decoder)?,
                id: NodeId(decoder.u64("member to locate")?),
            },
            13 => Self::Replaces {
                cluster: cluster(&mut decoder)?,
                old: NodeId(decoder.u64("replaced member")?),
            },
            14 => Self::TakeId {
                cluster: cluster(&mut decoder)?,
                id: NodeId(decoder.u64("reserved id")?),
            },
            16 => Self::Report { since: decoder.u64("first second")? },
            20 => Self::Ca(CaRequest::decode(&mut decoder)?),
            22 => Self::TakeName { name: decoder.text("name")? },
            25 => Self::Renew(renewals::decode_proposals(&mut decoder)?),
            other => return Err(DecodeError::unknown("question", other)),
        };
        decoder.finish()?;
        Ok(request)
    }
}

fn decode_leader_request(kind: u8, decoder: &mut Decoder) -> Result<LeaderRequest, DecodeError> {
    Ok(match kind {
        6 => LeaderRequest::ChangeMembership {
            force: decoder.bool("force")?,
            action: decode_action(decoder)?,
        },
        15 => LeaderRequest::Move {
            id: NodeId(decoder.u64("moved member")?),
            address: decoder.text("address")?,
        },
        17 => LeaderRequest::PromoteIfReady(NodeId(decoder.u64("learner")?)),
        7 => LeaderRequest::TransferLeadership { to: decode_optional(decoder, "to")? },
        _ => LeaderRequest::RaiseVersion(ClusterVersion(decoder.u32("cluster version")?)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::samples::member;

    fn steps() -> Vec<MemberAction> {
        let add = |name, role| MemberAction::Add {
            peer_address: "a:1".to_owned(),
            name,
            role,
            allow_pending: role == MemberRole::Learner,
        };
        vec![
            add(Some("n4".to_owned()), MemberRole::Learner),
            add(None, MemberRole::Voter),
            MemberAction::Remove("n1".to_owned()),
            MemberAction::Promote("n2".to_owned()),
            MemberAction::Demote("n3".to_owned()),
        ]
    }

    #[test]
    fn requests_round_trip_and_truncated_requests_are_rejected() {
        let (cluster, members) = (ClusterId(7), vec![member(1), member(1)]);
        let mut requests = vec![
            PeerRequest::Describe,
            PeerRequest::Adopt,
            PeerRequest::Compare("question".into()),
            PeerRequest::Comparison,
            PeerRequest::Renew(vec!["a".into(), "bc".into()]),
            PeerRequest::FirstState,
            PeerRequest::AdoptedChanges { after: Revision(3), through: Revision(8) },
            PeerRequest::TakeName { name: "n4".to_owned() },
            PeerRequest::Promise { cluster, members: members.clone() },
            PeerRequest::Release { cluster },
            PeerRequest::Created { cluster, members },
            PeerRequest::Join { member: member(1), cluster: Some(cluster) },
            PeerRequest::Join { member: member(1), cluster: None },
            PeerRequest::Invite { cluster },
            PeerRequest::LeaveForRepair,
            PeerRequest::Report { since: 4 },
            PeerRequest::Claim { cluster, id: NodeId(3) },
            PeerRequest::CompareJoinLists { cluster },
            PeerRequest::Locate { cluster, id: NodeId(3) },
            PeerRequest::Replaces { cluster, old: NodeId(3) },
        ];
        let mut led = vec![
            LeaderRequest::TransferLeadership { to: Some("n2".to_owned()) },
            LeaderRequest::TransferLeadership { to: None },
            LeaderRequest::RaiseVersion(ClusterVersion(2)),
            LeaderRequest::PromoteIfReady(NodeId(3)),
        ];
        let change = |action| LeaderRequest::ChangeMembership { action, force: true };
        led.extend(steps().into_iter().map(change));
        requests.extend(led.into_iter().map(|request| PeerRequest::Lead { request, ttl_ms: 9 }));
        for request in requests {
            let mut out = Vec::new();
            request.encode(&mut out);
            let bytes = Bytes::from(out);
            assert_eq!(PeerRequest::decode(bytes.clone()).unwrap(), request);
            for end in 0..bytes.len() {
                assert!(PeerRequest::decode(bytes.slice(..end)).is_err(), "{request:?} at {end}");
            }
        }
    }
}
