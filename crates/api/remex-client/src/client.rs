//! The client. It sends calls to its endpoints, and retries where a retry is safe.

use std::borrow::Cow;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::access::Access;
use crate::call::Call;
use crate::lookup::FirstLookup;
use crate::pool::Pool;
use crate::session::Sessions;
use crate::{Code, Endpoint, Error, Outcome, Response, Token, retry};

/// Minimum time between two searches for the endpoint of the leader.
const LEADER_SEARCH_PAUSE: Duration = Duration::from_secs(2);

/// Options of a [`Client`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Timeout of a call, including all attempts and pauses. The node gets a slightly shorter timeout: its
    /// error response shows the cause, and whether a write was applied.
    pub timeout: Duration,
    /// Timeout for connecting to an endpoint, without the lookup of its host name. The client then tries the next endpoint.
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
    pub(crate) message: Option<Arc<str>>,
}

#[derive(Debug)]
struct Shared {
    pools: Vec<Pool>,
    /// Position of the endpoint for the first attempt: the leader if it is known, otherwise a node that has responded.
    preferred: AtomicUsize,
    last_leader_search: Mutex<Option<Instant>>,
    sessions: Sessions,
    access: Access,
    first_lookup: FirstLookup,
    options: Options,
}

impl Client {
    /// Creates a client with default options. The client connects when it sends the first call. The timeout of that
    /// call starts after the lookup of the host names, which can take up to 30 s if name servers are silent.
    ///
    /// # Errors
    /// Returns an error if `endpoints` is not a list of URLs or `host:port`, separated by commas.
    pub fn connect(endpoints: &str) -> Result<Self, Error> {
        let list = Endpoint::parse_list(endpoints)
            .map_err(|error| Error::bad_request(error.to_string()).caused_by(error))?;
        Self::new(list, Options::default()).inspect(Self::exclude_lookup_from_timeout)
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
            access: Access::default(),
            first_lookup: FirstLookup::default(),
            options,
        };
        Ok(Self { shared: Arc::new(shared), message: None })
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
        self.authenticated(&Token::new(token)?)
    }

    /// Like [`Client::with_token`], with the token in the first line of a file. If a node refuses the token, the client
    /// reads the file again, so the token can be rotated while the program runs.
    ///
    /// # Errors
    /// See [`Token::from_file`].
    pub fn with_token_file(&self, path: impl AsRef<Path>) -> Result<Self, Error> {
        self.authenticated(&Token::from_file(path)?)
    }

    fn authenticated(&self, token: &Token) -> Result<Self, Error> {
        let endpoints = self.endpoints().map(|it| it.clone().with_token(token.clone()));
        let client = Self::new(endpoints.collect(), *self.options())?;
        if self.first_lookup().is_excluded.load(Ordering::Relaxed) {
            client.exclude_lookup_from_timeout();
        }
        Ok(Self { message: self.message.clone(), ..client })
    }

    /// Returns a clone that stores a reason with each of its changes of keys. The history has it as
    /// [`PastChange::message`](crate::PastChange::message). The cluster refuses more than 1,024 bytes, and ignores a blank text.
    #[must_use]
    pub fn with_message(&self, message: &str) -> Self {
        let message = Some(message.trim()).filter(|text| !text.is_empty());
        Self { message: message.map(Arc::from), ..self.clone() }
    }

    /// Returns a call as this client sends it.
    #[doc(hidden)]
    pub fn add_message<'a>(&self, call: &'a Call) -> Cow<'a, Call> {
        match &self.message {
            Some(message) if !call.method.is_safe() => {
                Cow::Owned(call.clone().query("message", message))
            }
            Some(_) | None => Cow::Borrowed(call),
        }
    }

    /// Passes the notices of nodes to `show`, for example that a request has raised the cluster version. It applies to this
    /// client and its clones, and only the first call has an effect.
    pub fn on_notice(&self, show: fn(&str)) {
        for pool in &self.shared.pools {
            pool.show_notice.get_or_init(|| show);
        }
    }

    /// Asks the nodes for hints that a user of `remex` can follow. It applies to this client and its clones.
    #[doc(hidden)]
    pub fn request_terminal_hints(&self) {
        for pool in &self.shared.pools {
            pool.wants_terminal_hints.store(true, Ordering::Relaxed);
        }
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
        let timeout = self.wait_for_lookup(timeout).await?;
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

    /// Returns whether a task that runs for a long time should continue after this error. This holds for temporary errors
    /// ([`Error::is_transient`]). Once a call of this client has succeeded, it also holds if another program responds instead of
    /// a node: a proxy without a running node may send status 404, a redirect or a maintenance page.
    #[must_use]
    pub fn is_interruption(&self, error: &Error) -> bool {
        let is_foreign =
            error.code == Code::BAD_RESPONSE && !matches!(error.status, Some(401 | 403));
        error.is_transient() || (is_foreign && self.shared.access.was_accepted())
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
                    client.prefer(position);
                }
            });
        }
    }

    /// Lets the next calls try all other endpoints before this endpoint, and use new connections to it.
    pub(crate) fn try_last(&self, endpoint: &str) {
        let pools = &self.shared.pools;
        if let Some(position) = pools.iter().position(|pool| pool.endpoint.to_string() == endpoint)
        {
            pools[position].close_idle();
            self.shared.preferred.store((position + 1) % pools.len(), Ordering::Relaxed);
        }
    }

    /// Lets the next calls use new connections.
    pub(crate) fn close_idle_connections(&self) {
        self.shared.pools.iter().for_each(Pool::close_idle);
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
        let timeout = self.wait_for_lookup(timeout).await?;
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
        let (access, mut others) = (&self.shared.access, self.shared.pools.len());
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
            let token = pool.endpoint.token().filter(|token| token.has_source());
            let header = token.map(Token::current);
            let mut error = match attempt(pool, attempt_deadline).await {
                Ok(response) => {
                    access.record_success(call);
                    if !errors.is_empty() {
                        self.prefer(position);
                    }
                    return Ok(response);
                }
                Err(error) => error,
            };
            let sent = token.zip(header.as_deref());
            error.problem.retryable |= access.is_temporary_refusal(&error, sent, deadline).await;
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

    /// Sends a call once, to the first endpoint, and returns the response with any status. Use this for requests
    /// to other APIs than the native API of Remex.
    ///
    /// # Errors
    /// Returns an error if no response arrives in time.
    pub async fn once(&self, call: &Call) -> Result<Response, Error> {
        let timeout = self.wait_for_lookup(self.options().timeout).await?;
        let deadline = Instant::now() + timeout;
        self.exchange(&self.shared.pools[0], call, deadline).await
    }

    /// Lets the next calls start with the endpoint at this position.
    pub(crate) fn prefer(&self, position: usize) {
        self.shared.preferred.store(position, Ordering::Relaxed);
    }

    pub(crate) fn first_lookup(&self) -> &FirstLookup {
        &self.shared.first_lookup
    }

    pub(crate) fn sessions(&self) -> &Sessions {
        &self.shared.sessions
    }

    pub(crate) fn options(&self) -> &Options {
        &self.shared.options
    }

    /// Returns the pools of all endpoints with their positions, starting with the preferred endpoint.
    pub(crate) fn pools(&self) -> impl Iterator<Item = (usize, &Pool)> {
        let first = self.shared.preferred.load(Ordering::Relaxed);
        self.shared.pools.iter().enumerate().cycle().skip(first).take(self.shared.pools.len())
    }
}
