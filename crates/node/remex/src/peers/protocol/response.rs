//! The responses to the requests of other nodes. Encoding, all numbers little-endian:
//!
//! ```text
//! response  u8 0 description, member, phase, u8 pristine | 1 accepted | 2 joined, u64 cluster
//!           | 3 membership changed, member, u8 learner
//!           | 4 leadership transferred, u64 leader, u64 term
//!           | 5 address, bytes address
//!           | 6 error, u8 code, bytes detail, u8 has a hint, bytes hint, u8 unknown effect,
//!             u8 retry, u64 pause ms
//!           | 7 report, bytes
//!           | 8 offer, u64 last term, u64 last index, u64 applied, u64 term | 9 adopted, u64 incarnation
//!           | 10 adopted data, bytes | 11 renewed, results
//!           | 20 join token, bytes | 21 certificate, bytes
//! ```

use bytes::Bytes;
use remex_model::{
    ClusterId, DecodeError, Decoder, Encoder, Error, Incarnation, Index, Member, MemberRole,
    NodeId, Term,
};
use remex_tls::JoinToken;

use super::ca_request::decode_token;
use super::error::{decode_error, encode_error};
use super::renewals::{self, Renewed};
use super::request::{decode_role, encode_role};
use crate::disk::identity::Phase;

/// How far the data of a member of another store has advanced.
// Exhaustive: only the program `remex` uses it, through a hidden module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The last entry of its log.
    pub last: (Term, Index),
    /// The last entry that it has applied.
    pub applied: Index,
    /// The highest term that it has seen.
    pub term: Term,
}

/// The response to a [`PeerRequest`](super::request::PeerRequest).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PeerResponse {
    /// The identity of the node, and its relation to a cluster. `pristine` is true if the node is the only
    /// member of a cluster that was never written to.
    Description { member: Member, phase: Phase, pristine: bool },
    /// The node agrees.
    Accepted,
    /// The sender of the request belongs to this cluster now.
    Joined { cluster: ClusterId },
    /// The membership has changed. `member` is the member after the change, or before its removal.
    MembershipChanged { member: Member, role: MemberRole },
    /// Leadership was transferred.
    LeadershipTransferred { leader: NodeId, term: Term },
    /// The address of the leader, or of the member that the sender wants to locate.
    Address { address: String },
    /// The encoded report of a member.
    Report(Bytes),
    /// A node of a release up to 0.5 waits for an adoption with this data.
    Offer(Offer),
    /// The adoption is complete, and the cluster lists the sender of the request with this incarnation.
    Adopted(Incarnation),
    /// The encoded data that a request about an adoption has asked for.
    AdoptedData(Bytes),
    /// One result for each requested renewal.
    Renewed(Vec<Renewed>),
    /// A new join token.
    JoinToken(JoinToken),
    /// The certificate of a new node, in the format DER.
    Certificate(Vec<u8>),
    /// The request failed or was refused.
    Error(Error),
}

