//! Watches: the changes of keys in order, across failures of nodes.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::stream::{Stream, unfold};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::time::{Instant, sleep, timeout_at};

use crate::list::present;
use crate::pool::Pool;
use crate::{Call, Client, Code, Error, Item, Key, Outcome, retry};

/// The node sends at least one event in this time.
const HEARTBEAT: &str = "2s";
/// Time without an event after which the client uses another node.
const SILENCE_MAX: Duration = Duration::from_secs(6);
/// Maximum size of the changes of one revision, and of the list of existing keys.
const EVENT_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Options for watching keys. Without keys, prefixes and a range, all keys are watched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watch {
    /// Keys to watch.
    pub keys: Vec<String>,
    /// Prefixes of the keys to watch.
    pub prefixes: Vec<String>,
    /// A range of keys to watch.
    pub range: Option<Range<String>>,
    /// The kinds of changes to report. If the list is empty, all changes are reported.
    pub kinds: Vec<ChangeKind>,
    /// The first revision to report. The default is the revision after the current one.
    pub from: Option<u64>,
    /// Begin with an event that contains all existing keys. Cannot be combined with [`Watch::from`].
    pub initial: bool,
    /// Request the replaced value of each changed key.
    pub previous: bool,
}

impl Watch {
    /// Watches one key.
    #[must_use]
    pub fn key(key: impl Into<String>) -> Self {
        Self { keys: vec![key.into()], ..Self::default() }
    }

    /// Watches all keys with a prefix.
    #[must_use]
    pub fn prefix(prefix: impl Into<String>) -> Self {
        Self { prefixes: vec![prefix.into()], ..Self::default() }
    }

    /// Creates the call that opens the watch.
    #[must_use]
    pub fn call(&self) -> Call {
        self.call_after(None)
    }

    /// Creates the call that continues the watch after a revision.
    fn call_after(&self, position: Option<u64>) -> Call {
        let ranges = self.keys.iter().map(|key| ("key", key));
        let ranges = ranges.chain(self.prefixes.iter().map(|prefix| ("prefix", prefix)));
        let call = Call::read("/v1/watch").header("accept", "application/x-ndjson");
        let call = ranges.fold(call, |call, (name, value)| call.query(name, value));
        let is_new = position.is_none();
        let kinds: Vec<String> = self.kinds.iter().map(ToString::to_string).collect();
        call.query_option("start", self.range.as_ref().map(|range| &range.start))
            .query_option("end", self.range.as_ref().map(|range| &range.end))
            .query_option("types", (!kinds.is_empty()).then(|| kinds.join(",")))
            .query_option("from", self.from.filter(|_| is_new))
            .query_option("initial", (self.initial && is_new).then_some(""))
            .query_option("prev", self.previous.then_some(""))
            .query("heartbeat", HEARTBEAT)
            .header_option("last-event-id", position.map(|revision| revision.to_string()))
    }
}

/// All changes of the watched keys at one revision.
#[derive(Clone, Debug)]
pub struct WatchEvent {
    /// The revision. To continue after this event, set [`Watch::from`] to the next revision.
    pub revision: u64,
    /// Whether `changes` are the keys that existed at this revision. Only the first event with [`Watch::initial`] has them.
    pub is_initial: bool,
    /// The changes in the order of the writes. Each key occurs once.
    pub changes: Vec<Change>,
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The key was written.
    Put,
    /// The key was deleted.
    Delete,
    /// The key was deleted because its lease expired.
    Expire,
}

impl fmt::Display for ChangeKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Expire => "expire",
        })
    }
}

