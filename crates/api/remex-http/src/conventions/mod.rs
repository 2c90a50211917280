//! The conventions of the native API, which the protocols of [`mount`](crate::mount) share.
//!
//! - The token is in the header `Authorization: Bearer`, or in `Remex-Token` if a proxy needs that header.
//! - A client with a short timeout sends the header `Remex-Timeout-Ms`. The node then responds earlier, so that the
//!   client learns why the request failed and whether a write was applied.
//! - With the header `Remex-Hints: terminal`, the field `hint_for` of an error says whether a user of `remex` can follow its hint.
//! - An error is a `problem`, unless its handler has another format: see `final_response`.
//! - A browser must not guess the type of a response, and a cache must not reuse a response without asking the node.

mod final_response;
mod problem;
mod status;

use std::time::Duration;

use axum::response::{IntoResponse, Response};
use http::header::{ALLOW, CACHE_CONTROL, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use remex_input::hint::{Reader, for_http};
use remex_model::{Error, ErrorCode, Retry, units};
use remex_server::{Conventions, bearer_token};

use final_response::FinalResponse;
pub use final_response::{error_text, final_error, final_response, status_of};
#[cfg(test)]
pub(crate) use problem::ProblemBody;
pub use problem::retry_after;
pub(crate) use problem::{CheckBody, Problem, entity_tag, retry_pause_ms};

const TIMEOUT: HeaderName = HeaderName::from_static("remex-timeout-ms");
const HINTS: HeaderName = HeaderName::from_static("remex-hints");
const TOKEN: HeaderName = HeaderName::from_static("remex-token");
const NO_SNIFF: HeaderValue = HeaderValue::from_static("nosniff");
const NO_CACHE: HeaderValue = HeaderValue::from_static("no-cache");

#[derive(Debug)]
pub(crate) struct NativeConventions;

impl Conventions for NativeConventions {
    fn token<'a>(&self, headers: &'a HeaderMap) -> Option<&'a [u8]> {
        headers.get(TOKEN).map(HeaderValue::as_bytes).or_else(|| bearer_token(headers))
    }

    fn timeout(&self, headers: &HeaderMap) -> Result<Option<Duration>, Error> {
        let Some(value) = headers.get(TIMEOUT) else { return Ok(None) };
        let text = value.to_str().unwrap_or_default();
        let with_unit = || u32::try_from(units::duration(text).ok()?.as_millis()).ok();
        let ms = text.parse().ok().or_else(with_unit).ok_or_else(|| {
            Error::new(ErrorCode::BadRequest, "the header `Remex-Timeout-Ms` is not a number")
                .hint(for_http("send the timeout in milliseconds, as in `Remex-Timeout-Ms: 2000`"))
        })?;
        Ok(Some(Duration::from_millis(ms.into())))
    }

    fn reader(&self, headers: &HeaderMap) -> Reader {
        match headers.get(HINTS) {
            Some(reader) if reader == "terminal" => Reader::Terminal,
            Some(_) | None => Reader::Http,
        }
    }

    fn refuse(&self, error: Error) -> Response {
        Problem::from(error).into_response()
    }

    fn refuse_connection(&self, error: &Error) -> (&'static str, String) {
        problem::without_request(error)
    }

    fn retry_pause(&self, response: &Response) -> Option<Duration> {
        let error = response.extensions().get::<Problem>()?.error();
        match (error.code, error.retry) {
            (ErrorCode::Overloaded, Retry::After { pause_ms }) => {
                Some(Duration::from_millis(pause_ms))
            }
            _ => None,
        }
    }

    fn finish(&self, response: &mut Response, request_id: &str, node: &str) -> Option<Error> {
        let status = response.status();
        let error = match response.extensions_mut().remove::<FinalResponse>() {
            Some(FinalResponse { error }) => error,
            None if status.is_client_error() || status.is_server_error() => {
                Some(write_error(response, request_id, node))
            }
            None => None,
        };
        let headers = response.headers_mut();
        headers.insert(X_CONTENT_TYPE_OPTIONS, NO_SNIFF);
        headers.entry(CACHE_CONTROL).or_insert(NO_CACHE);
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        error
    }
}

/// Writes the body of an error response, and returns its error. Replaces the body of an error that does not come from a
/// handler, for example an error of the router.
fn write_error(response: &mut Response, request_id: &str, node: &str) -> Error {
    let problem = response.extensions_mut().remove::<Problem>().unwrap_or_else(|| {
        let problem = Problem::from_status(response.status());
        let allow = response.headers_mut().remove(ALLOW);
        *response = problem.clone().into_response();
        if let Some(allow) = allow {
            response.headers_mut().insert(ALLOW, allow);
        }
        problem
    });
    problem.write_body(response, request_id, node);
    problem.into_error()
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    async fn written(response: impl IntoResponse) -> (Response<()>, serde_json::Value) {
        let mut response = response.into_response();
        write_error(&mut response, "id-1", "n1");
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        (Response::from_parts(parts, ()), serde_json::from_slice(&body).unwrap())
    }

    #[tokio::test]
    async fn error_of_router_gets_problem_body() {
        let response = (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "GET")], "no such method");
        let (response, body) = written(response).await;
        assert_eq!(response.status(), StatusCode::METHOD_NOT_ALLOWED);
        assert_eq!(response.headers()[ALLOW], "GET");
        assert_eq!(response.headers()["content-type"], "application/problem+json");
        assert_eq!(body["code"], "method_not_allowed");
        assert_eq!(
            (body["request_id"].as_str(), body["node"].as_str()),
            (Some("id-1"), Some("n1"))
        );
    }

    #[tokio::test]
    async fn status_without_own_code_gets_general_code() {
        for (status, code) in [(404, "not_found"), (422, "bad_request"), (502, "internal")] {
            let (response, body) = written(StatusCode::from_u16(status).unwrap()).await;
            assert_eq!((response.status().as_u16(), body["code"].as_str()), (status, Some(code)));
            assert_eq!(body["status"], status);
        }
    }
}
