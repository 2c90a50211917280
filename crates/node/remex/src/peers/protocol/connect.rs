//! Connects to another node and exchanges handshakes.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use remex_input::older_servers;
use remex_tls::{Stream, Verified, dns};
use thiserror::Error;
use tokio::net::TcpStream;

use super::address::AddressCheck;
use super::authenticate::{self, check_name};
use super::frame;
use super::handshake::{Format, Handshake, HandshakeReply};
use super::refusal::{Refusal, RefusalCode};
use crate::Security;

/// Log filters of users contain this name, so it does not follow the module.
#[cfg(target_os = "linux")]
const LOG_TARGET: &str = "remex::peer_protocol::connect";

/// A connection after a successful handshake.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) stream: Stream,
    /// The certificate of the other node. `None` without TLS.
    pub(crate) certificate: Option<Verified>,
    /// Received bytes that were not decoded yet.
    pub(crate) buffer: BytesMut,
    /// The handshake of the other node.
    pub(crate) remote: Handshake,
}

/// Why this node could not connect to another node.
#[derive(Debug, Error)]
pub(crate) enum ConnectError {
    #[error(transparent)]
    Broken(#[from] io::Error),
    /// The address accepts connections, but sends no handshake.
    #[error("the address accepts connections, but does not respond like a node")]
    Silent,
    /// The other node refuses this one.
    #[error("the node refused the connection: {0}")]
    Refused(Refusal),
    /// This node refuses the other one.
    #[error("{0}")]
    Distrusted(Refusal),
}

impl From<ConnectError> for io::Error {
    fn from(error: ConnectError) -> Self {
        match error {
            ConnectError::Broken(error) => error,
            ConnectError::Silent => Self::other(error),
            ConnectError::Refused(refusal) | ConnectError::Distrusted(refusal) => {
                Self::other(refusal)
            }
        }
    }
}

/// Connects to a node within `limit`. Later, the connection also breaks if sent bytes are not acknowledged
/// within `limit`. With TLS, the certificate of the node must have the name `expected`.
///
/// The lookup of a host name does not count for `limit`.
///
/// Old versions of Remex refuse the newer handshake format. Then a second attempt uses the old format.
pub(crate) async fn connect(
    security: &Security,
    address: &str,
    expected: Option<&str>,
    handshake: &Handshake,
    limit: Duration,
) -> Result<Connection, ConnectError> {
    let addresses = dns::resolve(address).await.map_err(io::Error::from)?;
    let handshake = &Handshake { expected_name: expected.map(str::to_owned), ..handshake.clone() };
    let mut is_open = false;
    let connecting = async {
        for format in [Format::Extensible, Format::Fixed] {
            let (stream, certificate) = open(security, &addresses, limit, &mut is_open).await?;
            // A refusal can stop this node, so the name is checked before the reply is read.
            if let Some(name) = expected {
                check_name(certificate.as_ref(), name).map_err(ConnectError::Distrusted)?;
            }
            let check =
                AddressCheck::run(security, &stream, certificate.as_ref(), Some(address)).await?;
            check.admit_unnamed().map_err(ConnectError::Distrusted)?;
            if let Some(connection) = exchange(stream, certificate, handshake, format).await? {
                check.admit(&connection.remote).map_err(ConnectError::Distrusted)?;
                return Ok(Some(connection));
            }
        }
        Ok(None)
    };
    match tokio::time::timeout(limit, Box::pin(connecting)).await {
        Ok(Ok(Some(connection))) => Ok(connection),
        Ok(Ok(None)) => {
            Err(io::Error::other("the node refuses both supported versions of the handshake")
                .into())
        }
        Ok(Err(error)) => Err(error),
        Err(_elapsed) if is_open => Err(ConnectError::Silent),
        Err(_elapsed) => Err(io::Error::from(io::ErrorKind::TimedOut).into()),
    }
}

/// Opens a connection with the strongest method of authentication that both nodes use.
async fn open(
    security: &Security,
    addresses: &[SocketAddr],
    limit: Duration,
    is_open: &mut bool,
) -> Result<(Stream, Option<Verified>), ConnectError> {
    for method in security.methods() {
        let socket = remex_tls::connect_tcp(addresses).await?;
        *is_open = true;
        socket.set_nodelay(true)?;
        limit_unacknowledged(&socket, limit);
        if let Some(opened) = authenticate::connect(socket, method).await? {
            return Ok(opened);
        }
    }
    Err(ConnectError::Distrusted(Refusal::authentication()))
}

/// Exchanges the handshakes. Returns `None` if the other node does not know this handshake format.
async fn exchange(
    mut stream: Stream,
    certificate: Option<Verified>,
    handshake: &Handshake,
    format: Format,
) -> Result<Option<Connection>, ConnectError> {
    frame::write(&mut stream, |out| handshake.encode(format, out)).await?;
    let mut buffer = BytesMut::new();
    let payload = frame::read(&mut stream, &mut buffer, frame::HANDSHAKE_BYTES_MAX).await?;
    let (answer, answered) = HandshakeReply::decode(payload).map_err(io::Error::other)?;
    match answer {
        HandshakeReply::Refused(_) if answered != format => Ok(None),
        HandshakeReply::Refused(refusal) if requires_authentication(&refusal) => {
            Err(ConnectError::Refused(Refusal::authentication()))
        }
        HandshakeReply::Refused(refusal) => Err(ConnectError::Refused(refusal)),
        HandshakeReply::Accepted(remote) => {
            handshake.check_version(&remote).map_err(ConnectError::Distrusted)?;
            check_name(certificate.as_ref(), &remote.node.name)
                .map_err(ConnectError::Distrusted)?;
            Ok(Some(Connection { stream, certificate, buffer, remote }))
        }
    }
}

fn requires_authentication(refusal: &Refusal) -> bool {
    refusal.code == RefusalCode::Other && older_servers::is_authentication_refusal(&refusal.reason)
}

/// Limits how long sent bytes can stay unacknowledged before the connection breaks. Without this limit, a
/// connection to a machine without power would block for minutes.
#[cfg(target_os = "linux")]
fn limit_unacknowledged(stream: &TcpStream, limit: Duration) {
    let limit_ms = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
    if let Err(error) = rustix::net::sockopt::set_tcp_user_timeout(stream, limit_ms) {
        tracing::debug!(
            target: LOG_TARGET,
            reason = %error, "cannot set the TCP timeout; broken connections are detected later"
        );
    }
}

/// Only Linux has this option. Other systems use their own timeout for unacknowledged bytes.
#[cfg(not(target_os = "linux"))]
fn limit_unacknowledged(_: &TcpStream, _: Duration) {}
