//! Hints for errors from a server.
//!
//! Servers write hints for HTTP clients. A user of the command line cannot use a hint that names a
//! request, a header or a field, so a hint for the error code replaces such a hint.

use super::{shell, target};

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

/// Returns whether a hint is for HTTP clients.
pub(crate) fn is_for_http(hint: &str) -> bool {
    HTTP_TEXTS.iter().any(|text| hint.contains(text))
}

/// Returns the hint for an error code from the node at `endpoint`.
pub(crate) fn for_terminal(code: &str, endpoint: &str) -> String {
    // The name of a context is added when the hint is printed.
    let option =
        target::context().map_or_else(|| shell::endpoint_option(endpoint), |_| String::new());
    let run = |what: &str, command: &str| format!("{what}: remex {command}{option}");
    match code {
        "unauthenticated" => {
            run("use --token-file FILE or REMEX_TOKEN; to get a token", "auth login USER")
        }
        "key_not_found" => run("list the keys", "ls"),
        "future_revision" => "use an earlier revision".to_owned(),
        "compacted" => "read the current value: omit --rev and --at".to_owned(),
        "invalid_key" => "use only printable characters in the key".to_owned(),
        "member_not_found" | "member_exists" | "change_in_progress" => {
            run("list the members", "cluster members")
        }
        "would_lose_quorum" => run("find the voters that cannot take writes", "status"),
        "request_too_large" => {
            run("split the request; to delete any amount of data in steps", "del --prefix P")
        }
        "overloaded" => "retry later, or send fewer requests at a time".to_owned(),
        "timeout" | "no_leader" | "not_ready" | "draining" | "internal" => {
            run("check the cluster", "status")
        }
        _ => "repeat the command with --help to see its options".to_owned(),
    }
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
    fn for_terminal_suggests_commands_for_the_same_node() {
        let hint = |endpoint| for_terminal("key_not_found", endpoint);
        assert_eq!(hint("http://127.0.0.1:7480"), "list the keys: remex ls");
        assert_eq!(hint("http://h:1"), "list the keys: remex ls -e http://h:1");
    }
}
