//! The cursors of the history and of a comparison. Like the cursor of a listing, each is enough for the next request.

use remex_input::hint::for_http;
use remex_model::{
    DecodeError, Decoder, Encoder, Error, ErrorCode, HistoryPosition, Key, KeyRange, ReadHistory,
    Revision,
};
use remex_ops::diff::{Comparison, Pair};

use crate::native::cursor::{Stem, seal, unseal};

/// The first byte of a cursor, which distinguishes it from the cursors of other paths.
const HISTORY: u8 = b'h';
const COMPARISON: u8 = b'c';
const PAIR: u8 = b'p';

/// Returns the cursor that continues a read at a position.
pub(crate) fn of_history(read: &ReadHistory, next: &HistoryPosition) -> String {
    let (stem, range) = Stem::split(&read.range);
    seal(|encoder| {
        encoder.u8(HISTORY);
        range.encode(encoder);
        encoder.option(read.from, |encoder, from| encoder.u64(from.get()));
        encoder.u64(next.revision.get());
        encode_end(encoder, &stem, next.after.as_ref());
    })
}

/// Parses a cursor of [`of_history`]. `range` is the range of the request, if it names one.
pub(crate) fn to_history(text: &str, range: Option<&KeyRange>) -> Result<ReadHistory, Error> {
    let read = unseal(text, |decoder| {
        decoder.version("cursor", &[HISTORY])?;
        let mut read = ReadHistory::default();
        read.range = KeyRange::decode(decoder)?;
        read.from = decoder.option("from", Decoder::u64)?.map(Revision);
        let revision = Revision(decoder.u64("revision")?);
        let after = decode_end(decoder, &mut read.range)?;
        read.start = Some(HistoryPosition { revision, after });
        Ok(read)
    })?;
    check_range(&read.range, range).map(|()| read)
}

/// Returns the cursor that continues a comparison of two revisions, or of a pair of prefixes.
pub(crate) fn of_comparison(rest: &Comparison, pair: Option<&Pair>) -> String {
    let (stem, range) = Stem::split(&rest.range);
    seal(|encoder| {
        match pair {
            Some(pair) => {
                encoder.u8(PAIR);
                encoder.bytes(pair.new.as_bytes());
            }
            None => encoder.u8(COMPARISON),
        }
        range.encode(encoder);
        encoder.u64(rest.from.get());
        encoder.u64(rest.to.get());
        encoder.bool(rest.skips_history);
        encode_end(encoder, &stem, rest.after.as_ref());
    })
}

/// Parses a cursor of [`of_comparison`]. `range` is the range of the request, if it names one.
pub(crate) fn to_comparison(
    text: &str,
    range: Option<&KeyRange>,
) -> Result<(Comparison, Option<Pair>), Error> {
    let (rest, other) = unseal(text, |decoder| {
        let other = match decoder.version("cursor", &[COMPARISON, PAIR])? {
            PAIR => Some(Key::new(decoder.bytes("other prefix")?)),
            _ => None,
        };
        let range = KeyRange::decode(decoder)?;
        let (from, to) = (decoder.u64("from")?, decoder.u64("to")?);
        let mut rest = Comparison::new(range, Revision(from), Revision(to));
        rest.skips_history = decoder.bool("skips history")?;
        rest.after = decode_end(decoder, &mut rest.range)?;
        Ok((rest, other))
    })?;
    check_range(&rest.range, range)?;
    let pair = other.map(|other| Pair::of_range(&rest.range, other));
    Ok((rest, pair))
}

/// Encodes the last key of the page, and the stem.
fn encode_end(encoder: &mut Encoder<'_>, stem: &Stem, after: Option<&Key>) {
    encoder.option(after, |encoder, key| encoder.bytes(stem.strip(key)));
    stem.encode(encoder);
}

/// Returns the last key of the page, and adds the stem to the range.
fn decode_end(decoder: &mut Decoder, range: &mut KeyRange) -> Result<Option<Key>, DecodeError> {
    let after = decoder.option("after", Decoder::bytes)?;
    let stem = Stem::decode(decoder);
    *range = stem.range(range);
    Ok(after.map(|rest| stem.key(&rest)))
}

fn check_range(of_cursor: &KeyRange, of_request: Option<&KeyRange>) -> Result<(), Error> {
    if of_request.is_none_or(|range| range == of_cursor) {
        return Ok(());
    }
    Err(Error::new(ErrorCode::BadRequest, "the cursor belongs to another key or prefix")
        .hint(for_http("send the cursor alone, or with the parameters of the first page")))
}
