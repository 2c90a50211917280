//! The cursors of the log and of the diff.

use std::collections::BTreeMap;

use remex_kube::changes::{DiffCursor, Folded, LogCursor};
use remex_model::{DecodeError, Decoder, Encoder, Error, HistoryPosition, Key, Revision};

use crate::native::cursor::{seal, unseal};

/// The first byte of a cursor, which distinguishes it from the cursors of other paths.
const LOG: u8 = b'L';
const DIFF: u8 = b'D';

/// The fields with which both cursors begin: two revisions and a key.
type Start = (Revision, Revision, Option<Key>);

pub(super) fn format_log(cursor: LogCursor) -> String {
    seal(|encoder| {
        encode_start(encoder, LOG, (cursor.from, cursor.start.revision, cursor.start.after));
        // Hundreds of causes must fit into a URL, so their revisions are stored as differences.
        let mut previous = 0;
        for (cause, folded) in cursor.open {
            encode_number(encoder, cause.get() - previous);
            encode_number(encoder, folded.last.get().saturating_sub(cause.get()));
            encode_number(encoder, folded.count);
            encoder.bool(folded.completes_deletion);
            previous = cause.get();
        }
    })
}

pub(super) fn parse_log(text: &str) -> Result<LogCursor, Error> {
    unseal(text, |decoder| {
        let (from, revision, after) = decode_start(decoder, LOG)?;
        let mut open = BTreeMap::new();
        let mut cause = 0_u64;
        while decoder.remaining() > 0 {
            cause = cause.saturating_add(decode_number(decoder)?);
            let last = Revision(cause.saturating_add(decode_number(decoder)?));
            let count = decode_number(decoder)?;
            let completes_deletion = decoder.bool("deletion")?;
            open.insert(
                Revision(cause),
                Folded { count, last, completes_deletion, ..Folded::default() },
            );
        }
        Ok(LogCursor { from, start: HistoryPosition { revision, after }, open })
    })
}

pub(super) fn format_diff(cursor: DiffCursor) -> String {
    seal(|encoder| encode_start(encoder, DIFF, (cursor.from, cursor.to, Some(cursor.after))))
}

pub(super) fn parse_diff(text: &str) -> Result<DiffCursor, Error> {
    let (from, to, after) = unseal(text, |decoder| decode_start(decoder, DIFF))?;
    Ok(DiffCursor { from, to, after: after.unwrap_or(Key::new("")) })
}

fn encode_start(encoder: &mut Encoder<'_>, tag: u8, (from, to, after): Start) {
    encoder.u8(tag);
    encoder.u64(from.get());
    encoder.u64(to.get());
    encoder.option(after, |encoder, key| encoder.bytes(key.as_bytes()));
}

fn decode_start(decoder: &mut Decoder, tag: u8) -> Result<Start, DecodeError> {
    decoder.version("cursor", &[tag])?;
    let from = Revision(decoder.u64("from")?);
    let to = Revision(decoder.u64("to")?);
    Ok((from, to, decoder.option("after", Decoder::bytes)?.map(Key::new)))
}

/// Writes a number as LEB128: seven bits in each byte, whose highest bit says that more follow.
fn encode_number(encoder: &mut Encoder<'_>, mut number: u64) {
    while number >= 0x80 {
        encoder.u8(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    encoder.u8(number.to_le_bytes()[0]);
}

fn decode_number(decoder: &mut Decoder) -> Result<u64, DecodeError> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = decoder.u8("number")?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err(DecodeError::unknown("number", number))
}
