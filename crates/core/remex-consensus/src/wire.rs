//! Encoding of messages between nodes, version 1.
//!
//! Little-endian. `bytes` means a u32 length and this number of bytes. The first byte is the type
//! of the message:
//!
//! ```text
//! 1 raft            u8 type, u64 from, to, term, log_term, index, commit, commit_term,
//!                   u8 reject, u64 reject_hint, bytes context,
//!                   u32 number of entries, each: u8 kind, u64 term, u64 index, bytes data;
//!                   a snapshot (type 11) has only index and log term, its data is sent
//!                   over another connection
//! 2 forward         u64 run id, batch, term, u32 number of commands, each as in a batch
//! 3 forward refused u64 run id, batch
//! 4 read request    u64 run id, context
//! 5 read response   u64 run id, context, index
//! 6 busy            u64 term
//! 7 receiving       u64 bytes
//! 8 resigned        u64 term
//! 9 read request    u64 run id, context, term
//! 10 synced         u64 term, index
//! ```
//!
//! The Raft library leaves `index`, `log_term`, `commit_term` and `reject_hint` of a heartbeat response unused. They carry a
//! [`FollowerState`](crate::links::FollowerState).
//!
//! The transport adds frames and checksums. Its handshake selects the version.

use bytes::Bytes;
use raft::eraftpb::{self, MessageType};
use remex_command::EncodedProposal;
use remex_model::{DecodeError, Decoder, Encoder, Index, Term};

use crate::entry::{payload, raft_entry};
use crate::{EntryKind, Message, RaftMessage};

const RAFT: u8 = 1;
const FORWARD: u8 = 2;
const FORWARD_REFUSED: u8 = 3;
const READ_REQUEST: u8 = 4;
const READ_RESPONSE: u8 = 5;
const BUSY: u8 = 6;
const RECEIVING: u8 = 7;
const RESIGNED: u8 = 8;
const READ_REQUEST_WITH_TERM: u8 = 9;
const SYNCED: u8 = 10;

/// Real elections never reach this term. The next term must not overflow. Old versions of Remex
/// accepted a false term of up to 2^62, so clusters with such a term must still work.
const TERM_MAX: u64 = 1 << 63;

/// The message types that are sent between nodes, and their bytes.
const TYPES: [(MessageType, u8); 10] = [
    (MessageType::MsgAppend, 1),
    (MessageType::MsgAppendResponse, 2),
    (MessageType::MsgRequestVote, 3),
    (MessageType::MsgRequestVoteResponse, 4),
    (MessageType::MsgHeartbeat, 5),
    (MessageType::MsgHeartbeatResponse, 6),
    (MessageType::MsgRequestPreVote, 7),
    (MessageType::MsgRequestPreVoteResponse, 8),
    (MessageType::MsgTimeoutNow, 10),
    (MessageType::MsgSnapshot, 11),
];

