//! The outermost layer. It checks a request before its handler runs, and completes the response afterwards.

use std::fmt::Display;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{ALLOW, CONTENT_LENGTH, EXPECT, WWW_AUTHENTICATE};
use http::{HeaderValue, Method, StatusCode};
use http_body::Body;
use remex_model::auth::Need;
use remex_model::{Error, ErrorCode};

use super::access::check_access;
use super::credentials::needs_user;
use super::current_request::client_deadline;
use super::final_response::FinalResponse;
use super::request_id::{self, REQUEST_ID};
use super::{Client, CurrentRequest, Problem, authorize, discard};
use crate::dispatch::{protocol_of, route_of};
use crate::native;
use crate::protocol::Protocol;
use crate::state::ServerState;
use crate::traffic::Arrival;

/// Adds the outermost layer to a router. It checks each request, and completes the response.
pub(crate) fn wrap(router: Router, shared: Arc<ServerState>) -> Router {
    router.layer(from_fn(move |request: Request, next: Next| {
        let shared = Arc::clone(&shared);
        // The router does not know the address of the connection. So every request counts as a loopback request, which
        // has the stricter access check.
        let arrival = Arrival::now(route_of(&shared, request.uri().path()), request.method(), true);
        async move {
            let exchange = Exchange::new(&shared, arrival, &request);
            let response = match exchange.check(&shared, &Client::default(), None, &request) {
                Ok(CheckedRequest { current, needs_user }) => {
                    let handler = async {
                        if needs_user && let Err(error) = authorize(&shared, Need::User).await {
                            return reject_unread(&shared, request, error).await;
                        }
                        next.run(request).await
                    };
                    current.run(handler).await
                }
                Err(problem) => problem.into_response(),
            };
            exchange.finish(&shared, response)
        }
    }))
}

/// The properties of a request that its response needs.
#[derive(Debug)]
pub(crate) struct Exchange {
    arrival: Arrival,
    request_id: HeaderValue,
    is_head: bool,
}

/// A request that has passed the checks of its head.
#[derive(Debug)]
pub(crate) struct CheckedRequest {
    pub(crate) current: CurrentRequest,
    /// Whether [`authorize`] must find a user before the handler runs.
    pub(crate) needs_user: bool,
}

impl Exchange {
    pub(crate) fn new<B>(
        shared: &ServerState,
        arrival: Arrival,
        request: &http::Request<B>,
    ) -> Self {
        let request_id = shared.request_ids.of(request.headers());
        Self { arrival, request_id, is_head: request.method() == Method::HEAD }
    }

    /// Checks the head of the request. `only` is the protocol of a separate listener.
    pub(crate) fn check<B>(
        &self,
        shared: &ServerState,
        client: &Client,
        only: Option<&'static Protocol>,
        request: &http::Request<B>,
    ) -> Result<CheckedRequest, Problem> {
        let is_public = if only.is_none() { native::is_public } else { |_: &str| false };
        let needs_user = check_access(shared, request, self.arrival.over_loopback)
            .and_then(|()| needs_user(shared, request, is_public))
            .map_err(|error| Problem::new(StatusCode::FORBIDDEN, error))?;
        let client_deadline = client_deadline(request.headers(), self.arrival.time)
            .map_err(|error| Problem::new(StatusCode::BAD_REQUEST, error))?;
        let protocol = || only.unwrap_or_else(|| protocol_of(shared, request.uri().path())).name;
        let current = CurrentRequest {
            id: self.request_id.clone(),
            caller: client.caller(request.headers()),
            address: client.address,
            safe_method_of: request.method().is_safe().then(protocol),
            arrival: Some(self.arrival.time),
            is_follow_up: false,
            client_deadline,
        };
        Ok(CheckedRequest { current, needs_user })
    }

    /// Completes the response, and counts it.
    pub(crate) fn finish(self, shared: &ServerState, mut response: Response) -> Response {
        let Self { arrival, request_id, is_head } = self;
        if let Some(FinalResponse { error }) = response.extensions_mut().remove::<FinalResponse>() {
            if let Some(error) = error {
                log_error(&error, &request_id);
            }
        } else if response.status().is_client_error() || response.status().is_server_error() {
            response = write_error(response, &request_id, shared.node_headers.name());
        }
        if response.status() == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        let headers = response.headers_mut();
        headers.insert(REQUEST_ID, request_id);
        shared.node_headers.add(headers, &*shared.admin);
        if is_head {
            remove_body(&mut response);
        }
        shared.traffic.count(arrival, response.status());
        response
    }
}

/// Returns the response to a request whose body the server has not read.
pub(crate) async fn reject_unread(
    shared: &ServerState,
    request: http::Request<impl Body<Data = Bytes, Error: Display>>,
    error: Error,
) -> Response {
    // With the header `Expect`, the client sends the body only after the response `100 Continue`.
    if !request.headers().contains_key(EXPECT) {
        discard(request.into_body(), shared.deadline()).await;
    }
    Problem::from(error).into_response()
}

/// Writes the body of an error response. Replaces the body of an error that does not come from a handler, for example
/// an error of the router.
fn write_error(mut response: Response, request_id: &HeaderValue, node: &str) -> Response {
    let problem = response.extensions_mut().remove::<Problem>().unwrap_or_else(|| {
        let problem = Problem::from_status(response.status());
        let allow = response.headers_mut().remove(ALLOW);
        response = problem.clone().into_response();
        if let Some(allow) = allow {
            response.headers_mut().insert(ALLOW, allow);
        }
        problem
    });
    log_error(problem.error(), request_id);
    problem.write_body(&mut response, request_id::text(request_id), node);
    response
}

fn log_error(error: &Error, request_id: &HeaderValue) {
    let request_id = request_id::text(request_id);
    if error.code == ErrorCode::Internal {
        tracing::error!(
            request_id,
            detail = error.detail,
            "request failed because of an internal error"
        );
    } else {
        // The detail may quote the request body, and the log must not contain values of the store.
        tracing::debug!(request_id, code = error.code.as_str(), "request failed");
    }
}

/// Removes the body of the response to HEAD. The headers stay the same as for GET.
fn remove_body(response: &mut Response) {
    let length = std::mem::take(response.body_mut()).size_hint().exact();
    let status = response.status();
    let has_length = !(status.is_informational() || status == 204 || status == 304);
    // For HEAD, the router has already removed the bodies of its own handlers, and set `Content-Length`.
    if let (true, Some(length)) = (has_length, length)
        && !response.headers().contains_key(CONTENT_LENGTH)
    {
        response.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from(length));
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    async fn written(response: impl IntoResponse) -> (Response<()>, serde_json::Value) {
        let id = HeaderValue::from_static("id-1");
        let (parts, body) = write_error(response.into_response(), &id, "n1").into_parts();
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
