//! The live state of a cluster, its load, and its problems.

use std::time::Duration;

use bytes::BytesMut;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout_at};

use crate::pool::Pool;
use crate::watch::invalid;
use crate::{Call, Client, Cluster, Error, Key, retry};

/// A node sends events each second. After this time without one, the client uses another node.
const SILENCE_MAX: Duration = Duration::from_secs(4);
/// Maximum size of an event.
const EVENT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Minimum timeout of a diagnosis. A node responds within 6 seconds.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(15);

/// An event of [`ClusterEvents`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum ClusterEvent {
    /// The members: at the start, after a change of the leader or of their state, and each second.
    Cluster(Box<LiveCluster>),
    /// The last 15 minutes, oldest first, without members and prefixes. They replace all earlier samples, because the event
    /// comes again when the stream continues on another node.
    Samples(Vec<Sample>),
    /// The last second.
    Sample(Sample),
    /// All findings: at the start, and after each change.
    Findings(Vec<Finding>),
}

/// The cluster as one node sees it, completed by the reports of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LiveCluster {
    /// The members have their lag, also if the node is not the leader.
    pub cluster: Cluster,
    /// Name of the node.
    pub node: String,
    /// The margin in words, as in `remex status`.
    pub summary: String,
    /// One item for each member of `cluster`, in the same order.
    pub members: Vec<LiveMember>,
}

/// What a member does now.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct LiveMember {
    /// Name of the member.
    pub name: String,
    /// `leader`, `follower`, `candidate`, `learner`, `repairing`, `pending` or `down`.
    pub state: String,
    /// The last revision that it has applied. `None` without a report.
    pub revision: Option<u64>,
    /// Time since the start of its process. `None` without a report.
    pub uptime_ms: Option<u64>,
}

/// The requests per second through all APIs. A latency is `None` if nothing was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct Load {
    /// Reads per second.
    pub reads: f64,
    /// Writes per second.
    pub writes: f64,
    /// Failed reads and writes per second.
    pub errors: f64,
    /// Median latency of the reads.
    pub read_p50_ms: Option<f64>,
    /// 99th percentile of the latency of the reads.
    pub read_p99_ms: Option<f64>,
    /// Median latency of the writes.
    pub write_p50_ms: Option<f64>,
    /// 99th percentile of the latency of the writes.
    pub write_p99_ms: Option<f64>,
    /// 99th percentile of the time to write and sync the log.
    pub sync_p99_ms: Option<f64>,
}

/// The load of the cluster in one second.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct Sample {
    /// End of the second, in milliseconds since 1970.
    pub time_ms: u64,
    /// All members together.
    #[serde(flatten)]
    pub total: Load,
    /// The members that have reported.
    #[serde(default)]
    pub members: Vec<MemberLoad>,
    /// The busiest prefixes that the caller may read, busiest first.
    #[serde(default)]
    pub prefixes: Vec<PrefixLoad>,
}

/// The requests that one member has received.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct MemberLoad {
    /// Name of the member.
    pub name: String,
    /// Its load.
    #[serde(flatten)]
    pub load: Load,
}

/// The estimated requests for the keys with a prefix, on average over the last seconds.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct PrefixLoad {
    /// The prefix. The empty one stands for all keys without a busier prefix.
    pub prefix: Key,
    /// Reads per second.
    pub reads: f64,
    /// Writes per second.
    pub writes: f64,
}

/// The result of [`Client::doctor`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The problems, critical ones first.
    pub findings: Vec<Finding>,
    /// What was checked, and what could not be checked.
    pub checks: Vec<CheckResult>,
}

/// A problem that needs an operator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// Name of the problem, for programs.
    pub code: String,
    /// [`CheckResult::name`] of the check that has found the problem.
    pub check: String,
    /// `critical` or `warning`.
    pub severity: String,
    /// Name of the member. `None` for a problem of the whole cluster.
    pub member: Option<String>,
    /// The problem in a few words.
    pub title: String,
    /// Cause and consequence. The last sentence says when and where to run `fix`.
    pub detail: String,
    /// A command for a shell.
    pub fix: String,
}

/// The result of one check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct CheckResult {
    /// Name of the check, for programs.
    pub name: String,
    /// Whether the check has no finding. `None` if nothing could be checked.
    pub ok: Option<bool>,
    /// What the check expects.
    pub expects: String,
    /// Why members, or the whole check, were left out.
    pub skipped: Vec<String>,
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum EventBody {
    Cluster {
        node: String,
        summary: String,
        members: Vec<LiveMember>,
    },
    Samples {
        items: Vec<Sample>,
    },
    Sample(Sample),
    Findings {
        items: Vec<Finding>,
    },
    /// The stream ends after `goodbye`, and the response to the next request has the reason.
    #[serde(other)]
    Other,
}

