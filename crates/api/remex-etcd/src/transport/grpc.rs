//! gRPC over HTTP/2: finds the RPC, the credentials and the timeout of a request.

use std::collections::HashMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::response::Response;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Version};
use remex_model::{Error, ErrorCode, Limits};
use remex_ops::Call;
use remex_server::{Class, Conventions, Handler, Protocol, RequestBody, bearer_token};

use super::grpc_response::{failure, response, trailers};
use super::streaming::{self, Running};
use super::table::{Function, RPCS, Rpc};
use super::{class, unary};
use crate::api::Api;
use crate::context::Context;
use crate::frame::Encoding;
use crate::status::{Code, Status};

const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
const TOKEN: HeaderName = HeaderName::from_static("token");
const HAS_LEADER: HeaderName = HeaderName::from_static("hasleader");

/// The protocol of all requests with the media type of gRPC.
#[derive(Debug)]
pub(super) struct Grpc {
    api: Arc<Api>,
    rpcs: HashMap<&'static str, &'static Rpc>,
}

impl Grpc {
    pub(super) fn new(api: Arc<Api>) -> Self {
        Self { api, rpcs: RPCS.iter().map(|rpc| (rpc.path, rpc)).collect() }
    }
}

impl Protocol for Grpc {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn classify(&self, head: &Parts, limits: &Limits) -> Option<Class> {
        let is_grpc = head.version == Version::HTTP_2
            && head.method == Method::POST
            && head.headers.get(CONTENT_TYPE)?.as_bytes().starts_with(b"application/grpc");
        is_grpc.then(|| class(self.rpcs.get(head.uri.path()).copied(), limits))
    }

    fn conventions(&self) -> &dyn Conventions {
        self
    }

    fn routes(&self) -> Router {
        Router::new()
    }

    fn fast_path(&self, head: Parts, body: RequestBody, call: Call) -> Handler {
        let Some(&rpc) = self.rpcs.get(head.uri.path()) else {
            let message = describe_unknown(head.uri.path());
            return Box::pin(ready(failure(&Status::new(Code::Unimplemented, message))));
        };
        let needs_leader = head.headers.get(HAS_LEADER).is_some_and(|value| value == "true");
        let context =
            Context::new(Arc::clone(&self.api), call, body.connection(), Encoding::Protobuf)
                .counted(self.api.rpc_metrics.start(rpc.position()));
        match rpc.function {
            Function::Unary(function) => Box::pin(async move {
                let result = unary::run(&context, (rpc, function), body, needs_leader).await;
                match context.conclude(result) {
                    Ok(body) => response(body),
                    Err(status) => failure(&status),
                }
            }),
            Function::Streaming(function) => Box::pin(async move {
                match streaming::open(&context, rpc, needs_leader).await {
                    Ok(stream) => {
                        let end =
                            |result: Result<(), Status>| Some(trailers(result.err().as_ref()));
                        let running =
                            Running::new(context, (rpc, function), body, needs_leader, end);
                        response(running.into_body(stream))
                    }
                    Err(status) => failure(&status),
                }
            }),
        }
    }
}

impl Conventions for Grpc {
    fn token<'a>(&self, headers: &'a HeaderMap) -> Option<&'a [u8]> {
        token(headers)
    }

    fn timeout(&self, headers: &HeaderMap) -> Result<Option<Duration>, Error> {
        timeout(headers)
    }

    fn refuse(&self, error: Error) -> Response {
        failure(&refusal(error))
    }

    fn counted_status(&self, response: &Response) -> StatusCode {
        response.extensions().get::<Code>().map_or(StatusCode::OK, |code| code.http_status())
    }

    fn is_for_programs_only(&self) -> bool {
        true
    }
}

/// Returns the token of an etcd client, which usually has no scheme.
pub(super) fn token(headers: &HeaderMap) -> Option<&[u8]> {
    let plain =
        |name| headers.get(name).map(HeaderValue::as_bytes).filter(|token| !token.is_empty());
    plain(TOKEN).or_else(|| bearer_token(headers)).or_else(|| plain(AUTHORIZATION))
}

/// Returns the status for a refusal of the server. It has the reason, because no client expects a certain text.
pub(super) fn refusal(error: Error) -> Status {
    match error.code {
        ErrorCode::Denied => Status::described(Code::PermissionDenied, &error),
        // The request may be a watch that resumes on a node without free connections.
        ErrorCode::Overloaded => Status::resumable(&error),
        _ => error.into(),
    }
}

/// Returns the text of Go's gRPC library for a path without an RPC.
fn describe_unknown(path: &str) -> String {
    fn split(path: &str) -> Option<(&str, &str)> {
        path.strip_prefix('/')?.rsplit_once('/')
    }
    let Some((service, method)) = split(path) else {
        return format!("malformed method name: {path:?}");
    };
    match RPCS.iter().filter_map(|rpc| split(rpc.path)).any(|(known, _)| known == service) {
        true => format!("unknown method {method} for service {service}"),
        false => format!("unknown service {service}"),
    }
}

/// Returns the time for which the client waits.
pub(super) fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, Error> {
    let Some(text) = headers.get(GRPC_TIMEOUT).map(HeaderValue::as_bytes) else { return Ok(None) };
    parse_timeout(text).map(Some).ok_or_else(|| {
        let detail = format!("invalid grpc-timeout: {}", String::from_utf8_lossy(text));
        Error::new(ErrorCode::BadRequest, detail)
    })
}

/// Parses digits that a unit follows.
fn parse_timeout(text: &[u8]) -> Option<Duration> {
    let (unit, digits) = text.split_last()?;
    let count = u64::from(str::from_utf8(digits).ok()?.parse::<u32>().ok()?);
    Some(match unit {
        b'H' => Duration::from_secs(count * 3600),
        b'M' => Duration::from_secs(count * 60),
        b'S' => Duration::from_secs(count),
        b'm' => Duration::from_millis(count),
        b'u' => Duration::from_micros(count),
        b'n' => Duration::from_nanos(count),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_timeout_knows_every_unit_and_refuses_other_text() {
        for (text, ms) in [
            ("2H", 7_200_000),
            ("2M", 120_000),
            ("2S", 2_000),
            ("2m", 2),
            ("2000u", 2),
            ("2000000n", 2),
        ] {
            assert_eq!(parse_timeout(text.as_bytes()), Some(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "S", "5", "-1S", "1.5S", "5s", "99999999999H"] {
            assert_eq!(parse_timeout(text.as_bytes()), None, "{text}");
        }
    }
}
