//! [`Mirror`]: the replicated record of a store that follows etcd.
//!
//! ```text
//! u8 mode, bytes source, u64 cluster id, u64 importer, u64 number of its last write, u64 revision of the store,
//! u64 position, u64 revision of etcd, u64 time of the last write, u64 time of the last sync, bytes problem,
//! u8 has diverged, u32 number of gaps, each: u64 last, u64 next, u64 time
//! ```

use crate::{DecodeError, Decoder, Encoder, Error, ErrorCode, LogTime, Revision};

/// An importer reports each second. After this time, it counts as stopped, and the mirror as behind.
const LATE_MS: u64 = 5_000;

/// What happens to the writes of clients.
// Exhaustive: a new mode changes the replicated format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// The store follows no etcd. Only its gaps remain.
    #[default]
    Ended = 0,
    /// The store refuses them.
    ReadOnly = 1,
    /// The first write that creates a revision ends the import.
    Writable = 2,
}

/// Revisions that etcd has compacted before the mirror got them, or that were too large to load at once.
// Exhaustive: the fields are the replicated format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The last readable revision before the gap.
    pub last: Revision,
    /// The first readable revision after it.
    pub next: Revision,
    /// When the mirror has copied the keys again, in milliseconds since 1970.
    pub time_ms: u64,
}

/// The state of a mirror for an operator.
// Exhaustive: each front end must describe every state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The store has all revisions that etcd had a moment ago.
    InSync,
    /// The importer works, but has not reached a recent revision of etcd.
    Behind,
    /// The importer copies keys, so the newest revision is incomplete.
    Copying,
    /// The importer runs, but cannot continue: see [`Mirror::problem`].
    Failing,
    /// No importer runs.
    Stopped,
    /// The source has another history than the store: see [`Mirror::problem`].
    Diverged,
}

/// How far a store has followed etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mirror {
    /// What happens to the writes of clients.
    pub mode: Mode,
    /// The URLs of etcd, for messages.
    pub source: String,
    /// The id of etcd's cluster, or 0 before its first response.
    pub cluster_id: u64,
    /// The importer that may write.
    pub importer: u64,
    /// The number of its last write.
    pub number: u64,
    /// The revision of the store after that write.
    pub revision: Revision,
    /// The last revision of etcd that the store has completely, or 0 before the end of the first copy.
    pub position: Revision,
    /// The newest revision that the importer has seen in etcd.
    pub source_revision: Revision,
    /// The time of the importer's last write, in milliseconds since 1970.
    pub reported_ms: u64,
    /// The store has everything that etcd had at this time. Before the first sync, it is the start of the mirror.
    pub synced_ms: u64,
    /// Why the importer cannot continue, or empty.
    pub problem: String,
    /// Whether etcd was restored or replaced.
    pub has_diverged: bool,
    /// Oldest first.
    pub gaps: Vec<Gap>,
}

impl Health {
    /// Returns the name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::InSync => "in_sync",
            Self::Behind => "behind",
            Self::Copying => "copying",
            Self::Failing => "failing",
            Self::Stopped => "stopped",
            Self::Diverged => "diverged",
        }
    }
}

impl Mirror {
    /// Returns whether the keys are those of one revision of etcd.
    pub fn is_complete(&self) -> bool {
        self.position == self.revision
    }

    /// Returns the age of the keys. Unlike [`Mirror::lag_revisions`], it also grows while no importer runs.
    pub fn lag_ms(&self, now: LogTime) -> u64 {
        now.to_stored_ms().saturating_sub(self.synced_ms)
    }

    /// Returns the number of revisions that the store is known to lack.
    pub fn lag_revisions(&self) -> u64 {
        self.source_revision.get().saturating_sub(self.position.get())
    }

    /// Returns whether an importer has written recently.
    pub fn has_importer(&self, now: LogTime) -> bool {
        now.to_stored_ms().saturating_sub(self.reported_ms) <= LATE_MS
    }

    /// Returns the most serious state that applies.
    pub fn health(&self, now: LogTime) -> Health {
        if self.has_diverged {
            Health::Diverged
        } else if !self.has_importer(now) {
            Health::Stopped
        } else if !self.problem.is_empty() {
            Health::Failing
        } else if !self.is_complete() {
            Health::Copying
        } else if self.lag_revisions() > 0 && self.lag_ms(now) > LATE_MS / 2
            || self.lag_ms(now) > LATE_MS
        {
            Health::Behind
        } else {
            Health::InSync
        }
    }

    /// Returns the gaps that end after a revision.
    pub fn gaps_after(&self, revision: Revision) -> &[Gap] {
        &self.gaps[self.gaps.partition_point(|gap| gap.next <= revision)..]
    }

    /// Returns the error for the write of a client.
    pub fn refusal(&self) -> Error {
        let detail = format!("this cluster is a read-only mirror of etcd at {}", self.source);
        Error::new(ErrorCode::Conflict, detail)
            .hint("write to etcd, or make the mirror an ordinary store: remex import --end-mirror")
    }

    /// Appends the record.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u8(self.mode as u8);
        encoder.bytes(self.source.as_bytes());
        encoder.u64(self.cluster_id);
        encoder.u64(self.importer);
        encoder.u64(self.number);
        encoder.u64(self.revision.get());
        encoder.u64(self.position.get());
        encoder.u64(self.source_revision.get());
        encoder.u64(self.reported_ms);
        encoder.u64(self.synced_ms);
        encoder.bytes(self.problem.as_bytes());
        encoder.bool(self.has_diverged);
        encoder.count(self.gaps.len());
        for gap in &self.gaps {
            encoder.u64(gap.last.get());
            encoder.u64(gap.next.get());
            encoder.u64(gap.time_ms);
        }
    }

    /// Decodes a record.
    ///
    /// # Errors
    /// Fails if the input is incomplete or has an unknown mode.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let mode = match decoder.u8("mode of the mirror")? {
            0 => Mode::Ended,
            1 => Mode::ReadOnly,
            2 => Mode::Writable,
            other => return Err(DecodeError::unknown("mode of the mirror", other)),
        };
        let gap = |decoder: &mut Decoder| {
            Ok(Gap {
                last: Revision(decoder.u64("revision before the gap")?),
                next: Revision(decoder.u64("revision after the gap")?),
                time_ms: decoder.u64("time of the gap")?,
            })
        };
        Ok(Self {
            mode,
            source: decoder.text("source")?,
            cluster_id: decoder.u64("cluster id")?,
            importer: decoder.u64("importer")?,
            number: decoder.u64("number of the write")?,
            revision: Revision(decoder.u64("revision")?),
            position: Revision(decoder.u64("position")?),
            source_revision: Revision(decoder.u64("revision of etcd")?),
            reported_ms: decoder.u64("time of the last write")?,
            synced_ms: decoder.u64("time of the last sync")?,
            problem: decoder.text("problem")?,
            has_diverged: decoder.bool("has diverged")?,
            gaps: decoder.list(24, "number of gaps", gap)?,
        })
    }
}
