//! The status of each error code in the native API.
#![warn(clippy::wildcard_enum_match_arm)]

use http::StatusCode;
use remex_model::{Error, ErrorCode, ErrorKind, ExtendedError, Reason};

use super::problem::Problem;

/// Returns the status of an error code. Clients depend on it, so it never changes.
fn status(code: ErrorCode) -> StatusCode {
    match (code.kind(), code) {
        (_, ErrorCode::MethodNotAllowed) => StatusCode::METHOD_NOT_ALLOWED,
        (_, ErrorCode::ValueTooLarge | ErrorCode::RequestTooLarge) => StatusCode::PAYLOAD_TOO_LARGE,
        (_, ErrorCode::UnsupportedMediaType) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
        (_, ErrorCode::Unauthenticated) => StatusCode::UNAUTHORIZED,
        (_, ErrorCode::Compacted) => StatusCode::GONE,
        (_, ErrorCode::RevisionMismatch | ErrorCode::AlreadyExists) => {
            StatusCode::PRECONDITION_FAILED
        }
        (_, ErrorCode::NoSpace | ErrorCode::QuotaExceeded) => StatusCode::INSUFFICIENT_STORAGE,
        (ErrorKind::Invalid | ErrorKind::OutOfRange, _) => StatusCode::BAD_REQUEST,
        (ErrorKind::Denied, _) => StatusCode::FORBIDDEN,
        (ErrorKind::NotFound, _) => StatusCode::NOT_FOUND,
        (ErrorKind::Refused, _) => StatusCode::CONFLICT,
        (ErrorKind::Exhausted, _) => StatusCode::TOO_MANY_REQUESTS,
        (ErrorKind::Unavailable, _) => StatusCode::SERVICE_UNAVAILABLE,
        (ErrorKind::Timeout, _) => StatusCode::GATEWAY_TIMEOUT,
        (ErrorKind::Internal, _) => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        Problem::new(status(error.code), error)
    }
}

impl From<ExtendedError> for Problem {
    fn from(ExtendedError { error, reason, .. }: ExtendedError) -> Self {
        match reason {
            None => error.into(),
            Some(reason @ Reason::PatchFailed) => {
                Self::new(StatusCode::UNPROCESSABLE_ENTITY, error).reason(reason)
            }
            Some(reason) => Self::from(error).reason(reason),
        }
    }
}
