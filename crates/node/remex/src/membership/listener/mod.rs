//! Accepts the connections of other nodes. Passes the Raft messages of peers to the driver thread, responds
//! to requests, and sends snapshots.

mod adoption;
pub(super) mod dispatch;
mod receive;
mod strangers;

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use remex_input::open_files::{FileBudget, RunningNode};
use remex_model::{Error, ErrorCode};
use remex_ops::refused_connections::{Cause, Line};
use remex_tls::{Stream, Verified};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};

use self::receive::receive_on_driver_thread;
use self::strangers::Opened;
use crate::membership::local::RunningReplica;
use crate::membership::parts::MembershipParts;
use crate::peers::cluster::{Cluster, Direction, Peer};
use crate::peers::protocol::address::AddressCheck;
use crate::peers::protocol::handshake::{Format, Handshake, HandshakeReply, Purpose};
use crate::peers::protocol::refusal::{Refusal, RefusalCode};
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::peers::protocol::{authenticate, frame};
use crate::replica::snapshots::SnapshotServer;
use crate::shared::driver_inbox::DriverInbox;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::listener";

/// Maximum number of requests from other nodes that are handled at a time. Some of them wait for a leader.
const REQUESTS_MAX: usize = 64;

/// Maximum number of requests with join tokens that are handled at a time.
const ENROLLMENTS_MAX: usize = 4;

/// The state that all incoming connections share.
#[derive(Debug)]
struct ListenerContext {
    membership: Arc<MembershipParts>,
    request_slots: Semaphore,
    enrollment_slots: Semaphore,
}

impl ListenerContext {
    /// Counts a refused connection, and logs it at a bounded rate. Nodes refuse each other while they start, so only a
    /// lasting refusal by a running node is a warning.
    fn record_refused(&self, cause: Cause, address: SocketAddr, reason: &str) {
        let refused = &self.membership.refused_connections;
        let is_running = self.membership.local.running_replica().is_some();
        match refused.record(cause, Some(address), reason, Instant::now()) {
            Some(Line { reason, omitted, is_lasting: true }) if is_running => tracing::warn!(
                target: LOG_TARGET,
                %address, reason, omitted, "refused a connection from another node, which keeps retrying"
            ),
            Some(Line { reason, omitted, .. }) => tracing::info!(
                target: LOG_TARGET,
                %address, reason, omitted, "refused a connection from another node"
            ),
            None => tracing::debug!(
                target: LOG_TARGET,
                %address, reason, "refused a connection from another node"
            ),
        }
    }
}

