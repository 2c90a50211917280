//! Authenticates both ends of a connection before the handshake. Each line is one frame:
//!
//! ```text
//! request   u32 magic, u32 5, u8 method (1 TLS, 2 peer secret, 3 join token), nonce
//! reply     u8 3, nonce | a refusal, as after a handshake
//! ```
//!
//! With the methods 1 and 3, TLS follows. With the peer secret, the connecting node sends its proof, and then the
//! accepting node. So a stranger who connects gets no data from which to guess the secret.
//!
//! The request looks like a handshake of an unknown format. So a port that is shared with clients recognizes the
//! request, and a node without authentication refuses it.

use std::io;

use bytes::{Bytes, BytesMut};
use remex_input::older_servers::AUTHENTICATION_REFUSAL;
use remex_ops::refused_connections::Cause;
use remex_tls::{NONCE_BYTES, NodeTls, PeerSecret, Side, Stream, Verified, nonce};
use tokio::net::TcpStream;

use super::frame;
use super::handshake::{Format, Handshake, HandshakeReply, MAGIC};
use super::refusal::{Refusal, RefusalCode};
use crate::Security;

const FORMAT: u32 = 5;
const PROCEED: u8 = 3;

const TLS: u8 = 1;
const SECRET: u8 = 2;
pub(super) const JOIN_TOKEN: u8 = 3;

/// A way to authenticate another node.
#[derive(Clone, Copy)]
pub(crate) enum Method<'a> {
    Tls(&'a NodeTls),
    Secret(&'a PeerSecret),
    None,
}

impl Security {
    /// Returns the methods that this node uses, the strongest first.
    pub(crate) fn methods(&self) -> Vec<Method<'_>> {
        let (tls, secret) = (self.tls.as_deref(), self.peer_secret.as_ref());
        let all = [tls.map(Method::Tls), secret.map(Method::Secret), Some(Method::None)];
        all.into_iter().flatten().take(1 + usize::from(self.transition)).collect()
    }
}

fn prefix(method: u8) -> Vec<u8> {
    [&MAGIC.to_le_bytes()[..], &FORMAT.to_le_bytes(), &[method]].concat()
}

async fn send(socket: &mut TcpStream, parts: &[&[u8]]) -> io::Result<()> {
    frame::write(socket, |out| out.extend(parts.concat())).await
}

/// Reads one frame. Further bytes are discarded, because the other end is not authenticated yet.
async fn receive(socket: &mut TcpStream) -> io::Result<Bytes> {
    frame::read(socket, &mut BytesMut::new(), frame::HANDSHAKE_BYTES_MAX).await
}

/// Requests a method. Returns the nonces of both ends, or `None` if the other node refuses.
pub(super) async fn request(socket: &mut TcpStream, method: u8) -> io::Result<Option<Vec<u8>>> {
    let own = nonce().map_err(io::Error::other)?;
    send(socket, &[&prefix(method), &own]).await?;
    let reply = receive(socket).await?;
    let other = reply.strip_prefix(&[PROCEED]).filter(|other| other.len() == NONCE_BYTES);
    Ok(other.map(|other| [&own, other].concat()))
}

/// Authenticates a connection that this node has opened. Returns `None` if the other node does not use this method.
pub(super) async fn connect(
    mut socket: TcpStream,
    method: Method<'_>,
) -> io::Result<Option<(Stream, Option<Verified>)>> {
    match method {
        Method::None => {}
        Method::Tls(tls) => {
            let Some(_nonces) = request(&mut socket, TLS).await? else { return Ok(None) };
            let (stream, verified) = tls.connect_peer(socket).await?;
            return Ok(Some((stream, Some(verified))));
        }
        Method::Secret(secret) => {
            let Some(nonces) = request(&mut socket, SECRET).await? else { return Ok(None) };
            send(&mut socket, &[&secret.prove(Side::Connecting, &nonces)]).await?;
            if !secret.verify(Side::Accepting, &nonces, &receive(&mut socket).await?) {
                return Err(io::Error::other(Refusal::authentication()));
            }
        }
    }
    Ok(Some((socket.into(), None)))
}