/// The events of `GET /v1/cluster/events`. The stream continues on another endpoint if its node fails.
#[derive(Debug)]
pub struct ClusterEvents {
    client: Client,
    connection: Option<Connection>,
    /// Number of connections in a row without an event.
    failures: u32,
}

#[derive(Debug)]
struct Connection {
    endpoint: String,
    body: Incoming,
    /// Received bytes that were not returned as an event yet.
    unread: BytesMut,
    /// Time since which the client waits for more bytes.
    waiting_since: Option<Instant>,
}

impl Client {
    /// Checks the cluster like `remex doctor`. It takes up to 6 seconds, and needs no quorum.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn doctor(&self) -> Result<Diagnosis, Error> {
        let timeout = self.options().timeout.max(DIAGNOSIS_TIMEOUT);
        self.send_within(&Call::read("/v1/doctor"), timeout).await?.json()
    }

    /// Opens the stream of the members, their load and the findings. It needs no quorum.
    ///
    /// # Errors
    /// See [`ClusterEvents::next`].
    pub async fn cluster_events(&self) -> Result<ClusterEvents, Error> {
        let mut events = ClusterEvents { client: self.clone(), connection: None, failures: 0 };
        events.connect().await?;
        Ok(events)
    }

    async fn begin_events(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Connection, Error> {
        let body = self.begin_stream(pool, call, deadline).await?.response.into_body();
        let endpoint = pool.endpoint.to_string();
        Ok(Connection { endpoint, body, unread: BytesMut::new(), waiting_since: None })
    }
}

impl ClusterEvents {
    /// Waits for the next event. The caller may drop the future and call again without losing an event.
    ///
    /// # Errors
    /// Fails if no endpoint continues the stream within the timeout of the client. After a temporary error
    /// ([`Error::is_transient`]), call `next` again.
    pub async fn next(&mut self) -> Result<ClusterEvent, Error> {
        loop {
            let Some(connection) = &mut self.connection else {
                self.connect().await?;
                continue;
            };
            let event = connection.next().await;
            if let Ok(Some(event)) = event {
                self.failures = 0;
                return Ok(event);
            }
            self.client.try_last(&connection.endpoint);
            (self.connection, self.failures) = (None, self.failures.saturating_add(1));
            event?;
        }
    }

    /// Returns the URL of the node that sends the events. `None` while no node does.
    #[must_use]
    pub fn endpoint(&self) -> Option<&str> {
        self.connection.as_ref().map(|connection| &*connection.endpoint)
    }

    async fn connect(&mut self) -> Result<(), Error> {
        if self.failures > 1 {
            sleep(retry::pause(self.failures, None, fastrand::f64())).await;
        }
        let call = Call::read("/v1/cluster/events").header("accept", "application/x-ndjson");
        let client = &self.client;
        let attempt = |pool, deadline| client.begin_events(pool, &call, deadline);
        let connecting = client.send_with_retries(&call, client.options().timeout, attempt).await;
        self.connection = Some(connecting.map_err(|mut error| {
            self.failures = self.failures.saturating_add(1);
            error.problem.retryable |= client.is_interruption(&error);
            // The next attempt begins at another endpoint, because this one may run an earlier release.
            client.try_last(&error.problem.endpoint);
            error
        })?);
        Ok(())
    }
}

impl Connection {
    /// Returns `None` if another connection must continue the stream.
    async fn next(&mut self) -> Result<Option<ClusterEvent>, Error> {
        loop {
            while let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                let event = decode(&self.unread.split_to(end + 1)).map_err(|cause| {
                    // A proxy can append its error page to an interrupted response.
                    let mut error = invalid(&self.endpoint, &cause.to_string()).caused_by(cause);
                    error.problem.retryable = true;
                    error
                })?;
                if event.is_some() {
                    return Ok(event);
                }
            }
            if self.unread.len() > EVENT_BYTES_MAX {
                return Err(invalid(
                    &self.endpoint,
                    &format!("it exceeds {EVENT_BYTES_MAX} bytes"),
                ));
            }
            let since = *self.waiting_since.get_or_insert_with(Instant::now);
            let Ok(Some(Ok(frame))) = timeout_at(since + SILENCE_MAX, self.body.frame()).await
            else {
                return Ok(None);
            };
            self.waiting_since = None;
            self.unread.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
    }
}

fn decode(line: &[u8]) -> Result<Option<ClusterEvent>, serde_json::Error> {
    Ok(Some(match serde_json::from_slice(line)? {
        EventBody::Cluster { node, summary, members } => {
            let cluster = serde_json::from_slice(line)?;
            ClusterEvent::Cluster(Box::new(LiveCluster { cluster, node, summary, members }))
        }
        EventBody::Samples { items } => ClusterEvent::Samples(items),
        EventBody::Sample(sample) => ClusterEvent::Sample(sample),
        EventBody::Findings { items } => ClusterEvent::Findings(items),
        EventBody::Other => return Ok(None),
    }))
}
