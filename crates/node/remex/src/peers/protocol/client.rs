//! Sends requests to other nodes. Each request has its own connection, which ends with the response.
//!
//! Nodes use requests to create and join clusters, to forward changes of the membership to the leader, and to relay renewals.

use std::io;
use std::time::{Duration, Instant};

use remex_model::{ClusterId, Error, Member};

use super::connect::{Connection, connect};
use super::frame;
use super::handshake::{Handshake, Purpose};
use super::request::PeerRequest;
use super::response::PeerResponse;
use crate::Security;

/// Maximum number of nodes that can refer a request to another node.
const HOPS_MAX: usize = 4;

/// The error for a request that got no response.
#[derive(Debug, thiserror::Error)]
#[error("{source}")]
pub(crate) struct RequestError {
    /// Whether the other node may have received the request, although it did not respond.
    pub(crate) sent: bool,
    pub(crate) source: io::Error,
}

/// Sends a request to the node at an address. If `expected` is set, the node must be that member. Returns the
/// handshake and the response of the node.
pub(crate) async fn send_request(
    security: &Security,
    handshake: &Handshake,
    address: &str,
    expected: Option<&Member>,
    request: &PeerRequest,
    limit: Duration,
) -> Result<(Handshake, PeerResponse), RequestError> {
    let handshake = Handshake { purpose: Purpose::Ask, ..handshake.clone() };
    let unasked = |source| RequestError { sent: false, source };
    // A slow name server must not use up the time for the response.
    remex_tls::dns::resolve(address).await.map_err(|error| unasked(error.into()))?;
    let deadline = Instant::now() + limit;
    let name = expected.map(|member| member.name.as_str());
    let connection = connect(security, address, name, &handshake, limit)
        .await
        .map_err(|error| unasked(error.into()))?;
    let Connection { mut stream, mut buffer, remote, .. } = connection;
    let same = |member: &Member| {
        (member.id, member.incarnation) == (remote.node.id, remote.node.incarnation)
    };
    if !expected.is_none_or(same) {
        let text = format!("another node responds at the address of the member: {remote}");
        return Err(unasked(io::Error::other(text)));
    }
    let left = deadline.saturating_duration_since(Instant::now());
    let asking = frame::within(left, async {
        frame::write(&mut stream, |out| request.encode(out)).await?;
        let payload = frame::read(&mut stream, &mut buffer, request.response_bytes_max()).await?;
        PeerResponse::decode(payload).map_err(io::Error::other)
    });
    match asking.await {
        Ok(reply) => Ok((remote, reply)),
        Err(source) => Err(RequestError { sent: true, source }),
    }
}

/// Sends a request to a node. If that node responds with the address of the leader, sends the request to the
/// leader. Returns the node that has responded, and its response.
pub(crate) async fn send_request_to_leader(
    security: &Security,
    handshake: &Handshake,
    address: &str,
    request: &PeerRequest,
    limit: Duration,
) -> Result<(Member, PeerResponse), RequestError> {
    let mut address = address.to_owned();
    for _ in 0..HOPS_MAX {
        match send_request(security, handshake, &address, None, request, limit).await? {
            (_, PeerResponse::Address { address: leader }) => address = leader,
            (remote, answer) => return Ok((remote.node, answer)),
        }
    }
    let source = io::Error::other("the members do not agree on the leader");
    Err(RequestError { sent: true, source })
}

/// Why an invitation failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InviteError {
    #[error("{0}")]
    Denied(Error),
    #[error(transparent)]
    RequestError(#[from] RequestError),
}

/// Tells a node that it is a member of a cluster. Repeating the invitation is safe.
pub(crate) async fn invite(
    security: &Security,
    handshake: &Handshake,
    cluster: ClusterId,
    member: &Member,
    limit: Duration,
) -> Result<(), InviteError> {
    let request = PeerRequest::Invite { cluster };
    let address = &member.peer_address;
    match send_request(security, handshake, address, Some(member), &request, limit).await?.1 {
        PeerResponse::Accepted => Ok(()),
        PeerResponse::Error(error) => Err(InviteError::Denied(error)),
        other => {
            let source = io::Error::other(format!("unexpected response: {other:?}"));
            Err(RequestError { sent: true, source }.into())
        }
    }
}
