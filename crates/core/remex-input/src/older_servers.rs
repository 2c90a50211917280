//! The only code that reads messages: those of releases up to 0.4, whose responses lack the fields that callers need.
//!
//! These releases no longer change, so their texts are fixed. Call a function here only if the response lacks the field
//! that replaces it.

/// Texts that occur only in hints for HTTP clients.
const HTTP_TEXTS: &[&str] = &[
    "GET ",
    "/v1/",
    "min_revision",
    "=true",
    "Retry-After",
    "Idempotency-Key",
    "If-Match",
    "ETag",
    "Content-Type",
    "JSON",
    "the body",
    "the query",
    "the header",
    "this request",
    "parameter",
    "percent-encode",
    "`rev`",
    "`outcome`",
    "`detail`",
    "`request_id`",
    "`oldest_revision`",
];

/// The reason with which a node refuses a stranger. The refusal has the format of the first release and no code of its own,
/// so this text is a constant of the protocol between nodes. Operators see another sentence, which may change.
pub const AUTHENTICATION_REFUSAL: &str =
    "authentication failed; all nodes need --tls with the same CA, or the same --peer-secret-file";

/// Returns whether a node has refused a connection because it requires authentication.
pub fn is_authentication_refusal(reason: &str) -> bool {
    reason == AUTHENTICATION_REFUSAL
}

/// Returns whether a hint is for HTTP clients. Newer servers send the field `hint_for`.
pub fn is_for_http(hint: &str) -> bool {
    HTTP_TEXTS.iter().any(|text| hint.contains(text))
}

/// Returns whether the error for an unknown path names this path. Newer servers send the field `path`.
pub fn names_path(detail: &str, path: &str) -> bool {
    detail.contains(path)
}

/// Returns whether the error for an unknown parameter is about `name`, which newer servers know.
pub fn lacks_name_parameter(detail: &str) -> bool {
    detail.contains("`name`")
}

/// Returns why a history ends, from the description of its end. Newer servers send the field `cause`.
pub fn cause_of_history_end(detail: &str) -> Option<&str> {
    detail.split_once(", because of ").map(|(_, cause)| cause)
}

/// Returns the command in the hint for the end of a history. Newer servers send the field `fix`.
pub fn fix_of_history_end(hint: &str) -> Option<&str> {
    hint.strip_prefix("to keep more from now on: ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_for_http_recognizes_requests_headers_and_fields() {
        for hint in [
            "list the keys that there are: GET /v1/kv?prefix=",
            "wait for it with min_revision",
            r#"the body is {"peer_url":"10.0.0.4:7481"}"#,
            "the write may still happen: read the key, or retry with the same Idempotency-Key",
        ] {
            assert!(is_for_http(hint), "{hint}");
        }
        for hint in ["see: remex cluster members", "start n4 with an empty --data-dir and --wait"] {
            assert!(!is_for_http(hint), "{hint}");
        }
    }

    #[test]
    fn end_of_history_is_split_into_cause_and_command() {
        let detail = "the history goes back to revision 7, because of the setting history-age = 1h";
        assert_eq!(cause_of_history_end(detail), Some("the setting history-age = 1h"));
        let hint = "to keep more from now on: remex settings history-age 2h";
        assert_eq!(fix_of_history_end(hint), Some("remex settings history-age 2h"));
    }
}