impl Message {
    /// Appends the encoded message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut encoder = Encoder::new(out);
        match self {
            Self::Raft(message) => encode_raft(&message.0, &mut encoder),
            Self::Forward { run_id, batch, term, commands } => {
                encode_numbers(FORWARD, &[*run_id, *batch, term.get()], &mut encoder);
                encoder.count(commands.len());
                for command in commands {
                    command.encode(&mut encoder);
                }
            }
            Self::ForwardRefused { run_id, batch } => {
                encode_numbers(FORWARD_REFUSED, &[*run_id, *batch], &mut encoder);
            }
            Self::ReadRequest { run_id, context, term: Some(term) } => {
                let numbers = [*run_id, *context, term.get()];
                encode_numbers(READ_REQUEST_WITH_TERM, &numbers, &mut encoder);
            }
            Self::ReadRequest { run_id, context, term: None } => {
                encode_numbers(READ_REQUEST, &[*run_id, *context], &mut encoder);
            }
            Self::ReadResponse { run_id, context, index } => {
                encode_numbers(READ_RESPONSE, &[*run_id, *context, index.get()], &mut encoder);
            }
            Self::Synced { term, index } => {
                encode_numbers(SYNCED, &[term.get(), index.get()], &mut encoder);
            }
            Self::Busy { term } => encode_numbers(BUSY, &[term.get()], &mut encoder),
            Self::Receiving { bytes } => encode_numbers(RECEIVING, &[*bytes], &mut encoder),
            Self::Resigned { term } => encode_numbers(RESIGNED, &[term.get()], &mut encoder),
        }
    }

    /// Decodes a message. The payloads share the memory of `input`.
    ///
    /// # Errors
    /// Returns an error if the input is not exactly one message of this version.
    pub fn decode(input: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(input);
        let message = match decoder.u8("message")? {
            RAFT => Self::Raft(RaftMessage(decode_raft(&mut decoder)?)),
            FORWARD => Self::Forward {
                run_id: decoder.u64("run id")?,
                batch: decoder.u64("batch")?,
                term: Term(decoder.u64("term")?),
                commands: decoder.list(20, "number of commands", EncodedProposal::decode)?,
            },
            FORWARD_REFUSED => Self::ForwardRefused {
                run_id: decoder.u64("run id")?,
                batch: decoder.u64("batch")?,
            },
            READ_REQUEST => Self::ReadRequest {
                run_id: decoder.u64("run id")?,
                context: decoder.u64("context")?,
                term: None,
            },
            READ_REQUEST_WITH_TERM => Self::ReadRequest {
                run_id: decoder.u64("run id")?,
                context: decoder.u64("context")?,
                term: Some(Term(decoder.u64("term")?)),
            },
            SYNCED => Self::Synced {
                term: Term(decoder.u64("term")?),
                index: Index(decoder.u64("index")?),
            },
            READ_RESPONSE => Self::ReadResponse {
                run_id: decoder.u64("run id")?,
                context: decoder.u64("context")?,
                index: Index(decoder.u64("index")?),
            },
            BUSY => Self::Busy { term: Term(decoder.u64("term")?) },
            RECEIVING => Self::Receiving { bytes: decoder.u64("bytes")? },
            RESIGNED => Self::Resigned { term: Term(decoder.u64("term")?) },
            other => return Err(DecodeError::unknown("message", other)),
        };
        decoder.finish()?;
        Ok(message)
    }
}

fn encode_numbers(kind: u8, numbers: &[u64], encoder: &mut Encoder<'_>) {
    encoder.u8(kind);
    numbers.iter().for_each(|number| encoder.u64(*number));
}

fn encode_raft(message: &eraftpb::Message, encoder: &mut Encoder<'_>) {
    let kind = TYPES
        .iter()
        .find(|(kind, _)| *kind == message.get_msg_type())
        .map(|&(_, byte)| byte)
        .expect("only messages between peers are sent");
    encoder.u8(RAFT);
    encoder.u8(kind);
    let (log_term, index) = match message.get_msg_type() {
        MessageType::MsgSnapshot => {
            let metadata = message.get_snapshot().get_metadata();
            (metadata.term, metadata.index)
        }
        _ => (message.log_term, message.index),
    };
    for field in [
        message.from,
        message.to,
        message.term,
        log_term,
        index,
        message.commit,
        message.commit_term,
    ] {
        encoder.u64(field);
    }
    encoder.bool(message.reject);
    encoder.u64(message.reject_hint);
    encoder.bytes(&message.context);
    encoder.count(message.entries.len());
    for entry in message.entries.iter() {
        encoder.u8(EntryKind::of_raft(entry).to_byte());
        encoder.u64(entry.term);
        encoder.u64(entry.index);
        encoder.bytes(payload(entry));
    }
}

fn decode_raft(decoder: &mut Decoder) -> Result<eraftpb::Message, DecodeError> {
    let byte = decoder.u8("raft message")?;
    let kind = TYPES.iter().find(|&&(_, known)| known == byte);
    let mut message = eraftpb::Message::default();
    message.set_msg_type(kind.ok_or(DecodeError::unknown("raft message", byte))?.0);
    message.from = decoder.u64("from")?;
    message.to = decoder.u64("to")?;
    message.term = decoder.u64("term")?;
    if message.term > TERM_MAX {
        return Err(DecodeError::unknown("term", message.term));
    }
    message.log_term = decoder.u64("log term")?;
    message.index = decoder.u64("index")?;
    message.commit = decoder.u64("commit")?;
    message.commit_term = decoder.u64("commit term")?;
    message.reject = decoder.bool("reject")?;
    message.reject_hint = decoder.u64("reject hint")?;
    message.context = decoder.bytes("context")?;
    let count = decoder.count(21, "number of entries")?;
    let mut term_min = message.log_term;
    for position in 0..count {
        let kind = decoder.u8("entry kind")?;
        let kind = EntryKind::from_byte(kind).ok_or(DecodeError::unknown("entry kind", kind))?;
        let (term, index) = (decoder.u64("entry term")?, decoder.u64("entry index")?);
        let entry = raft_entry(index, term, kind, decoder.bytes("entry data")?);
        // The Raft library calculates the position of an entry from its index, so a gap would break
        // its invariants.
        if Some(entry.index) != message.index.checked_add(position as u64 + 1) {
            return Err(DecodeError::unknown("entry index", entry.index));
        }
        // Terms never decrease along a log, and the leader of a term has no entries of later terms.
        if !(term_min..=message.term).contains(&term) {
            return Err(DecodeError::unknown("entry term", term));
        }
        term_min = term;
        message.entries.push(entry);
    }
    if message.get_msg_type() == MessageType::MsgSnapshot {
        let index = std::mem::take(&mut message.index);
        let term = std::mem::take(&mut message.log_term);
        let metadata = message.mut_snapshot().mut_metadata();
        (metadata.index, metadata.term) = (index, term);
    }
    Ok(message)
}

