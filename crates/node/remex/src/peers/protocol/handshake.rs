//! The handshake: the first frame in each direction of a connection between nodes. It contains the identity
//! of the node, the purpose of the connection, and the log position.
//!
//! Encoding of the handshake and its reply (numbers are little-endian; see [`Format`]):
//!
//! ```text
//! handshake u32 magic, u32 format, u8 purpose, u64 cluster or 0, member, u64 run id,
//!           u64 term, u64 last index, bytes program version
//!           only in format 4: u32 oldest and u32 newest supported version,
//!           u32 extensions, each: u32 kind, bytes
//! reply     u8 0 accepted, handshake | u8 1 refused, refusal, bytes reason
//!           | u8 2 refused, bytes reason, refusal (only to handshakes of format 4)
//! refusal   u8 code | u8 5, u64 term, u64 last index
//! ```
//!
//! Nodes ignore unknown extensions, so later versions can add fields to the handshake without a new format.

use std::fmt;

use bytes::Bytes;
use remex_consensus::Mark;
use remex_input::hint::FrontEnd;
use remex_model::{
    ClusterId, ClusterVersion, DecodeError, Decoder, Encoder, Index, Member, SupportedVersions,
    Term, VERSION,
};
use remex_tls::Exemptions;

use super::refusal::{Refusal, RefusalCode};
use crate::config::commit::program_commit;

/// First bytes of every handshake. If peers and clients use the same port, these bytes distinguish the peers
/// ([`super::port`]).
pub(crate) const MAGIC: u32 = u32::from_le_bytes(*b"RMXP");

/// The extension without data by which a node announces that it reads [`crate::peers::cluster::Report`]s.
const READS_REPORTS: u32 = 1;

/// The extension without data by which a node announces that it responds to [`super::request::PeerRequest::Report`].
const IS_OBSERVABLE: u32 = 2;

/// The extension whose data is the text of [`program_commit`].
const PROGRAM_COMMIT: u32 = 3;

/// The extension whose data is the name of a [`FrontEnd`]. It is omitted for `remex serve`.
const FRONT_END: u32 = 4;

/// The extension without data by which a node announces that it accepts [`Purpose::DataLane`], and all messages of
/// release 0.6. The number 8 stays reserved, because development builds with fewer messages use it.
const HAS_PROTOCOL_0_6: u32 = 10;

/// The extension whose data is [`Handshake::expected_name`].
const EXPECTED_NAME: u32 = 6;

/// The extension whose data is the text of [`Handshake::exemptions`].
const EXEMPTIONS: u32 = 9;

/// The format of a handshake, with its number in the encoding. The reply has the same format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// The handshake of the first versions of Remex, which support only [`SupportedVersions::FIRST`].
    Fixed = 3,
    /// Contains the supported cluster versions and optional extensions.
    Extensible = 4,
}

/// What the node that opens a connection wants to do with it. The numbers belong to the encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Sends messages of the consensus protocol. Only the node that opened the connection sends them.
    Replicate = 0,
    /// Sends one request and receives the response.
    Ask = 1,
    /// Fetches a snapshot.
    Fetch = 2,
    /// Sends log entries and forwarded writes, beside a connection with [`Self::Replicate`] for all other messages.
    DataLane = 3,
}

pub(super) fn encode_mark(mark: Mark, encoder: &mut Encoder<'_>) {
    encoder.u64(mark.term.get());
    encoder.u64(mark.index.get());
}

pub(super) fn decode_mark(decoder: &mut Decoder) -> Result<Mark, DecodeError> {
    let term = Term(decoder.u64("position's term")?);
    Ok(Mark { term, index: Index(decoder.u64("position's index")?) })
}

/// Describes a node at the start of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Handshake {
    pub(crate) purpose: Purpose,
    /// The cluster of the node. `None` means that the node has not joined a cluster.
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) node: Member,
    /// Random number that identifies one start of the node's replica. 0 means that the replica does not run.
    pub(crate) run_id: u64,
    /// The end of the node's log, and the newest term that the node knows. The node has not voted in a later
    /// term or acknowledged a later entry.
    pub(crate) position: Mark,
    pub(crate) version: String,
    pub(crate) program_commit: Option<String>,
    pub(crate) supports: SupportedVersions,
    /// Whether the node reads [`crate::peers::cluster::Report`]s. Other nodes would close the connection.
    pub(crate) reads_reports: bool,
    /// Whether the node responds to [`super::request::PeerRequest::Report`]. Other nodes would log the request as an error.
    pub(crate) is_observable: bool,
    /// Whether the node accepts [`Purpose::DataLane`], and knows the messages that came with it.
    pub(crate) has_protocol_0_6: bool,
    /// The command line of the node, whose options the hints for this node must name.
    pub(crate) front_end: FrontEnd,
    /// The name of the member that the connecting node expects at this address. Releases up to 0.5 do not send it.
    pub(crate) expected_name: Option<String>,
    /// In a reply, the members that the node admits with a certificate for [another address](super::address).
    pub(crate) exemptions: Exemptions,
}

