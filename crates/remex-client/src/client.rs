//! The client. It sends calls to its endpoints, and retries where a retry is safe.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::Full;
use tokio::time::{Instant, sleep, timeout_at};

use crate::call::Call;
use crate::pool::{Cause, Failure, Pool, ResponseHead, UnknownHost};
use crate::response::check_status;
use crate::session::Sessions;
use crate::{Code, Endpoint, Error, Outcome, Response, Token, retry};

/// The node must respond before the client's timeout. This is the maximum difference between the two limits.
const RESPONSE_TIME: Duration = Duration::from_millis(500);

/// Minimum time between two searches for the endpoint of the leader.
const LEADER_SEARCH_PAUSE: Duration = Duration::from_secs(2);

// Rust programs and the command line show this hint, so it must not name a command line option.
const PORT_HINT: &str =
    "check the port: a node has one port for clients (7480 by default) and one for other nodes";

/// Options of a [`Client`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Timeout of a call, including all attempts and pauses. The node gets a slightly shorter timeout: its
    /// error response shows the cause, and whether a write was applied.
    pub timeout: Duration,
    /// Timeout for connecting to an endpoint. The client then tries the next endpoint.
    pub connect_timeout: Duration,
    /// Number of retries after all endpoints have failed once.
    pub retries: u32,
    /// Whether writes use client sessions. Without them, the first write needs one request less, but the cluster recognizes
    /// a retry only among its last 65,536 idempotency keys.
    pub sessions: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(5),
            connect_timeout: Duration::from_secs(2),
            retries: 8,
            sessions: true,
        }
    }
}

/// A client of one cluster. Clones share their connections and sessions.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    pools: Vec<Pool>,
    /// Position of the endpoint for the first attempt: the leader if it is known, otherwise a node that has responded.
    preferred: AtomicUsize,
    last_leader_search: Mutex<Option<Instant>>,
    sessions: Sessions,
    options: Options,
}

impl Client {
    /// Creates a client with default options. The client connects when it sends the first call.
    ///
    /// # Errors
    /// Returns an error if `endpoints` is not a list of URLs or `host:port`, separated by commas.
    pub fn connect(endpoints: &str) -> Result<Self, Error> {
        let list = Endpoint::parse_list(endpoints)
            .map_err(|error| Error::bad_request(error.to_string()).caused_by(error))?;
        Self::new(list, Options::default())
    }

