//! The compaction mark and the alarms. The cluster replicates them, but they change no key and restrict no request: an API
//! decides what they mean for its clients.
//!
//! ```text
//! write: u8 kind (0 compact, 1 raise, 2 clear), u64 revision | alarm
//! state: u8 has mark, [u64 revision], u32 number of alarms, each: alarm
//! alarm: u8 kind (1 no space, 2 corrupt), u64 member
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use crate::mirror::Mirror;
use crate::{DecodeError, Decoder, Encoder, Error, ErrorCode, NodeId, Revision};

/// Maximum number of alarms. A client can name any member, so the number of members is no limit.
const ALARMS_MAX: usize = 256;

/// The reason for an alarm.
// Exhaustive: a new kind changes the replicated format, and each API must decide what it refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AlarmKind {
    /// The member stores more than it may.
    NoSpace = 1,
    /// The data of the member is damaged.
    Corrupt = 2,
}

/// An alarm, which stays until a client clears it.
// Exhaustive: the kind and the member identify an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Alarm {
    /// The reason.
    pub kind: AlarmKind,
    /// The member that the alarm is about. It need not exist.
    pub member: NodeId,
}

/// A change of [`Maintenance`]. It creates no revision, and needs the role root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MaintenanceWrite {
    /// Raises the compaction mark to this revision.
    Compact(Revision),
    /// Raises an alarm, unless it is raised already.
    Raise(Alarm),
    /// Clears an alarm, if it is raised.
    Clear(Alarm),
}

/// The compaction mark and the alarms of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Maintenance {
    /// The revision of the last [`MaintenanceWrite::Compact`]. It never falls.
    pub compaction_mark: Option<Revision>,
    /// The alarms that are raised.
    pub alarms: BTreeSet<Alarm>,
    /// How far the store has followed etcd, while it does. It is not part of the encoding.
    #[doc(hidden)]
    pub mirror: Option<Arc<Mirror>>,
}

impl Maintenance {
    /// Applies a write to a store with this revision. Returns whether it has changed something.
    ///
    /// # Errors
    /// [`ErrorCode::Compacted`] or [`ErrorCode::FutureRevision`] unless the revision is after the mark and exists.
    /// [`ErrorCode::Conflict`] if there are too many alarms.
    pub fn apply(&mut self, write: MaintenanceWrite, current: Revision) -> Result<bool, Error> {
        match write {
            MaintenanceWrite::Compact(revision) => {
                if let Some(mark) = self.compaction_mark.filter(|mark| revision <= *mark) {
                    let detail = format!("the compaction mark is at revision {mark} already");
                    return Err(Error::new(ErrorCode::Compacted, detail).at_revision(mark));
                }
                if revision > current {
                    let detail = format!("revision {revision} is after the newest one, {current}");
                    return Err(Error::new(ErrorCode::FutureRevision, detail).at_revision(current));
                }
                self.compaction_mark = Some(revision);
                Ok(true)
            }
            MaintenanceWrite::Raise(alarm) => {
                if self.alarms.len() >= ALARMS_MAX && !self.alarms.contains(&alarm) {
                    let detail = format!("{ALARMS_MAX} alarms are raised, which is the limit");
                    return Err(Error::new(ErrorCode::Conflict, detail)
                        .hint("clear the alarms: etcdctl alarm disarm"));
                }
                Ok(self.alarms.insert(alarm))
            }
            MaintenanceWrite::Clear(alarm) => Ok(self.alarms.remove(&alarm)),
        }
    }

    /// Returns whether an alarm of this kind is raised for any member.
    pub fn has_alarm(&self, kind: AlarmKind) -> bool {
        self.alarms.iter().any(|alarm| alarm.kind == kind)
    }

    /// Appends the mark and the alarms.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.option(self.compaction_mark.map(Revision::get), Encoder::u64);
        encoder.count(self.alarms.len());
        self.alarms.iter().for_each(|alarm| alarm.encode(encoder));
    }

    /// Decodes the mark and the alarms.
    ///
    /// # Errors
    /// Fails if the input is incomplete or has an unknown alarm.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self {
            compaction_mark: decoder.option("compaction mark", Decoder::u64)?.map(Revision),
            alarms: decoder.list(9, "number of alarms", Alarm::decode)?,
            mirror: None,
        })
    }
}

impl MaintenanceWrite {
    /// Returns the action and the detail of the audit record.
    pub fn describe(self) -> (&'static str, String) {
        match self {
            Self::Compact(revision) => {
                ("history.compact", format!("set the compaction mark to revision {revision}"))
            }
            Self::Raise(alarm) => ("alarm.raise", format!("raise {alarm}")),
            Self::Clear(alarm) => ("alarm.clear", format!("clear {alarm}")),
        }
    }

    pub(crate) fn encode(self, encoder: &mut Encoder<'_>) {
        match self {
            Self::Compact(revision) => {
                encoder.u8(0);
                encoder.u64(revision.get());
            }
            Self::Raise(alarm) => {
                encoder.u8(1);
                alarm.encode(encoder);
            }
            Self::Clear(alarm) => {
                encoder.u8(2);
                alarm.encode(encoder);
            }
        }
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        match decoder.u8("kind of maintenance")? {
            0 => Ok(Self::Compact(Revision(decoder.u64("compaction mark")?))),
            1 => Alarm::decode(decoder).map(Self::Raise),
            2 => Alarm::decode(decoder).map(Self::Clear),
            other => Err(DecodeError::unknown("kind of maintenance", other)),
        }
    }
}

impl Alarm {
    fn encode(self, encoder: &mut Encoder<'_>) {
        encoder.u8(self.kind as u8);
        encoder.u64(self.member.get());
    }

    fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let kind = match decoder.u8("kind of alarm")? {
            1 => AlarmKind::NoSpace,
            2 => AlarmKind::Corrupt,
            other => return Err(DecodeError::unknown("kind of alarm", other)),
        };
        Ok(Self { kind, member: NodeId(decoder.u64("member of the alarm")?) })
    }
}

impl AlarmKind {
    /// Returns the name of the alarm in etcd.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::NoSpace => "NOSPACE",
            Self::Corrupt => "CORRUPT",
        }
    }
}

impl fmt::Display for Alarm {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "the alarm {} of the member {}", self.kind.as_str(), self.member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_of_alarms_is_limited() {
        let raise = |member| {
            MaintenanceWrite::Raise(Alarm { kind: AlarmKind::NoSpace, member: NodeId(member) })
        };
        let mut state = Maintenance::default();
        for member in 0..ALARMS_MAX as u64 {
            assert_eq!(state.apply(raise(member), Revision(1)), Ok(true));
        }
        assert_eq!(state.apply(raise(0), Revision(1)), Ok(false));
        assert_eq!(
            state.apply(raise(u64::MAX), Revision(1)).unwrap_err().code,
            ErrorCode::Conflict
        );
    }
}