impl fmt::Display for Handshake {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} (node {}, ", self.node.name, self.node.id)?;
        match self.cluster {
            Some(cluster) => write!(formatter, "cluster {cluster})"),
            None => formatter.write_str("no cluster yet)"),
        }
    }
}

impl Handshake {
    /// Returns the handshake of a process whose replica does not run. Such a process can only send requests.
    pub(crate) fn idle(cluster: Option<ClusterId>, node: Member) -> Self {
        Self {
            purpose: Purpose::Ask,
            cluster,
            node,
            run_id: 0,
            position: Mark::default(),
            version: VERSION.to_owned(),
            program_commit: program_commit().map(str::to_owned),
            supports: SupportedVersions::OWN,
            reads_reports: true,
            is_observable: true,
            expected_name: None,
            exemptions: Exemptions::default(),
            has_protocol_0_6: true,
            front_end: FrontEnd::of_process(),
        }
    }

    /// Checks that both programs support a common cluster version.
    pub(crate) fn check_version(&self, remote: &Self) -> Result<(), Refusal> {
        if self.supports.common(remote.supports).is_some() {
            return Ok(());
        }
        let reason = format!(
            "{self} runs Remex {}, which supports {}; {remote} runs Remex {}, which supports {}: \
             upgrade one release after the other",
            self.version, self.supports, remote.version, remote.supports
        );
        Err(Refusal::new(RefusalCode::Other, reason))
    }

    /// Checks that another node supports the version that this cluster uses.
    pub(crate) fn check_support(&self, remote: &Self, used: ClusterVersion) -> Result<(), Refusal> {
        if remote.supports.newest >= used {
            return Ok(());
        }
        let reason = format!(
            "the cluster of {self} uses version {used}; {remote} runs Remex {}, which supports {}: \
             start it with the same version as the other members",
            remote.version, remote.supports
        );
        Err(Refusal::new(RefusalCode::Other, reason))
    }

    pub(crate) fn encode(&self, format: Format, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        encoder.u32(MAGIC);
        encoder.u32(format as u32);
        encoder.u8(self.purpose as u8);
        encoder.u64(self.cluster.map_or(0, ClusterId::get));
        self.node.encode(&mut encoder);
        encoder.u64(self.run_id);
        encode_mark(self.position, &mut encoder);
        encoder.bytes(self.version.as_bytes());
        if format == Format::Extensible {
            self.supports.encode(&mut encoder);
            let exemptions = self.exemptions.to_string();
            let all = [
                self.reads_reports.then_some((READS_REPORTS, "")),
                self.is_observable.then_some((IS_OBSERVABLE, "")),
                self.has_protocol_0_6.then_some((HAS_PROTOCOL_0_6, "")),
                self.program_commit.as_deref().map(|commit| (PROGRAM_COMMIT, commit)),
                (self.front_end != FrontEnd::Serve).then_some((FRONT_END, self.front_end.name())),
                self.expected_name.as_deref().map(|name| (EXPECTED_NAME, name)),
                (!exemptions.is_empty()).then_some((EXEMPTIONS, exemptions.as_str())),
            ];
            let extensions = all.into_iter().flatten();
            encoder.count(extensions.clone().count());
            for (kind, data) in extensions {
                encoder.u32(kind);
                encoder.bytes(data.as_bytes());
            }
        }
    }