    /// Creates a client. The client connects when it sends the first call.
    ///
    /// # Errors
    /// Returns an error if `endpoints` is empty.
    pub fn new(endpoints: Vec<Endpoint>, options: Options) -> Result<Self, Error> {
        if endpoints.is_empty() {
            return Err(Error::bad_request("a client needs at least one endpoint"));
        }
        let pool = |endpoint| Pool::new(endpoint, options.connect_timeout);
        let pools = endpoints.into_iter().map(pool).collect();
        let shared = Shared {
            pools,
            preferred: AtomicUsize::new(0),
            last_leader_search: Mutex::default(),
            sessions: Sessions::default(),
            options,
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Creates a client of one node, which does not retry.
    #[must_use]
    pub fn for_node(node: Endpoint, timeout: Duration) -> Self {
        let options = Options { timeout, retries: 0, ..Options::default() };
        Self::new(vec![node], options).expect("there is one endpoint")
    }

    /// Returns a client that authenticates with a token. It has its own connections and sessions.
    ///
    /// # Errors
    /// See [`Token::new`].
    pub fn with_token(&self, token: &str) -> Result<Self, Error> {
        let token = Token::new(token)?;
        Self::new(
            self.endpoints().map(|it| it.clone().with_token(token.clone())).collect(),
            *self.options(),
        )
    }

    /// Returns the endpoints, starting with the endpoint that gets the next call.
    pub fn endpoints(&self) -> impl Iterator<Item = &Endpoint> {
        self.pools().map(|(_, pool)| &pool.endpoint)
    }

    /// Sends a call and returns the response. Retries the call where a retry is safe and the options allow it.
    /// If a write of data may be retried and has no idempotency key, the client sends it in a session.
    ///
    /// # Errors
    /// Returns an error if the response has an error status, or if no response arrives in time.
    pub async fn send(&self, call: &Call) -> Result<Response, Error> {
        self.send_within(call, self.options().timeout).await
    }

    /// Sends a call like [`Client::send`], with another timeout.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn send_within(&self, call: &Call, timeout: Duration) -> Result<Response, Error> {
        let deadline = Instant::now() + timeout;
        let has_others = self.shared.pools.len() > 1;
        let may_retry = self.options().retries > 0 || has_others;
        if may_retry && call.needs_key() {
            // The box keeps the futures of all other calls small.
            let response = Box::pin(self.write_in_session(call, deadline)).await?;
            self.search_leader(&response);
            return Ok(response);
        }
        if has_others && !call.may_repeat(Outcome::Unknown) {
            // A call that must not be repeated has only one attempt. So the client first finds a node that responds.
            self.send_until(&Call::read("/version"), deadline).await?;
        }
        self.send_until(call, deadline).await
    }

    /// If a follower has sent this response, searches for the endpoint of the leader in the background. Later calls then need no
    /// forwarding. The client uses only its own endpoints, because the advertised address of the leader may be unreachable.
    fn search_leader(&self, response: &Response) {
        let Some(leader) = response.text("remex-leader") else { return };
        if self.shared.pools.len() == 1 || response.text("remex-served-by") == Some(leader) {
            return;
        }
        let mut last = self
            .shared
            .last_leader_search
            .lock()
            .expect("no thread panics while it holds the lock");
        if last.is_some_and(|last| last.elapsed() < LEADER_SEARCH_PAUSE) {
            return;
        }
        *last = Some(Instant::now());
        for (position, _) in self.pools().skip(1) {
            let (client, leader) = (self.clone(), leader.to_owned());
            tokio::spawn(async move {
                let (shared, deadline) = (&client.shared, Instant::now() + LEADER_SEARCH_PAUSE);
                let probed = client
                    .attempt(&shared.pools[position], &Call::read("/version"), deadline)
                    .await;
                if probed.is_ok_and(|response| response.text("remex-served-by") == Some(&leader)) {
                    shared.preferred.store(position, Ordering::Relaxed);
                }
            });
        }
    }

    /// Lets the next calls try all other endpoints before this endpoint.
    pub(crate) fn try_last(&self, endpoint: &str) {
        let pools = &self.shared.pools;
        if let Some(position) = pools.iter().position(|pool| pool.endpoint.to_string() == endpoint)
        {
            self.shared.preferred.store((position + 1) % pools.len(), Ordering::Relaxed);
        }
    }

    /// Sends a call unchanged, with retries until the deadline.
    pub(crate) async fn send_until(
        &self,
        call: &Call,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let attempt = |pool, deadline| self.attempt(pool, call, deadline);
        let left = deadline.saturating_duration_since(Instant::now());
        self.send_with_retries(call, left, attempt).await
    }

    /// Repeats `attempt` at all endpoints until it succeeds. Stops if a retry cannot succeed, is not safe, or
    /// would begin after the timeout.
    pub(crate) async fn send_with_retries<'a, T, F>(
        &'a self,
        call: &Call,
        timeout: Duration,
        attempt: impl Fn(&'a Pool, Instant) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let options = self.options();
        let (start, mut round) = (Instant::now(), 0);
        let deadline = start + timeout;
        let mut may_be_applied = false;
        let mut last_response: Option<Error> = None;
        loop {
            let result = self.try_endpoints(call, deadline, &mut may_be_applied, &attempt).await;
            let error = match result {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            round += 1;
            let pause = retry::pause(round, error.problem.retry_after_s, fastrand::f64());
            // If there is still no leader after the default timeout, the client gives up, even if this call has a longer
            // timeout.
            let is_without_leader = error.code == "no_leader" && start.elapsed() >= options.timeout;
            let is_retried = retry::is_transient(&error)
                && !is_without_leader
                && call.may_repeat(error.outcome)
                && round <= options.retries
                && Instant::now() + pause < deadline;
            if !is_retried {
                let mut error = last_response.filter(|_| !error.is_response()).unwrap_or(error);
                // The server checks a condition only once for each idempotency key, so a failed condition is final.
                // After other errors, an earlier attempt may have been applied.
                if may_be_applied && !error.is_condition_failed() {
                    error.outcome = Outcome::Unknown;
                }
                return Err(error);
            }
            if error.is_response() {
                last_response = Some(error);
            }
            sleep(pause).await;
        }
    }

    /// Makes one attempt at each endpoint until one succeeds. Stops if another endpoint cannot succeed.
    async fn try_endpoints<'a, T, F>(
        &'a self,
        call: &Call,
        deadline: Instant,
        may_be_applied: &mut bool,
        attempt: &impl Fn(&'a Pool, Instant) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut errors = Vec::new();
        let mut others = self.shared.pools.len();
        for (position, pool) in self.pools() {
            others -= 1;
            let now = Instant::now();
            let attempt_deadline = if others > 0 && call.may_repeat(Outcome::Unknown) {
                // The timeout of one attempt is limited, so that there is time for the other endpoints if this node
                // does not respond.
                now + deadline.saturating_duration_since(now).mul_f64(0.6)
            } else {
                deadline
            };
            let error = match attempt(pool, attempt_deadline).await {
                Ok(response) => {
                    if !errors.is_empty() {
                        self.shared.preferred.store(position, Ordering::Relaxed);
                    }
                    return Ok(response);
                }
                Err(error) => error,
            };
            *may_be_applied |= error.outcome == Outcome::Unknown;
            if !retry::should_try_next_endpoint(&error) || !call.may_repeat(error.outcome) {
                return Err(error);
            }
            errors.push(error);
            if Instant::now() >= deadline {
                break;
            }
        }
        Err(Error::combine(errors))
    }

    pub(crate) async fn attempt(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Response, Error> {
        check_status(call, self.exchange(pool, call, deadline).await?)
    }

    /// Sends a call once, to the first endpoint, and returns the response with any status. Use this for requests
    /// to other APIs than the native API of Remex.
    ///
    /// # Errors
    /// Returns an error if no response arrives in time.
    pub async fn once(&self, call: &Call) -> Result<Response, Error> {
        let deadline = Instant::now() + self.options().timeout;
        self.exchange(&self.shared.pools[0], call, deadline).await
    }

    async fn exchange(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let request = request(&pool.endpoint, call, deadline)?;
        let mut response = self.until(deadline, pool, call, pool.exchange(request)).await?;
        response.outcome_if_invalid = call.outcome_after_sending();
        Ok(response)
    }

    /// Returns the head of a response with status 200. Reads the whole response if it has another status, and converts it to
    /// an [`Error`].
    pub(crate) async fn check_head(
        &self,
        head: ResponseHead,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<ResponseHead, Error> {
        if head.response.status() == StatusCode::OK {
            return Ok(head);
        }
        let response = self.until(deadline, pool, call, pool.finish(head)).await?;
        let response = check_status(call, response)?;
        Err(response.not_understood("the response must have the status 200"))
    }

    /// Waits for an exchange with a server until the deadline. Converts its failure to an [`Error`].
    pub(crate) async fn until<T>(
        &self,
        deadline: Instant,
        pool: &Pool,
        call: &Call,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Error> {
        let start = Instant::now();
        let endpoint = &pool.endpoint;
        let mut error = match timeout_at(deadline, work).await {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(Failure::NotSent(cause) | Failure::Lost(cause)))
                if let Some(reason) = remex_tls::explain_refusal(&*cause) =>
            {
                let detail = format!("cannot use TLS with {endpoint}: {reason}");
                Error::new(Code::CERTIFICATE_REFUSED, Outcome::NotApplied, detail)
                    .hint("check the trusted CAs and the client certificate")
                    .caused_by(cause)
            }
            Ok(Err(Failure::NotSent(cause))) => not_sent(endpoint, cause),
            Ok(Err(Failure::Lost(cause))) => lost(endpoint, cause, call.outcome_after_sending()),
            Err(_elapsed) => {
                let waited_ms = start.elapsed().as_millis();
                let detail = format!("no response from {endpoint} within {waited_ms} ms");
                Error::new(Code::TIMEOUT, call.outcome_after_sending(), detail)
                    .hint("the node may be overloaded: use another endpoint, or a longer timeout")
            }
        };
        if error.outcome == Outcome::Unknown {
            error =
                error.hint("the write may have been applied: read the key before you repeat it");
        }
        error.problem.endpoint = endpoint.to_string();
        Err(error)
    }

    pub(crate) fn sessions(&self) -> &Sessions {
        &self.shared.sessions
    }

    pub(crate) fn options(&self) -> &Options {
        &self.shared.options
    }

    /// Returns the pools of all endpoints with their positions, starting with the preferred endpoint.
    fn pools(&self) -> impl Iterator<Item = (usize, &Pool)> {
        let first = self.shared.preferred.load(Ordering::Relaxed);
        self.shared.pools.iter().enumerate().cycle().skip(first).take(self.shared.pools.len())
    }
}

fn not_sent(endpoint: &Endpoint, cause: Cause) -> Error {
    let hint = if cause.is::<hyper::Error>() {
        // The server accepted the connection, but closed it before the client sent the request. A port for peers does
        // this.
        PORT_HINT
    } else if cause
        .downcast_ref::<io::Error>()
        .is_some_and(|it| it.kind() == io::ErrorKind::InvalidData)
    {
        "if the node runs without TLS, use http:// and no certificates"
    } else if cause.is::<UnknownHost>() {
        "check the host name of the endpoint"
    } else {
        "start the node, or use another endpoint"
    };
    let detail = format!("cannot reach {endpoint}: {cause}");
    Error::new(Code::UNREACHABLE, Outcome::NotApplied, detail).hint(hint).caused_by(cause)
}

fn lost(endpoint: &Endpoint, cause: Cause, outcome: Outcome) -> Error {
    let is_http = !cause.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_parse);
    let (detail, outcome) = if is_http {
        let detail =
            format!("{endpoint} closed the connection before the response was complete: {cause}");
        (detail, outcome)
    } else {
        (format!("the response of {endpoint} is not HTTP: {cause}"), Outcome::NotApplied)
    };
    Error::new(Code::CONNECTION_LOST, outcome, detail).hint(PORT_HINT).caused_by(cause)
}

/// Creates the HTTP request for an attempt that ends at `deadline`.
pub(crate) fn request(
    endpoint: &Endpoint,
    call: &Call,
    deadline: Instant,
) -> Result<Request<Full<Bytes>>, Error> {
    let left = deadline.saturating_duration_since(Instant::now());
    let timeout_ms = left.saturating_sub((left / 5).min(RESPONSE_TIME)).as_millis();
    let mut builder = Request::builder()
        .method(call.method.clone())
        .uri(&call.path)
        .header("host", endpoint.authority())
        .header("user-agent", concat!("remex-client/", env!("CARGO_PKG_VERSION")))
        .header("remex-timeout-ms", timeout_ms.min(u32::MAX.into()).to_string());
    if let Some(token) = endpoint.token() {
        builder = builder.header("authorization", token.authorization());
    }
    for (name, value) in &call.headers {
        builder = builder.header(*name, value);
    }
    builder.body(Full::new(call.body.clone())).map_err(|error| {
        Error::bad_request(format!("the request is invalid: {error}")).caused_by(error)
    })
}
