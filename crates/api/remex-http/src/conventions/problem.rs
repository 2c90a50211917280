//! Error responses in the format of RFC 9457.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::header::{ALLOW, CONTENT_LENGTH, CONTENT_TYPE, ETAG, RETRY_AFTER};
use http::{HeaderName, HeaderValue, StatusCode};
use remex_model::{Effect, Error, ErrorCode, HealthCheck, Reason, Retry, Revision};
use serde::Serialize;

const MEDIA_TYPE: &str = "application/problem+json";
const PROBLEM_JSON: HeaderValue = HeaderValue::from_static(MEDIA_TYPE);
/// Default value of the header `Retry-After`, in milliseconds.
const RETRY_PAUSE_MS: u64 = 1_000;
const REMEX_REVISION: HeaderName = HeaderName::from_static("remex-revision");

/// An error with the properties of its response, for example headers. It is stored in the extensions of the response,
/// because the body has the request id, which only the server knows.
#[derive(Clone, Debug)]
pub(crate) struct Problem(Box<Parts>);

#[derive(Clone, Debug)]
struct Parts {
    status: StatusCode,
    error: Error,
    reason: Option<Reason>,
    allow: Option<HeaderValue>,
    store_revision: Option<Revision>,
    checks: Vec<HealthCheck>,
}

impl Problem {
    pub(crate) fn new(status: StatusCode, error: Error) -> Self {
        let parts = Parts {
            status,
            error,
            reason: None,
            allow: None,
            store_revision: None,
            checks: Vec::new(),
        };
        Self(Box::new(parts))
    }

    /// Creates the problem for an error response that does not come from a handler.
    pub(crate) fn from_status(status: StatusCode) -> Self {
        let code = match status {
            StatusCode::NOT_FOUND => ErrorCode::NotFound,
            StatusCode::METHOD_NOT_ALLOWED => ErrorCode::MethodNotAllowed,
            StatusCode::PAYLOAD_TOO_LARGE => ErrorCode::RequestTooLarge,
            StatusCode::UNSUPPORTED_MEDIA_TYPE => ErrorCode::UnsupportedMediaType,
            StatusCode::REQUEST_TIMEOUT | StatusCode::GATEWAY_TIMEOUT => ErrorCode::Timeout,
            _ if status.is_client_error() => ErrorCode::BadRequest,
            _ => ErrorCode::Internal,
        };
        let reason = status.canonical_reason().unwrap_or("unknown status");
        Self::new(status, Error::new(code, format!("the request failed: {reason}")))
    }

    /// Sets the reason, whose name replaces the code of the error.
    pub(super) fn reason(mut self, reason: Reason) -> Self {
        self.0.reason = Some(reason);
        self
    }

    /// Sets the header `Allow`, the methods that the path supports.
    pub(crate) fn allow(mut self, methods: HeaderValue) -> Self {
        self.0.allow = Some(methods);
        self
    }

    /// Sets the header `Remex-Revision`, the revision of the store.
    pub(crate) fn store_revision(mut self, revision: Revision) -> Self {
        self.0.store_revision = Some(revision);
        self
    }

    /// Adds the results of health checks to the body of the response.
    pub(crate) fn checks(mut self, checks: Vec<HealthCheck>) -> Self {
        self.0.checks = checks;
        self
    }

    pub(crate) fn error(&self) -> &Error {
        &self.0.error
    }

    pub(crate) fn into_error(self) -> Error {
        self.0.error
    }

