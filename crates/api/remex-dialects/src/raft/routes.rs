//! Serves `/v1/data` and `/v1/data/{key}`.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Extension, Router};
use http::header::CONTENT_TYPE;
use http::{Method, StatusCode};
use remex_http::mount::{Availability, Call, Protocol, Route};
use remex_model::{Consistency, Effect, Error, ErrorCode, Retry};

use super::convert;
use crate::api;

pub(crate) static PROTOCOL: Protocol = Protocol {
    name: "raft",
    availability: Availability::ClientPort,
    routes: || {
        Router::new()
            .route("/v1/data", any(respond))
            .route("/v1/data/", any(respond))
            .route("/v1/data/{*key}", any(respond))
    },
    route_of,
    unescaped: None,
    example: |url| format!(r#"curl {url}/v1/data -d '{{"k":"a","v":"1"}}'"#),
};

fn route_of(path: &str) -> Option<Route> {
    let rest = path.strip_prefix("/v1/data")?;
    (rest.is_empty() || rest.starts_with('/')).then_some(Route::Key)
}

async fn respond(Extension(call): Extension<Call>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let result = match (parts.uri.path().strip_prefix("/v1/data/"), parts.method) {
        (None, Method::POST) => api::write_body(&call, &parts.headers, body, convert::put).await,
        (None, _) => return api::method_not_allowed("POST", failed),
        (Some(key), Method::GET | Method::HEAD) => get(&call, key).await,
        (Some(key), Method::DELETE) => delete(&call, key).await,
        (Some(_), _) => return api::method_not_allowed("GET, HEAD, DELETE", failed),
    };
    result.unwrap_or_else(failed)
}

async fn get(call: &Call, key: &str) -> Result<Response, Error> {
    let key = api::key_in_path(key)?;
    let read = api::get(call, key.clone(), Consistency::Linearizable).await?;
    let Some(record) = read.record else {
        return Ok(api::plain_status(StatusCode::NOT_FOUND));
    };
    let headers = [(CONTENT_TYPE, "application/json")];
    Ok(api::final_response((headers, convert::pair(&key, &record.value)).into_response()))
}

async fn delete(call: &Call, key: &str) -> Result<Response, Error> {
    api::delete(call, api::key_in_path(key)?).await
}

/// Returns the response to a request that failed. With status 500, the message asks the client to try again, as
/// in the imitated store.
fn failed(mut error: Error) -> Response {
    let status = match error.code {
        ErrorCode::ValueTooLarge | ErrorCode::RequestTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        code => api::error_status(code),
    };
    if api::status_of(&error, status).is_server_error() && error.code != ErrorCode::QuotaExceeded {
        error.detail.push_str(match error.effect {
            Effect::None => "; nothing was changed: try again",
            Effect::Unknown => "; read the key before you try again",
        });
        if error.retry == Retry::Never {
            error = error.retry_after(1_000);
        }
    }
    api::plain_error(status, "", error)
}