/// A change of one key.
#[derive(Clone, Debug)]
pub struct Change {
    /// The kind of the change.
    pub kind: ChangeKind,
    /// The key.
    pub key: Key,
    /// The new value as JSON, like [`Item::value`]. `None` if the key was deleted.
    pub value: Option<Box<RawValue>>,
    /// Revision of the change. Existing keys have the revision of their last write.
    pub revision: u64,
    /// Number of writes to the key since its creation. 0 if the key was deleted.
    pub version: u64,
    /// The key before the change, with [`Watch::previous`]. `None` if the key did not exist, or if its old value is no longer
    /// stored.
    pub previous: Option<Item>,
    /// The change as the node sent it: a JSON object without line breaks.
    pub json: String,
}

impl Change {
    /// Returns the bytes of [`Change::exact_value`]. Empty if the key was deleted.
    #[must_use]
    pub fn value_bytes(&self) -> Bytes {
        self.exact_value().map(|value| value.bytes().clone()).unwrap_or_default()
    }
}

/// An event in a response. Its type decides which fields it has.
#[derive(Deserialize)]
struct EventBody {
    #[serde(rename = "type")]
    kind: EventKind,
    key: Option<Key>,
    #[serde(default, deserialize_with = "present")]
    value: Option<Box<RawValue>>,
    #[serde(default)]
    revision: u64,
    #[serde(default)]
    version: u64,
    prev: Option<Item>,
    #[serde(default)]
    more: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum EventKind {
    Put,
    Delete,
    Expire,
    Sync,
    Progress,
    /// The node ends the watch. The response to the next request has the reason.
    #[serde(alias = "compacted")]
    Goodbye,
    /// A later version of the node may send other events.
    #[serde(other)]
    Unknown,
}

/// The events of a watch. Each change occurs exactly once, also if the client has to continue on another node.
#[derive(Debug)]
pub struct WatchStream {
    client: Client,
    watch: Watch,
    /// The client has received all changes up to this revision. `None` before the list of existing keys is complete.
    position: Option<u64>,
    connection: Option<Connection>,
    /// Number of connections in a row that failed or ended without a new revision.
    failures: u32,
}

/// A response of a node that has not ended.
#[derive(Debug)]
struct Connection {
    endpoint: String,
    body: Incoming,
    /// Revision after which the node reports changes.
    start: u64,
    /// Received bytes after the last complete line. The first `scanned` bytes have no line break.
    unread: BytesMut,
    scanned: usize,
    /// Changes of a revision that is not complete yet, and their size.
    changes: Vec<Change>,
    bytes: usize,
    /// Time since which the client waits for more bytes.
    waiting_since: Option<Instant>,
}

impl Client {
    /// Opens a watch. It reports every write that begins after this call has returned.
    ///
    /// # Errors
    /// See [`WatchStream::next`].
    pub async fn watch(&self, watch: Watch) -> Result<WatchStream, Error> {
        let client = self.clone();
        let mut stream =
            WatchStream { client, watch, position: None, connection: None, failures: 0 };
        stream.connect().await?;
        Ok(stream)
    }

    async fn begin_watch(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Connection, Error> {
        let response = self.begin_stream(pool, call, deadline).await?.response;
        let endpoint = pool.endpoint.to_string();
        let start = response.headers().get("remex-revision");
        let start = start.and_then(|revision| revision.to_str().ok()?.parse().ok());
        let start = start.ok_or_else(|| invalid(&endpoint, "no header remex-revision"))?;
        Ok(Connection {
            endpoint,
            body: response.into_body(),
            start,
            unread: BytesMut::new(),
            scanned: 0,
            changes: Vec::new(),
            bytes: 0,
            waiting_since: None,
        })
    }
}

impl WatchStream {
    /// Waits for the next changes, without a time limit. If the connection is lost, continues on any endpoint. The caller may
    /// drop the future and call again without losing a change.
    ///
    /// # Errors
    /// After a temporary error ([`Error::is_transient`]), call `next` again to continue the watch. The most important errors:
    /// - [`Code::UNREACHABLE`] and others: no endpoint could continue the watch within the timeout of the client.
    /// - `compacted`: the next changes are no longer stored, or a restore has rolled back the last changes. Call
    ///   [`WatchStream::reload`].
    pub async fn next(&mut self) -> Result<WatchEvent, Error> {
        loop {
            match self.next_on_connection().await? {
                Some(event) => return Ok(event),
                None => self.connect().await?,
            }
        }
    }

