//! Functions for the HTTP server that concern other nodes: pass their connections to the node, and look up their peer
//! addresses.

use std::time::{Duration, Instant};

use remex::PeerPort;
use remex_client::{Client, ClientTls, Endpoint, EndpointError};
use remex_http::NonHttpProtocol;
use remex_model::{Error, ErrorCode, ResultFuture};
use tokio::net::TcpStream;

/// Passes connections of other nodes on the client port to this node.
#[derive(Debug)]
pub(super) struct PeerConnections(pub(super) PeerPort);

impl NonHttpProtocol for PeerConnections {
    fn matches(&self, first: &[u8]) -> Option<bool> {
        PeerPort::is_peer(first)
    }

    fn accept(&self, stream: TcpStream) {
        self.0.accept(stream);
    }
}

/// Requests the peer address of another node from its client port: see [`remex_http::PeerLookup`].
pub(super) fn look_up_peer(
    url: String,
    tls: Option<ClientTls>,
    deadline: Instant,
) -> ResultFuture<'static, String> {
    Box::pin(async move {
        let endpoint: Endpoint = url.parse().map_err(|error: EndpointError| {
            Error::new(ErrorCode::BadRequest, format!("{url} is not the URL of a node: {error}"))
        })?;
        if !endpoint.path_prefix().is_empty() {
            let detail = format!("{url} is not the URL of a node: it has a path");
            return Err(Error::new(ErrorCode::BadRequest, detail));
        }
        let left = deadline.saturating_duration_since(Instant::now());
        peer_address(&endpoint.with_optional_tls(tls), left).await.map_err(|failure| {
            let (code, what) = match failure.is_unavailable {
                true => (ErrorCode::NotReady, "does not respond"),
                false => (ErrorCode::Conflict, "is not the URL of a node"),
            };
            Error::new(code, format!("{url} {what}: {}", failure.message))
        })
    })
}

/// Why [`peer_address`] has failed.
pub(super) struct NoPeerAddress {
    pub(super) message: String,
    is_unavailable: bool,
}

/// Requests the peer address of the node at `endpoint`.
pub(super) async fn peer_address(
    endpoint: &Endpoint,
    timeout: Duration,
) -> Result<String, NoPeerAddress> {
    let response = Client::for_node(endpoint.clone(), timeout).node().await;
    let node = response.map_err(|error| NoPeerAddress {
        is_unavailable: error.is_unavailable(),
        message: error.problem.detail,
    })?;
    if node.peer_address.is_empty() {
        let message = format!("the node at {endpoint} did not report its peer address");
        return Err(NoPeerAddress { message, is_unavailable: false });
    }
    Ok(node.peer_address)
}
