//! Snapshots: the whole state of the store as one stream.

use std::pin::pin;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use sha2::{Digest, Sha256};
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout};

use crate::attempt::own_request;
use crate::pool::{Pool, ResponseHead};
use crate::{Call, Client, Code, Consistency, Error, Options, Outcome};

/// Maximum time between two parts of a snapshot.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// A snapshot that has begun to arrive.
#[derive(Debug)]
pub struct Snapshot {
    /// Length in bytes, according to the node. 0 if the node did not send the length.
    pub bytes: u64,
    /// Revision of the store in the snapshot.
    pub revision: Option<u64>,
    /// File name that the node proposes for the snapshot.
    pub file_name: Option<String>,
    /// SHA-256 of the snapshot, according to the node.
    pub sha256: Option<[u8; 32]>,
    /// URL of the endpoint that sends the snapshot.
    pub endpoint: String,
    body: Incoming,
}

/// A snapshot that has arrived completely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SavedSnapshot {
    /// Length in bytes.
    pub bytes: u64,
    /// SHA-256 of the snapshot. The node sent the same digest.
    pub sha256: [u8; 32],
}

impl Client {
    /// Requests a snapshot with every acknowledged write. Returns when the snapshot begins to arrive.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn snapshot(&self) -> Result<Snapshot, Error> {
        let timeout = Snapshot::BEGIN_TIMEOUT.max(self.options().timeout);
        self.snapshot_within(Consistency::Linearizable, timeout).await
    }

    /// Requests a snapshot like [`Client::snapshot`], with another consistency and timeout. A stale snapshot has
    /// the state of one node, and needs no leader.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn snapshot_within(
        &self,
        consistency: Consistency,
        timeout: Duration,
    ) -> Result<Snapshot, Error> {
        let call = Call::read("/v1/snapshot").query_option("consistency", consistency.parameter());
        let attempt = |pool, deadline| self.begin_snapshot(pool, &call, deadline);
        self.send_with_retries(&call, timeout, attempt).await
    }

    async fn begin_snapshot(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Snapshot, Error> {
        let Options { timeout: usual_timeout, connect_timeout, .. } = *self.options();
        let begin = pool.begin(own_request(pool, call, deadline)?);
        let mut begin = pin!(self.until(deadline, pool, call, begin));
        let head = loop {
            if let Ok(head) = timeout(usual_timeout, &mut begin).await {
                break head?;
            }
            // A node can need minutes to create a snapshot before it sends the first byte. Meanwhile, another request
            // checks whether the node still runs.
            let until = deadline.min(Instant::now() + connect_timeout);
            self.attempt(pool, &Call::read("/version"), until).await?;
        };
        let head = self.check_head(head, pool, call, deadline).await?;
        Ok(Snapshot::new(head, pool.endpoint.to_string()))
    }
}

impl Snapshot {
    /// Default timeout until a snapshot begins to arrive. A node first writes the snapshot to its disk.
    pub const BEGIN_TIMEOUT: Duration = Duration::from_secs(600);