    /// Like [`WatchStream::next`], but returns `None` instead of opening another connection.
    #[doc(hidden)]
    pub async fn next_on_connection(&mut self) -> Result<Option<WatchEvent>, Error> {
        while let Some(connection) = &mut self.connection {
            let event = match connection.next().await {
                Ok(Some(event)) => event,
                ended => {
                    if connection.waiting_since.is_some_and(|since| since.elapsed() >= SILENCE_MAX)
                    {
                        self.client.try_last(&connection.endpoint);
                    }
                    self.connection = None;
                    self.failures += 1;
                    ended?;
                    continue;
                }
            };
            if self.position < Some(event.revision) {
                self.failures = 0;
            }
            let is_initial = self.position.is_none();
            self.position = Some(event.revision);
            if is_initial || !event.changes.is_empty() {
                return Ok(Some(WatchEvent { is_initial, ..event }));
            }
        }
        Ok(None)
    }

    /// Begins again like a new watch with [`Watch::initial`], so the next event contains the existing keys. Call it after
    /// the error `compacted`.
    pub fn reload(&mut self) {
        (self.watch.initial, self.watch.from) = (true, None);
        (self.position, self.connection) = (None, None);
    }

    /// Returns the results of [`WatchStream::next`] as a [`Stream`]. The stream continues after a temporary error, and ends
    /// after any other error.
    pub fn into_stream(self) -> impl Stream<Item = Result<WatchEvent, Error>> + Send + Unpin {
        Box::pin(unfold(Some(self), |stream| async {
            let mut stream = stream?;
            let result = stream.next().await;
            let continues = result.as_ref().err().is_none_or(Error::is_transient);
            Some((result, continues.then_some(stream)))
        }))
    }

    /// Returns the last revision whose changes [`WatchStream::next`] has returned. It also increases while no watched key
    /// changes. `None` before the first event of a watch with [`Watch::initial`].
    #[must_use]
    pub fn position(&self) -> Option<u64> {
        self.position
    }

    /// Returns the URL of the node that serves the watch. `None` while no node serves the watch.
    #[must_use]
    pub fn endpoint(&self) -> Option<&str> {
        self.connection.as_ref().map(|connection| &*connection.endpoint)
    }

    async fn connect(&mut self) -> Result<(), Error> {
        if self.failures > 1 {
            sleep(retry::pause(self.failures, None, fastrand::f64())).await;
        }
        let call = self.watch.call_after(self.position);
        let client = &self.client;
        let attempt = |pool, deadline| client.begin_watch(pool, &call, deadline);
        let timeout = client.options().timeout;
        let connecting = client.send_with_retries(&call, timeout, attempt).await;
        let connection = connecting.map_err(|mut error| {
            self.failures += 1;
            error.problem.retryable |= client.is_interruption(&error);
            error
        })?;
        if !self.watch.initial {
            self.position = self.position.or(Some(connection.start));
        }
        self.connection = Some(connection);
        Ok(())
    }
}

impl Connection {
    /// Waits until all changes of a revision have arrived, or the node reports its progress. Returns `None` if another
    /// connection must continue the watch.
    async fn next(&mut self) -> Result<Option<WatchEvent>, Error> {
        loop {
            while let Some(line) = self.take_line() {
                let event: EventBody = serde_json::from_slice(&line).map_err(|error| {
                    // A proxy can append its error page to an interrupted response.
                    let mut error = invalid(&self.endpoint, &error.to_string()).caused_by(error);
                    error.problem.retryable = true;
                    error
                })?;
                let kind = match event.kind {
                    EventKind::Put => ChangeKind::Put,
                    EventKind::Delete => ChangeKind::Delete,
                    EventKind::Expire => ChangeKind::Expire,
                    EventKind::Sync | EventKind::Progress => {
                        return Ok(Some(self.complete(event.revision)));
                    }
                    EventKind::Goodbye => return Ok(None),
                    EventKind::Unknown => continue,
                };
                let (revision, more) = (event.revision, event.more);
                self.bytes += line.len();
                self.changes.push(change(kind, event, &line, &self.endpoint)?);
                if !more {
                    return Ok(Some(self.complete(revision)));
                }
            }
            if self.bytes + self.unread.len() > EVENT_BYTES_MAX {
                let reason = format!("the changes of one revision exceed {EVENT_BYTES_MAX} bytes");
                return Err(invalid(&self.endpoint, &reason));
            }
            // After a lost connection, the next node sends the incomplete revision again.
            let since = *self.waiting_since.get_or_insert_with(Instant::now);
            let Ok(Some(Ok(frame))) = timeout_at(since + SILENCE_MAX, self.body.frame()).await
            else {
                return Ok(None);
            };
            self.waiting_since = None;
            if let Ok(data) = frame.into_data() {
                self.unread.extend_from_slice(&data);
            }
        }
    }

