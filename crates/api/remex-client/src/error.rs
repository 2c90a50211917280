//! The error of a failed request.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use thiserror::Error as ThisError;

pub(crate) const UNKNOWN_OUTCOME_HINT: &str =
    "the write may have been applied: read the key before you repeat it";

/// Whether a failed request may have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The request was not applied. Reads always have this outcome.
    NotApplied,
    /// The request may have been applied, or may still be applied later. Only a read shows which.
    Unknown,
}

/// The code of an error: a code of the server, or one of the constants below, which the client creates.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Code(Cow<'static, str>);

impl Code {
    /// The client could not connect, so it sent nothing.
    pub const UNREACHABLE: Self = Self(Cow::Borrowed("unreachable"));
    /// The client or the node has refused the certificate of the other. The node has not read the request.
    pub const CERTIFICATE_REFUSED: Self = Self(Cow::Borrowed("certificate_refused"));
    /// The connection was closed after the client had sent the request.
    pub const CONNECTION_LOST: Self = Self(Cow::Borrowed("connection_lost"));
    /// Error code for an exceeded timeout, from the client or from a node.
    pub const TIMEOUT: Self = Self(Cow::Borrowed("timeout"));
    /// The response is not a response of a Remex node.
    pub const BAD_RESPONSE: Self = Self(Cow::Borrowed("bad_answer"));
    /// Error code for an invalid request, from the client or from a node.
    pub const BAD_REQUEST: Self = Self(Cow::Borrowed("bad_request"));
    /// Another client holds the lock.
    pub const LOCK_HELD: Self = Self(Cow::Borrowed("lock_held"));
    /// The state of the store has changed, so that the request is no longer possible.
    pub const CONFLICT: Self = Self(Cow::Borrowed("conflict"));
    /// The session of a write has ended, so the cluster cannot tell whether an earlier attempt was applied.
    pub const REQUEST_TOO_OLD: Self = Self(Cow::Borrowed("request_too_old"));
    /// A value is not JSON, or does not match its Rust type.
    pub const INVALID_JSON: Self = Self(Cow::Borrowed("invalid_json"));
    /// The key exists, but its value has no part with this path.
    pub const PATH_NOT_FOUND: Self = Self(Cow::Borrowed("path_not_found"));
    /// A patch or an increment does not fit the stored value.
    pub const PATCH_FAILED: Self = Self(Cow::Borrowed("patch_failed"));
    /// The client could not write the received snapshot.
    pub const OUTPUT: Self = Self(Cow::Borrowed("output"));

    /// Returns the error code as text, for example `timeout`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Creates an error code from the text in the response of a server.
    pub fn from_server(name: String) -> Self {
        Self(Cow::Owned(name))
    }
}

impl fmt::Display for Code {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl PartialEq<&str> for Code {
    fn eq(&self, other: &&str) -> bool {
        self.0 == *other
    }
}

/// The error of a failed request.
#[derive(Debug, ThisError)]
#[error("{code}: {}", problem.detail)]
pub struct Error {
    /// Code of the error.
    pub code: Code,
    /// Whether the request may have been applied.
    pub outcome: Outcome,
    /// HTTP status of the response. `None` without a response.
    pub status: Option<u16>,
    /// Details of the error.
    pub problem: Box<Problem>,
    /// See [`Error::is_hint_for_http`].
    pub(crate) is_hint_for_http: bool,
    /// For a path that does not exist: the path as the node has received it.
    pub(crate) path: Option<String>,
    #[source]
    pub(crate) source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

/// Details of an [`Error`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Problem {
    /// Description of the error, with the values of this request.
    pub detail: String,
    /// Body of the response if it is plain text. APIs of other systems respond with plain text.
    pub text: Option<String>,
    /// Advice for the user.
    pub hint: Option<String>,
    /// Whether a retry can succeed, according to the server, or because credentials may be in the middle of a rotation.
    pub retryable: bool,
    /// Pause before a retry that the server asks for, in seconds (`Retry-After`).
    pub retry_after_s: Option<u64>,
    /// Revision of the key if a condition did not hold (`ETag`). `None` if the key does not exist.
    pub current_revision: Option<u64>,
    /// Id of the request in the server's log.
    pub request_id: Option<String>,
    /// Name of the node that responded.
    pub node: Option<String>,
    /// URL of the endpoint. Empty if the client contacted no endpoint.
    pub endpoint: String,
    /// Results of the health checks if the request was a health check that failed.
    pub checks: Vec<HealthCheck>,
}

/// The result of one health check.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct HealthCheck {
    /// Name of the check, as in `/readyz/{name}`.
    pub name: String,
    /// Whether the check passed.
    pub ok: bool,
    /// Description of the state that the health check has found.
    #[serde(default)]
    pub detail: String,
}

