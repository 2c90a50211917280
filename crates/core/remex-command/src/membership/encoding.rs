//! Encodings of members, memberships and membership changes (little-endian), in the log and in the state.
//! Version 2 adds the cluster version. An encoder uses it only if the cluster version is not 1, so that old
//! releases can read everything else:
//!
//! ```text
//! member            u64 id, u64 incarnation, bytes name, bytes peer address, bytes client url,
//!                   u8 promote
//! membership        u8 version, only in version 2: u32 cluster version, u32 members,
//!                   each: member, u8 role; u32 removed members, each: u64 id, bytes name
//! membership change u8 version, u64 run id, u64 sequence, u32 changes, each:
//!                   u8 0 add, member | u8 1 promote, u64 id | u8 2 demote, u64 id
//!                   | u8 3 remove, u64 id | u8 4 update, member
//!                   | only in version 2: u8 5 raise version, u64 cluster version
//! ```

use bytes::Bytes;

use super::{Member, MemberChange, Membership, MembershipChange, VotingRole};
use crate::{
    ClusterVersion, DecodeError, Decoder, Encoder, Incarnation, NodeId, ProposalId,
    SupportedVersions,
};

const WITHOUT_CLUSTER_VERSION: u8 = 1;
const WITH_CLUSTER_VERSION: u8 = 2;

/// All roles, ordered by the number that encodes them.
const ROLES: [VotingRole; 5] = [
    VotingRole::Learner,
    VotingRole::Voter,
    VotingRole::Incoming,
    VotingRole::Demoted,
    VotingRole::Leaving,
];

impl Membership {
    /// Encodes the membership.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        if self.version == ClusterVersion::FIRST {
            encoder.u8(WITHOUT_CLUSTER_VERSION);
        } else {
            encoder.u8(WITH_CLUSTER_VERSION);
            encoder.u32(self.version.0);
        }
        encoder.count(self.members.len());
        for (member, role) in self.members.values() {
            member.encode(encoder);
            encoder.u8(*role as u8);
        }
        encoder.count(self.removed.len());
        for (id, name) in &self.removed {
            encoder.u64(id.get());
            encoder.bytes(name.as_bytes());
        }
    }

    /// Decodes a membership.
    ///
    /// # Errors
    /// Returns an error if the input is incomplete or not a membership.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let version = match decode_version(decoder)? {
            WITH_CLUSTER_VERSION => supported(decoder.u32("cluster version")?.into())?,
            _ => ClusterVersion::FIRST,
        };
        let members = decoder.list(30, "number of members", |decoder| {
            let (member, role) = (Member::decode(decoder)?, decoder.u8("voting role")?);
            let known = ROLES.get(usize::from(role)).copied();
            let role = known.ok_or(DecodeError::unknown("voting role", role))?;
            Ok((member.id, (member, role)))
        })?;
        let removed = decoder.list(12, "number of removed members", |decoder| {
            Ok((NodeId(decoder.u64("removed member")?), decoder.text("removed member's name")?))
        })?;
        Ok(Self { version, members, removed })
    }
}

impl Member {
    /// Encodes the member.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.id.get());
        encoder.u64(self.incarnation.get());
        encoder.bytes(self.name.as_bytes());
        encoder.bytes(self.peer_address.as_bytes());
        encoder.bytes(self.client_url.as_bytes());
        encoder.bool(self.promote);
    }

    /// Decodes a member.
    ///
    /// # Errors
    /// Returns an error if the input is incomplete or not a member.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self {
            id: NodeId(decoder.u64("member id")?),
            incarnation: Incarnation(decoder.u64("member incarnation")?),
            name: decoder.text("member name")?,
            peer_address: decoder.text("peer address")?,
            client_url: decoder.text("client url")?,
            promote: decoder.bool("promote")?,
        })
    }
}

impl MembershipChange {
    /// Returns the encoded change.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut encoder = Encoder::new(&mut out);
        let raises = |change: &MemberChange| matches!(change, MemberChange::RaiseVersion(_));
        encoder.u8(match self.changes.iter().any(raises) {
            true => WITH_CLUSTER_VERSION,
            false => WITHOUT_CLUSTER_VERSION,
        });
        encoder.u64(self.id.run_id());
        encoder.u64(self.id.sequence);
        encoder.count(self.changes.len());
        for change in &self.changes {
            match change {
                MemberChange::Add(member) => {
                    encoder.u8(0);
                    member.encode(&mut encoder);
                }
                MemberChange::Promote(id) => encode_step(&mut encoder, 1, *id),
                MemberChange::Demote(id) => encode_step(&mut encoder, 2, *id),
                MemberChange::Remove(id) => encode_step(&mut encoder, 3, *id),
                MemberChange::Update(member) => {
                    encoder.u8(4);
                    member.encode(&mut encoder);
                }
                MemberChange::RaiseVersion(version) => {
                    encoder.u8(5);
                    encoder.u64(u64::from(version.0));
                }
            }
        }
        out
    }

    /// Decodes a change.
    ///
    /// # Errors
    /// Returns an error if the input is not exactly one change.
    pub fn decode(input: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(input);
        decode_version(&mut decoder)?;
        let run_id = decoder.u64("session")?;
        let id = ProposalId::new(run_id, decoder.u64("sequence")?);
        let changes = decoder.list(9, "number of changes", |decoder| {
            let kind = decoder.u8("kind of change")?;
            let mut id = || decoder.u64("member id").map(NodeId);
            Ok(match kind {
                0 => MemberChange::Add(Member::decode(decoder)?),
                1 => MemberChange::Promote(id()?),
                2 => MemberChange::Demote(id()?),
                3 => MemberChange::Remove(id()?),
                4 => MemberChange::Update(Member::decode(decoder)?),
                5 => MemberChange::RaiseVersion(supported(decoder.u64("cluster version")?)?),
                other => return Err(DecodeError::unknown("kind of change", other)),
            })
        })?;
        decoder.finish()?;
        Ok(Self { id, changes })
    }
}

fn encode_step(encoder: &mut Encoder<'_>, kind: u8, id: NodeId) {
    encoder.u8(kind);
    encoder.u64(id.get());
}

fn decode_version(decoder: &mut Decoder) -> Result<u8, DecodeError> {
    decoder.version("membership version", &[WITHOUT_CLUSTER_VERSION, WITH_CLUSTER_VERSION])
}

/// Checks that this program supports the cluster version. Otherwise it may not understand log entries.
fn supported(value: u64) -> Result<ClusterVersion, DecodeError> {
    match u32::try_from(value).map(ClusterVersion) {
        Ok(version) if version <= SupportedVersions::OWN.newest => Ok(version),
        _ => Err(DecodeError::unknown("cluster version", value)),
    }
}