    /// Writes the body of the response.
    pub(crate) fn write_body(&self, response: &mut Response, request_id: &str, node: &str) {
        let Parts { status, error, reason, checks, .. } = &*self.0;
        let code = reason.map_or(error.code.as_str(), Reason::as_str);
        let revision = error.revision.map(Revision::get);
        let body = ProblemBody {
            kind: format_args!("/docs/errors/{code}"),
            title: reason.map_or(error.code.title(), Reason::title),
            status: status.as_u16(),
            code,
            detail: &error.detail,
            hint: error.hint.as_deref().unwrap_or_else(|| default_hint(error.code)),
            outcome: match error.effect {
                Effect::None => "not_applied",
                Effect::Unknown => "unknown",
            },
            // A write with an unknown outcome must not be repeated without a check.
            retryable: error.retry != Retry::Never
                || (is_transient(*status) && error.effect == Effect::None),
            oldest_revision: revision.filter(|_| error.code == ErrorCode::Compacted),
            revision: revision.filter(|_| has_key_revision(error.code)),
            checks: checks.iter().map(CheckBody::from).collect(),
            request_id,
            node,
        };
        let mut bytes = serde_json::to_vec(&body)
            .expect("a structure of texts, numbers and booleans is valid JSON");
        bytes.push(b'\n');
        *response.body_mut() = Body::from(bytes);
        // The router has set the header `Content-Length` for an empty body, so the header must be removed.
        response.headers_mut().remove(CONTENT_LENGTH);
        response.headers_mut().insert(CONTENT_TYPE, PROBLEM_JSON);
    }
}

impl IntoResponse for Problem {
    /// Creates the response without its body: see [`Problem::write_body`].
    fn into_response(self) -> Response {
        let parts = &self.0;
        let mut response = Response::new(Body::empty());
        *response.status_mut() = parts.status;
        let headers = response.headers_mut();
        if let Some(methods) = &parts.allow {
            headers.insert(ALLOW, methods.clone());
        }
        if let Some(revision) = parts.store_revision {
            headers.insert(REMEX_REVISION, HeaderValue::from(revision.get()));
        }
        if parts.error.retry != Retry::Never || is_transient(parts.status) {
            headers.insert(RETRY_AFTER, retry_after(&parts.error));
        }
        if let Some(revision) = parts.error.revision.filter(|_| has_key_revision(parts.error.code))
        {
            headers.insert(ETAG, entity_tag(revision));
        }
        response.extensions_mut().insert(self);
        response
    }
}

/// Returns the media type and the body of a problem with status 400 that belongs to no request.
pub(super) fn without_request(error: &Error) -> (&'static str, String) {
    let body = serde_json::json!({
        "type": format!("/docs/errors/{}", error.code),
        "title": error.code.title(),
        "status": StatusCode::BAD_REQUEST.as_u16(),
        "code": error.code.as_str(),
        "detail": error.detail,
        "hint": error.hint,
        "outcome": "not_applied",
        "retryable": false,
    });
    (MEDIA_TYPE, body.to_string())
}

/// Returns the entity tag of a key: the revision of its last write in quotes.
pub(crate) fn entity_tag(revision: Revision) -> HeaderValue {
    let tag = ["\"", itoa::Buffer::new().format(revision.get()), "\""].concat();
    HeaderValue::try_from(tag).expect("digits in quotes are a header value")
}

/// Returns the value of `Retry-After` in seconds.
pub fn retry_after(error: &Error) -> HeaderValue {
    HeaderValue::from(retry_pause_ms(error).div_ceil(1_000).max(1))
}

/// Returns how long a client should wait after a temporary error.
pub(crate) fn retry_pause_ms(error: &Error) -> u64 {
    match error.retry {
        Retry::After { pause_ms } => pause_ms,
        Retry::Never => RETRY_PAUSE_MS,
    }
}

