//! [`Link`]: the connection to etcd or to Remex, with retries.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use remex_etcd::InProcess;
use remex_etcd::client::{Client, Receiver, Sender, Traffic};
use remex_etcd::proto::method::{AUTHENTICATE, MIRROR_KEYS, Method};
use remex_etcd::proto::{AuthenticateRequest, Message, MirrorKeysRequest, MirrorKeysResponse};
use remex_etcd::{Code, Status};
use remex_model::{Admin, Service};
use remex_tls::{ClientTls, dns};
use tokio::time::{Instant, sleep, timeout};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A request fails once its connection has been silent for this time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

const SILENT: Status = Status::fixed(Code::Unavailable, "the server does not respond");

/// A connection that receives less is silent, apart from its pings.
const PROGRESS_BYTES_MIN: u64 = 4096;

/// The changes that can wait here while the importer is busy. Further ones wait in etcd, where a compaction can end the watch.
const STREAM_WINDOW_BYTES: u32 = 32 << 20;

/// Limits for the size of a step with several changes.
const STEP_BYTES_MIN: usize = 32 << 10;
const STEP_BYTES_MAX: usize = 512 << 10;

/// Steps grow while they take less time, and shrink at twice this time. By default, a node gives a request 5 s, including its upload.
const STEP_TIME: Duration = Duration::from_millis(1500);

/// A connection is silent during an upload, so each part of this size extends the timeout by a second.
const UPLOAD_BYTES_PER_SECOND: u64 = 32 << 10;

/// Time for which [`Link::call`] repeats a request.
pub(super) const RETRY_TIME: Duration = Duration::from_secs(20);

/// How the import proves its identity, apart from a client certificate.
#[derive(Clone)]
#[non_exhaustive]
pub enum Credentials {
    /// No user.
    None,
    /// The value of the header `Authorization`.
    Authorization(String),
    /// The name and the password of a user.
    Password(String, String),
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Credentials(..)")
    }
}

/// The connection to a cluster. After a failure, it uses the next member.
#[derive(Clone, Debug)]
pub struct Link {
    /// `host:port` and the TLS of each member. The first one is in use.
    members: Vec<(String, Option<ClientTls>)>,
    credentials: Credentials,
    client: Option<Client>,
    in_process: Option<InProcess>,
    /// Counts for all connections of the link.
    pub(super) traffic: Traffic,
    /// The size of a request that the connection can carry in time.
    timely_bytes: usize,
    /// The limit that Remex has last reported.
    pub(super) request_bytes_max: usize,
}

impl Link {
    /// Connects to one of these members, each given as `host:port`.
    ///
    /// # Errors
    /// Fails if no member is reachable, or if the password is wrong.
    pub async fn connect(
        members: Vec<(String, Option<ClientTls>)>,
        credentials: Credentials,
    ) -> Result<Self, Status> {
        Self::unconnected(members, credentials).connected().await
    }

    /// The second half of [`Link::connect`].
    pub async fn connected(mut self) -> Result<Self, Status> {
        self.client().await?;
        Ok(self)
    }

    /// Like [`Link::connect`], but connects with the first request.
    pub fn unconnected(
        members: Vec<(String, Option<ClientTls>)>,
        credentials: Credentials,
    ) -> Self {
        Self {
            members,
            credentials,
            client: None,
            in_process: None,
            traffic: Traffic::default(),
            timely_bytes: STEP_BYTES_MIN,
            request_bytes_max: usize::MAX,
        }
    }

    /// Returns the link to a node in this process, as the target of an import.
    pub fn in_process(service: Arc<dyn Service>, admin: Arc<dyn Admin>) -> Self {
        let in_process = Some(InProcess::new(service, admin));
        Self {
            in_process,
            timely_bytes: STEP_BYTES_MAX,
            ..Self::unconnected(Vec::new(), Credentials::None)
        }
    }