    /// Returns the handshake and its format. The reply must use the same format.
    pub(crate) fn decode(payload: Bytes) -> Result<(Self, Format), DecodeError> {
        let mut decoder = Decoder::new(payload);
        let magic = decoder.u32("magic")?;
        if magic != MAGIC {
            return Err(DecodeError::unknown("magic", magic));
        }
        let number = decoder.u32("protocol version")?;
        let formats = [Format::Fixed, Format::Extensible];
        let Some(format) = formats.into_iter().find(|format| *format as u32 == number) else {
            return Err(DecodeError::unknown("protocol version", number));
        };
        let purpose = match decoder.u8("purpose")? {
            0 => Purpose::Replicate,
            1 => Purpose::Ask,
            2 => Purpose::Fetch,
            3 => Purpose::DataLane,
            other => return Err(DecodeError::unknown("purpose", other)),
        };
        let cluster = decoder.u64("cluster")?;
        let mut handshake = Self {
            purpose,
            cluster: (cluster != 0).then_some(ClusterId(cluster)),
            node: Member::decode(&mut decoder)?,
            run_id: decoder.u64("run id")?,
            position: decode_mark(&mut decoder)?,
            version: decoder.text("version")?,
            program_commit: None,
            supports: SupportedVersions::FIRST,
            reads_reports: false,
            is_observable: false,
            expected_name: None,
            exemptions: Exemptions::default(),
            has_protocol_0_6: false,
            front_end: FrontEnd::Serve,
        };
        if format == Format::Extensible {
            handshake.supports = SupportedVersions::decode(&mut decoder)?;
            for _ in 0..decoder.count(8, "number of extensions")? {
                let kind = decoder.u32("kind of extension")?;
                handshake.reads_reports |= kind == READS_REPORTS;
                handshake.is_observable |= kind == IS_OBSERVABLE;
                handshake.has_protocol_0_6 |= kind == HAS_PROTOCOL_0_6;
                if kind == PROGRAM_COMMIT {
                    handshake.program_commit = Some(decoder.text("commit")?);
                } else if kind == EXPECTED_NAME {
                    handshake.expected_name = Some(decoder.text("expected name")?);
                } else if kind == EXEMPTIONS {
                    handshake.exemptions = Exemptions::parse(&decoder.text("exemptions")?);
                } else if kind == FRONT_END {
                    handshake.front_end = FrontEnd::from_name(&decoder.text("front end")?);
                } else {
                    decoder.bytes("extension")?;
                }
            }
        }
        decoder.finish()?;
        Ok((handshake, format))
    }
}

/// The reply to a handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HandshakeReply {
    /// The node accepts the connection, and sends its own handshake.
    Accepted(Handshake),
    Refused(Refusal),
}

impl HandshakeReply {
    /// Encodes the reply in the format of the received handshake.
    pub(crate) fn encode(&self, format: Format, out: &mut Vec<u8>) {
        match (self, format) {
            (Self::Accepted(handshake), _) => {
                out.push(0);
                handshake.encode(format, out);
            }
            (Self::Refused(Refusal { code, reason }), Format::Fixed) => {
                out.push(1);
                let mut encoder = Encoder::new(out);
                code.encode(&mut encoder);
                encoder.bytes(reason.as_bytes());
            }
            (Self::Refused(Refusal { code, reason }), Format::Extensible) => {
                out.push(2);
                let mut encoder = Encoder::new(out);
                encoder.bytes(reason.as_bytes());
                code.encode(&mut encoder);
            }
        }
    }

