//! Why a member cannot take log entries, and the message in which members report that to each other.
//!
//! A report follows each status message, if the handshake of the receiver has announced that it reads reports:
//!
//! ```text
//! u8 0xf1, u8 version = 1, u8 is leader, u8 is crowded, u32 obstacles, each: u64 member, u8 cause, bytes detail
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use remex_model::{DecodeError, Decoder, Encoder, NodeId};

/// The first byte of a report. No other message starts with it.
pub(crate) const REPORT_TAG: u8 = 0xf1;

const VERSION: u8 = 1;

/// Size of an encoded obstacle with an empty detail.
const OBSTACLE_BYTES_MIN: usize = 13;

/// Maximum length of a description, which can contain text of another node.
const DETAIL_CHARS_MAX: usize = 500;

/// The kind of an [`Obstacle`]. The numbers belong to the encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Unreachable = 0,
    /// The node at the address of the member has no data of the cluster.
    NoData = 1,
    /// One node refuses the other, for example because of its version, or while it repairs its data.
    Refused = 2,
    Certificate = 3,
    /// The nodes use different methods of authentication, or different peer secrets.
    Authentication = 4,
    DiskHangs = 5,
    /// The disk is full. The member takes entries only until its reserve is used up.
    DiskFull = 6,
    /// The disk is full, and the reserve is used up.
    NoSpace = 7,
    NeedsSnapshot = 8,
    NoSpaceForSnapshot = 9,
    /// The member does not acknowledge entries, or has not caught up since.
    Lagging = 10,
    /// Heartbeats pass between the member and the leader, but entries do not.
    LinkStalled = 11,
    /// The lookup of a host name is slow or has failed, so the member may well be running.
    Unresolved = 12,
}

/// Each cause with its name in the API. The position of a cause is its number.
const CODES: [(Cause, &str); 13] = [
    (Cause::Unreachable, "unreachable"),
    (Cause::NoData, "no_data"),
    (Cause::Refused, "refused"),
    (Cause::Certificate, "certificate"),
    (Cause::Authentication, "authentication"),
    (Cause::DiskHangs, "disk_hangs"),
    (Cause::DiskFull, "disk_full"),
    (Cause::NoSpace, "no_space"),
    (Cause::NeedsSnapshot, "needs_snapshot"),
    (Cause::NoSpaceForSnapshot, "no_space_for_snapshot"),
    (Cause::Lagging, "lagging"),
    (Cause::LinkStalled, "link_stalled"),
    (Cause::Unresolved, "unresolved"),
];

impl Cause {
    fn from_number(number: u8) -> Self {
        match CODES.get(usize::from(number)) {
            Some(&(cause, _)) => cause,
            // A newer version of Remex may know more causes. The hint for this one fits them all: read the log.
            None => Self::Refused,
        }
    }

    /// Returns the name of the cause in the API.
    pub(crate) fn code(self) -> &'static str {
        let (_, code) = CODES[self as usize];
        code
    }

    /// Returns whether the disk of the member needs the attention of the operator.
    pub(crate) fn concerns_disk(self) -> bool {
        matches!(self, Self::DiskHangs | Self::DiskFull | Self::NoSpace | Self::NoSpaceForSnapshot)
    }

    /// Returns what the operator can do for the member `name`.
    pub(crate) fn hint(self, name: &str) -> String {
        match self.command() {
            Some(command) => format!("{}: {command}", self.step(name)),
            None => self.step(name),
        }
    }

    /// Returns the command with which the hint ends.
    pub(crate) fn command(self) -> Option<&'static str> {
        (self == Self::Certificate).then_some("remex cert rotate --help")
    }

    /// Returns the hint without its command.
    pub(crate) fn step(self, name: &str) -> String {
        match self {
            Self::Unreachable => format!("start {name}"),
            Self::Unresolved => {
                "check the name servers in /etc/resolv.conf, the host names of the \
                members, and that their machines or containers run"
                    .into()
            }
            Self::NoData => format!("start {name} with the data directory of this cluster"),
            Self::Refused => format!("read the log of {name}"),
            Self::Certificate => "give all nodes valid certificates of the same CA".into(),
            Self::Authentication => {
                "start all nodes with TLS and the same CA, or with the same --peer-secret-file"
                    .into()
            }
            Self::DiskHangs => format!("check the disk of {name}"),
            Self::DiskFull | Self::NoSpace | Self::NoSpaceForSnapshot => {
                format!("free disk space on {name}")
            }
            Self::NeedsSnapshot => format!("wait until {name} has installed the snapshot"),
            Self::LinkStalled => {
                format!(
                    "check the link between {name} and the leader for lost large packets, as with a wrong MTU"
                )
            }
            Self::Lagging => format!("wait for {name}, or check its disk, its network and its log"),
        }
    }
}

/// Why a member cannot take log entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Obstacle {
    pub(crate) cause: Cause,
    /// A sentence that names the member, so that it is true on every node.
    pub(crate) detail: String,
}

impl Obstacle {
    /// Creates an obstacle, and truncates its detail to [`DETAIL_CHARS_MAX`].
    pub(crate) fn new(cause: Cause, detail: impl AsRef<str>) -> Self {
        Self { cause, detail: detail.as_ref().chars().take(DETAIL_CHARS_MAX).collect() }
    }

    pub(crate) fn needs_snapshot(name: &str) -> Self {
        let detail = format!("{name} lags too far behind the leader and needs a snapshot");
        Self::new(Cause::NeedsSnapshot, detail)
    }
}

/// The obstacles that a node knows. The leader reports those of all members, another node only its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Report {
    /// Whether the sender is the leader. A member without an obstacle in such a report can take entries.
    pub(crate) leads: bool,
    /// Whether large deletes should wait for a flush of this node.
    pub(crate) is_crowded: bool,
    pub(crate) obstacles: BTreeMap<NodeId, Obstacle>,
}

impl Report {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        encoder.u8(REPORT_TAG);
        encoder.u8(VERSION);
        encoder.bool(self.leads);
        encoder.bool(self.is_crowded);
        encoder.count(self.obstacles.len());
        for (id, Obstacle { cause, detail }) in &self.obstacles {
            encoder.u64(id.get());
            encoder.u8(*cause as u8);
            encoder.bytes(detail.as_bytes());
        }
    }

    pub(crate) fn decode(payload: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(payload);
        decoder.version("report", &[REPORT_TAG])?;
        decoder.version("version of report", &[VERSION])?;
        let leads = decoder.bool("leads")?;
        let is_crowded = decoder.bool("is crowded")?;
        let obstacles = decoder.list(OBSTACLE_BYTES_MIN, "number of obstacles", |decoder| {
            let id = NodeId(decoder.u64("member")?);
            let cause = Cause::from_number(decoder.u8("cause")?);
            let detail = decoder.text("detail")?;
            Ok((id, Obstacle::new(cause, detail)))
        })?;
        decoder.finish()?;
        Ok(Self { leads, is_crowded, obstacles })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_round_trips_and_truncated_report_is_rejected() {
        let obstacle = |(cause, code)| (NodeId(cause as u64), Obstacle::new(cause, code));
        let report =
            Report { leads: true, is_crowded: true, obstacles: CODES.map(obstacle).into() };
        let mut out = Vec::new();
        report.encode(&mut out);
        let bytes = Bytes::from(out);
        assert_eq!(Report::decode(bytes.clone()).unwrap(), report);
        for end in 0..bytes.len() {
            assert!(Report::decode(bytes.slice(..end)).is_err(), "cut at {end}");
        }
    }
}