    /// Returns `host:port` of each member.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.members.iter().map(|(address, _)| address.clone()).collect()
    }

    /// Sends a request, and repeats it after temporary errors.
    pub(super) async fn call<Q: Message, R: Message>(
        &mut self,
        method: Method<Q, R>,
        request: &Q,
    ) -> Result<R, Status> {
        let start = Instant::now();
        loop {
            match self.call_once(method, request).await {
                Err(status) if self.is_temporary(&status) && start.elapsed() < RETRY_TIME => {
                    self.disconnect();
                    sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    pub(super) async fn call_once<Q: Message, R: Message>(
        &mut self,
        method: Method<Q, R>,
        request: &Q,
    ) -> Result<R, Status> {
        if let Some(node) = &self.in_process {
            return node.call(method, request).await;
        }
        let client = self.client().await?;
        let bytes = request.encoded_len();
        let limit = REQUEST_TIMEOUT + Duration::from_secs(bytes as u64 / UPLOAD_BYTES_PER_SECOND);
        let began = Instant::now();
        let response = until_silence(&self.traffic, limit, client.call(method, request)).await;
        self.fit_steps(bytes, began.elapsed());
        match response.unwrap_or(Err(SILENT)) {
            // A new connection would make a mirror compare all keys, whenever its token expires.
            Err(status) if self.needs_new_token(&status) => {
                let client = self.client.insert(self.authenticate(client).await?);
                in_time(&self.traffic, client.call(method, request)).await
            }
            result => result,
        }
    }

    /// Returns the size for the next request with several changes.
    pub(super) fn step_bytes(&self) -> usize {
        self.timely_bytes.min(self.request_bytes_max)
    }

    fn fit_steps(&mut self, request_bytes: usize, took: Duration) {
        if took > 2 * STEP_TIME {
            self.timely_bytes = STEP_BYTES_MIN.max(self.timely_bytes / 2);
        } else if took < STEP_TIME && 2 * request_bytes > self.timely_bytes {
            self.timely_bytes = STEP_BYTES_MAX.min(2 * request_bytes);
        }
    }

    /// Returns a page of the keys of Remex, which limits it by its size.
    pub(super) async fn read_keys_after(
        &mut self,
        after: Bytes,
    ) -> Result<MirrorKeysResponse, Status> {
        self.call(MIRROR_KEYS, &MirrorKeysRequest { after }).await
    }

    /// Opens a stream, and sends its first request.
    pub(super) async fn open<Q: Message, R: Message>(
        &mut self,
        method: Method<Q, R>,
        request: &Q,
    ) -> Result<(Sender<Q>, Receiver<R>), Status> {
        let client = self.client().await?;
        let (mut sender, receiver) = in_time(&self.traffic, client.open(method)).await?;
        sender.send(request)?;
        Ok((sender, receiver))
    }

    /// Returns whether a new connection or a later attempt may succeed.
    pub(super) fn is_temporary(&self, status: &Status) -> bool {
        matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Canceled)
            || status.is_overload()
            || *status == Status::NOT_FOR_LEARNER
            || self.needs_new_token(status)
    }

    fn needs_new_token(&self, status: &Status) -> bool {
        let can_log_in = matches!(self.credentials, Credentials::Password(..));
        can_log_in && [Status::INVALID_TOKEN, Status::AUTH_REVISION_OLD].contains(status)
    }

    /// Makes the next request connect to the next member.
    pub(super) fn disconnect(&mut self) {
        if self.client.take().is_some() {
            self.members.rotate_left(1);
        }
    }

    pub(super) async fn client(&mut self) -> Result<Client, Status> {
        let mut failure = Status::NO_LEADER;
        for _ in 0..self.members.len() {
            if let Some(client) = &self.client {
                return Ok(client.clone());
            }
            match self.log_in().await {
                Ok(client) => return Ok(self.client.insert(client).clone()),
                Err(status) => failure = status,
            }
            self.members.rotate_left(1);
        }
        Err(failure)
    }

    async fn log_in(&self) -> Result<Client, Status> {
        let (address, tls) = &self.members[0];
        let unreachable = |reason: &str| {
            Status::new(Code::Unavailable, format!("cannot connect to {address}: {reason}"))
        };
        // A slow name server must not use up the time for the connection, or delay each member in turn.
        dns::prefetch(&self.addresses());
        dns::resolve(address).await.map_err(|error| unreachable(&error.to_string()))?;
        let connecting =
            Client::connect_with(address, tls.as_ref(), STREAM_WINDOW_BYTES, self.traffic.clone());
        let client = match timeout(CONNECT_TIMEOUT, connecting).await {
            Ok(connected) => connected.map_err(|status| unreachable(status.message()))?,
            Err(_) => return Err(unreachable("no response")),
        };
        self.authenticate(client).await
    }

    async fn authenticate(&self, client: Client) -> Result<Client, Status> {
        match &self.credentials {
            Credentials::None => Ok(client),
            Credentials::Authorization(value) => client.with_metadata("authorization", value),
            Credentials::Password(name, password) => {
                let request =
                    AuthenticateRequest { name: name.clone(), password: password.clone() };
                // Some releases of etcd refuse a login that has an expired token.
                let anonymous = client.without_metadata("token");
                match in_time(&self.traffic, anonymous.call(AUTHENTICATE, &request)).await {
                    Ok(response) => client.with_metadata("token", &response.token),
                    Err(status) if status == Status::AUTH_NOT_ENABLED => Ok(client),
                    Err(status) => Err(status),
                }
            }
        }
    }
}

/// Fails if the server stops sending before it has responded.
pub(super) async fn in_time<T>(
    traffic: &Traffic,
    response: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    until_silence(traffic, REQUEST_TIMEOUT, response).await.unwrap_or(Err(SILENT))
}

/// Waits for a future as long as data arrives in each `interval`. On a narrow link, a response can take any time.
pub(super) async fn until_silence<T>(
    traffic: &Traffic,
    interval: Duration,
    future: impl Future<Output = T>,
) -> Option<T> {
    let mut future = Box::pin(future);
    loop {
        let before = traffic.received_bytes();
        if let Ok(output) = timeout(interval, &mut future).await {
            return Some(output);
        }
        if traffic.received_bytes() - before < PROGRESS_BYTES_MIN {
            return None;
        }
    }
}
