//! Sends one HTTP request to the peer port of etcd.

use std::io;
use std::time::Duration;

use remex_model::ClusterId;
use remex_tls::{NodeTls, Stream, connect_tcp};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Time limit for one hash, for which etcd reads its whole database.
const TIMEOUT: Duration = Duration::from_secs(20);

const RESPONSE_BYTES_MAX: u64 = 64 * 1024;

/// It is empty if the port does not speak HTTP.
#[derive(Default)]
pub(super) struct Response {
    pub(super) cluster: Option<ClusterId>,
    pub(super) body: Vec<u8>,
    announced_bytes: Option<u64>,
}

/// Returns `None` if the response takes too long. Fails with [`io::ErrorKind::NotConnected`] if the port is unreachable.
pub(super) async fn get(
    address: &str,
    tls: Option<&NodeTls>,
    path: &str,
    body: &str,
) -> io::Result<Option<Response>> {
    let socket = connect(address).await;
    let socket = socket.map_err(|error| io::Error::new(io::ErrorKind::NotConnected, error))?;
    // In HTTP/1.0, the response has no chunks.
    let request = format!("GET {path} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    tokio::time::timeout(TIMEOUT, send(socket, tls, &request)).await.ok().transpose()
}

async fn connect(address: &str) -> io::Result<TcpStream> {
    let addresses = remex_tls::dns::resolve(address).await?;
    tokio::time::timeout(TIMEOUT, connect_tcp(&*addresses)).await?
}

async fn send(socket: TcpStream, tls: Option<&NodeTls>, request: &str) -> io::Result<Response> {
    let mut stream: Stream = match tls {
        Some(tls) => tls.connect_peer(socket).await.map_err(mark_refusal)?.0,
        None => socket.into(),
    };
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    receive(stream).await
}

/// The allowed names and the revocation list refuse a certificate after the handshake. That counts like a failed handshake.
fn mark_refusal(error: io::Error) -> io::Error {
    if let Some(reason) = remex_tls::explain_peer_failure(&error, "this node", "that member") {
        return io::Error::new(io::ErrorKind::InvalidData, reason);
    }
    match error.kind() {
        io::ErrorKind::Other => io::Error::new(io::ErrorKind::InvalidData, error),
        _ => error,
    }
}

async fn receive(stream: impl AsyncRead + Unpin) -> io::Result<Response> {
    let mut stream = stream.take(RESPONSE_BYTES_MAX);
    let mut bytes = Vec::new();
    loop {
        let has_ended = stream.read_buf(&mut bytes).await? == 0;
        let response = parse(&bytes).unwrap_or_default();
        // etcd can keep the connection open for seconds after its response.
        if has_ended || response.announced_bytes == Some(response.body.len() as u64) {
            return Ok(response);
        }
    }
}

fn parse(bytes: &[u8]) -> Option<Response> {
    let mut headers = [httparse::EMPTY_HEADER; 32];
    let mut head = httparse::Response::new(&mut headers);
    let Ok(httparse::Status::Complete(head_bytes)) = head.parse(bytes) else { return None };
    let number = |name, radix| {
        let header = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        u64::from_str_radix(str::from_utf8(header.value).ok()?, radix).ok()
    };
    Some(Response {
        cluster: number("x-etcd-cluster-id", 16).map(ClusterId),
        announced_bytes: number("content-length", 10),
        body: bytes.get(head_bytes..)?.to_vec(),
    })
}
