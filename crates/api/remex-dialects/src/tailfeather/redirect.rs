//! Redirects requests of the TailFeather API to the leader.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use axum::response::{IntoResponse, Response};
use http::header::{HOST, LOCATION, USER_AGENT};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderValue, Method, StatusCode};
use remex_http::mount::{Call, ServerState};
use remex_model::{Error, ErrorCode, NodeId};

use crate::api;

/// Longest wait for a leader. An election takes less.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// Pause between two checks for a leader.
const PAUSE: Duration = Duration::from_millis(20);

/// Returns the redirect for a request that only the leader can serve. Returns `None` if this node can
/// serve the request: as the leader, or by forwarding the request inside the cluster.
///
/// # Errors
/// Returns an error if this node does not know the leader of the cluster in time.
pub(super) async fn to_leader(
    server: &ServerState,
    call: &Call,
    parts: &Parts,
    is_on_client_port: bool,
) -> Result<Option<Response>, Error> {
    let leader = wait_for_leader(server, call).await?;
    let own = server.admin.node();
    // A client is redirected to the client port of the leader. The leader probably serves the TailFeather API there
    // if this node does.
    if leader == own.id || !is_on_client_port || is_from_checked_browser(parts) {
        return Ok(None);
    }
    let mut members = server.admin.cluster().members.into_iter();
    let url = members.find(|member| member.id == leader).map(|member| member.client_url);
    // Several nodes can share the URL of a load balancer, which would send the request here again.
    let url = url.filter(|url| {
        !url.is_empty() && *url != own.client_url && !api::is_addressed_to(parts, url)
    });
    Ok(url.and_then(|url| redirect(&url, parts)))
}

/// Returns whether a browser has sent the request to a URL for which the server checks the site of the page. After a
/// redirect to another host name, the browser may not report the site, and the leader would reject the request.
fn is_from_checked_browser(parts: &Parts) -> bool {
    let header = |name| parts.headers.get(name).map_or(&[][..], HeaderValue::as_bytes);
    let is_loopback = |authority: Authority| {
        let host = authority.host().trim_matches(['[', ']']);
        host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
    };
    // Old browsers never send `Sec-Fetch-Site`.
    parts.headers.contains_key("sec-fetch-site")
        || (header(USER_AGENT).starts_with(b"Mozilla/")
            && Authority::try_from(header(HOST)).is_ok_and(is_loopback))
}

async fn wait_for_leader(server: &ServerState, call: &Call) -> Result<NodeId, Error> {
    let until = call.deadline().min(Instant::now() + LEADER_TIMEOUT);
    loop {
        if let Some(leader) = server.admin.leader() {
            return Ok(leader);
        }
        if Instant::now() >= until {
            return Err(Error::new(
                ErrorCode::NoLeader,
                "this node does not know the leader of the cluster",
            )
            .retry_after(1_000));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns a redirect to the same path and query of another node. Clients change a POST to a GET after the
/// status 302, but not after 307.
fn redirect(url: &str, request: &Parts) -> Option<Response> {
    let target = request.uri.path_and_query()?;
    let location = HeaderValue::try_from(format!("{}{target}", url.trim_end_matches('/'))).ok()?;
    let status = match request.method {
        Method::GET | Method::HEAD => StatusCode::FOUND,
        _ => StatusCode::TEMPORARY_REDIRECT,
    };
    Some(api::final_response((status, [(LOCATION, location)]).into_response()))
}
