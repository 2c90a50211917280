//! The watchers of a benchmark. Each watcher has its own connection, and counts the events of all written keys.

use std::io;

use remex_client::Endpoint;
use remex_tls::Stream;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

/// Size of the read buffer of a watcher. A longer line is read in several parts.
const BUFFER_BYTES: usize = 64 * 1024;

/// An open watch. A node starts a new chunk only between two events, so the chunked encoding only adds lines.
#[derive(Debug)]
pub(super) struct Watcher {
    stream: BufReader<Stream>,
    line: Vec<u8>,
}

impl Watcher {
    /// Opens a watch of a prefix. The watch reports all writes that begin after this call.
    pub(super) async fn open(endpoint: &Endpoint, prefix: &str) -> io::Result<Self> {
        let socket = remex_tls::connect_tcp((endpoint.host(), endpoint.port())).await?;
        let mut stream = endpoint.start(socket).await?;
        let request = format!(
            "GET /v1/watch?prefix={prefix} HTTP/1.1\r\n{}connection: close\r\n\
             accept: application/x-ndjson\r\n\r\n",
            super::connection::common_headers(endpoint)
        );
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let stream = BufReader::with_capacity(BUFFER_BYTES, stream);
        let mut watcher = Self { stream, line: Vec::new() };
        let status = String::from_utf8_lossy(watcher.read_line().await?);
        if !status.starts_with("HTTP/1.1 200") {
            return Err(io::Error::other(format!("the response is `{}`", status.trim())));
        }
        Ok(watcher)
    }

    /// Waits for the next event `put`.
    pub(super) async fn next_put(&mut self) -> io::Result<()> {
        while !self.read_line().await?.starts_with(br#"{"type":"put""#) {}
        Ok(())
    }

    async fn read_line(&mut self) -> io::Result<&[u8]> {
        self.line.clear();
        let mut part = (&mut self.stream).take(BUFFER_BYTES as u64);
        match part.read_until(b'\n', &mut self.line).await? {
            0 => Err(io::Error::other("the node closed the connection")),
            _ => Ok(&self.line),
        }
    }
}
