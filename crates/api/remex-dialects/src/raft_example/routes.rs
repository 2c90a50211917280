//! Serves `/set`, `/get`, `/join` and `/del`, by any method.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::{Extension, Router};
use http::StatusCode;
use http::request::Parts;
use remex_http::mount::{Availability, Call, Protocol, Route, ServerState};
use remex_model::{Error, ErrorCode};
use serde_json::json;

use super::convert;
use crate::api;

pub(crate) static PROTOCOL: Protocol = Protocol {
    name: "raft-example",
    availability: Availability::OwnPort,
    routes: || Router::new().fallback(respond),
    route_of: |path| match path {
        "/set" | "/get" | "/del" => Some(Route::Key),
        "/join" => Some(Route::Cluster),
        _ => None,
    },
    unescaped: None,
    example: |url| format!(r#"curl -X POST '{url}/set' -d '{{"key": "x", "value": "23"}}'"#),
};

async fn respond(
    State(server): State<Arc<ServerState>>,
    Extension(call): Extension<Call>,
    request: Request,
) -> Response {
    let (parts, body) = request.into_parts();
    let result = route(&server, &call, &parts, body).await;
    result.unwrap_or_else(|error| failed(api::error_status(error.code), error))
}

async fn route(
    server: &ServerState,
    call: &Call,
    Parts { uri, headers, .. }: &Parts,
    body: Body,
) -> Result<Response, Error> {
    match uri.path() {
        "/get" => get(call, uri.query()).await,
        "/join" => Ok(join(server, call, uri.query()).await),
        "/set" => api::write_body(call, headers, body, convert::put).await,
        "/del" => api::delete(call, convert::key(uri.query())?).await,
        other => Err(Error::new(ErrorCode::NotFound, format!("the path {other} does not exist"))
            .hint("the supported paths are /set, /get, /join and /del")),
    }
}

async fn get(call: &Call, query: Option<&str>) -> Result<Response, Error> {
    let (key, consistency) = (convert::key(query)?, api::consistency(query)?);
    let record = api::get(call, key, consistency).await?.record;
    let text = record.map(|record| api::value_text(&record.value)).unwrap_or_default();
    Ok(api::plain_json(StatusCode::OK, &json!({ "data": text })))
}

/// Adds a node. Only the leader does so, as in the imitated store, which responds to every failure with
/// the same status.
async fn join(server: &ServerState, call: &Call, query: Option<&str>) -> Response {
    if server.admin.leader() != Some(server.admin.node().id) {
        return api::plain_json(StatusCode::BAD_REQUEST, &json!({ "error": "Not the leader" }));
    }
    let added = async {
        let (name, address) = convert::follower(query)?;
        api::add_member(server, call, address, Some(name)).await
    };
    match added.await {
        Ok(()) => api::plain_status(StatusCode::OK),
        Err(error) => failed(StatusCode::BAD_REQUEST, error),
    }
}

/// Returns an error response, which begins with the text of its status.
fn failed(status: StatusCode, error: Error) -> Response {
    let status = api::status_of(&error, status);
    api::plain_error(status, status.canonical_reason().unwrap_or_default(), error)
}
