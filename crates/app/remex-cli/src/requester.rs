//! The HTTP client of the data and cluster commands, configured by the global options.

use std::sync::LazyLock;
use std::time::Duration;

use remex_client::{Call, Client, Code, Endpoint, Error, Options, Response, Token};
use remex_input::address::{Address, PEER_PORT};
use remex_input::variable::variable;
use remex_model::units;
use tokio::time::{Instant, sleep, sleep_until};

use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;

/// The default and the minimum of [`request_timeout`].
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The highest limit that a node accepts.
const REQUEST_TIMEOUT_MAX: Duration = Duration::from_hours(24);
const REQUEST_TIMEOUT_VARIABLE: &str = "REMEX_REQUEST_TIMEOUT";

/// Time for which [`Requester::begin`] waits for a proxy that cannot reach a node, if `--timeout` is not given.
const PROXY_WAIT: Duration = Duration::from_secs(30);
/// Pause between two attempts of [`Requester::begin`].
const BEGIN_PAUSE: Duration = Duration::from_millis(500);

/// Returns the time limit of one request, which applies if `--timeout` is not given.
pub(crate) fn request_timeout() -> Duration {
    static TIMEOUT: LazyLock<Duration> = LazyLock::new(read_request_timeout);
    *TIMEOUT
}

/// The variable is also a setting of nodes. A command in the environment of a node must keep working, so a short or
/// invalid value has no effect here.
fn read_request_timeout() -> Duration {
    let Some(text) = variable(REQUEST_TIMEOUT_VARIABLE) else { return REQUEST_TIMEOUT };
    match units::positive_duration(&text) {
        Ok(timeout) => timeout.clamp(REQUEST_TIMEOUT, REQUEST_TIMEOUT_MAX),
        Err(error) => {
            output::note_line(&format!("warning: {REQUEST_TIMEOUT_VARIABLE} is ignored: {error}"));
            REQUEST_TIMEOUT
        }
    }
}

/// An HTTP client for the requests of one command. All requests together must end within `--timeout`.
#[derive(Debug)]
pub(crate) struct Requester<'a> {
    pub(crate) globals: &'a Globals,
    pub(crate) client: Client,
    /// Time at which the command must end, if `--timeout` is given.
    deadline: Option<Instant>,
}

impl<'a> Requester<'a> {
    /// Creates a client for `--endpoint`. The time of `--timeout` starts here.
    pub(crate) fn open(globals: &'a Globals) -> Result<Self, Failure> {
        let deadline = globals.timeout.map(|timeout| Instant::now() + timeout);
        Self::with(globals.endpoints()?, globals, deadline)
    }

    /// Like [`Requester::open`], for a command that runs for a long time. A long `--timeout` does not extend the time
    /// limit of its requests, because the command would then hang on a connection that has died silently.
    pub(crate) fn open_long(globals: &'a Globals) -> Result<Self, Failure> {
        let requester = Self::open(globals)?;
        let timeout = globals.timeout.unwrap_or(Duration::MAX).min(request_timeout());
        let options = Options { timeout, retries: globals.retries, ..Options::default() };
        let client = new_client(requester.client.endpoints().cloned().collect(), options, globals)?;
        Ok(Self { client, ..requester })
    }

    /// Lets requests go on after `--timeout`.
    pub(crate) fn without_deadline(self) -> Self {
        Self { deadline: None, ..self }
    }

    /// Creates a client for another node, with the same options and the same deadline.
    pub(crate) fn elsewhere(&self, node: Endpoint) -> Result<Self, Failure> {
        Self::with(
            vec![self.secured(node).with_token(self.token().cloned())],
            self.globals,
            self.deadline,
        )
    }

    /// Creates a client for `--endpoint` that sends this token instead of the token of the user.
    pub(crate) fn with_token(globals: &'a Globals, token: &Token) -> Result<Self, Failure> {
        let endpoints = globals.endpoints()?.into_iter().map(|it| it.with_token(token.clone()));
        Self::with(
            endpoints.collect(),
            globals,
            globals.timeout.map(|timeout| Instant::now() + timeout),
        )
    }

    fn token(&self) -> Option<&Token> {
        self.client.endpoints().next()?.token()
    }

    /// Gives another node the TLS settings of this client, so that an advertised URL cannot turn TLS off.
    pub(crate) fn secured(&self, node: Endpoint) -> Endpoint {
        node.with_optional_tls(self.client.endpoints().find_map(Endpoint::tls))
    }

    fn with(
        endpoints: Vec<Endpoint>,
        globals: &'a Globals,
        deadline: Option<Instant>,
    ) -> Result<Self, Failure> {
        let timeout = globals.timeout.unwrap_or_else(request_timeout);
        let options = Options { timeout, retries: globals.retries, ..Options::default() };
        Ok(Self { globals, client: new_client(endpoints, options, globals)?, deadline })
    }

    /// Returns the remaining time of `--timeout`, or `default` without that option.
    pub(crate) fn time_left(&self, default: Duration) -> Duration {
        self.deadline.map_or(default, |deadline| deadline.saturating_duration_since(Instant::now()))
    }

    /// Like [`look_up`], within `--timeout`.
    pub(crate) async fn look_up(&self, endpoint: &Endpoint) {
        look_up(endpoint, self.time_left(Duration::MAX)).await;
    }

    /// Waits until `--timeout` has passed. Never returns without that option.
    pub(crate) async fn timed_out(&self) {
        match self.deadline {
            Some(deadline) => sleep_until(deadline).await,
            None => std::future::pending().await,
        }
    }

