//! [`MirrorWrite`]: the command of an importer that follows etcd.
//!
//! ```text
//! u64 importer, u64 number, and one of:
//! u8 0, bytes source, u8 is read-only, u8 has start, [u64 revision]
//! u8 1, u64 cluster id, u64 revision of etcd, u8 is synced, [u64 age in ms], bytes problem, u8 has diverged
//! u8 2, u8 kind of step, import
//! u8 3
//! ```

#![warn(clippy::wildcard_enum_match_arm)]

use crate::{DecodeError, Decoder, Encoder, Error, ErrorCode, Import, Limits, Revision};

/// A change of a mirror. It needs the role root.
// Exhaustive: the fields are the format of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorWrite {
    /// A random number for each run of an importer.
    pub importer: u64,
    /// Rises with each write of that importer, so that a delayed write cannot follow a later one.
    pub number: u64,
    /// The change.
    pub change: MirrorChange,
}

/// What a [`MirrorWrite`] does.
// Exhaustive: a new variant changes the format of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorChange {
    /// Makes the sender the only importer.
    Claim(Claim),
    /// Records what the importer knows about etcd.
    Report(Report),
    /// Writes leases and keys. A lease without remaining time ends, unless it has keys.
    Step(StepKind, Import),
    /// Makes the store an ordinary one. Any importer may send it.
    End,
}

/// The first write of an importer.
// Exhaustive: the fields are the format of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The URLs of etcd.
    pub source: String,
    /// Whether the store refuses the writes of clients.
    pub is_read_only: bool,
    /// Begins a first copy if the store still has this revision. `None` continues an existing mirror.
    pub start: Option<Revision>,
}

/// What an importer knows about etcd.
// Exhaustive: the fields are the format of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The id of etcd's cluster, or 0 if it is unknown.
    pub cluster_id: u64,
    /// The newest revision of etcd, or 0 if it is unknown.
    pub source_revision: Revision,
    /// The store has everything that etcd had this long ago. `None` if the importer has not seen such a moment.
    pub synced_age_ms: Option<u64>,
    /// Why the importer cannot continue, or empty.
    pub problem: String,
    /// Whether etcd was restored or replaced. Only the next sync clears it.
    pub has_diverged: bool,
}

/// What the changes of a step are.
// Exhaustive: a new kind changes the format of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// All changes of the next revisions.
    Revisions = 0,
    /// Some changes of a revision that is too large for one step. The store keeps them until the step with the rest.
    Part = 1,
    /// Keys of the first copy, as they are at the revision of the step.
    Copy = 2,
    /// Like [`StepKind::Copy`], and the copy is then complete.
    LastCopy = 3,
    /// The last changes of keys in a gap that ends at the revision of the step, in their order.
    Gap = 4,
    /// Like [`StepKind::Gap`], and the store then has all keys of that revision.
    LastGap = 5,
}

impl StepKind {
    /// Returns the kind with this number.
    pub fn from_number(number: u64) -> Option<Self> {
        let all =
            [Self::Revisions, Self::Part, Self::Copy, Self::LastCopy, Self::Gap, Self::LastGap];
        all.into_iter().find(|kind| *kind as u64 == number)
    }

    /// Returns whether the step belongs to the first copy.
    pub fn is_copy(self) -> bool {
        matches!(self, Self::Copy | Self::LastCopy)
    }
}

impl MirrorWrite {
    /// Maximum size of the source and of a problem.
    pub const TEXT_BYTES_MAX: usize = 1024;

    /// Returns the size of all keys and values.
    pub(crate) fn data_bytes(&self) -> usize {
        if let MirrorChange::Step(_, import) = &self.change { import.data_bytes() } else { 0 }
    }

    pub(crate) fn check(&self, limits: &Limits) -> Result<(), Error> {
        let problem = match &self.change {
            MirrorChange::Claim(Claim { source: text, .. })
            | MirrorChange::Report(Report { problem: text, .. })
                if text.len() > Self::TEXT_BYTES_MAX =>
            {
                format!("a text of a mirror has more than {} bytes", Self::TEXT_BYTES_MAX)
            }
            MirrorChange::Step(kind, import) if kind.is_copy() != import.is_copy => {
                "the step of a mirror has the wrong kind".to_owned()
            }
            MirrorChange::Step(_, import) => return import.check(limits),
            MirrorChange::Claim(_) | MirrorChange::Report(_) | MirrorChange::End => return Ok(()),
        };
        Err(Error::new(ErrorCode::BadRequest, problem))
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.importer);
        encoder.u64(self.number);
        match &self.change {
            MirrorChange::Claim(claim) => {
                encoder.u8(0);
                encoder.bytes(claim.source.as_bytes());
                encoder.bool(claim.is_read_only);
                encoder.option(claim.start.map(Revision::get), Encoder::u64);
            }
            MirrorChange::Report(report) => {
                encoder.u8(1);
                encoder.u64(report.cluster_id);
                encoder.u64(report.source_revision.get());
                encoder.option(report.synced_age_ms, Encoder::u64);
                encoder.bytes(report.problem.as_bytes());
                encoder.bool(report.has_diverged);
            }
            MirrorChange::Step(kind, import) => {
                encoder.raw(&[2, *kind as u8]);
                import.encode(encoder);
            }
            MirrorChange::End => encoder.u8(3),
        }
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let importer = decoder.u64("importer")?;
        let number = decoder.u64("number of the write")?;
        let change = match decoder.u8("change of the mirror")? {
            0 => MirrorChange::Claim(Claim {
                source: decoder.text("source")?,
                is_read_only: decoder.bool("is read-only")?,
                start: decoder.option("start", Decoder::u64)?.map(Revision),
            }),
            1 => MirrorChange::Report(Report {
                cluster_id: decoder.u64("cluster id")?,
                source_revision: Revision(decoder.u64("revision of etcd")?),
                synced_age_ms: decoder.option("age of the sync", Decoder::u64)?,
                problem: decoder.text("problem")?,
                has_diverged: decoder.bool("has diverged")?,
            }),
            2 => {
                let number = decoder.u8("kind of step")?;
                let kind = StepKind::from_number(number.into());
                let kind = kind.ok_or(DecodeError::unknown("kind of step", number))?;
                MirrorChange::Step(kind, Import::decode(decoder)?)
            }
            3 => MirrorChange::End,
            other => return Err(DecodeError::unknown("change of the mirror", other)),
        };
        Ok(Self { importer, number, change })
    }
}
