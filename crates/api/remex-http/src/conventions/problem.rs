//! Error responses in the format of RFC 9457.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::header::{ALLOW, CONTENT_LENGTH, CONTENT_TYPE, ETAG, RETRY_AFTER};
use http::{HeaderName, HeaderValue, StatusCode};
use remex_input::hint::Hint::EmptyData;
use remex_input::hint::{Reader, for_http};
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
    path: Option<String>,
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
            path: None,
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

    /// Adds the path of the request to the body of the response, so that a client sees whether a proxy has changed it.
    pub(crate) fn path(mut self, path: &str) -> Self {
        self.0.path = Some(path.to_owned());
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
        let Parts { status, error, reason, checks, path, .. } = &*self.0;
        let code = reason.map_or(error.code.as_str(), Reason::as_str);
        let revision = error.revision.map(Revision::get);
        let (hint, hint_for) = choose_hint(error);
        let body = ProblemBody {
            kind: format_args!("/docs/errors/{code}"),
            title: reason.map_or(error.code.title(), Reason::title),
            status: status.as_u16(),
            code,
            detail: &error.detail,
            hint: &hint,
            hint_for,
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
            path: path.as_deref(),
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

/// Returns the hint of an error, and for a terminal also the value of the field `hint_for`.
fn choose_hint(error: &Error) -> (String, Option<&'static str>) {
    let is_terminal = Reader::current() == Reader::Terminal;
    let hint = error.hint.clone().unwrap_or_else(|| default_hint(error.code));
    if !hint.is_empty() {
        return (hint, is_terminal.then_some("terminal"));
    }
    // The advice has no words for a terminal, but every problem has a hint.
    let _entered = Reader::Http.enter();
    (default_hint(error.code), is_terminal.then_some("http"))
}

fn default_hint(code: ErrorCode) -> String {
    use ErrorCode as Code;
    match code {
        Code::BadRequest | Code::UnknownParameter => for_http(
            "for a list of all paths, send GET /; docs/reference/http-api.md describes the \
             parameters",
        ),
        Code::InvalidKey | Code::KeyTooLong => for_http(
            "use printable characters, percent-encoded, and at most as many as the setting max-key-chars allows",
        ),
        Code::InvalidJson => for_http("check the body with a JSON parser, for example: jq . FILE"),
        Code::Unauthenticated => for_http(
            "send the header `Authorization: Bearer TOKEN`; POST /v1/auth/login returns a token",
        ),
        Code::Denied => for_http("the field `detail` has the reason"),
        Code::KeyNotFound => for_http("list the keys: GET /v1/kv?prefix="),
        Code::Compacted => {
            for_http("read the newest revision, or a revision of at least `oldest_revision`")
        }
        Code::FutureRevision => for_http(
            "omit `rev` to read the newest revision, or wait for a revision with `min_revision`",
        ),
        Code::RevisionMismatch | Code::AlreadyExists => {
            "read the key, then repeat the write with its current revision".to_owned()
        }
        Code::Conflict => "read the current state before you repeat the request".to_owned(),
        Code::Refused => for_http("upgrade this node; the field `detail` has the reason"),
        Code::LeaseNotFound => for_http("list the leases: GET /v1/leases"),
        Code::RequestTooOld => for_http("open a new session: POST /v1/sessions"),
        Code::LockHeld => "wait for the lock with the field `wait` of the request".to_owned(),
        Code::MemberNotFound => for_http("list the members: GET /v1/cluster/members"),
        Code::MemberExists => {
            for_http("list the members: GET /v1/cluster/members; remove the existing member first")
        }
        Code::OtherCluster => {
            format!("if the data of the node is no longer needed, start the node with {EmptyData}")
        }
        Code::ChangeInProgress => {
            for_http("repeat the request when `changing` in GET /v1/cluster is false")
        }
        Code::WouldLoseQuorum => {
            for_http("start the unreachable members, or repeat the request with force=true")
        }
        Code::ValueTooLarge => {
            "store a smaller value, or raise the cluster setting max-value-bytes".to_owned()
        }
        Code::RequestTooLarge => {
            "split the request, or raise the cluster setting max-request-bytes".to_owned()
        }
        Code::UnsupportedMediaType => {
            for_http("send the request body as JSON or as bytes, without compression")
        }
        Code::NotFound => for_http("for a list of all paths, send GET /"),
        Code::MethodNotAllowed => for_http("the header `Allow` lists the supported methods"),
        Code::Overloaded => {
            for_http("retry after the time in `Retry-After`, and send fewer requests at a time")
        }
        Code::NoLeader => {
            for_http("retry after the time in `Retry-After`; to see the reason, run: remex status")
        }
        Code::NotReady => for_http("use another node; GET /readyz?verbose shows the failed checks"),
        Code::Draining => "use another node, because this node is shutting down".to_owned(),
        Code::Timeout => for_http("if `outcome` is `unknown`, read the key before you retry"),
        Code::QuotaExceeded | Code::RateLimited => {
            for_http("root can list the quotas: GET /v1/quotas")
        }
        Code::NoSpace => "free disk space on the nodes, or delete keys".to_owned(),
        Code::Internal => {
            for_http("report this bug with the log lines that have this `request_id`")
        }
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
    /// Only after the header `Remex-Hints: terminal`. It is `terminal` if a user of `remex` can follow the hint, or else `http`.
    #[serde(skip_serializing_if = "Option::is_none")]
    hint_for: Option<&'static str>,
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
    /// For a path that does not exist: the path as the node has received it.
    #[serde(skip_serializing_if = "Option::is_none")]
    path: Option<&'a str>,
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
