//! Why a request of a benchmark failed.

use std::time::Duration;

use super::connection::Head;

/// Pause of a client before it connects again.
pub(super) const RECONNECT_PAUSE: Duration = Duration::from_millis(50);

const DEFAULT_HINT: &str = "check the options: remex bench --help";

/// A failed request.
#[derive(Clone, Debug)]
pub struct Failed {
    /// The error code of the server, or a word for a failed connection.
    pub code: String,
    /// The message for people.
    pub detail: String,
    /// What the user can do if the request is invalid. `None` for other errors.
    pub hint: Option<String>,
    /// Whether a complete response has arrived. If not, the connection cannot be used again.
    pub(super) has_response: bool,
    /// Time that the client waits before its next request.
    pub(super) pause: Duration,
}

impl Failed {
    pub(super) fn without_response(code: &str, detail: String) -> Self {
        let code = code.to_owned();
        Self { code, detail, hint: None, has_response: false, pause: RECONNECT_PAUSE }
    }

    /// Returns the failure of a request that can never succeed.
    pub(super) fn rejected(code: &str, detail: String) -> Self {
        let hint = Some(DEFAULT_HINT.to_owned());
        Self { code: code.to_owned(), detail, hint, has_response: true, pause: Duration::ZERO }
    }
}

/// Returns the error in the response. A missing key is no error.
pub(super) fn check_response(head: Head, body: &[u8]) -> Result<(), Failed> {
    let status = head.status;
    if (200..300).contains(&status) {
        return Ok(());
    }
    let problem: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    let field = |name: &str, default: &str| problem[name].as_str().unwrap_or(default).to_owned();
    let code = field("code", &format!("http_{status}"));
    if code == "key_not_found" {
        return Ok(());
    }
    // 408 and 429 mean that the server is overloaded, not that the request is invalid.
    let is_rejected = (400..500).contains(&status) && !matches!(status, 408 | 429);
    let default_hint = if problem.is_object() {
        DEFAULT_HINT
    } else {
        "if the server is etcd, add --protocol grpc"
    };
    let hint = is_rejected.then(|| field("hint", default_hint));
    let (detail, pause) = (
        field("detail", &format!("HTTP status {status}")),
        Duration::from_secs(head.retry_after_s),
    );
    Err(Failed { code, detail, hint, has_response: true, pause })
}
