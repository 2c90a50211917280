//! TLS on the connections of clients.

use std::io;
use std::sync::Arc;

use remex_model::{Error, ErrorCode};
use remex_tls::{NodeTls, Stream, Verified};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::protocol::Conventions;

/// The first byte of a TLS handshake. No HTTP request begins with this byte.
const HANDSHAKE_RECORD: u8 = 22;

/// Maximum number of bytes of a refused request that the server reads.
const REFUSED_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// The clients that a server with TLS accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsClients {
    /// Clients with and without TLS, while a cluster changes to TLS.
    AlsoPlain,
    /// Clients with TLS. A client certificate is optional.
    Encrypted,
    /// Clients with a certificate of a trusted CA.
    WithCertificate,
}

/// TLS for all listeners of a server.
#[derive(Clone, Debug)]
pub struct ServerTls {
    /// The certificates of the node.
    pub certificates: Arc<NodeTls>,
    /// The clients that the server accepts.
    pub clients: TlsClients,
}

impl ServerTls {
    /// Returns the stream of a new connection, and the certificate of its client. If it refuses the client, it calls
    /// `report` with the reason.
    pub(crate) async fn accept(
        &self,
        socket: TcpStream,
        is_mixed: bool,
        conventions: &dyn Conventions,
        report: impl FnOnce(&str),
    ) -> Option<(Stream, Option<Verified>)> {
        let mut first = [0];
        // A load balancer tests the port with connections that end before their first byte. These are not refused.
        let Ok(1) = socket.peek(&mut first).await else { return None };
        if first == [HANDSHAKE_RECORD] {
            let requires_certificate = self.clients == TlsClients::WithCertificate;
            let accepted = self.certificates.accept_client(socket, requires_certificate).await;
            return accepted.inspect_err(|error| report(&explain(error))).ok();
        }
        if is_mixed || self.clients == TlsClients::AlsoPlain {
            return Some((socket.into(), None));
        }
        report("this port requires TLS, but the client does not use it");
        // The client may have left already.
        refuse_plain(socket, conventions).await.ok();
        None
    }
}

fn explain(error: &io::Error) -> String {
    let of_certificate = remex_tls::explain_peer_failure(error, "this node", "the client");
    of_certificate.unwrap_or_else(|| format!("the TLS handshake has failed: {error}"))
}

async fn refuse_plain(mut socket: TcpStream, conventions: &dyn Conventions) -> io::Result<()> {
    let detail = "this port requires TLS, but the request is plain HTTP";
    let error = Error::new(ErrorCode::BadRequest, detail).hint(
        "use https:// instead of http://, and add --cacert with the file ca.crt of the cluster",
    );
    let (media_type, body) = conventions.refuse_connection(&error);
    let response = format!(
        "HTTP/1.1 400 Bad Request\r\nContent-Type: {media_type}\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    socket.write_all(response.as_bytes()).await?;
    socket.shutdown().await?;
    // Closing a socket with unread bytes resets the connection. The client would not get the response.
    tokio::io::copy(&mut socket.take(REFUSED_BYTES_MAX), &mut tokio::io::sink()).await.map(drop)
}
