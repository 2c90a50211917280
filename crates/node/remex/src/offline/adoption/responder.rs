//! Responds on the peer port while the node waits for the other members of an adoption.
//!
//! No replica runs yet, so this small server takes the place of the node's listener. It speaks the usual protocol with
//! the usual authentication, but only describes the data that this member has in the other
//! store (etcd). All other requests are refused in a way that makes their senders retry.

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

use super::DescribeData;
use crate::Security;
use crate::config::timeouts::PeerTimeouts;
use crate::peers::protocol::address::AddressCheck;
use crate::peers::protocol::authenticate::{self, Authenticated};
use crate::peers::protocol::frame::{self, HANDSHAKE_BYTES_MAX};
use crate::peers::protocol::handshake::{Handshake, HandshakeReply, Purpose};
use crate::peers::protocol::refusal::{Refusal, RefusalCode};
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::unpoisoned::lock;

const CONNECTIONS_MAX: usize = 64;

/// Pause after a connection could not be accepted.
const PAUSE: Duration = Duration::from_millis(100);

/// The reason in each refusal.
const BUSY: &str = "the node is adopting the data of another store";

/// What this node tells the other members about itself. Its own requests use the same handshake and security.
#[derive(Debug)]
pub(super) struct Responder {
    pub(super) handshake: Handshake,
    pub(super) security: Security,
    pub(super) timeouts: PeerTimeouts,
    pub(super) data: Arc<dyn DescribeData>,
    /// The members that have not asked for the offer yet.
    pub(super) not_yet_seen: Mutex<BTreeSet<NodeId>>,
    /// Is notified when one of them asks. That member has started, so this node can ask for its offer without further waiting.
    pub(super) newcomer: Notify,
}

impl Responder {
    /// Never returns. Failed connections are normal, because members that still run the other store keep connecting.
    pub(super) async fn run(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        let refused = Arc::new(RefusedConnections::default());
        loop {
            // Finished tasks stay in the set until they are joined here, so this waits only if all are still running.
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

    /// Serves one connection: authentication, the handshakes, and one request.
    async fn respond(&self, mut socket: TcpStream) -> io::Result<()> {
        socket.set_nodelay(true)?;
        let first_frame =
            frame::read(&mut socket, &mut BytesMut::new(), HANDSHAKE_BYTES_MAX).await?;
        let buffer = &mut BytesMut::new();
        let authenticated = authenticate::accept(socket, &first_frame, &self.security).await?;
        let mut address = AddressCheck::default();
        let (encoded_handshake, mut stream) = match authenticated {
            // Without authentication, the handshake is the first frame.
            Authenticated::NotRequired(stream) => (first_frame, stream),
            Authenticated::Node(mut stream, certificate) => {
                address =
                    AddressCheck::run(&self.security, &stream, certificate.as_ref(), None).await?;
                let next_frame = frame::read(&mut stream, buffer, HANDSHAKE_BYTES_MAX).await?;
                (next_frame, stream)
            }
            // A new node wants to join, but no cluster exists yet.
            Authenticated::NewNode(_) => return Ok(()),
        };

        let (remote, format) = Handshake::decode(encoded_handshake).map_err(io::Error::other)?;
        if let Err(refusal) = address.require_match() {
            let reply = HandshakeReply::Refused(refusal.clone());
            frame::write(&mut stream, |out| reply.encode(format, out)).await?;
            return Err(io::Error::other(refusal));
        }
        // `Ask` is a connection for one request. A member that has finished its adoption also connects to replicate the log.
        if remote.purpose != Purpose::Ask {
            let refusal = HandshakeReply::Refused(Refusal::new(RefusalCode::Other, BUSY));
            return frame::write(&mut stream, |out| refusal.encode(format, out)).await;
        }
        let reply = HandshakeReply::Accepted(self.handshake.clone());
        frame::write(&mut stream, |out| reply.encode(format, out)).await?;

        let request = frame::read(&mut stream, buffer, HANDSHAKE_BYTES_MAX).await?;
        // Only the first request of a member wakes this node. Otherwise, two waiting nodes would wake each other
        // without a pause.
        let is_newcomer = lock(&self.not_yet_seen).remove(&remote.node.id);
        if is_newcomer {
            self.newcomer.notify_one();
        }
        let response = match PeerRequest::decode(request) {
            // Releases up to 0.5 keep waiting after this response. With an `Offer`, they could create the cluster from
            // data that was never compared.
            Ok(PeerRequest::Adopt) => PeerResponse::AdoptedData(self.data.describe(&[])),
            Ok(PeerRequest::Compare(question)) => {
                PeerResponse::AdoptedData(self.data.describe(&question))
            }
            _ => PeerResponse::Error(Error::new(ErrorCode::NotReady, BUSY).retry_after(1000)),
        };
        frame::write(&mut stream, |out| response.encode(out)).await
    }
}

/// Logs a failed connection, unless `refused` has seen too many like it.
fn log_refused(refused: &RefusedConnections, address: SocketAddr, error: &io::Error) {
    let (cause, reason) = authenticate::explain_refusal(error);
    let line = refused.record(cause, Some(address), &reason, Instant::now());
    if let Some(Line { reason, omitted, .. }) = line {
        tracing::info!(%address, reason, omitted, "refused a connection from another node, which may still run etcd");
    }
}