    fn new(head: ResponseHead, endpoint: String) -> Self {
        let (head, body) = head.response.into_parts();
        let text = |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok());
        let number = |name: &str| text(name).and_then(|text| text.parse().ok());
        Self {
            bytes: number("content-length").unwrap_or(0),
            revision: number("remex-revision"),
            file_name: text("content-disposition").and_then(file_name),
            sha256: text("repr-digest").and_then(sha256),
            endpoint,
            body,
        }
    }

    /// Writes the snapshot to `out`, and checks its length and digest. Calls `progress` with the number of
    /// bytes written. After an error, `out` has no usable snapshot.
    ///
    /// # Errors
    /// - [`Code::OUTPUT`] if `out` cannot be written.
    /// - [`Code::CONNECTION_LOST`] or [`Code::TIMEOUT`] if the snapshot is incomplete.
    /// - [`Code::BAD_RESPONSE`] if length or digest differ from what the node sent.
    pub async fn write_to(
        mut self,
        out: &mut (impl AsyncWrite + Unpin),
        mut progress: impl FnMut(u64),
    ) -> Result<SavedSnapshot, Error> {
        let mut hasher = Sha256::new();
        let mut bytes = 0_u64;
        while let Some(chunk) = self.next().await? {
            hasher.update(&chunk);
            out.write_all(&chunk).await.map_err(|error| self.output(error))?;
            bytes += chunk.len() as u64;
            progress(bytes);
        }
        out.flush().await.map_err(|error| self.output(error))?;
        let sha256: [u8; 32] = hasher.finalize().into();
        if self.sha256.is_none() {
            return Err(self.invalid("the node did not send the SHA-256 digest of the file"));
        }
        if self.bytes != bytes {
            return Err(
                self.invalid(&format!("the file has {bytes} bytes instead of {}", self.bytes))
            );
        }
        if self.sha256 != Some(sha256) {
            return Err(
                self.invalid("the data does not match the SHA-256 digest that the node sent")
            );
        }
        Ok(SavedSnapshot { bytes, sha256 })
    }

    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            let frame = match timeout(PAUSE_MAX, self.body.frame()).await {
                Ok(None) => return Ok(None),
                Ok(Some(Ok(frame))) => frame,
                Ok(Some(Err(error))) => {
                    let detail =
                        format!("the snapshot of {} is incomplete: {error}", self.endpoint);
                    return Err(Error::new(Code::CONNECTION_LOST, Outcome::NotApplied, detail)
                        .hint("the node may have stopped; save the snapshot again")
                        .caused_by(error));
                }
                Err(_elapsed) => {
                    let detail =
                        format!("{} sent no data of the snapshot for {PAUSE_MAX:?}", self.endpoint);
                    return Err(Error::new(Code::TIMEOUT, Outcome::NotApplied, detail));
                }
            };
            if let Ok(data) = frame.into_data() {
                return Ok(Some(data));
            }
        }
    }

    fn output(&self, error: std::io::Error) -> Error {
        let detail = format!("the snapshot cannot be written: {error}");
        Error::new(Code::OUTPUT, Outcome::NotApplied, detail).caused_by(error)
    }

    fn invalid(&self, reason: &str) -> Error {
        let detail = format!("the snapshot of {} is invalid: {reason}", self.endpoint);
        let mut error = Error::new(Code::BAD_RESPONSE, Outcome::NotApplied, detail)
            .hint("save the snapshot again, or save a snapshot of another node");
        error.problem.endpoint.clone_from(&self.endpoint);
        error
    }
}

/// Returns the file name in `attachment; filename="…"`. `None` if the name has special characters.
fn file_name(disposition: &str) -> Option<String> {
    let (_, rest) = disposition.split_once("filename=\"")?;
    let (name, _) = rest.split_once('"')?;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (!name.is_empty() && !name.starts_with('.') && name.bytes().all(is_plain))
        .then(|| name.to_owned())
}

/// Returns the digest `sha-256=:BASE64:` from a list of digests (RFC 9530).
fn sha256(digests: &str) -> Option<[u8; 32]> {
    let coded = digests.split(',').find_map(|digest| digest.trim().strip_prefix("sha-256=:"))?;
    STANDARD.decode(coded.strip_suffix(':')?).ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_name_rejects_special_characters() {
        let name = |text: &str| file_name(&format!("attachment; filename=\"{text}\""));
        assert_eq!(name("remex-c1-11.snapshot").as_deref(), Some("remex-c1-11.snapshot"));
        for text in ["", "../x", "a/b", ".ssh", "a b"] {
            assert_eq!(name(text), None, "{text}");
        }
        assert_eq!(file_name("inline"), None);
    }

    #[test]
    fn sha256_finds_digest_in_list() {
        let zeros = format!("sha-256=:{}:", STANDARD.encode([0; 32]));
        assert_eq!(sha256(&zeros), Some([0; 32]));
        assert_eq!(sha256(&format!("sha-512=:AAAA:, {zeros}")), Some([0; 32]));
        for text in ["", "sha-256=:AAAA:", "sha-256=AAAA", "sha-256=:!:", "md5=:AAAA:"] {
            assert_eq!(sha256(text), None, "{text}");
        }
    }
}