#[cfg(test)]
mod tests {
    use remex_model::ProposalId;

    use super::*;

    fn samples() -> Vec<Message> {
        let mut append = eraftpb::Message::default();
        append.set_msg_type(MessageType::MsgAppend);
        (append.from, append.to, append.term, append.log_term) = (1, 2, 7, 6);
        (append.index, append.commit, append.commit_term) = (40, 39, 6);
        (append.reject, append.reject_hint) = (true, 12);
        append.context = Bytes::from_static(b"round 5");
        let mut entry = eraftpb::Entry::default();
        (entry.term, entry.index, entry.data) = (7, 41, Bytes::from_static(b"payload"));
        let change = Bytes::from_static(b"change");
        let change = raft_entry(42, 7, EntryKind::Membership, change);
        append.entries.extend([entry, change]);
        let mut snapshot = eraftpb::Message::default();
        snapshot.set_msg_type(MessageType::MsgSnapshot);
        (snapshot.from, snapshot.to, snapshot.term) = (1, 2, 7);
        let metadata = snapshot.mut_snapshot().mut_metadata();
        (metadata.index, metadata.term) = (40, 6);
        let id = ProposalId::new(3, 9);
        let commands = vec![EncodedProposal { id, command: Bytes::from_static(b"command") }];
        vec![
            Message::Raft(RaftMessage(append)),
            Message::Raft(RaftMessage(snapshot)),
            Message::Forward { run_id: 3, batch: 4, term: Term(7), commands },
            Message::ForwardRefused { run_id: 3, batch: 4 },
            Message::ReadRequest { run_id: 3, context: 8, term: None },
            Message::ReadRequest { run_id: 3, context: 8, term: Some(Term(4)) },
            Message::Synced { term: Term(4), index: Index(9) },
            Message::ReadResponse { run_id: 3, context: 8, index: Index(41) },
            Message::Busy { term: Term(7) },
            Message::Receiving { bytes: 5_000 },
            Message::Resigned { term: Term(7) },
        ]
    }

    #[test]
    fn messages_round_trip_and_truncated_input_is_rejected() {
        for message in samples() {
            let mut out = Vec::new();
            message.encode(&mut out);
            let bytes = Bytes::from(out);
            assert_eq!(Message::decode(bytes.clone()).unwrap(), message);
            for end in 0..bytes.len() {
                assert!(Message::decode(bytes.slice(..end)).is_err(), "{message:?} cut at {end}");
            }
        }
    }

    #[test]
    fn decode_rejects_gap_between_entries() {
        let Message::Raft(RaftMessage(mut message)) = samples().remove(0) else { unreachable!() };
        message.mut_entries()[0].index = 43;
        let mut out = Vec::new();
        Message::Raft(RaftMessage(message)).encode(&mut out);
        assert!(Message::decode(out.into()).is_err());
    }

    #[test]
    fn decode_rejects_impossible_terms_of_entries() {
        for terms in [[5, 7], [7, 6], [7, 8]] {
            let Message::Raft(RaftMessage(mut message)) = samples().remove(0) else {
                unreachable!()
            };
            let entries = message.mut_entries().iter_mut();
            entries.zip(terms).for_each(|(entry, term)| entry.term = term);
            let mut out = Vec::new();
            Message::Raft(RaftMessage(message)).encode(&mut out);
            assert!(Message::decode(out.into()).is_err(), "{terms:?}");
        }
    }
}