impl Error {
    /// Creates an error without an HTTP status.
    pub fn new(code: Code, outcome: Outcome, detail: impl Into<String>) -> Self {
        let problem = Box::new(Problem { detail: detail.into(), ..Problem::default() });
        Self {
            code,
            outcome,
            status: None,
            problem,
            is_hint_for_http: false,
            path: None,
            source: None,
        }
    }

    /// Creates an error for a request that the client does not send, because it is invalid.
    pub fn bad_request(detail: impl Into<String>) -> Self {
        Self::new(Code::BAD_REQUEST, Outcome::NotApplied, detail)
    }

    pub(crate) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.problem.hint = Some(hint.into());
        self.is_hint_for_http = false;
        self
    }

    /// Adds the cause of the error.
    pub fn caused_by(
        mut self,
        source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        self.source = Some(source.into());
        self
    }

    /// Combines the errors of all endpoints. The response of a node is more useful than a failed connection,
    /// so the first such response is returned if there is one.
    pub(crate) fn combine(mut errors: Vec<Self>) -> Self {
        if let Some(position) = errors.iter().position(Self::is_response) {
            return errors.swap_remove(position);
        }
        let details: Vec<String> =
            errors.iter().map(|error| error.problem.detail.clone()).collect();
        let mut error = errors.pop().expect("a client has at least one endpoint");
        if details.len() > 1 {
            error.problem.detail =
                format!("all {} endpoints failed: {}", details.len(), details.join("; "));
            let has_own_hint = error.code == Code::CERTIFICATE_REFUSED || error.is_unresolved();
            if error.outcome == Outcome::NotApplied && !has_own_hint {
                error = error.hint("start these nodes, or use other endpoints");
            }
        }
        error
    }

    /// Returns whether the lookup of a host name is the cause.
    #[doc(hidden)]
    pub fn is_unresolved(&self) -> bool {
        std::error::Error::source(self).is_some_and(|it| it.is::<crate::dns::LookupError>())
    }

    /// Returns whether the error is the response of a Remex node.
    pub(crate) fn is_response(&self) -> bool {
        self.status.is_some() && self.code != Code::BAD_RESPONSE
    }

    /// Returns whether only a user of the HTTP API can follow the hint. See [`Client::request_terminal_hints`](crate::Client::request_terminal_hints).
    #[doc(hidden)]
    pub fn is_hint_for_http(&self) -> bool {
        self.is_hint_for_http
    }

    /// Returns whether the same request can succeed later.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        crate::retry::is_transient(self)
    }

    /// Returns whether the node is unreachable, too slow or overloaded, or the URL names its port for other nodes (status 421).
    /// A write may still have been applied: see [`Error::outcome`].
    pub fn is_unavailable(&self) -> bool {
        let is_refused = matches!(self.status, Some(421 | 429 | 502..=504));
        let is_from_proxy = self.code == Code::BAD_RESPONSE && self.is_transient();
        let has_no_response =
            [Code::UNREACHABLE, Code::CONNECTION_LOST, Code::TIMEOUT].contains(&self.code);
        is_refused || is_from_proxy || has_no_response
    }

    /// Returns whether the key or the member does not exist.
    pub fn is_not_found(&self) -> bool {
        self.code == "key_not_found" || self.code == "member_not_found"
    }

    /// Returns whether a condition on a key did not hold.
    pub fn is_condition_failed(&self) -> bool {
        self.status == Some(412)
    }
}

/// The body of an error response (RFC 9457). All fields are optional, because the response may come from a
/// proxy.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ProblemBody {
    pub(crate) code: Option<String>,
    pub(crate) title: Option<String>,
    pub(crate) detail: Option<String>,
    pub(crate) hint: Option<String>,
    pub(crate) hint_for: Option<String>,
    pub(crate) path: Option<String>,
    pub(crate) outcome: Option<String>,
    pub(crate) retryable: Option<bool>,
    pub(crate) request_id: Option<String>,
    pub(crate) node: Option<String>,
    pub(crate) checks: Vec<HealthCheck>,
}
