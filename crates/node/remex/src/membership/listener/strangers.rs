//! The part of a connection before the other node has proved its identity.

use std::io;

use bytes::{Bytes, BytesMut};
use remex_input::hint::NodeOption::{Listen, PeerListen};
use remex_model::{Error, ErrorCode};
use remex_tls::{Stream, Verified};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::ListenerContext;
use crate::membership::local::LocalNode;
use crate::peers::protocol::address::AddressCheck;
use crate::peers::protocol::authenticate::{self, Authenticated, check_name, denied, is_sender};
use crate::peers::protocol::ca_request::CaRequest;
use crate::peers::protocol::frame::{self, HANDSHAKE_BYTES_MAX};
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::refusal::Refusal;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::listener::strangers";

/// Maximum number of bytes that are read from an HTTP client before the connection is closed.
const HTTP_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// An authenticated connection, and the frame with its handshake.
pub(super) struct Opened {
    pub(super) stream: Stream,
    pub(super) buffer: BytesMut,
    pub(super) payload: Bytes,
}

/// Authenticates a connection. Returns `None` after a request with a join token, which ends the connection.
pub(super) async fn open(
    mut socket: TcpStream,
    context: &ListenerContext,
) -> io::Result<Option<(Opened, Option<Verified>)>> {
    socket.set_nodelay(true)?;
    if let Err(error) = remex_tls::set_keepalive(&socket) {
        tracing::debug!(target: LOG_TARGET, reason = %error, "cannot turn on TCP keepalive");
    }
    let (local, mut buffer) = (&context.membership.local, BytesMut::new());
    let payload = match frame::read(&mut socket, &mut buffer, HANDSHAKE_BYTES_MAX).await {
        Err(error) if frame::is_http_request(&buffer) => {
            let url = local.security.accepts_strangers().then(|| local.member().client_url);
            refuse_http(&mut socket, url.as_deref().unwrap_or("the port for clients")).await?;
            return Err(error);
        }
        payload => payload?,
    };
    match authenticate::accept(socket, &payload, &local.security).await? {
        Authenticated::NotRequired(stream) => Ok(Some((Opened { stream, buffer, payload }, None))),
        Authenticated::Node(mut stream, certificate) => {
            // Bytes from before the authentication may come from an attacker.
            buffer.clear();
            let payload = frame::read(&mut stream, &mut buffer, HANDSHAKE_BYTES_MAX).await?;
            Ok(Some((Opened { stream, buffer, payload }, certificate)))
        }
        Authenticated::NewNode(stream) => enroll(stream, context).await.map(|()| None),
    }
}

/// Responds to a node that requests its certificate with a join token.
async fn enroll(mut stream: Stream, context: &ListenerContext) -> io::Result<()> {
    let payload = frame::read(&mut stream, &mut BytesMut::new(), HANDSHAKE_BYTES_MAX).await?;
    let Ok(PeerRequest::Ca(request @ CaRequest::Sign { .. })) = PeerRequest::decode(payload) else {
        return Err(denied());
    };
    let result = match context.enrollment_slots.try_acquire() {
        Ok(_permit) => context.membership.certificates.request(request).await,
        Err(_) => Err(Error::new(ErrorCode::NotReady, "too many nodes request certificates")),
    };
    let outcome = if result.is_ok() { Ok(()) } else { Err(denied()) };
    frame::write(&mut stream, |out| result.unwrap_or_else(PeerResponse::Error).encode(out)).await?;
    outcome
}

/// Checks that a certificate belongs to the node in the handshake, and to the member with the id of that node.
pub(super) fn check_identity(
    local: &LocalNode,
    remote: &Handshake,
    certificate: Option<&Verified>,
) -> Result<(), Refusal> {
    check_name(certificate, &remote.node.name)?;
    let Some(replica) = local.running_replica() else { return Ok(()) };
    let (cluster, id) = (&replica.cluster, remote.node.id);
    match (cluster.membership().get(id), cluster.peers().get(&id)) {
        (Some((member, _)), _) if !member.is_pending() => check_name(certificate, &member.name),
        (_, Some(peer)) => check_name(certificate, &peer.info().member.name),
        (_, None) => Ok(()),
    }
}

/// Checks that a node may send this request.
pub(super) fn check_request(
    request: &PeerRequest,
    from: &Handshake,
    certificate: Option<&Verified>,
    address: &AddressCheck<'_>,
) -> io::Result<()> {
    match request {
        PeerRequest::Join { member, .. } if certificate.is_some() && !is_sender(member, from) => {
            Err(io::Error::other(format!("{from} asked to join as another node")))
        }
        // An exemption keeps a member in the cluster, but adds none.
        PeerRequest::Join { .. } | PeerRequest::Claim { .. } => {
            address.require_match().map_err(io::Error::other)
        }
        PeerRequest::Ca(_) if certificate.is_none() => Err(denied()),
        _ => Ok(()),
    }
}

/// Tells an HTTP client that it uses the wrong port and that nothing was applied.
async fn refuse_http(stream: &mut TcpStream, client_url: &str) -> io::Result<()> {
    let body = serde_json::json!({
        "type": "about:blank",
        "title": "Wrong port",
        "status": 421,
        "code": "wrong_port",
        "detail": format!("this is the port for other nodes ({PeerListen}), not the port for clients ({Listen})"),
        "hint": format!("send the request to {client_url}"),
        "outcome": "not_applied",
        "retryable": false,
    })
    .to_string();
    let head = format!(
        "HTTP/1.1 421 Misdirected Request\r\nContent-Type: application/problem+json\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(format!("{head}{body}").as_bytes()).await?;
    stream.shutdown().await?;
    // If the socket had unread bytes, closing it would reset the connection, and the client might not get the
    // response.
    tokio::io::copy(&mut stream.take(HTTP_BYTES_MAX), &mut tokio::io::sink()).await?;
    Ok(())
}
