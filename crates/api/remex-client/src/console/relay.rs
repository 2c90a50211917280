//! Sends a request of the browser to a node, and streams the response back.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, Response, StatusCode};
use http_body_util::BodyExt;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::Body;
use crate::attempt::{describe_failure, request};
use crate::pool::{Pool, ResponseHead};
use crate::{Call, Client, Error, Token};

/// The headers that a node gets, beside those of Remex. Cookies and `Referer` have secrets, and a node ignores the client
/// certificate of a request with the `User-Agent` of a browser.
const REQUEST_HEADERS: [&str; 5] =
    ["accept", "idempotency-key", "if-match", "if-none-match", "last-event-id"];

/// The headers that the browser does not get, beside those of CORS. They describe one connection, or come from a reverse proxy.
const DROPPED_HEADERS: [&str; 7] = [
    "connection",
    "keep-alive",
    "set-cookie",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "www-authenticate",
];

/// Sends a call to a node that responds. Only a refused token leads to a second attempt, so no write is applied twice.
pub(super) async fn send(
    client: &Client,
    call: &Call,
    headers: &HeaderMap,
) -> Result<Response<Body>, Error> {
    // A snapshot or an undo may need minutes, so only a short request can show that a node hangs.
    if client.endpoints().nth(1).is_some() {
        client.send(&Call::read("/version")).await?;
    }
    let (_, pool) = client.pools().next().expect("a client has an endpoint");
    let token = pool.endpoint.token();
    let sent_token = token.map(Token::current);
    let mut head = begin(pool, call, headers).await?;
    if let Some(token) = token
        && head.response.status() == StatusCode::UNAUTHORIZED
    {
        // The file of the token may have a new one.
        let refreshed = token.clone();
        spawn_blocking(move || refreshed.refresh()).await.ok();
        if Some(token.current()) != sent_token {
            head = begin(pool, call, headers).await?;
        }
    }
    Ok(stream_back(head))
}

async fn begin(pool: &Pool, call: &Call, headers: &HeaderMap) -> Result<ResponseHead, Error> {
    let mut request = request(&pool.endpoint, call, Instant::now())?;
    // As without this server, only the page and the node limit the time of a request.
    request.headers_mut().remove("remex-timeout-ms");
    for (name, value) in headers {
        if is_for_node(name) {
            request.headers_mut().insert(name, value.clone());
        }
    }
    pool.begin(request).await.map_err(|failure| describe_failure(&pool.endpoint, call, failure))
}

fn is_for_node(name: &HeaderName) -> bool {
    name == CONTENT_TYPE
        || REQUEST_HEADERS.contains(&name.as_str())
        || name.as_str().starts_with("remex-")
}

/// Passes on each part of the body when the browser can take it. If the browser leaves, the connection to the node closes.
fn stream_back(head: ResponseHead) -> Response<Body> {
    // The connection is not used again, so it closes after the body. A console sends too few requests for this to matter.
    let (parts, body) = head.response.into_parts();
    let mut response = Response::new(body.boxed_unsync());
    *response.status_mut() = parts.status;
    for (name, value) in &parts.headers {
        let is_cors = name.as_str().starts_with("access-control-");
        if !is_cors && !DROPPED_HEADERS.contains(&name.as_str()) {
            response.headers_mut().append(name, value.clone());
        }
    }
    response
}