    /// Returns the reply, and the newest handshake format that its sender knows.
    pub(crate) fn decode(mut payload: Bytes) -> Result<(Self, Format), DecodeError> {
        if payload.is_empty() {
            return Err(DecodeError::Truncated("answer"));
        }
        let tag = payload.split_to(1)[0];
        let mut decoder = Decoder::new(payload.clone());
        match tag {
            0 => Handshake::decode(payload)
                .map(|(handshake, format)| (Self::Accepted(handshake), format)),
            1 => {
                let code = RefusalCode::decode(&mut decoder)?;
                let reason = decoder.text("reason")?;
                decoder.finish()?;
                Ok((Self::Refused(Refusal { code, reason }), Format::Fixed))
            }
            2 => {
                let reason = decoder.text("reason")?;
                let code = match RefusalCode::decode(&mut decoder) {
                    // A newer version of Remex has sent an unknown code. The text of the refusal is still
                    // readable.
                    Err(DecodeError::Unknown { .. }) => RefusalCode::Other,
                    code => code?,
                };
                Ok((Self::Refused(Refusal { code, reason }), Format::Extensible))
            }
            other => Err(DecodeError::unknown("answer", other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{Incarnation, NodeId};

    use super::*;

    fn handshake() -> Handshake {
        let node = Member {
            id: NodeId(1),
            incarnation: Incarnation(101),
            name: "n1".to_owned(),
            peer_address: "127.0.0.1:1".to_owned(),
            client_url: String::new(),
            promote: true,
        };
        Handshake {
            purpose: Purpose::Replicate,
            cluster: Some(ClusterId(2)),
            node,
            run_id: 5,
            position: Mark { term: Term(7), index: Index(9) },
            version: "0.1.0".to_owned(),
            program_commit: None,
            supports: SupportedVersions::OWN,
            reads_reports: false,
            is_observable: false,
            expected_name: None,
            exemptions: Exemptions::default(),
            has_protocol_0_6: false,
            front_end: FrontEnd::Serve,
        }
    }

    #[test]
    fn replies_round_trip_and_truncated_replies_are_rejected() {
        let refused = |code| HandshakeReply::Refused(Refusal::new(code, "no"));
        for answer in [
            HandshakeReply::Accepted(handshake()),
            HandshakeReply::Accepted(Handshake {
                purpose: Purpose::Ask,
                cluster: None,
                ..handshake()
            }),
            HandshakeReply::Accepted(Handshake { purpose: Purpose::Fetch, ..handshake() }),
            refused(RefusalCode::Other),
            refused(RefusalCode::Waiting),
            refused(RefusalCode::OtherCluster),
            refused(RefusalCode::NotAMember),
            refused(RefusalCode::Removed),
            refused(RefusalCode::RolledBack(handshake().position)),
            refused(RefusalCode::Clone),
        ] {
            for format in [Format::Fixed, Format::Extensible] {
                let mut out = Vec::new();
                answer.encode(format, &mut out);
                let bytes = Bytes::from(out);
                let expected = match &answer {
                    HandshakeReply::Accepted(handshake) if format == Format::Fixed => {
                        let supports = SupportedVersions::FIRST;
                        HandshakeReply::Accepted(Handshake { supports, ..handshake.clone() })
                    }
                    answer => answer.clone(),
                };
                assert_eq!(HandshakeReply::decode(bytes.clone()).unwrap(), (expected, format));
                for end in 0..bytes.len() {
                    assert!(
                        HandshakeReply::decode(bytes.slice(..end)).is_err(),
                        "{answer:?} cut at {end}"
                    );
                }
            }
        }
    }

    /// The encoding of this handshake must never change, because the first versions of Remex accept no other
    /// one.
    #[test]
    fn fixed_format_never_changes() {
        let mut out = Vec::new();
        handshake().encode(Format::Fixed, &mut out);
        let expected = [
            &b"RMXP\x03\0\0\0\0"[..],
            &[2, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 101, 0, 0, 0, 0, 0, 0, 0],
            b"\x02\0\0\0n1\x0b\0\0\x00127.0.0.1:1\0\0\0\0\x01",
            &[5, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0],
            b"\x05\0\0\0",
            b"0.1.0",
        ];
        assert_eq!(out, expected.concat());
    }

    #[test]
    fn commit_is_sent_as_an_extension() {
        let sent = Handshake { program_commit: Some("1a2b3c4d".to_owned()), ..handshake() };
        let mut out = Vec::new();
        sent.encode(Format::Extensible, &mut out);
        assert!(out.ends_with(b"\x03\0\0\0\x08\0\0\x001a2b3c4d"));
        assert_eq!(Handshake::decode(out.into()).unwrap(), (sent, Format::Extensible));
    }

    #[test]
    fn unknown_extensions_are_ignored() {
        let mut out = Vec::new();
        handshake().encode(Format::Extensible, &mut out);
        out.truncate(out.len() - 4);
        let mut encoder = Encoder::new(&mut out);
        encoder.count(2);
        for kind in [1007, 1008] {
            encoder.u32(kind);
            encoder.bytes(b"a certificate");
        }
        assert_eq!(Handshake::decode(out.into()).unwrap(), (handshake(), Format::Extensible));

        let mut out = vec![2];
        let mut encoder = Encoder::new(&mut out);
        encoder.bytes(b"not today");
        encoder.u8(99);
        let refused = HandshakeReply::Refused(Refusal::new(RefusalCode::Other, "not today"));
        assert_eq!(HandshakeReply::decode(out.into()).unwrap(), (refused, Format::Extensible));
    }

    #[test]
    fn programs_without_a_common_version_refuse_each_other() {
        let newest = ClusterVersion(99);
        let newer = SupportedVersions { oldest: newest, newest };
        let remote = Handshake { version: "9.0.0".to_owned(), supports: newer, ..handshake() };
        let refusal = handshake().check_version(&remote).unwrap_err();
        assert!(refusal.reason.contains("9.0.0") && refusal.reason.contains("version 99"));
        assert!(handshake().check_version(&handshake()).is_ok());
    }

    #[test]
    fn handshake_of_another_protocol_is_rejected() {
        let http = Bytes::from_static(b"GET / HTTP/1.1\r\nHost: remex\r\n\r\n");
        assert!(matches!(
            Handshake::decode(http),
            Err(DecodeError::Unknown { field: "magic", .. })
        ));
        let mut newer = Vec::new();
        handshake().encode(Format::Extensible, &mut newer);
        newer[4] += 1;
        let error = Handshake::decode(newer.into()).unwrap_err();
        assert!(matches!(error, DecodeError::Unknown { field: "protocol version", .. }));
    }
}
