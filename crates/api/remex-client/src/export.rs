//! Export and import: keys as lines of JSON, which are exact for any key and value.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::Method;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde::Deserialize;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout};

use crate::error::ProblemBody;
use crate::pool::Pool;
use crate::{Call, Client, Code, Consistency, Error, KeyDifference, Moment, Outcome};

const NDJSON: &str = "application/x-ndjson";

/// Maximum time between two parts of an export.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// No line of a node is longer.
const LINE_BYTES_MAX: usize = 32 << 20;

/// Options of [`Client::export`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Export {
    /// Exports the keys as they were at this moment.
    pub at: Option<Moment>,
    /// Whether the lines leave out the values.
    pub keys_only: bool,
    /// Consistency of the read.
    pub consistency: Consistency,
}

/// An export that has begun to arrive.
#[derive(Debug)]
pub struct ExportStream {
    /// The revision of all keys.
    pub revision: u64,
    endpoint: String,
    body: Incoming,
    /// The start of the next line.
    partial: BytesMut,
    /// Whether the last returned line has announced another one.
    expects_more: bool,
    count: u64,
}

/// Options of [`Client::import`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Import {
    /// The prefix of all imported keys. It is put before the keys unless all of them begin with it.
    pub prefix: Option<String>,
    /// Whether to delete the keys with the prefix that the lines do not have.
    pub prune: bool,
    /// Whether to check and count, but write nothing.
    pub dry_run: bool,
    /// Whether the result has [`Imported::changes`].
    pub diff: bool,
}

/// The result of an import.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Imported {
    /// The revision of the write, or else of the comparison.
    pub revision: u64,
    /// Whether the import has written anything.
    pub applied: bool,
    /// Number of keys that did not exist.
    pub added: u64,
    /// Number of keys with another value or lease.
    pub changed: u64,
    /// Number of deleted keys.
    pub removed: u64,
    /// Number of keys that needed no write.
    pub unchanged: u64,
    /// The lines that differ from the store, counted from 1, in the order of their keys.
    pub lines: Vec<usize>,
    /// With [`Import::diff`], the differences in the order of their keys. The last ones are missing if they are large.
    #[serde(default)]
    pub changes: Vec<KeyDifference>,
    /// What the caller should know about the lines.
    pub warnings: Vec<String>,
    /// Maximum number of keys in one import.
    pub max_keys: usize,
    /// Maximum size of the written keys and values in one import.
    pub max_bytes: usize,
}

impl Export {
    /// Creates the request.
    pub fn call(&self, prefix: &str) -> Call {
        Call::read("/v1/kv")
            .query("prefix", prefix)
            .query_option("at", self.at)
            .query_option("keys", self.keys_only.then_some(""))
            .query_option("consistency", self.consistency.parameter())
            .header("accept", NDJSON)
    }
}

impl Import {
    /// Creates the request.
    pub fn call(&self, lines: impl Into<Bytes>) -> Call {
        let call = match self.dry_run {
            true => Call::write(Method::POST, "/v1/import").without_effect().query("dry_run", ""),
            false => Call::data_write(Method::POST, "/v1/import", None),
        };
        call.query_option("prefix", self.prefix.as_ref())
            .query_option("prune", self.prune.then_some(""))
            .query_option("diff", self.diff.then_some(""))
            .header("content-type", NDJSON)
            .body(lines)
    }
}