    /// Sends the first request of a command that runs for a long time. Repeats it while a proxy cannot reach a node,
    /// and with `--timeout` also while the cluster is unavailable. An unreachable endpoint may be wrong, so it fails.
    pub(crate) async fn begin<T, F>(&self, request: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (start, mut limit, mut is_reported) = (Instant::now(), Duration::ZERO, false);
        let mut result = request().await;
        while let Err(error) = &result {
            if error.code == Code::BAD_RESPONSE || error.status == Some(502) {
                limit = PROXY_WAIT;
            }
            let has_time = self.time_left(limit.saturating_sub(start.elapsed())) > BEGIN_PAUSE;
            let is_temporary = error.is_transient() && error.code != Code::UNREACHABLE;
            if !has_time || !is_temporary || self.globals.retries == 0 {
                break;
            }
            if !std::mem::replace(&mut is_reported, true) {
                self.globals.note(&format!("cannot start, retrying: {}", error.problem.detail));
            }
            sleep(BEGIN_PAUSE).await;
            tokio::select! {
                next = request() => result = next,
                () = self.timed_out() => break,
            }
        }
        result
    }

    /// Sends a request within [`request_timeout`].
    pub(crate) async fn send(&self, call: &Call) -> Result<Response, Error> {
        self.send_within(call, request_timeout()).await
    }

    /// Sends a request. `timeout` is the time limit if `--timeout` is not given. With `--verbose`, the
    /// request is printed first.
    pub(crate) async fn send_within(
        &self,
        call: &Call,
        timeout: Duration,
    ) -> Result<Response, Error> {
        self.print_verbose(call);
        let result = self.client.send_within(call, self.time_left(timeout)).await;
        // A command has at most one write. If the cluster is unavailable, the client session must end by itself.
        if !result.as_ref().is_err_and(Error::is_transient) {
            self.client.close_sessions().await;
        }
        result
    }

    /// Prints a request as a `curl` command, if `--verbose` is given.
    pub(crate) fn print_verbose(&self, call: &Call) {
        if self.globals.verbose {
            let endpoint = self.client.endpoints().next().map(ToString::to_string);
            let has_basic_auth = self.globals.target().is_ok_and(|it| it.has_basic_auth);
            let credentials = match (has_basic_auth, self.token()) {
                (false, None) => "",
                (false, Some(_)) => r#" -H "Authorization: Bearer $REMEX_TOKEN""#,
                (true, None) => r#" -u "$REMEX_BASIC_AUTH""#,
                (true, Some(_)) => r#" -u "$REMEX_BASIC_AUTH" -H "Remex-Token: $REMEX_TOKEN""#,
            };
            output::note_command(
                &(self.client.add_message(call).curl(&endpoint.unwrap_or_default())
                    + credentials
                    + &self.globals.tls_arguments()),
            );
        }
    }
}

/// Resolves the host name of an endpoint before a request with a short time limit, which then reports a failure. Leaves a
/// tenth of the time for that request.
pub(crate) async fn look_up(endpoint: &Endpoint, time_left: Duration) {
    let limit = time_left - time_left / 10;
    drop(tokio::time::timeout(limit, remex_tls::dns::resolve(&endpoint.authority())).await);
}

fn new_client(
    endpoints: Vec<Endpoint>,
    options: Options,
    globals: &Globals,
) -> Result<Client, Error> {
    let client = Client::new(endpoints, options)?;
    if globals.timeout.is_none() {
        client.exclude_lookup_from_timeout();
    }
    client.on_notice(show_notice);
    client.request_terminal_hints();
    Ok(client.with_message(globals.message.as_deref().unwrap_or_default()))
}

/// Prints a notice even with `--quiet`, because it reports a change that cannot be undone.
pub(crate) fn show_notice(notice: &str) {
    output::note_line(&format!("note: {notice}"));
}

/// The address of a node in an argument.
#[derive(Debug)]
pub(crate) enum NodeAddress {
    /// A URL with the port for clients.
    Client(Endpoint),
    /// `HOST:PORT` with the port for other nodes.
    Peer(String),
}

impl NodeAddress {
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        let hint = "write HOST:PORT with the port for other nodes, or http://HOST:PORT with the \
                    port for clients";
        if text.contains("://") {
            return text
                .parse()
                .map(Self::Client)
                .map_err(|error| Failure::usage(error).hint(hint));
        }
        let address = Address::parse_peer(text).map_err(|why| {
            Failure::usage(format!("the address '{text}' is invalid: {why}")).hint(hint)
        })?;
        // A single word is probably the name of a member, so it gets no default port.
        if address.port.is_none() && !address.host.contains(['.', ':']) {
            return Err(Failure::usage(format!("the address '{text}' has no port")).hint(hint));
        }
        Ok(Self::Peer(address.authority(PEER_PORT)))
    }
}

/// Requests the peer address of the node at `endpoint`.
pub(crate) async fn peer_address(
    endpoint: &Endpoint,
    timeout: Duration,
) -> Result<String, Failure> {
    let client = Client::for_node(endpoint.clone(), timeout);
    client.request_terminal_hints();
    let node = client.node().await?;
    if node.peer_address.is_empty() {
        let message = format!("the node at {endpoint} did not report its peer address");
        return Err(Failure::new(Exit::Failure, message)
            .hint("use the address of the node for other nodes, HOST:PORT"));
    }
    Ok(node.peer_address)
}