/// Accepts the connections of other nodes. An HTTP server can pass them too, through [`crate::PeerPort`].
/// Never returns.
pub(crate) async fn run(
    listener: Option<TcpListener>,
    mut passed_connections: mpsc::Receiver<TcpStream>,
    membership: Arc<MembershipParts>,
) {
    let _counted = RunningNode::count();
    let context = Arc::new(ListenerContext {
        membership,
        request_slots: Semaphore::new(REQUESTS_MAX),
        enrollment_slots: Semaphore::new(ENROLLMENTS_MAX),
    });
    // Connections without a complete handshake, oldest first.
    let mut handshakes: VecDeque<(Weak<Handshaking>, SocketAddr, AbortHandle)> = VecDeque::new();
    // Dropping this `JoinSet` stops the tasks of all connections, which closes the connections.
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let accepted = tokio::select! {
            accepted = accept(listener.as_ref()) => accepted,
            Some(stream) = passed_connections.recv() => match stream.peer_addr() {
                Ok(address) => Ok((stream, address)),
                // The other node has already closed the connection.
                Err(_) => continue,
            },
        };
        match accepted {
            Ok((stream, address)) => {
                let handshaking = Arc::new(Handshaking);
                let incomplete = Arc::downgrade(&handshaking);
                let handling =
                    handle_connection(stream, address, Arc::clone(&context), handshaking);
                let task = connections.spawn(handling);
                handshakes.retain(|(handshaking, ..)| handshaking.strong_count() > 0);
                handshakes.push_back((incomplete, address, task));
                // The address with the most connections loses its oldest, so that strangers cannot keep members out.
                if handshakes.len() > FileBudget::of_process().unadmitted
                    && let Some(position) =
                        first_of_most_frequent(handshakes.iter().map(|(_, from, _)| from.ip()))
                    && let Some((_, from, oldest)) = handshakes.remove(position)
                {
                    context.record_refused(
                        Cause::Limit,
                        from,
                        "too many handshakes are unfinished",
                    );
                    oldest.abort();
                    // The connection keeps its file descriptor until its task has ended.
                    while !oldest.is_finished() {
                        connections.join_next().await;
                    }
                }
            }
            Err(error) => {
                // Accepting a connection usually fails because this process has too many open files. A later
                // attempt succeeds after other connections have ended.
                tracing::warn!(
                    target: LOG_TARGET,
                    reason = %error, "cannot accept connections from other nodes, still retrying"
                );
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Returns the first position of the most frequent address.
fn first_of_most_frequent(addresses: impl Iterator<Item = IpAddr> + Clone) -> Option<usize> {
    let count_others = |address| addresses.clone().filter(|other| *other != address).count();
    addresses
        .clone()
        .enumerate()
        .min_by_key(|&(_, address)| count_others(address))
        .map(|(at, _)| at)
}

/// Each new connection has a reference to a value of this type until its handshake is complete.
struct Handshaking;

/// Accepts the next connection. If the node has no listener of its own, waits forever.
async fn accept(listener: Option<&TcpListener>) -> io::Result<(TcpStream, SocketAddr)> {
    match listener {
        Some(listener) => listener.accept().await,
        None => std::future::pending().await,
    }
}

/// A connection after the handshake, by the purpose that the other node has chosen.
enum Accepted {
    /// A peer sends Raft messages.
    Peer { stream: Stream, connection: PeerConnection },
    /// A member wants to fetch a snapshot.
    Fetch {
        stream: Stream,
        buffer: BytesMut,
        snapshot_server: Arc<SnapshotServer>,
        cluster: Arc<Cluster>,
    },
    /// A node sends one request, for example to join the cluster.
    Request { stream: Stream, from: Box<Handshake>, request: PeerRequest },
}

/// Handles a connection from its handshake to its end.
async fn handle_connection(
    socket: TcpStream,
    address: SocketAddr,
    context: Arc<ListenerContext>,
    handshaking: Arc<Handshaking>,
) {
    let accepting = async {
        let Some((opened, certificate)) = strangers::open(socket, &context).await? else {
            return Ok(None);
        };
        let accepted = accept_handshake(opened, certificate.as_ref(), &context).await?;
        io::Result::Ok(Some((accepted, certificate)))
    };
    let accepted =
        tokio::time::timeout(context.membership.local.timeouts.handshake, accepting).await;
    drop(handshaking);
    match accepted {
        Ok(Ok(Some((accepted, certificate)))) => tokio::select! {
            () = serve(accepted, address, &context) => {}
            () = Verified::distrusted(certificate) => {
                let reason = "the certificate of the other node is no longer trusted";
                context.record_refused(Cause::Authentication, address, reason);
            }
        },
        Ok(Ok(None)) => {}
        // The other node closes the connection early if it finds an unexpected node at this address.
        Ok(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
            tracing::debug!(
                target: LOG_TARGET,
                %address, "another node closed its connection before it sent a request"
            );
        }
        Ok(Err(error)) => {
            let (cause, reason) = authenticate::explain_refusal(&error);
            context.record_refused(cause, address, &reason);
        }
        Err(_elapsed) => {
            context.record_refused(
                Cause::Timeout,
                address,
                "the other node sent no handshake in time",
            );
        }
    }
}

/// Serves a connection after its handshake.
async fn serve(accepted: Accepted, address: SocketAddr, context: &ListenerContext) {
    match accepted {
        Accepted::Peer { stream, connection } => {
            let peer = connection.cluster.name(connection.peer.id);
            let silence_max = context.membership.local.timeouts.silence;
            let ended = receive_on_driver_thread(stream, connection, silence_max).await;
            tracing::debug!(
                target: LOG_TARGET,
                %peer, reason = %ended, "connection from a peer has ended"
            );
        }
        Accepted::Fetch { mut stream, mut buffer, snapshot_server, cluster } => {
            if let Err(error) = snapshot_server.serve(&mut stream, &mut buffer, &cluster).await {
                tracing::info!(
                    target: LOG_TARGET,
                    %address, reason = %error, "sending a snapshot to a member was interrupted; the member retries"
                );
            }
        }
        Accepted::Request { stream, from, request } => {
            if let Err(error) = send_response(stream, context, &from, request).await {
                tracing::debug!(
                    target: LOG_TARGET,
                    %address, reason = %error, "cannot send a response to another node"
                );
            }
        }
    }
}

/// The connection of an admitted peer.
struct PeerConnection {
    buffer: BytesMut,
    cluster: Arc<Cluster>,
    peer: Arc<Peer>,
    close_signal: Arc<Notify>,
    direction: Direction,
    inbox: Arc<DriverInbox>,
    runtime: Handle,
}

impl Drop for PeerConnection {
    fn drop(&mut self) {
        self.peer.disconnect(self.direction, &self.close_signal);
        self.cluster.vitals_due.notify_one();
    }
}

/// Receives the handshake of another node, and responds to it.
async fn accept_handshake(
    opened: Opened,
    certificate: Option<&Verified>,
    context: &ListenerContext,
) -> io::Result<Accepted> {
    let Opened { mut stream, mut buffer, payload } = opened;
    let membership = &context.membership;
    let (remote, format) = match Handshake::decode(payload) {
        Ok(decoded) => decoded,
        Err(error) => {
            let reason = format!("this is the peer port of a Remex node; {error}");
            let refusal = Refusal::new(RefusalCode::Other, reason);
            return refuse(&mut stream, Format::Fixed, refusal).await;
        }
    };
    let address = AddressCheck::run(&membership.local.security, &stream, certificate, None).await?;
    let checked = address
        .admit(&remote)
        .and_then(|()| strangers::check_identity(&membership.local, &remote, certificate))
        .and_then(|()| membership.local.handshake().check_version(&remote));
    if let Err(refusal) = checked {
        return refuse(&mut stream, format, refusal).await;
    }
    if remote.purpose == Purpose::Ask {
        let handshake = address.complete(membership.local.handshake());
        frame::write(&mut stream, |out| HandshakeReply::Accepted(handshake).encode(format, out))
            .await?;
        let payload = frame::read(&mut stream, &mut buffer, frame::HANDSHAKE_BYTES_MAX).await?;
        let request = PeerRequest::decode(payload).map_err(io::Error::other)?;
        strangers::check_request(&request, &remote, certificate, &address)?;
        return Ok(Accepted::Request { stream, from: Box::new(remote), request });
    }
    membership.former_cluster.note_peer(&remote, certificate);
    let (replica, peer) = match admit(membership, &remote).await {
        Ok(admitted) => admitted,
        Err(refusal) => return refuse(&mut stream, format, refusal).await,
    };
    let local = address.complete(replica.cluster.handshake());
    if remote.purpose == Purpose::Fetch {
        let Some(snapshot_server) = replica.snapshot_server.clone() else {
            let refusal = Refusal::new(RefusalCode::Other, format!("{local} has no snapshots"));
            return refuse(&mut stream, format, refusal).await;
        };
        frame::write(&mut stream, |out| HandshakeReply::Accepted(local).encode(format, out))
            .await?;
        let cluster = Arc::clone(&replica.cluster);
        return Ok(Accepted::Fetch { stream, buffer, snapshot_server, cluster });
    }
    let connection = PeerConnection::new(buffer, &replica, peer, &remote);
    frame::write(&mut stream, |out| HandshakeReply::Accepted(local).encode(format, out)).await?;
    Ok(Accepted::Peer { stream, connection })
}

/// Checks whether the other node may send Raft messages to this node or fetch snapshots from it.
async fn admit(
    membership: &MembershipParts,
    remote: &Handshake,
) -> Result<(Arc<RunningReplica>, Arc<Peer>), Refusal> {
    let Some(replica) = membership.local.running_replica() else {
        let local = membership.local.handshake();
        return Err(match local.cluster {
            Some(_) => Refusal::new(
                RefusalCode::Other,
                format!("{local} is starting, installing a snapshot or repairing its data"),
            ),
            None => Refusal::new(RefusalCode::Waiting, format!("{local} is not part of a cluster")),
        });
    };
    let noted = membership.claims.record_claim_of_peer(&replica, remote).await;
    noted.map_err(|error| Refusal::new(RefusalCode::Other, error.detail))?;
    let peer = replica.cluster.admit(remote)?;
    if remote.purpose == Purpose::Fetch && peer.is_provisional() {
        let local = replica.cluster.handshake();
        let reason = format!("{remote} is not a member of the cluster of {local}");
        return Err(Refusal::new(RefusalCode::NotAMember, reason));
    }
    Ok((replica, peer))
}

impl PeerConnection {
    fn new(
        buffer: BytesMut,
        replica: &RunningReplica,
        peer: Arc<Peer>,
        remote: &Handshake,
    ) -> Self {
        let (cluster, inbox) = (Arc::clone(&replica.cluster), Arc::clone(&replica.inbox));
        peer.update_info(remote);
        let is_data_lane = remote.purpose == Purpose::DataLane;
        let direction = if is_data_lane { Direction::InboundData } else { Direction::Inbound };
        let close_signal = peer.connect(direction, remote.run_id);
        cluster.record_contact(&peer);
        peer.has_connected.notify_one();
        cluster.vitals_due.notify_one();
        let runtime = replica.runtime.clone();
        Self { buffer, cluster, peer, close_signal, direction, inbox, runtime }
    }
}

async fn refuse<T>(stream: &mut Stream, format: Format, refusal: Refusal) -> io::Result<T> {
    let reason = refusal.reason.clone();
    frame::write(stream, |out| HandshakeReply::Refused(refusal).encode(format, out)).await?;
    Err(io::Error::other(reason))
}

/// Handles a request and sends the response. After a report, the member can request the next one.
async fn send_response(
    mut stream: Stream,
    context: &ListenerContext,
    from: &Handshake,
    mut request: PeerRequest,
) -> io::Result<()> {
    let (timeouts, mut buffer) = (context.membership.local.timeouts, BytesMut::new());
    loop {
        let reply = match context.request_slots.try_acquire() {
            Ok(_permit) => dispatch::handle_request(&context.membership, from, request).await,
            Err(_) => {
                let error = Error::new(
                    ErrorCode::NotReady,
                    "this node already handles too many requests of other nodes",
                );
                PeerResponse::Error(error.retry_after(1000))
            }
        };
        let taking = frame::write(&mut stream, |out| reply.encode(out));
        frame::within(timeouts.handshake, taking).await?;
        if !matches!(reply, PeerResponse::Report(_)) {
            return Ok(());
        }
        let next = frame::read(&mut stream, &mut buffer, frame::HANDSHAKE_BYTES_MAX);
        request = match frame::within(timeouts.silence, next).await.map(PeerRequest::decode) {
            Ok(Ok(request @ PeerRequest::Report { .. })) => request,
            _ => return Ok(()),
        };
    }
}

#[cfg(test)]
mod tests;
