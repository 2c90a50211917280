//! Serves every path. The method decides whether the path is a key or the number of a node.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{Method, StatusCode, Uri};
use remex_http::mount::{Availability, Call, Protocol, Route, ServerState};
use remex_model::{Consistency, Error, ErrorCode, MemberAction, Value, Write};

use super::convert;
use crate::api;

pub(crate) static PROTOCOL: Protocol = Protocol {
    name: "raftexample",
    availability: Availability::OwnPort,
    routes: || Router::new().fallback(respond),
    route_of: |_path| Some(Route::Key),
    unescaped: None,
    example: |url| format!("curl -L {url}/my-key -XPUT -d hello"),
};

/// Longest URL of a peer, in bytes.
const URL_BYTES_MAX: usize = 1024;

async fn respond(
    State(server): State<Arc<ServerState>>,
    Extension(call): Extension<Call>,
    request: Request,
) -> Response {
    let (parts, body) = request.into_parts();
    // `line` is the first line of an error response, as in the imitated store.
    let (result, line) = match parts.method {
        Method::PUT => (put(&call, &parts, body).await, "Failed on PUT"),
        Method::GET => (get(&call, &parts.uri).await, "Failed to GET"),
        Method::POST => (add(&server, &call, &parts, body).await, "Failed on POST"),
        Method::DELETE => (remove(&server, &call, &parts.uri).await, "Failed on DELETE"),
        _ => {
            return api::method_not_allowed("PUT, GET, POST, DELETE", |error| {
                failed("Method not allowed", error)
            });
        }
    };
    result.unwrap_or_else(|error| failed(line, error))
}

fn failed(line: &str, error: Error) -> Response {
    let status = match error.code {
        ErrorCode::KeyNotFound => StatusCode::NOT_FOUND,
        code => api::error_status(code),
    };
    api::plain_error(status, line, error)
}

async fn put(call: &Call, parts: &Parts, body: Body) -> Result<Response, Error> {
    let key = convert::key(&parts.uri)?;
    let body = api::read_value(call, &parts.headers, body).await?;
    let put = Write::Put { key, value: Value::raw(body), lease: 0 };
    call.write_all(vec![put]).await?;
    Ok(api::plain_status(StatusCode::NO_CONTENT))
}

async fn get(call: &Call, uri: &Uri) -> Result<Response, Error> {
    let key = convert::key(uri)?;
    let read = api::get(call, key, Consistency::Stale).await?;
    let record = read.record.ok_or_else(|| {
        Error::new(ErrorCode::KeyNotFound, "the key does not exist")
            .hint("the key is everything after the first slash of the URL, including the query")
    })?;
    let value = api::value_bytes(&record.value);
    let content_type = match std::str::from_utf8(&value) {
        Ok(_text) => "text/plain; charset=utf-8",
        Err(_) => "application/octet-stream",
    };
    Ok(api::final_response(([(CONTENT_TYPE, content_type)], value).into_response()))
}

async fn add(
    server: &ServerState,
    call: &Call,
    parts: &Parts,
    body: Body,
) -> Result<Response, Error> {
    let body = api::read_body(call, &parts.headers, body, URL_BYTES_MAX).await?;
    let name = convert::node_name(&parts.uri)?;
    api::add_member(server, call, convert::address(&body)?, Some(name)).await?;
    Ok(api::plain_status(StatusCode::NO_CONTENT))
}

async fn remove(server: &ServerState, call: &Call, uri: &Uri) -> Result<Response, Error> {
    let name = convert::node_name(uri)?;
    let action = MemberAction::Remove(name.clone());
    let deadline = call.deadline_in(server.change_timeout());
    match server.change_members(call, action, deadline).await {
        // A retry is successful too: an earlier attempt of the client may have removed the node.
        Err(error) if error.code == ErrorCode::MemberNotFound => {
            tracing::info!(
                node = name,
                "node is not a member of the cluster, so there is nothing to remove"
            );
        }
        result => drop(result?),
    }
    Ok(api::plain_status(StatusCode::NO_CONTENT))
}
