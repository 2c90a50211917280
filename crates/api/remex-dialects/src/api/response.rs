//! Writes text and JSON responses as Go's `net/http` does, which several imitated stores use.

use axum::response::{IntoResponse, Response};
use http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, StatusCode};
use remex_http::mount::{error_text, final_error, final_response, retry_after, status_of};
use remex_model::{Effect, Error, ErrorCode, ErrorKind, Retry};
use serde::Serialize;

/// Returns the status for an error: 4xx if the client must change the request, 500 if the cluster
/// cannot serve the request now.
pub(crate) fn error_status(code: ErrorCode) -> StatusCode {
    match (code, code.kind()) {
        (ErrorCode::NotFound, _) => StatusCode::NOT_FOUND,
        (ErrorCode::MethodNotAllowed, _) => StatusCode::METHOD_NOT_ALLOWED,
        (ErrorCode::ChangeInProgress, _)
        | (_, ErrorKind::Exhausted | ErrorKind::Unavailable)
        | (_, ErrorKind::Timeout | ErrorKind::Internal) => StatusCode::INTERNAL_SERVER_ERROR,
        (_, ErrorKind::Invalid | ErrorKind::Denied | ErrorKind::NotFound)
        | (_, ErrorKind::OutOfRange | ErrorKind::Refused) => StatusCode::BAD_REQUEST,
    }
}

/// Returns an error response: the `line` of the imitated store, if any, then a line with the cause and
/// the hint.
pub(crate) fn plain_error(status: StatusCode, line: &str, error: Error) -> Response {
    let mut body = error_text(&error);
    if error.effect == Effect::Unknown {
        body.push_str("; the change may have been applied");
    }
    if !line.is_empty() {
        body = format!("{line}\n{body}");
    }
    body.push('\n');
    // A text body gets the content type `text/plain; charset=utf-8`.
    let mut response = (status_of(&error, status), body).into_response();
    if error.retry != Retry::Never {
        response.headers_mut().insert(RETRY_AFTER, retry_after(&error));
    }
    final_error(response, error)
}

/// Returns the response to a method that the path does not allow. `respond` writes the error.
pub(crate) fn method_not_allowed(
    allowed: &'static str,
    respond: impl FnOnce(Error) -> Response,
) -> Response {
    let detail = format!("this path supports only the methods {allowed}");
    let mut response = respond(Error::new(ErrorCode::MethodNotAllowed, detail));
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response
}

/// Returns a JSON response. Escapes the characters that Go escapes for HTML.
pub(crate) fn plain_json<T: Serialize>(status: StatusCode, body: &T) -> Response {
    let mut json = serde_json::to_string(body).expect("a structure of texts is valid JSON");
    // The escaped characters occur only inside of JSON strings, so replacing them everywhere is safe.
    for (character, escape) in [
        ("<", "\\u003c"),
        (">", "\\u003e"),
        ("&", "\\u0026"),
        ("\u{2028}", "\\u2028"),
        ("\u{2029}", "\\u2029"),
    ] {
        json = json.replace(character, escape);
    }
    json.push('\n');
    final_response((status, [(CONTENT_TYPE, "application/json")], json).into_response())
}

/// Returns a response without a body.
pub(crate) fn plain_status(status: StatusCode) -> Response {
    final_response(status.into_response())
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    async fn text(response: Response) -> String {
        String::from_utf8(response.into_body().collect().await.unwrap().to_bytes().into()).unwrap()
    }

    #[tokio::test]
    async fn error_response_has_the_line_of_the_store_and_the_cause() {
        let error =
            Error::new(ErrorCode::NoLeader, "no leader is known").hint("wait").retry_after(1_500);
        let response = plain_error(StatusCode::BAD_REQUEST, "Bad Request", error.clone());
        assert_eq!(response.headers()["retry-after"], "2");
        assert_eq!(response.headers()["content-type"], "text/plain; charset=utf-8");
        assert_eq!(text(response).await, "Bad Request\nno leader is known; wait\n");
        let mut error = error.effect_unknown();
        (error.hint, error.retry) = (None, Retry::Never);
        let response = plain_error(StatusCode::BAD_REQUEST, "", error);
        assert!(!response.headers().contains_key("retry-after"));
        let body = "no leader is known; the change may have been applied\n";
        assert_eq!(text(response).await, body);
    }

    #[tokio::test]
    async fn json_response_escapes_what_go_escapes() {
        let body = ["<a href=\"\">&</a>", "\u{2028}\u{2029} ü\u{1}"];
        let expected = "[\"\\u003ca href=\\\"\\\"\\u003e\\u0026\\u003c/a\\u003e\",\
                        \"\\u2028\\u2029 ü\\u0001\"]\n";
        assert_eq!(text(plain_json(StatusCode::OK, &body)).await, expected);
    }
}
