//! Serves the APIs of the store hraftd (`/key`, `/join`) and of the Go package huffleraft (`/DIRECTORY/key`,
//! `/DIRECTORY/join`).

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::{Extension, Router};
use http::{HeaderMap, Method, StatusCode, Uri};
use remex_http::mount::{Availability, Call, Protocol, Route, ServerState};
use remex_model::{Error, ErrorCode};

use super::{convert, join};
use crate::api;

pub(crate) static PROTOCOL: Protocol = Protocol {
    name: "hraftd",
    availability: Availability::OwnPort,
    routes: || Router::new().fallback(respond),
    route_of: |path| match Target::of(path)? {
        Target::Key | Target::KeyInDirectory => Some(Route::Key),
        Target::Join | Target::JoinInDirectory => Some(Route::Cluster),
        Target::Status => Some(Route::Node),
    },
    unescaped: None,
    example: |url| format!(r#"curl -XPOST {url}/key -d '{{"user1": "batman"}}'"#),
};

/// Longest body of a request to join, in bytes.
const JOIN_BYTES_MAX: usize = 4 * 1024;

/// The resource of a URL path. The API of huffleraft has a directory name before `/key` and `/join`, that of hraftd has
/// not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    Key,
    Join,
    Status,
    KeyInDirectory,
    JoinInDirectory,
}

impl Target {
    /// Returns the resource of a URL path. Like the Go package huffleraft, looks for `/key` anywhere, and then for
    /// `/join`.
    fn of(path: &str) -> Option<Self> {
        match path {
            "/key" => Some(Self::Key),
            "/join" => Some(Self::Join),
            "/status" => Some(Self::Status),
            _ if path.starts_with("/key/") => Some(Self::Key),
            _ if path.contains("/key") => Some(Self::KeyInDirectory),
            _ if path.contains("/join") => Some(Self::JoinInDirectory),
            _ => None,
        }
    }

    fn methods(self) -> &'static str {
        match self {
            Self::Key => "GET, POST, DELETE",
            Self::KeyInDirectory => "POST, DELETE",
            Self::Join | Self::JoinInDirectory => "POST",
            Self::Status => "GET",
        }
    }
}

async fn respond(
    State(server): State<Arc<ServerState>>,
    Extension(call): Extension<Call>,
    request: Request,
) -> Response {
    let (parts, body) = request.into_parts();
    let (uri, headers, target) = (&parts.uri, &parts.headers, Target::of(parts.uri.path()));
    let result = match (target, parts.method) {
        (Some(Target::Key), Method::GET) => get(&call, uri).await,
        (Some(Target::Key), Method::POST) => api::write_body(&call, headers, body, convert::pairs).await,
        (Some(Target::KeyInDirectory), Method::POST) => {
            api::write_body(&call, headers, body, convert::put).await
        }
        (Some(Target::Key | Target::KeyInDirectory), Method::DELETE) => delete(&call, uri).await,
        (Some(Target::Join), Method::POST) => join(&server, &call, headers, body, false).await,
        (Some(Target::JoinInDirectory), Method::POST) => join(&server, &call, headers, body, true).await,
        (Some(Target::Status), Method::GET) => {
            let status = convert::status(server.admin.node(), server.admin.cluster());
            Ok(api::plain_json(StatusCode::OK, &status))
        }
        (Some(target), _) => return api::method_not_allowed(target.methods(), failed),
        (None, _) => Err(Error::new(ErrorCode::NotFound, format!("the path {uri} does not exist"))
            .hint(
                "the API of hraftd has the paths /key, /join and /status; the API of huffleraft has \
                 the paths /DIRECTORY/key and /DIRECTORY/join, with any DIRECTORY",
            )),
    };
    result.unwrap_or_else(|error| match target {
        // The API of the Go package huffleraft has status 400 for all errors.
        Some(Target::KeyInDirectory) => api::plain_error(StatusCode::BAD_REQUEST, "", error),
        _ => failed(error),
    })
}

fn failed(error: Error) -> Response {
    api::plain_error(api::error_status(error.code), "", error)
}

async fn get(call: &Call, uri: &Uri) -> Result<Response, Error> {
    let key = convert::key(uri.path())?;
    let consistency = api::consistency(uri.query())?;
    let read = api::get(call, key.clone(), consistency).await?;
    Ok(api::plain_json(StatusCode::OK, &convert::pair(&key, read.record.as_ref())))
}

async fn delete(call: &Call, uri: &Uri) -> Result<Response, Error> {
    api::delete(call, convert::key(uri.path())?).await
}

/// Adds a node. A malformed request is an error. The status is 500 if the node cannot become a member.
async fn join(
    server: &ServerState,
    call: &Call,
    headers: &HeaderMap,
    body: Body,
    in_directory: bool,
) -> Result<Response, Error> {
    let body = api::read_body(call, headers, body, JOIN_BYTES_MAX).await?;
    let joined = if in_directory {
        api::add_member(server, call, convert::address(&body)?, None).await
    } else {
        join::join(server, call, &convert::joining_node(&body)?).await
    };
    Ok(match joined {
        Ok(()) => api::plain_status(StatusCode::OK),
        Err(error) => api::plain_error(StatusCode::INTERNAL_SERVER_ERROR, "", error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn h4_paths_in_a_directory_belong_to_huffleraft() {
        for (path, target) in [
            ("/key", Some(Target::Key)),
            ("/key/", Some(Target::Key)),
            ("/key/join", Some(Target::Key)),
            ("/join", Some(Target::Join)),
            ("/status", Some(Target::Status)),
            ("/raft1/key", Some(Target::KeyInDirectory)),
            ("/raft1/key/k", Some(Target::KeyInDirectory)),
            ("//tmp/raft1/key", Some(Target::KeyInDirectory)),
            ("/keys/key", Some(Target::KeyInDirectory)),
            ("/raft1/join", Some(Target::JoinInDirectory)),
            ("/joins/key/k", Some(Target::KeyInDirectory)),
            ("/raft1/status", None),
            ("/", None),
            ("/kv", None),
        ] {
            assert_eq!(Target::of(path), target, "{path}");
        }
    }
}
