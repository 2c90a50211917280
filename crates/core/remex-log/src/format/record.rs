//! Encodes and decodes log records, such as entries and votes.

use bytes::Bytes;
use remex_model::{DecodeError, Decoder, Encoder};

use super::COUNTER_MAX;
use crate::{HardState, LogEntry, Position};

const ENTRY: u8 = 1;
const HARD_STATE: u8 = 2;
const TRUNCATE: u8 = 3;
const START: u8 = 4;
const SEAL: u8 = 5;

/// Size of an entry without its data: record type, kind, index, term and length.
pub(crate) const ENTRY_BYTES_MIN: usize = 1 + 1 + 8 + 8 + 4;

/// Maximum size of the records that one write can put before its log entries: a hard state, and a
/// truncation or a new start position.
pub(crate) const LEAD_BYTES_MAX: usize = (1 + 24) + (1 + 16);

/// A change of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    /// Appends an entry.
    Entry(LogEntry),
    /// Sets the hard state.
    HardState(HardState),
    /// Removes all entries after this one.
    Truncate(Position),
    /// Removes all entries. The next entry follows this position, because a snapshot contains the
    /// earlier ones.
    Start(Position),
    /// Closes the segment. The log continues in the segment with this number.
    Seal(u64),
}

impl Record {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        match self {
            Self::Entry(entry) => encode_entry(entry, out),
            Self::HardState(state) => {
                encoder.u8(HARD_STATE);
                encoder.u64(state.term);
                encoder.u64(state.vote);
                encoder.u64(state.commit);
            }
            Self::Truncate(position) => encode_position(TRUNCATE, *position, out),
            Self::Start(position) => encode_position(START, *position, out),
            Self::Seal(sequence) => {
                encoder.u8(SEAL);
                encoder.u64(*sequence);
            }
        }
    }

    fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(match decoder.u8("record")? {
            ENTRY => {
                let kind = decoder.u8("kind")?;
                let index = decode_index(decoder)?;
                let term = decoder.u64("term")?;
                Self::Entry(LogEntry { index, term, kind, data: decoder.bytes("data")? })
            }
            HARD_STATE => {
                let (term, vote) = (decoder.u64("term")?, decoder.u64("vote")?);
                Self::HardState(HardState { term, vote, commit: decoder.u64("commit")? })
            }
            TRUNCATE => Self::Truncate(decode_position(decoder)?),
            START => Self::Start(decode_position(decoder)?),
            SEAL => Self::Seal(decoder.u64("next segment")?),
            other => return Err(DecodeError::unknown("record", other)),
        })
    }
}

/// Encodes an entry. This is the only copy of the data on its way to the disk.
pub(crate) fn encode_entry(entry: &LogEntry, out: &mut Vec<u8>) {
    let mut encoder = Encoder::new(out);
    encoder.u8(ENTRY);
    encoder.u8(entry.kind);
    encoder.u64(entry.index);
    encoder.u64(entry.term);
    encoder.bytes(&entry.data);
}

fn encode_position(tag: u8, position: Position, out: &mut Vec<u8>) {
    let mut encoder = Encoder::new(out);
    encoder.u8(tag);
    encoder.u64(position.index);
    encoder.u64(position.term);
}

fn decode_position(decoder: &mut Decoder) -> Result<Position, DecodeError> {
    Ok(Position { index: decode_index(decoder)?, term: decoder.u64("term")? })
}

fn decode_index(decoder: &mut Decoder) -> Result<u64, DecodeError> {
    let index = decoder.u64("index")?;
    if index > COUNTER_MAX {
        return Err(DecodeError::unknown("index", index));
    }
    Ok(index)
}

/// Decodes the log records of one write. Entries share the memory of the payload.
pub(crate) fn records(payload: Bytes) -> impl Iterator<Item = Result<Record, DecodeError>> {
    let mut decoder = Decoder::new(payload);
    let mut failed = false;
    std::iter::from_fn(move || {
        if failed || decoder.remaining() == 0 {
            return None;
        }
        let record = Record::decode(&mut decoder);
        failed = record.is_err();
        Some(record)
    })
}
