//! Writes errors as `{"Error": …}`, with the statuses of the imitated store.
#![warn(clippy::wildcard_enum_match_arm)]

use axum::response::Response;
use http::StatusCode;
use http::header::RETRY_AFTER;
use remex_model::{Effect, Error, ErrorCode, ErrorKind, Retry};
use serde_json::json;

use super::convert;
use crate::api;

fn status(code: ErrorCode) -> StatusCode {
    match (code, code.kind()) {
        (ErrorCode::MethodNotAllowed, _) => StatusCode::METHOD_NOT_ALLOWED,
        (ErrorCode::NoSpace | ErrorCode::QuotaExceeded, _) => StatusCode::INSUFFICIENT_STORAGE,
        (_, ErrorKind::Invalid | ErrorKind::OutOfRange) => StatusCode::BAD_REQUEST,
        (_, ErrorKind::Denied) => StatusCode::FORBIDDEN,
        (_, ErrorKind::NotFound) => StatusCode::NOT_FOUND,
        (_, ErrorKind::Refused) => StatusCode::CONFLICT,
        (_, ErrorKind::Unavailable) => StatusCode::PRECONDITION_FAILED,
        (_, ErrorKind::Exhausted) => StatusCode::TOO_MANY_REQUESTS,
        (_, ErrorKind::Timeout) => StatusCode::GATEWAY_TIMEOUT,
        (_, ErrorKind::Internal) => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// Returns the response to a request that failed.
pub(crate) fn respond(error: Error) -> Response {
    let status = api::status_of(&error, status(error.code));
    let text = match (error.code, error.effect) {
        (ErrorCode::NoLeader, Effect::None) => "No current leader, try again later".to_owned(),
        (_, Effect::None) => api::error_text(&error),
        (_, Effect::Unknown) => {
            format!(
                "{}; the change may have been applied: read the key before you retry",
                api::error_text(&error)
            )
        }
    };
    let mut response = convert::json_response(status, &json!({ "Error": text }));
    let passes = [StatusCode::PRECONDITION_FAILED, StatusCode::TOO_MANY_REQUESTS].contains(&status);
    if error.retry != Retry::Never || passes {
        response.headers_mut().insert(RETRY_AFTER, api::retry_after(&error));
    }
    api::final_error(response, error)
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    async fn status_and_text(error: Error) -> (StatusCode, String) {
        let (parts, body) = respond(error).into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        (parts.status, String::from_utf8(body.into()).unwrap())
    }

    #[tokio::test]
    async fn t18_error_with_unknown_effect_has_status_500() {
        let error = Error::new(ErrorCode::NoLeader, "leadership has moved");
        let (status, text) = status_and_text(error.clone()).await;
        assert_eq!(status, StatusCode::PRECONDITION_FAILED);
        assert!(text.contains("\"No current leader, try again later\""), "{text}");
        let (status, text) = status_and_text(error.effect_unknown()).await;
        assert_eq!(status, StatusCode::INTERNAL_SERVER_ERROR);
        assert!(text.contains("the change may have been applied"), "{text}");
    }
}
