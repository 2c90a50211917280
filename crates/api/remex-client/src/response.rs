//! Responses of a node.

use bytes::Bytes;
use http::HeaderMap;
use remex_input::older_servers;
use serde::de::DeserializeOwned;

use crate::call::Call;
use crate::error::{ProblemBody, UNKNOWN_OUTCOME_HINT};
use crate::{Code, Error, Outcome};

const NODE_HINT: &str = "check that the endpoint is a Remex node: curl -i ENDPOINT/version";
const PROXY_HINT: &str = "if the endpoint is a proxy, check that it reaches the nodes";

/// Maximum number of characters that an error keeps of a plain text response.
const TEXT_MAX: usize = 1_000;

/// A response of a node.
#[derive(Clone, Debug)]
pub struct Response {
    /// The HTTP status: 200 to 299, except after [`Client::once`](crate::Client::once).
    pub status: u16,
    /// The headers.
    pub headers: HeaderMap,
    /// The body, byte for byte.
    pub body: Bytes,
    /// URL of the endpoint that responded.
    pub endpoint: String,
    /// Outcome of the request if the client cannot parse the body.
    pub(crate) outcome_if_invalid: Outcome,
}

impl Response {
    /// Parses the body as JSON.
    ///
    /// # Errors
    /// [`Code::BAD_RESPONSE`] if the body has another format. The outcome of a write is then unknown, because
    /// the endpoint may not be a Remex node.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_json::from_slice(&self.body)
            .map_err(|error| self.not_understood(&error.to_string()).caused_by(error))
    }

    /// Returns a header as a number. For an `ETag`, returns the number in the quotes.
    pub fn number(&self, header: &str) -> Option<u64> {
        self.text(header)?.trim_matches('"').parse().ok()
    }

    /// Returns the media type of the body. Empty without a `Content-Type`.
    pub fn content_type(&self) -> &str {
        self.text("content-type").unwrap_or_default()
    }

    /// Returns a header as text.
    #[must_use]
    pub fn text(&self, header: &str) -> Option<&str> {
        self.headers.get(header)?.to_str().ok()
    }

    pub(crate) fn not_understood(&self, reason: &str) -> Error {
        let detail = format!("{} sent an invalid response: {reason}", self.endpoint);
        let mut error =
            Error::new(Code::BAD_RESPONSE, self.outcome_if_invalid, detail).hint(NODE_HINT);
        error.status = Some(self.status);
        error.problem.endpoint.clone_from(&self.endpoint);
        error
    }
}

/// Converts a response with an error status to an [`Error`].
pub(crate) fn check_status(call: &Call, response: Response) -> Result<Response, Error> {
    let (status, endpoint) = (response.status, &response.endpoint);
    if (200..300).contains(&status) {
        return Ok(response);
    }
    let body: ProblemBody = serde_json::from_slice(&response.body).unwrap_or_default();
    // Remex also serves the APIs of other stores. Their error responses have the error code in a header.
    let code = body.code.or_else(|| response.text("remex-error").map(str::to_owned));
    let is_remex = code.is_some();
    let code = code.map_or(Code::BAD_RESPONSE, Code::from_server);
    let detail = body.detail.or(body.title).unwrap_or_else(|| {
        format!("{endpoint} responded with HTTP status {status}, but not in the format of Remex")
    });
    let outcome = outcome(call, status, body.outcome.as_deref());
    // The JSON of a proxy can have a field `code` too, but no node sends status 502.
    let is_proxy_failure = status == 502 || (!is_remex && is_temporary_status(status));
    let foreign_hint = match (is_proxy_failure, outcome) {
        (false, _) if status == 401 => "check the user and the password for the proxy",
        (false, _) if matches!(status, 413 | 414) => {
            "if the endpoint is a proxy, raise its limit for the size of a request"
        }
        (false, _) => NODE_HINT,
        (true, Outcome::NotApplied) => PROXY_HINT,
        (true, Outcome::Unknown) => UNKNOWN_OUTCOME_HINT,
    };
    let mut error = Error::new(code, outcome, detail);
    error.status = Some(status);
    error.is_hint_for_http = match &body.hint_for {
        Some(reader) => reader == "http",
        None => body.hint.as_deref().is_some_and(older_servers::is_for_http),
    };
    error.path = body.path;
    let problem = &mut *error.problem;
    problem.text = response
        .content_type()
        .starts_with("text/plain")
        .then(|| String::from_utf8_lossy(&response.body).trim().chars().take(TEXT_MAX).collect());
    problem.hint = body.hint.or_else(|| (!is_remex).then(|| foreign_hint.to_owned()));
    problem.retryable = body.retryable.unwrap_or(is_proxy_failure || matches!(status, 429 | 503));
    problem.retry_after_s = response.number("retry-after");
    problem.current_revision = response.number("etag");
    problem.request_id = body.request_id;
    problem.node = body.node;
    problem.checks = body.checks;
    problem.endpoint.clone_from(endpoint);
    Err(error)
}

/// Returns whether a proxy sends this status while it is overloaded or cannot reach a node. Some proxies use their own
/// numbers above 511.
fn is_temporary_status(status: u16) -> bool {
    matches!(status, 408 | 429 | 500 | 502..=504 | 512..)
}

/// Returns whether a request with an error response may have been applied. `outcome` is the field in the body of the
/// response. Without this field, the status decides: with a 4xx status (except 408, a timeout) and with 501 (unknown
/// method), a server applies nothing.
fn outcome(call: &Call, status: u16, outcome: Option<&str>) -> Outcome {
    match outcome {
        Some("not_applied") => Outcome::NotApplied,
        None if (400..500).contains(&status) && status != 408 || status == 501 => {
            Outcome::NotApplied
        }
        _ => call.outcome_after_sending(),
    }
}