fn default_hint(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::BadRequest | ErrorCode::UnknownParameter => {
            "for a list of all paths, send GET /; docs/reference/http-api.md describes the \
             parameters"
        }
        ErrorCode::InvalidKey | ErrorCode::KeyTooLong => {
            "use printable characters, percent-encoded, and at most as many as the setting max-key-chars allows"
        }
        ErrorCode::InvalidJson => "check the body with a JSON parser, for example: jq . FILE",
        ErrorCode::Unauthenticated => {
            "send the header `Authorization: Bearer TOKEN`; POST /v1/auth/login returns a token"
        }
        ErrorCode::Denied => "the field `detail` has the reason",
        ErrorCode::KeyNotFound => "list the keys: GET /v1/kv?prefix=",
        ErrorCode::Compacted => {
            "read the newest revision, or a revision of at least `oldest_revision`"
        }
        ErrorCode::FutureRevision => {
            "omit `rev` to read the newest revision, or wait for a revision with `min_revision`"
        }
        ErrorCode::RevisionMismatch | ErrorCode::AlreadyExists => {
            "read the key, then repeat the write with its current revision"
        }
        ErrorCode::Conflict => "read the current state before you repeat the request",
        ErrorCode::Refused => "upgrade this node; the field `detail` has the reason",
        ErrorCode::LeaseNotFound => "list the leases: GET /v1/leases",
        ErrorCode::RequestTooOld => "open a new session: POST /v1/sessions",
        ErrorCode::LockHeld => "wait for the lock with the field `wait` of the request",
        ErrorCode::MemberNotFound => "list the members: GET /v1/cluster/members",
        ErrorCode::MemberExists => {
            "list the members: GET /v1/cluster/members; remove the existing member first"
        }
        ErrorCode::OtherCluster => {
            "if the data of the node is no longer needed, start the node with an empty --data-dir"
        }
        ErrorCode::ChangeInProgress => {
            "repeat the request when `changing` in GET /v1/cluster is false"
        }
        ErrorCode::WouldLoseQuorum => {
            "start the unreachable members, or repeat the request with force=true"
        }
        ErrorCode::ValueTooLarge => {
            "store a smaller value, or raise the cluster setting max-value-bytes"
        }
        ErrorCode::RequestTooLarge => {
            "split the request, or raise the cluster setting max-request-bytes"
        }
        ErrorCode::UnsupportedMediaType => {
            "send the request body as JSON or as bytes, without compression"
        }
        ErrorCode::NotFound => "for a list of all paths, send GET /",
        ErrorCode::MethodNotAllowed => "the header `Allow` lists the supported methods",
        ErrorCode::Overloaded => {
            "retry after the time in `Retry-After`, and send fewer requests at a time"
        }
        ErrorCode::NoLeader => {
            "retry after the time in `Retry-After`; to see the reason, run: remex status"
        }
        ErrorCode::NotReady => "use another node; GET /readyz?verbose shows the failed checks",
        ErrorCode::Draining => "use another node, because this node is shutting down",
        ErrorCode::Timeout => "if `outcome` is `unknown`, read the key before you retry",
        ErrorCode::QuotaExceeded | ErrorCode::RateLimited => {
            "root can list the quotas: GET /v1/quotas"
        }
        ErrorCode::NoSpace => "free disk space on the nodes, or delete keys",
        ErrorCode::Internal => "report this bug with the log lines that have this `request_id`",
    }
}

/// Returns whether the status is temporary. Such a response has a `Retry-After`.
fn is_transient(status: StatusCode) -> bool {
    matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE)
}

/// Returns whether [`Error::revision`] is the revision of a key.
fn has_key_revision(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::RevisionMismatch | ErrorCode::AlreadyExists)
}

/// The body of an error response (RFC 9457).
// The most useful fields for people are first.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ProblemBody<'a> {
    /// The path of a page that explains the error.
    #[serde(rename = "type")]
    #[cfg_attr(test, schema(value_type = String))]
    kind: std::fmt::Arguments<'a>,
    title: &'a str,
    status: u16,
    /// The cause, for programs. The meaning of a code never changes.
    code: &'a str,
    detail: &'a str,
    hint: &'a str,
    /// `not_applied`, or `unknown` if a write may have been applied.
    outcome: &'static str,
    /// Whether the same request can succeed later.
    retryable: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    oldest_revision: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    checks: Vec<CheckBody<'a>>,
    request_id: &'a str,
    node: &'a str,
}

/// The result of a health check in a response.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = HealthCheck))]
pub(crate) struct CheckBody<'a> {
    name: &'a str,
    ok: bool,
    detail: &'a str,
}

impl<'a> From<&'a HealthCheck> for CheckBody<'a> {
    fn from(check: &'a HealthCheck) -> Self {
        Self { name: check.name, ok: check.ok, detail: &check.detail }
    }
}
