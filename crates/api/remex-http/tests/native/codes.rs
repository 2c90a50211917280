//! Tests of all error codes: documentation, status and response body.

use std::path::Path;

use remex_model::{Error, ErrorCode, Reason};

use crate::server::Server;

/// All error codes, in the order of [`ErrorCode`].
pub(crate) const ALL: [ErrorCode; 36] = [
    ErrorCode::BadRequest,
    ErrorCode::InvalidKey,
    ErrorCode::KeyTooLong,
    ErrorCode::InvalidJson,
    ErrorCode::UnknownParameter,
    ErrorCode::Denied,
    ErrorCode::KeyNotFound,
    ErrorCode::Compacted,
    ErrorCode::FutureRevision,
    ErrorCode::RevisionMismatch,
    ErrorCode::AlreadyExists,
    ErrorCode::Conflict,
    ErrorCode::Refused,
    ErrorCode::MemberNotFound,
    ErrorCode::MemberExists,
    ErrorCode::OtherCluster,
    ErrorCode::ChangeInProgress,
    ErrorCode::WouldLoseQuorum,
    ErrorCode::ValueTooLarge,
    ErrorCode::RequestTooLarge,
    ErrorCode::UnsupportedMediaType,
    ErrorCode::NotFound,
    ErrorCode::MethodNotAllowed,
    ErrorCode::Overloaded,
    ErrorCode::NoLeader,
    ErrorCode::NotReady,
    ErrorCode::Draining,
    ErrorCode::Timeout,
    ErrorCode::NoSpace,
    ErrorCode::Internal,
    ErrorCode::LeaseNotFound,
    ErrorCode::LockHeld,
    ErrorCode::RequestTooOld,
    ErrorCode::Unauthenticated,
    ErrorCode::QuotaExceeded,
    ErrorCode::RateLimited,
];

/// Returns the position in [`ALL`] and the documented status. A new code does not compile until it is here.
fn documented(code: ErrorCode) -> (usize, u16) {
    match code {
        ErrorCode::BadRequest => (0, 400),
        ErrorCode::InvalidKey => (1, 400),
        ErrorCode::KeyTooLong => (2, 400),
        ErrorCode::InvalidJson => (3, 400),
        ErrorCode::UnknownParameter => (4, 400),
        ErrorCode::Denied => (5, 403),
        ErrorCode::KeyNotFound => (6, 404),
        ErrorCode::Compacted => (7, 410),
        ErrorCode::FutureRevision => (8, 400),
        ErrorCode::RevisionMismatch => (9, 412),
        ErrorCode::AlreadyExists => (10, 412),
        ErrorCode::Conflict => (11, 409),
        ErrorCode::Refused => (12, 409),
        ErrorCode::MemberNotFound => (13, 404),
        ErrorCode::MemberExists => (14, 409),
        ErrorCode::OtherCluster => (15, 409),
        ErrorCode::ChangeInProgress => (16, 409),
        ErrorCode::WouldLoseQuorum => (17, 409),
        ErrorCode::ValueTooLarge => (18, 413),
        ErrorCode::RequestTooLarge => (19, 413),
        ErrorCode::UnsupportedMediaType => (20, 415),
        ErrorCode::NotFound => (21, 404),
        ErrorCode::MethodNotAllowed => (22, 405),
        ErrorCode::Overloaded => (23, 429),
        ErrorCode::NoLeader => (24, 503),
        ErrorCode::NotReady => (25, 503),
        ErrorCode::Draining => (26, 503),
        ErrorCode::Timeout => (27, 504),
        ErrorCode::NoSpace => (28, 507),
        ErrorCode::Internal => (29, 500),
        ErrorCode::LeaseNotFound => (30, 404),
        ErrorCode::LockHeld => (31, 409),
        ErrorCode::RequestTooOld => (32, 409),
        ErrorCode::Unauthenticated => (33, 401),
        ErrorCode::QuotaExceeded => (34, 507),
        ErrorCode::RateLimited => (35, 429),
    }
}

#[test]
fn each_code_has_a_documentation_page() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let reference = package.join("../../../docs/reference/http-api.md");
    let reference = std::fs::read_to_string(reference).expect("the API reference exists");
    let pages = package.join("docs/errors");
    let codes = ALL.into_iter().enumerate().map(|(position, code)| {
        let (expected, status) = documented(code);
        assert_eq!(position, expected, "{code}");
        (code.as_str(), code.title(), status)
    });
    let reasons = [(Reason::PathNotFound, 404), (Reason::PatchFailed, 422)];
    assert_eq!(reasons.map(|(reason, _)| reason), Reason::ALL);
    let codes: Vec<_> =
        codes.chain(reasons.map(|(it, status)| (it.as_str(), it.title(), status))).collect();
    for (code, title, status) in &codes {
        let page = std::fs::read_to_string(pages.join(format!("{code}.md")))
            .unwrap_or_else(|error| panic!("the page of {code}: {error}"));
        assert!(page.starts_with(&format!("# `{code}`: {title}")), "{code}");
        for part in [&format!("Status {status}"), "**Cause.**", "**Check.**", "**Fix.**"] {
            assert!(page.contains(part), "the page of {code} lacks {part}");
        }
        let row =
            format!("| {status} | [`{code}`](../../crates/api/remex-http/docs/errors/{code}.md) |");
        assert!(reference.contains(&row), "http-api.md lacks {row}");
    }
    for entry in std::fs::read_dir(pages).expect("the folder exists") {
        let name = entry.expect("the folder can be read").file_name();
        let name = name.to_str().expect("file names are UTF-8").to_owned();
        assert!(
            codes.iter().any(|(code, ..)| format!("{code}.md") == name),
            "{name} has no error code"
        );
    }
}

#[tokio::test]
async fn each_code_has_documented_status_and_body() {
    let server = Server::start().await;
    let mut client = server.connect().await;
    for code in ALL {
        server.fake.fail(Error::new(code, "test error"));
        let response = client.request("GET /v1/kv/a HTTP/1.1", b"").await;
        let (_, status) = documented(code);
        assert_eq!(response.status(), status, "{code}");
        assert_eq!(response.header("content-type"), Some("application/problem+json"), "{code}");
        let body = response.json();
        assert_eq!(body["code"], code.as_str());
        let page = body["type"].as_str().expect("a link").to_owned();
        let page = client.request(&format!("GET {page} HTTP/1.1"), b"").await;
        assert_eq!(page.status(), 200, "{code}");
        assert!(page.text().starts_with(&format!("# `{code}`: ")), "{code}");
        assert_eq!(page.header("content-type"), Some("text/plain; charset=utf-8"));
        assert_eq!(page.header("x-content-type-options"), Some("nosniff"));
        assert_eq!(body["type"], format!("/docs/errors/{code}"));
        assert_eq!(body["status"], status);
        assert_eq!(body["request_id"], response.header("request-id").unwrap());
        assert_eq!(body["node"], "n1");
        assert!(body["hint"].as_str().is_some_and(|hint| hint.len() > 10), "{code}: {body}");
        let is_transient = matches!(status, 429 | 503);
        assert_eq!(response.header("retry-after").is_some(), is_transient, "{code}");
        assert_eq!(body["retryable"], is_transient, "{code}");
    }
}