impl PeerResponse {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        match self {
            Self::Description { member, phase, pristine } => {
                encoder.u8(0);
                member.encode(&mut encoder);
                phase.encode(&mut encoder);
                encoder.bool(*pristine);
            }
            Self::Accepted => encoder.u8(1),
            Self::Joined { cluster } => {
                encoder.u8(2);
                encoder.u64(cluster.get());
            }
            Self::MembershipChanged { member, role } => {
                encoder.u8(3);
                member.encode(&mut encoder);
                encode_role(*role, &mut encoder);
            }
            Self::LeadershipTransferred { leader, term } => {
                encoder.u8(4);
                encoder.u64(leader.get());
                encoder.u64(term.get());
            }
            Self::Address { address } => {
                encoder.u8(5);
                encoder.bytes(address.as_bytes());
            }
            Self::Report(report) => {
                encoder.u8(7);
                encoder.bytes(report);
            }
            Self::Offer(Offer { last, applied, term }) => {
                encoder.u8(8);
                for number in [last.0.get(), last.1.get(), applied.get(), term.get()] {
                    encoder.u64(number);
                }
            }
            Self::Adopted(incarnation) => {
                encoder.u8(9);
                encoder.u64(incarnation.get());
            }
            Self::AdoptedData(data) => {
                encoder.u8(10);
                encoder.bytes(data);
            }
            Self::Renewed(results) => {
                encoder.u8(11);
                renewals::encode_results(results, &mut encoder);
            }
            Self::JoinToken(token) => {
                encoder.u8(20);
                encoder.bytes(token.reveal().as_bytes());
            }
            Self::Certificate(certificate) => {
                encoder.u8(21);
                encoder.bytes(certificate);
            }
            Self::Error(error) => {
                encoder.u8(6);
                encode_error(error, &mut encoder);
            }
        }
    }

    pub(crate) fn decode(payload: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(payload);
        let reply = match decoder.u8("reply")? {
            0 => Self::Description {
                member: Member::decode(&mut decoder)?,
                phase: Phase::decode(&mut decoder)?,
                pristine: decoder.bool("pristine")?,
            },
            1 => Self::Accepted,
            2 => Self::Joined { cluster: ClusterId(decoder.u64("cluster")?) },
            3 => Self::MembershipChanged {
                member: Member::decode(&mut decoder)?,
                role: decode_role(&mut decoder)?,
            },
            4 => {
                let leader = NodeId(decoder.u64("leader")?);
                Self::LeadershipTransferred { leader, term: Term(decoder.u64("term")?) }
            }
            5 => Self::Address { address: decoder.text("address")? },
            6 => Self::Error(decode_error(&mut decoder)?),
            7 => Self::Report(decoder.bytes("report")?),
            8 => Self::Offer(Offer {
                last: (Term(decoder.u64("last term")?), Index(decoder.u64("last index")?)),
                applied: Index(decoder.u64("applied")?),
                term: Term(decoder.u64("term")?),
            }),
            9 => Self::Adopted(Incarnation(decoder.u64("incarnation")?)),
            10 => Self::AdoptedData(decoder.bytes("adopted data")?),
            11 => Self::Renewed(renewals::decode_results(&mut decoder)?),
            20 => Self::JoinToken(decode_token(&mut decoder)?),
            21 => Self::Certificate(decoder.bytes("certificate")?.to_vec()),
            other => return Err(DecodeError::unknown("reply", other)),
        };
        decoder.finish()?;
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{ErrorCode, Revision};

    use super::super::error::CODES;
    use super::*;
    use crate::shared::samples::member;

    #[test]
    fn responses_round_trip_and_truncated_responses_are_rejected() {
        let mut replies = vec![
            PeerResponse::Description { member: member(1), phase: Phase::Fresh, pristine: true },
            PeerResponse::Accepted,
            PeerResponse::Renewed(vec![
                Renewed::Unknown,
                Renewed::Refused,
                Renewed::Lease { revision: Revision(3), ttl_ms: 4 },
                Renewed::LeaseEnded { revision: Revision(5) },
                Renewed::Token { revision: Revision(6), expires_ms: 7 },
            ]),
            PeerResponse::Offer(Offer {
                last: (Term(1), Index(4)),
                applied: Index(3),
                term: Term(2),
            }),
            PeerResponse::Adopted(Incarnation(6)),
            PeerResponse::AdoptedData("data".into()),
            PeerResponse::Report("report".into()),
            PeerResponse::Joined { cluster: ClusterId(7) },
            PeerResponse::MembershipChanged { member: member(1), role: MemberRole::Learner },
            PeerResponse::LeadershipTransferred { leader: NodeId(4), term: Term(5) },
            PeerResponse::Address { address: "b:2".to_owned() },
        ];
        for (code, _) in CODES {
            replies.push(PeerResponse::Error(Error::new(code, "no")));
            replies.push(PeerResponse::Error(
                Error::new(code, "no").hint("do this").effect_unknown().retry_after(100),
            ));
        }
        for reply in replies {
            let mut out = Vec::new();
            reply.encode(&mut out);
            let bytes = Bytes::from(out);
            assert_eq!(PeerResponse::decode(bytes.clone()).unwrap(), reply);
            for end in 0..bytes.len() {
                assert!(
                    PeerResponse::decode(bytes.slice(..end)).is_err(),
                    "{reply:?} cut at {end}"
                );
            }
        }
    }

    fn sent(error: Error, patch: impl FnOnce(&mut Vec<u8>)) -> Error {
        let mut out = Vec::new();
        PeerResponse::Error(error).encode(&mut out);
        patch(&mut out);
        match PeerResponse::decode(out.into()).unwrap() {
            PeerResponse::Error(error) => error,
            other => panic!("not an error: {other:?}"),
        }
    }

    #[test]
    fn unknown_code_of_newer_node_keeps_detail_and_kind() {
        let newer = |out: &mut Vec<u8>| out[1] = 200;
        let refused = sent(Error::new(ErrorCode::Conflict, "why").hint("do this"), newer);
        assert_eq!(refused, Error::new(ErrorCode::Refused, "why").hint("do this"));
        let later = Error::new(ErrorCode::NoLeader, "why").effect_unknown().retry_after(5);
        let expected = Error { code: ErrorCode::NotReady, ..later.clone() };
        assert_eq!(sent(later, newer), expected);
    }

    #[test]
    fn code_without_number_is_sent_as_one_of_similar_kind() {
        let code = |code| sent(Error::new(code, "why"), |_| ()).code;
        assert_eq!(code(ErrorCode::InvalidKey), ErrorCode::BadRequest);
        assert_eq!(code(ErrorCode::NoSpace), ErrorCode::NotReady);
        assert_eq!(code(ErrorCode::Overloaded), ErrorCode::NotReady);
    }
}