impl Client {
    /// Exports all keys with a prefix at one revision. Returns when the first lines begin to arrive.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn export(&self, prefix: &str, export: &Export) -> Result<ExportStream, Error> {
        let call = export.call(prefix);
        let attempt = |pool, deadline| self.begin_export(pool, &call, deadline);
        self.send_with_retries(&call, self.options().timeout, attempt).await
    }

    /// Writes the lines of an export as one revision. Skips the keys that have their values already.
    ///
    /// # Errors
    /// The code is `request_too_large` above the limits of one write: see [`Imported::max_keys`]. See also [`Client::send`].
    pub async fn import(
        &self,
        lines: impl Into<Bytes>,
        import: &Import,
    ) -> Result<Imported, Error> {
        self.send(&import.call(lines)).await?.json()
    }

    async fn begin_export(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<ExportStream, Error> {
        let (head, body) = self.begin_stream(pool, call, deadline).await?.response.into_parts();
        let text = |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok());
        let is_export = text("content-type").is_some_and(|media| media.starts_with(NDJSON));
        let revision = text("remex-revision").and_then(|text| text.parse().ok());
        let endpoint = pool.endpoint.to_string();
        let Some(revision) = revision.filter(|_| is_export) else {
            let detail = format!("the response of {endpoint} is not an export");
            return Err(Error::new(Code::BAD_RESPONSE, Outcome::NotApplied, detail)
                .hint("check the endpoint, and upgrade the node"));
        };
        Ok(ExportStream {
            revision,
            endpoint,
            body,
            partial: BytesMut::new(),
            expects_more: false,
            count: 0,
        })
    }
}

impl ExportStream {
    /// Returns the next whole lines, each with its line break. Returns `None` only after a complete export.
    ///
    /// # Errors
    /// [`Code::CONNECTION_LOST`] or [`Code::TIMEOUT`] if the export is cut short, or the error with which the node ends it.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            let data = match timeout(PAUSE_MAX, self.body.frame()).await {
                Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
                Ok(None) if self.partial.is_empty() && !self.expects_more => return Ok(None),
                Ok(None) => return Err(self.cut(Code::CONNECTION_LOST, "the response has ended")),
                Ok(Some(Err(error))) => {
                    return Err(self.cut(Code::CONNECTION_LOST, &error.to_string()));
                }
                Err(_elapsed) => {
                    return Err(self.cut(Code::TIMEOUT, "the node has stopped sending"));
                }
            };
            self.partial.extend_from_slice(&data);
            if let Some(rest) = data.iter().rev().position(|byte| *byte == b'\n') {
                let lines = self.partial.split_to(self.partial.len() - rest).freeze();
                self.check(&lines)?;
                return Ok(Some(lines));
            }
            if self.partial.len() > LINE_BYTES_MAX {
                return Err(self.cut(Code::BAD_RESPONSE, "a line is too long"));
            }
        }
    }

    /// Returns the number of lines that have arrived.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Writes all lines to `out`, and returns their number.
    ///
    /// # Errors
    /// [`Code::OUTPUT`] if `out` cannot be written, and the errors of [`ExportStream::next`].
    pub async fn write_to(mut self, out: &mut (impl AsyncWrite + Unpin)) -> Result<u64, Error> {
        let failed = |error: std::io::Error| {
            let detail = format!("the export cannot be written: {error}");
            Error::new(Code::OUTPUT, Outcome::NotApplied, detail).caused_by(error)
        };
        while let Some(lines) = self.next().await? {
            out.write_all(&lines).await.map_err(failed)?;
        }
        out.flush().await.map_err(failed)?;
        Ok(self.count)
    }

    fn check(&mut self, lines: &[u8]) -> Result<(), Error> {
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            if line.starts_with(br#"{"error":"#) {
                #[derive(Default, Deserialize)]
                struct Last {
                    error: ProblemBody,
                }
                let Last { error } = serde_json::from_slice(line).unwrap_or_default();
                let code = error.code.map_or(Code::BAD_RESPONSE, Code::from_server);
                let mut cut = self.cut(code, &error.detail.unwrap_or_default());
                cut.problem.hint = error.hint.or(cut.problem.hint.take());
                return Err(cut);
            }
            self.expects_more = line.ends_with(b",\"more\":true}\n");
            self.count += 1;
        }
        Ok(())
    }

    fn cut(&self, code: Code, reason: &str) -> Error {
        let detail = format!("the export of {} is incomplete: {reason}", self.endpoint);
        Error::new(code, Outcome::NotApplied, detail).hint("export again")
    }
}
