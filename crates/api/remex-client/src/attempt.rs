//! One attempt of a call at one endpoint: its HTTP request, and the errors of its connection.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::Full;
use remex_tls::dns::LookupError;
use tokio::time::{Instant, timeout_at};

use crate::error::UNKNOWN_OUTCOME_HINT;
use crate::pool::{Cause, Failure, Pool, ResponseHead};
use crate::response::check_status;
use crate::{Call, Client, Code, Endpoint, Error, Outcome, Response, Token};

/// The node must respond before the client's timeout. This is the maximum difference between the two limits.
const RESPONSE_TIME: Duration = Duration::from_millis(500);

// Rust programs and the command line show this hint, so it must not name a command line option.
const PORT_HINT: &str =
    "check the port: a node has one port for clients (7480 by default) and one for other nodes";

impl Client {
    pub(crate) async fn attempt_unchanged(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Response, Error> {
        match check_status(call, self.exchange(pool, call, deadline).await?) {
            Err(error) if error.code == "unknown_parameter" && self.message.is_some() => {
                Err(error
                    .hint("a message needs Remex 0.6: upgrade all members, or omit the message"))
            }
            result => result,
        }
    }

    pub(crate) async fn exchange(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let request = own_request(pool, &self.add_message(call), deadline)?;
        let mut response = self.until(deadline, pool, call, pool.exchange(request)).await?;
        response.outcome_if_invalid = call.outcome_after_sending();
        Ok(response)
    }

    /// Sends a call whose response is a stream, and returns its head like [`Client::check_head`].
    pub(crate) async fn begin_stream(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<ResponseHead, Error> {
        let begin = pool.begin(own_request(pool, &self.add_message(call), deadline)?);
        let head = self.until(deadline, pool, call, begin).await?;
        self.check_head(head, pool, call, deadline).await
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
            Ok(Err(failure)) => describe_failure(endpoint, call, failure),
            Err(_elapsed) if !pool.has_address.load(Ordering::Relaxed) => {
                not_sent(endpoint, LookupError::pending(endpoint.host()).into())
            }
            Err(_elapsed) => {
                let waited_ms = start.elapsed().as_millis();
                let detail = format!("no response from {endpoint} within {waited_ms} ms");
                Error::new(Code::TIMEOUT, call.outcome_after_sending(), detail)
                    .hint("the node may be overloaded: use another endpoint, or a longer timeout")
            }
        };
        // What has broken this connection has probably broken the idle ones too, possibly without closing them.
        pool.close_idle();
        if error.outcome == Outcome::Unknown {
            error = error.hint(UNKNOWN_OUTCOME_HINT);
        }
        error.problem.endpoint = endpoint.to_string();
        Err(error)
    }
}

/// Converts the failure of a connection.
pub(crate) fn describe_failure(endpoint: &Endpoint, call: &Call, failure: Failure) -> Error {
    match failure {
        Failure::NotSent(cause) | Failure::Lost(cause)
            if let Some(reason) = remex_tls::explain_refusal(&*cause) =>
        {
            let detail = format!("cannot use TLS with {endpoint}: {reason}");
            Error::new(Code::CERTIFICATE_REFUSED, Outcome::NotApplied, detail)
                .hint("check the trusted CAs and the client certificate")
                .caused_by(cause)
        }
        Failure::NotSent(cause) => not_sent(endpoint, cause),
        Failure::Lost(cause) => lost(endpoint, cause, call.outcome_after_sending()),
    }
}

pub(crate) fn not_sent(endpoint: &Endpoint, cause: Cause) -> Error {
    let hint = if cause.is::<hyper::Error>() {
        // The server accepted the connection, but closed it before the client sent the request. A port for peers does
        // this.
        PORT_HINT
    } else if cause
        .downcast_ref::<io::Error>()
        .is_some_and(|it| it.kind() == io::ErrorKind::InvalidData)
    {
        "if the node runs without TLS, use http:// and no certificates"
    } else if cause.downcast_ref().is_some_and(LookupError::is_unanswered) {
        "check the name servers in /etc/resolv.conf, or use an IP address or a longer timeout"
    } else if cause.is::<LookupError>() {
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

/// Like [`request`], for a call of this program. The hints for a relayed request are not for its terminal.
pub(crate) fn own_request(
    pool: &Pool,
    call: &Call,
    deadline: Instant,
) -> Result<Request<Full<Bytes>>, Error> {
    let mut request = request(&pool.endpoint, call, deadline)?;
    if pool.wants_terminal_hints.load(Ordering::Relaxed) {
        request.headers_mut().insert("remex-hints", http::HeaderValue::from_static("terminal"));
    }
    Ok(request)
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
        .uri([endpoint.path_prefix(), &call.path].concat())
        .header("host", endpoint.authority())
        .header("user-agent", concat!("remex-client/", env!("CARGO_PKG_VERSION")))
        .header("remex-timeout-ms", timeout_ms.min(u32::MAX.into()).to_string());
    let token = endpoint.token().map(Token::current);
    if let Some(value) = endpoint.basic_auth().or(token.as_deref()) {
        builder = builder.header("authorization", value);
    }
    if let (Some(_), Some(token)) = (endpoint.basic_auth(), token) {
        builder = builder.header("remex-token", token.trim_start_matches("Bearer "));
    }
    for (name, value) in &call.headers {
        builder = builder.header(*name, value);
    }
    builder.body(Full::new(call.body.clone())).map_err(|error| {
        Error::bad_request(format!("the request is invalid: {error}")).caused_by(error)
    })
}
