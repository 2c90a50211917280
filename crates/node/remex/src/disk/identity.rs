//! The identity of a node: its node id, the random id of its data directory (incarnation), and its relation
//! to a cluster.

use remex_model::{ClusterId, DecodeError, Decoder, Encoder, Incarnation, Member, NodeId};

use crate::OpenError;
use crate::disk::random;

/// Size of an encoded member with empty texts: two ids, three lengths and a flag.
const MEMBER_BYTES_MIN: usize = 2 * 8 + 3 * 4 + 1;

/// The content of the file `identity` in the data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    /// The name that the node got at its first start.
    pub(crate) name: String,
    /// Whether the node has created its log. If the log is missing later, the node has forgotten its votes.
    /// While this is false, existing files of log and engine belong to an earlier identity of the node.
    pub(crate) has_log: bool,
    pub(crate) phase: Phase,
    /// Nodes that have joined as voters under ids that the cluster had reserved for them. Only the first node
    /// per id counts, because two nodes must never vote under one id.
    pub(crate) claims: Vec<Member>,
}

impl Identity {
    /// Creates an identity with a new random id and no log.
    pub(crate) fn new(name: String, phase: Phase) -> Result<Self, OpenError> {
        let (id, incarnation) = (NodeId(random::id()?), Incarnation(random::id()?));
        Ok(Self { id, incarnation, name, has_log: false, phase, claims: Vec::new() })
    }

    /// Returns the identity of a member that has a log, as far as the membership knows it.
    pub(crate) fn of_member(member: &Member, cluster: ClusterId) -> Self {
        let Member { id, incarnation, .. } = *member;
        let phase = Phase::Member { cluster, initial_members: Vec::new() };
        Self {
            id,
            incarnation,
            name: member.name.clone(),
            has_log: true,
            phase,
            claims: Vec::new(),
        }
    }

