//! Responses that are already complete. A protocol with its own error format marks its responses as final. The
//! server then adds its headers, and leaves status and body unchanged.

use axum::response::Response;
use http::{HeaderName, HeaderValue, StatusCode};
use remex_model::{Effect, Error, ErrorCode};

/// Header with the error code.
const CODE: HeaderName = HeaderName::from_static("remex-error");

/// Extension of a response with this meaning: the server must not change status and body.
#[derive(Clone, Debug)]
pub(crate) struct FinalResponse {
    /// The cause of an error response, for the log.
    pub(crate) error: Option<Error>,
}

/// Marks a response as final, so that the server does not change its status and body.
pub fn final_response(mut response: Response) -> Response {
    response.extensions_mut().insert(FinalResponse { error: None });
    response
}

/// Adds a header with the error code to a response. The server then does not change its status and body.
pub fn final_error(mut response: Response, error: Error) -> Response {
    response.headers_mut().insert(CODE, HeaderValue::from_static(error.code.as_str()));
    response.extensions_mut().insert(FinalResponse { error: Some(error) });
    response
}

/// Returns the detail and the hint of an error in one line.
pub fn error_text(error: &Error) -> String {
    match &error.hint {
        None => error.detail.clone(),
        Some(hint) => format!("{}; {hint}", error.detail),
    }
}

/// Returns `status`, or status 500 if `status` is a client error but the request may have been applied. Clients
/// assume that a request with a client error was not applied.
pub fn status_of(error: &Error, status: StatusCode) -> StatusCode {
    // The imitated stores have no users or quotas, so all protocols use the statuses of HTTP.
    let status = match error.code {
        ErrorCode::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorCode::Denied => StatusCode::FORBIDDEN,
        ErrorCode::QuotaExceeded => StatusCode::INSUFFICIENT_STORAGE,
        ErrorCode::RateLimited => StatusCode::TOO_MANY_REQUESTS,
        _ => status,
    };
    match error.effect {
        Effect::Unknown if status.is_client_error() => StatusCode::INTERNAL_SERVER_ERROR,
        Effect::Unknown | Effect::None => status,
    }
}

#[cfg(test)]
mod tests {
    use remex_model::ErrorCode;

    use super::*;

    #[test]
    fn request_with_unknown_effect_never_has_client_error() {
        let error = Error::new(ErrorCode::Timeout, "no response in time");
        for status in [StatusCode::BAD_REQUEST, StatusCode::CONFLICT, StatusCode::GATEWAY_TIMEOUT] {
            assert_eq!(status_of(&error, status), status);
        }
        let error = error.effect_unknown();
        assert_eq!(status_of(&error, StatusCode::BAD_REQUEST), StatusCode::INTERNAL_SERVER_ERROR);
        assert_eq!(status_of(&error, StatusCode::GATEWAY_TIMEOUT), StatusCode::GATEWAY_TIMEOUT);
    }
}
