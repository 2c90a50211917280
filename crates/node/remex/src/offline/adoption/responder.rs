//! Responds on the peer port while the node waits for the other members.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use remex_model::{Error, ErrorCode, NodeId};
use remex_ops::refused_connections::{Line, RefusedConnections};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::Offer;
use crate::Security;
use crate::config::timeouts::PeerTimeouts;
use crate::peers::protocol::authenticate::{self, Authenticated};
use crate::peers::protocol::frame::{self, HANDSHAKE_BYTES_MAX};
use crate::peers::protocol::handshake::{Handshake, HandshakeReply, Purpose, Refusal, RefusalCode};
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::unpoisoned::lock;

const CONNECTIONS_MAX: usize = 64;

/// Pause after a connection could not be accepted.
const PAUSE: Duration = Duration::from_millis(100);

const BUSY: &str = "the node is adopting the data of another store";

#[derive(Debug)]
pub(super) struct Responder {
    pub(super) handshake: Handshake,
    pub(super) security: Security,
    pub(super) timeouts: PeerTimeouts,
    pub(super) offer: Offer,
    /// The members that have not asked for the offer yet.
    pub(super) awaited: Mutex<BTreeSet<NodeId>>,
    /// Is notified when one of them asks.
    pub(super) newcomer: Notify,
}

impl Responder {
    /// Never returns. Failed connections are normal, because members that still run the other store keep connecting.
    pub(super) async fn run(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        let refused = Arc::new(RefusedConnections::default());
        loop {
            if connections.len() == CONNECTIONS_MAX {
                connections.join_next().await;
            }
            let Ok((socket, address)) = listener.accept().await else {
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            let this = Arc::clone(&self);
            let refused = Arc::clone(&refused);
            connections.spawn(async move {
                let responding = Box::pin(this.respond(socket));
                if let Err(error) = frame::within(this.timeouts.handshake, responding).await {
                    log_refused(&refused, address, &error);
                }
            });
        }
    }

    async fn respond(&self, mut socket: TcpStream) -> io::Result<()> {
        socket.set_nodelay(true)?;
        let first = frame::read(&mut socket, &mut BytesMut::new(), HANDSHAKE_BYTES_MAX).await?;
        let buffer = &mut BytesMut::new();
        let (payload, mut stream) =
            match authenticate::accept(socket, &first, &self.security).await? {
                Authenticated::NotRequired(stream) => (first, stream),
                Authenticated::Node(mut stream, _) => {
                    (frame::read(&mut stream, buffer, HANDSHAKE_BYTES_MAX).await?, stream)
                }
                Authenticated::NewNode(_) => return Ok(()),
            };
        let (remote, format) = Handshake::decode(payload).map_err(io::Error::other)?;
        if remote.purpose != Purpose::Ask {
            let refusal = HandshakeReply::Refused(Refusal::new(RefusalCode::Other, BUSY));
            return frame::write(&mut stream, |out| refusal.encode(format, out)).await;
        }
        let reply = HandshakeReply::Accepted(self.handshake.clone());
        frame::write(&mut stream, |out| reply.encode(format, out)).await?;
        let request = frame::read(&mut stream, buffer, HANDSHAKE_BYTES_MAX).await?;
        if lock(&self.awaited).remove(&remote.node.id) {
            self.newcomer.notify_one();
        }
        let response = match PeerRequest::decode(request) {
            Ok(PeerRequest::Adopt) => PeerResponse::Offer(self.offer),
            _ => PeerResponse::Error(Error::new(ErrorCode::NotReady, BUSY).retry_after(1000)),
        };
        frame::write(&mut stream, |out| response.encode(out)).await
    }
}

fn log_refused(refused: &RefusedConnections, address: SocketAddr, error: &io::Error) {
    let (cause, reason) = authenticate::explain_refusal(error);
    let line = refused.record(cause, Some(address), &reason, Instant::now());
    if let Some(Line { reason, omitted, .. }) = line {
        tracing::info!(%address, reason, omitted, "refused a connection from another node, which may still run etcd");
    }
}
