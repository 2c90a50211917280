//! The JSON gateway: every RPC as a POST under `/v3/`. A stream has one JSON object on each line.

use std::collections::HashMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::header::{ALLOW, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode};
use http_body::Frame;
use remex_model::{Error, Limits};
use remex_ops::Call;
use remex_server::{Class, Conventions, Handler, Protocol, RequestBody};
use serde_json::json;

use super::streaming::{self, Running};
use super::table::{Function, RPCS, Rpc};
use super::{class, grpc, unary};
use crate::api::{Api, CLUSTER_VERSION, VERSION};
use crate::context::Context;
use crate::frame::Encoding;
use crate::status::Status;

/// The protocol of the paths under `/v3/`.
#[derive(Debug)]
pub(super) struct Gateway {
    api: Arc<Api>,
    rpcs: HashMap<&'static str, &'static Rpc>,
}

impl Gateway {
    pub(super) fn new(api: Arc<Api>) -> Self {
        let paths = RPCS.iter().flat_map(|rpc| rpc.gateway.iter().map(move |&path| (path, rpc)));
        Self { api, rpcs: paths.collect() }
    }
}

/// Returns the path after the prefix of the gateway. Old clients use the prefixes of earlier versions.
fn rpc_path(path: &str) -> Option<&str> {
    ["/v3/", "/v3beta/", "/v3alpha/"].into_iter().find_map(|prefix| path.strip_prefix(prefix))
}

impl Protocol for Gateway {
    fn name(&self) -> &'static str {
        "etcd-gateway"
    }

    fn classify(&self, head: &Parts, limits: &Limits) -> Option<Class> {
        rpc_path(head.uri.path()).map(|path| class(self.rpcs.get(path).copied(), limits))
    }

    fn conventions(&self) -> &dyn Conventions {
        self
    }

    fn routes(&self) -> Router {
        Router::new()
    }

    fn versions(&self) -> &'static [(&'static str, &'static str)] {
        &[("etcdserver", VERSION), ("etcdcluster", CLUSTER_VERSION), ("storage", CLUSTER_VERSION)]
    }

    fn fast_path(&self, head: Parts, body: RequestBody, call: Call) -> Handler {
        let context = Context::new(Arc::clone(&self.api), call, body.connection(), Encoding::Json);
        let Some(&rpc) = rpc_path(head.uri.path()).and_then(|path| self.rpcs.get(path)) else {
            return Box::pin(ready((StatusCode::NOT_FOUND, "Not Found\n").into_response()));
        };
        if head.method != Method::POST {
            let refusal =
                (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, "POST")], "Method Not Allowed\n");
            return Box::pin(ready(refusal.into_response()));
        }
        let context = context.counted(self.api.rpc_metrics.start(rpc.position()));
        let needs_leader =
            head.headers.get("grpc-metadata-hasleader").is_some_and(|value| value == "true");
        Box::pin(async move {
            let result = match rpc.function {
                Function::Unary(function) => {
                    // Unlike a client of gRPC, this one does not cancel its request at the deadline.
                    let result = tokio::select! {
                        biased;
                        result = unary::run(&context, (rpc, function), body, needs_leader) => result,
                        status = context.client_timed_out() => Err(status),
                    };
                    context.conclude(result)
                }
                // The status of the response reports an error that precedes the first message.
                Function::Streaming(function) => {
                    async {
                        let stream = streaming::open(&context, rpc, needs_leader).await?;
                        let mut running =
                            Running::new(context, (rpc, function), body, needs_leader, last_line);
                        running.begin().await?;
                        Ok(running.into_body(stream))
                    }
                    .await
                }
            };
            result
                .map_or_else(|status| failure(&status), |body| json_response(StatusCode::OK, body))
        })
    }
}

impl Conventions for Gateway {
    fn token<'a>(&self, headers: &'a HeaderMap) -> Option<&'a [u8]> {
        grpc::token(headers).or_else(|| Some(headers.get("grpc-metadata-token")?.as_bytes()))
    }

    fn timeout(&self, headers: &HeaderMap) -> Result<Option<Duration>, Error> {
        // The gateway of etcd takes 0 as no timeout.
        Ok(grpc::timeout(headers)?.filter(|timeout| !timeout.is_zero()))
    }

    fn refuse(&self, error: Error) -> Response {
        failure(&grpc::refusal(error))
    }
}

fn json_response(status: StatusCode, body: impl Into<Body>) -> Response {
    (status, [(CONTENT_TYPE, "application/json")], body.into()).into_response()
}

fn failure(status: &Status) -> Response {
    let (code, message) = (status.code(), status.message());
    let body = json!({ "error": message, "code": code as u8, "message": message });
    json_response(code.http_status(), body.to_string())
}

/// Returns the error that ends a stream. It has the fields of etcd 3.5 and of etcd 3.6.
fn last_line(result: Result<(), Status>) -> Option<Frame<Bytes>> {
    let status = result.err()?;
    let (code, http_status) = (status.code() as u8, status.code().http_status());
    let line = json!({ "error": {
        "code": code,
        "grpc_code": code,
        "http_code": http_status.as_u16(),
        "http_status": http_status.canonical_reason(),
        "message": status.message(),
    }});
    Some(Frame::data(format!("{line}\n").into()))
}