/// An accepted connection after the authentication.
pub(crate) enum Authenticated {
    /// The handshake of the other node follows.
    Node(Stream, Option<Verified>),
    /// This node requires no authentication, and the first frame was the handshake.
    NotRequired(Stream),
    /// A stranger wants to send a join token.
    NewNode(Stream),
}

/// Authenticates a connection that began with the frame `first`.
pub(crate) async fn accept(
    mut socket: TcpStream,
    first: &[u8],
    security: &Security,
) -> io::Result<Authenticated> {
    for method in security.methods() {
        match method {
            Method::None if [TLS, SECRET].iter().any(|it| first.starts_with(&prefix(*it))) => break,
            Method::None => return Ok(Authenticated::NotRequired(socket.into())),
            Method::Tls(tls) => {
                if proceed(&mut socket, first, TLS).await?.is_some() {
                    let (stream, verified) = tls.accept_peer(socket).await?;
                    return Ok(Authenticated::Node(stream, Some(verified)));
                }
                if proceed(&mut socket, first, JOIN_TOKEN).await?.is_some() {
                    return tls.accept_new_node(socket).await.map(Authenticated::NewNode);
                }
            }
            Method::Secret(secret) => {
                let Some(nonces) = proceed(&mut socket, first, SECRET).await? else { continue };
                let Some(proof) = secret.answer(&nonces, &receive(&mut socket).await?) else {
                    break;
                };
                send(&mut socket, &[&proof]).await?;
                return Ok(Authenticated::Node(socket.into(), None));
            }
        }
    }
    // Every stranger gets the same bytes, whatever it has sent and whichever method this node uses.
    let refusal = HandshakeReply::Refused(Refusal::new(RefusalCode::Other, AUTHENTICATION_REFUSAL));
    frame::write(&mut socket, |out| refusal.encode(Format::Fixed, out)).await?;
    Err(denied())
}

/// Returns the error for a stranger that has not proved its identity.
pub(crate) fn denied() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, Refusal::authentication())
}

/// Returns the cause and the reason of an incoming connection that has failed, for the log of this node.
pub(crate) fn explain_refusal(error: &io::Error) -> (Cause, String) {
    if let Some(reason) = remex_tls::explain_peer_failure(error, "this node", "the other node") {
        return (Cause::Authentication, format!("authentication failed: {reason}"));
    }
    let cause = match error.kind() {
        io::ErrorKind::PermissionDenied => Cause::Authentication,
        _ => Cause::Protocol,
    };
    (cause, error.to_string())
}

/// Replies to a request for this method, and returns the nonces of both ends. Returns `None` for other frames.
async fn proceed(socket: &mut TcpStream, first: &[u8], method: u8) -> io::Result<Option<Vec<u8>>> {
    let other = first.strip_prefix(&*prefix(method)).filter(|other| other.len() == NONCE_BYTES);
    let Some(other) = other else { return Ok(None) };
    let own = nonce().map_err(io::Error::other)?;
    send(socket, &[&[PROCEED], &own]).await?;
    Ok(Some([other, &own].concat()))
}

/// Checks that the certificate of a connection belongs to the node `name`. A connection without TLS has no certificate.
pub(crate) fn check_name(certificate: Option<&Verified>, name: &str) -> Result<(), Refusal> {
    let Some(other) = certificate.filter(|it| !it.permits(name)) else { return Ok(()) };
    let reason =
        format!("the certificate belongs to node {:?}, not to {name:?}", other.subject.name);
    Err(Refusal::new(RefusalCode::Other, reason))
}

/// Returns whether a frame describes the node that has sent the handshake.
pub(crate) fn is_sender(member: &remex_model::Member, from: &Handshake) -> bool {
    (member.id, &member.name) == (from.node.id, &from.node.name)
}