    fn complete(&mut self, revision: u64) -> WatchEvent {
        self.bytes = 0;
        let changes = std::mem::take(&mut self.changes);
        WatchEvent { revision, is_initial: false, changes }
    }

    fn take_line(&mut self) -> Option<Bytes> {
        let end = self.unread[self.scanned..].iter().position(|&byte| byte == b'\n');
        let Some(end) = end else {
            self.scanned = self.unread.len();
            return None;
        };
        let line = self.unread.split_to(self.scanned + end + 1);
        self.scanned = 0;
        Some(line.freeze())
    }
}

fn change(
    kind: ChangeKind,
    event: EventBody,
    line: &[u8],
    endpoint: &str,
) -> Result<Change, Error> {
    let EventBody { key, value, revision, version, prev: previous, .. } = event;
    let key = key.ok_or_else(|| invalid(endpoint, "a change has no key"))?;
    let json = String::from_utf8_lossy(line).trim_end().to_owned();
    Ok(Change { kind, key, value, revision, version, previous, json })
}

pub(crate) fn invalid(endpoint: &str, reason: &str) -> Error {
    let detail = format!("{endpoint} sent an invalid event: {reason}");
    let mut error = Error::new(Code::BAD_RESPONSE, Outcome::NotApplied, detail)
        .hint("check that the endpoint is a Remex node, and that nothing changes its responses");
    endpoint.clone_into(&mut error.problem.endpoint);
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_bytes_returns_text_without_quotes_and_decoded_bytes() {
        for (json, bytes) in [
            (r#""a\"b""#, &b"a\"b"[..]),
            (r#"{ "n": 1.50 }"#, b"{ \"n\": 1.50 }"),
            (r#"{"base64":"AP8="}"#, b"\x00\xff"),
            ("null", b"null"),
        ] {
            let line = format!(r#"{{"type":"put","key":"a","value":{json}}}"#);
            let event = serde_json::from_str(&line).unwrap();
            let change = change(ChangeKind::Put, event, line.as_bytes(), "").unwrap();
            assert_eq!(change.value_bytes(), bytes, "{json}");
        }
    }

    #[test]
    fn call_continues_after_position() {
        let watch = Watch { from: Some(7), previous: true, ..Watch::key("a b") };
        assert_eq!(watch.call().path, "/v1/watch?key=a%20b&from=7&prev&heartbeat=2s");
        let call = watch.call_after(Some(9));
        assert_eq!(call.path, "/v1/watch?key=a%20b&prev&heartbeat=2s");
        assert!(call.headers.contains(&("last-event-id", "9".to_owned())));
        let call = Watch { initial: true, ..Watch::prefix("p/") }.call();
        assert_eq!(call.path, "/v1/watch?prefix=p%2F&initial&heartbeat=2s");
    }
}
