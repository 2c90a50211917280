//! Encoding of [`Error`] in the responses that nodes send to each other.

use remex_model::{DecodeError, Decoder, Effect, Encoder, Error, ErrorCode, ErrorKind, Retry};

/// The number of each error code in the protocol.
pub(super) const CODES: [(ErrorCode, u8); 12] = [
    (ErrorCode::Internal, 0),
    (ErrorCode::BadRequest, 1),
    (ErrorCode::Conflict, 2),
    (ErrorCode::MemberNotFound, 3),
    (ErrorCode::MemberExists, 4),
    (ErrorCode::ChangeInProgress, 5),
    (ErrorCode::WouldLoseQuorum, 6),
    (ErrorCode::NoLeader, 7),
    (ErrorCode::NotReady, 8),
    (ErrorCode::Draining, 9),
    (ErrorCode::Timeout, 10),
    (ErrorCode::OtherCluster, 11),
];

/// Returns the number of a code. A code without a number is sent as the nearest code that every version knows.
fn number(code: ErrorCode) -> u8 {
    if let Some(&(_, number)) = CODES.iter().find(|(known, _)| *known == code) {
        return number;
    }
    number(match code.kind() {
        ErrorKind::Invalid
        | ErrorKind::Denied
        | ErrorKind::NotFound
        | ErrorKind::OutOfRange
        | ErrorKind::Refused => ErrorCode::BadRequest,
        ErrorKind::Exhausted | ErrorKind::Unavailable => ErrorCode::NotReady,
        ErrorKind::Timeout => ErrorCode::Timeout,
        ErrorKind::Internal => ErrorCode::Internal,
    })
}

pub(super) fn encode_error(error: &Error, encoder: &mut Encoder<'_>) {
    encoder.u8(number(error.code));
    encoder.bytes(error.detail.as_bytes());
    encode_optional(error.hint.as_deref(), encoder);
    encoder.bool(error.effect == Effect::Unknown);
    let pause_ms = match error.retry {
        Retry::Never => None,
        Retry::After { pause_ms } => Some(pause_ms),
    };
    encoder.bool(pause_ms.is_some());
    encoder.u64(pause_ms.unwrap_or_default());
}

pub(super) fn decode_error(decoder: &mut Decoder) -> Result<Error, DecodeError> {
    let number = decoder.u8("error code")?;
    let code = CODES.iter().find(|(_, known)| *known == number).map(|&(code, _)| code);
    let mut error = Error::new(code.unwrap_or(ErrorCode::Refused), decoder.text("detail")?);
    error.hint = decode_optional(decoder, "hint")?;
    if decoder.bool("unknown effect")? {
        error = error.effect_unknown();
    }
    let retry = decoder.bool("retry")?;
    let pause_ms = decoder.u64("pause")?;
    if retry {
        // The node that sent the error runs a newer version of Remex, which has more codes. An error that
        // allows a retry must not become a refusal.
        error.code = code.unwrap_or(ErrorCode::NotReady);
        error = error.retry_after(pause_ms);
    }
    Ok(error)
}

pub(super) fn encode_optional(text: Option<&str>, encoder: &mut Encoder<'_>) {
    encoder.bool(text.is_some());
    encoder.bytes(text.unwrap_or_default().as_bytes());
}

pub(super) fn decode_optional(
    decoder: &mut Decoder,
    field: &'static str,
) -> Result<Option<String>, DecodeError> {
    let some = decoder.bool(field)?;
    let text = decoder.text(field)?;
    Ok(some.then_some(text))
}