    /// Returns the entry for this node in the membership of a cluster.
    pub(crate) fn member(&self, peer_address: String, client_url: String) -> Member {
        let Self { id, incarnation, .. } = *self;
        let name = self.name.clone();
        Member { id, incarnation, name, peer_address, client_url, promote: true }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        encoder.u64(self.id.get());
        encoder.u64(self.incarnation.get());
        encoder.bytes(self.name.as_bytes());
        encoder.bool(self.has_log);
        self.phase.encode(&mut encoder);
        if !self.claims.is_empty() {
            encode_all(&self.claims, &mut encoder);
        }
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self {
            id: NodeId(decoder.u64("node id")?),
            incarnation: Incarnation(decoder.u64("incarnation")?),
            name: decoder.text("name")?,
            has_log: decoder.bool("has log")?,
            phase: Phase::decode(decoder)?,
            claims: match decoder.remaining() {
                0 => Vec::new(),
                _ => decode_all(decoder)?,
            },
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The node belongs to no cluster, and has not promised to join one.
    Fresh,
    /// The node has promised to join the cluster that the node `creator` wants to create. It joins no other
    /// cluster until that node cancels the creation.
    Promised { cluster: ClusterId, creator: NodeId, members: Vec<Member> },
    /// The node is a member of a cluster. `initial_members` is empty if the node joined an existing
    /// cluster. Then the node learns the membership from its first snapshot.
    Member { cluster: ClusterId, initial_members: Vec<Member> },
    /// The node was removed from its cluster. The removal is permanent.
    Removed { cluster: ClusterId },
    /// The node has lost its log, and rejoins its cluster under a new node id. It asks the members at these
    /// addresses to add it, and creates or joins no other cluster.
    Rejoining { cluster: ClusterId, addresses: Vec<String> },
}

impl Phase {
    /// Returns the cluster of which the node is a member.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.any_cluster().filter(|_| matches!(self, Self::Member { .. }))
    }

    /// Returns the cluster that the node belongs to, has promised to join, rejoins, or was removed from.
    pub(crate) fn any_cluster(&self) -> Option<ClusterId> {
        match self {
            Self::Fresh => None,
            Self::Promised { cluster, .. }
            | Self::Member { cluster, .. }
            | Self::Removed { cluster }
            | Self::Rejoining { cluster, .. } => Some(*cluster),
        }
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        let mut begin = |kind: u8, cluster: &ClusterId| {
            encoder.u8(kind);
            encoder.u64(cluster.get());
        };
        match self {
            Self::Fresh => encoder.u8(0),
            Self::Promised { cluster, creator, members } => {
                begin(1, cluster);
                encoder.u64(creator.get());
                encode_all(members, encoder);
            }
            Self::Member { cluster, initial_members } => {
                begin(2, cluster);
                encode_all(initial_members, encoder);
            }
            Self::Removed { cluster } => begin(3, cluster),
            Self::Rejoining { cluster, addresses } => {
                begin(4, cluster);
                encoder.count(addresses.len());
                for address in addresses {
                    encoder.bytes(address.as_bytes());
                }
            }
        }
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        match decoder.u8("phase")? {
            0 => Ok(Self::Fresh),
            1 => Ok(Self::Promised {
                cluster: ClusterId(decoder.u64("cluster")?),
                creator: NodeId(decoder.u64("creator")?),
                members: decode_all(decoder)?,
            }),
            2 => Ok(Self::Member {
                cluster: ClusterId(decoder.u64("cluster")?),
                initial_members: decode_all(decoder)?,
            }),
            3 => Ok(Self::Removed { cluster: ClusterId(decoder.u64("cluster")?) }),
            4 => Ok(Self::Rejoining {
                cluster: ClusterId(decoder.u64("cluster")?),
                addresses: decoder
                    .list(4, "number of addresses", |decoder| decoder.text("address"))?,
            }),
            other => Err(DecodeError::unknown("phase", other)),
        }
    }
}

/// Encodes the number of members, and each member.
pub(crate) fn encode_all(members: &[Member], encoder: &mut Encoder<'_>) {
    encoder.count(members.len());
    for member in members {
        member.encode(encoder);
    }
}

/// Decodes the output of [`encode_all`].
pub(crate) fn decode_all(decoder: &mut Decoder) -> Result<Vec<Member>, DecodeError> {
    decoder.list(MEMBER_BYTES_MIN, "number of members", Member::decode)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn member(id: u64) -> Member {
        Member {
            id: NodeId(id),
            incarnation: Incarnation(id + 100),
            name: format!("n{id}"),
            peer_address: "127.0.0.1:7481".to_owned(),
            client_url: String::new(),
            promote: false,
        }
    }

    #[test]
    fn phases_round_trip_and_truncated_identities_are_rejected() {
        let cluster = ClusterId(3);
        let members = vec![member(1), member(2)];
        let addresses = vec!["a:1".to_owned(), "b:2".to_owned()];
        for phase in [
            Phase::Fresh,
            Phase::Promised { cluster, creator: NodeId(1), members: members.clone() },
            Phase::Member { cluster, initial_members: members },
            Phase::Member { cluster, initial_members: Vec::new() },
            Phase::Removed { cluster },
            Phase::Rejoining { cluster, addresses },
        ] {
            let identity = Identity {
                id: NodeId(1),
                incarnation: Incarnation(2),
                name: "n1".to_owned(),
                has_log: true,
                phase,
                claims: Vec::new(),
            };
            let mut out = Vec::new();
            identity.encode(&mut out);
            let bytes = Bytes::from(out);
            let decode = |bytes: Bytes| {
                let mut decoder = Decoder::new(bytes);
                let identity = Identity::decode(&mut decoder)?;
                decoder.finish().map(|()| identity)
            };
            assert_eq!(decode(bytes.clone()).unwrap(), identity);
            for end in 0..bytes.len() {
                assert!(decode(bytes.slice(..end)).is_err(), "{identity:?} cut at {end}");
            }
            let claimed = Identity { claims: vec![member(9)], ..identity };
            let mut out = Vec::new();
            claimed.encode(&mut out);
            assert_eq!(decode(out.into()).unwrap(), claimed);
        }
    }
}
