//! The watchers of a benchmark. Each watcher has its own connection, and counts the events of all written keys.

use std::io;

use remex_client::Endpoint;
use remex_tls::Stream;
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::plan::Plan;

/// Size of the read buffer of a watcher.
const BUFFER_BYTES: usize = 64 * 1024;

/// A put that a watcher has received.
#[derive(Clone, Copy, Debug)]
pub(super) struct Event<'a> {
    pub(super) revision: u64,
    /// The revision of the replaced record, if the event has this record.
    pub(super) previous: Option<u64>,
    pub(super) value: &'a [u8],
}

/// An open watch. A node starts a new chunk only between two events, so the chunked encoding only adds lines.
#[derive(Debug)]
pub(super) struct Watcher {
    stream: BufReader<Stream>,
    line: Vec<u8>,
    /// A longer line is read in several parts. The events of the benchmark are shorter.
    line_bytes_max: u64,
}

/// The fields of an event `put` that the check of a heartbeat needs.
#[derive(Debug, Deserialize)]
struct Put<'a> {
    revision: u64,
    value: &'a str,
    prev: Option<Replaced>,
}

#[derive(Debug, Deserialize)]
struct Replaced {
    revision: u64,
}

/// Returns `None` for a put that is not from the benchmark.
pub(super) fn parse_put(line: &[u8]) -> Option<Event<'_>> {
    let Put { revision, value, prev } = serde_json::from_slice(line).ok()?;
    Some(Event { revision, previous: prev.map(|it| it.revision), value: value.as_bytes() })
}

impl Watcher {
    /// Opens a watch of all keys. It reports all writes that begin after this call, or those since the revision `from`
    /// with the replaced records.
    pub(super) async fn open(
        endpoint: &Endpoint,
        plan: &Plan,
        from: Option<u64>,
    ) -> io::Result<Self> {
        let options = from.map(|revision| format!("&prev&from={revision}")).unwrap_or_default();
        let addresses = remex_tls::dns::resolve(&endpoint.authority()).await?;
        let socket = remex_tls::connect_tcp(&*addresses).await?;
        let mut stream = endpoint.start(socket).await?;
        let request = format!(
            "GET /v1/watch?prefix={}{options} HTTP/1.1\r\n{}connection: close\r\n\
             accept: application/x-ndjson\r\n\r\n",
            plan.prefix,
            super::connection::common_headers(endpoint)
        );
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let stream = BufReader::with_capacity(BUFFER_BYTES, stream);
        let line_bytes_max = BUFFER_BYTES as u64 + 2 * plan.value_bytes as u64;
        let mut watcher = Self { stream, line: Vec::new(), line_bytes_max };
        let status = String::from_utf8_lossy(watcher.read_line().await?);
        if !status.starts_with("HTTP/1.1 200") {
            return Err(io::Error::other(format!("the response is `{}`", status.trim())));
        }
        Ok(watcher)
    }

    /// Waits for the next event `put`, and returns its line.
    pub(super) async fn next_put(&mut self) -> io::Result<&[u8]> {
        while !self.read_line().await?.starts_with(br#"{"type":"put""#) {}
        Ok(&self.line)
    }

    async fn read_line(&mut self) -> io::Result<&[u8]> {
        self.line.clear();
        let mut part = (&mut self.stream).take(self.line_bytes_max);
        match part.read_until(b'\n', &mut self.line).await? {
            0 => Err(io::Error::other("the node closed the connection")),
            _ => Ok(&self.line),
        }
    }
}
