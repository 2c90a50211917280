//! Converts between the HTTP bodies of the TailFeather API and the types of `remex-model`.

use std::borrow::Cow;

use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use remex_model::{
    ClusterView, Consistency, Error, ErrorCode, MemberRole, NodeRole, NodeStatus, Value, Write,
};
use serde::Serialize;
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};

use super::lenient;
use super::wire::{Flock, Node};
use crate::api;

const BATCH: &str = r#"[{"Type":"Add","Key":"a","Value":1},{"Type":"Del","Key":"b"}]"#;

/// Returns a JSON response with the indentation of Json.NET.
pub(crate) fn json_response<T: Serialize>(status: StatusCode, body: &T) -> Response {
    let json = serde_json::to_vec(body).expect("a structure of texts and numbers is valid JSON");
    let headers = [(CONTENT_TYPE, "application/json; charset=utf-8")];
    api::final_response((status, headers, api::indent(&json)).into_response())
}

/// Returns the value to store for a text: JSON if Json.NET can read the text, or else a JSON string.
pub(crate) fn value(text: &str) -> Value {
    let json = lenient::to_strict(text).map_or_else(|| json!(text).to_string(), Cow::into_owned);
    Value::json(json)
}

/// Returns a stored value as JSON: text as a JSON string, and other bytes as `{"base64": …}`.
pub(crate) fn value_json(value: &Value) -> Box<RawValue> {
    let json = match std::str::from_utf8(&value.bytes) {
        Ok(text) => {
            if value.json
                && let Ok(json) = RawValue::from_string(text.to_owned())
            {
                return json;
            }
            to_raw_value(text)
        }
        Err(_) => to_raw_value(&json!({ "base64": STANDARD.encode(&value.bytes) })),
    };
    json.expect("text is valid JSON")
}

/// Reads the writes of a batch.
///
/// # Errors
/// Returns an error if the body is not a list of operations. Names the invalid operation.
pub(crate) fn batch(body: &[u8]) -> Result<Vec<Write>, Error> {
    let text = std::str::from_utf8(body).map_err(|error| {
        let position = error.valid_up_to();
        api::invalid_json(format_args!("not UTF-8 from byte {position} on"), BATCH)
    })?;
    // If the text cannot be converted to strict JSON, the JSON parser gets the original text, so that its error has the
    // correct position.
    let json = lenient::to_strict(text).unwrap_or(Cow::Borrowed(text));
    let operations: Vec<&RawValue> =
        serde_json::from_str(&json).map_err(|error| api::invalid_json(error, BATCH))?;
    let write = |(position, json): (usize, &RawValue)| {
        operation(json).map_err(|error| Error {
            detail: format!("operation {position}: {}", error.detail),
            hint: Some(format!("send a body like {BATCH}")),
            ..error
        })
    };
    operations.into_iter().enumerate().map(write).collect()
}

/// Reads an operation of a batch. `Type` is `Add` (default) or `Del`, or the number 0 or 1 for them.
fn operation(json: &RawValue) -> Result<Write, Error> {
    let invalid = |detail: String| Error::new(ErrorCode::BadRequest, detail);
    let [kind, key, value] =
        api::members::<&RawValue, 3>(json.get().as_bytes(), ["Type", "Key", "Value"])
            .map_err(|error| invalid(error.to_string()))?;
    let key = key.ok_or_else(|| invalid("`Key` is missing".to_owned()))?;
    let key: String = serde_json::from_str(key.get())
        .map_err(|error| invalid(format!("`Key` must be text: {error}")))?;
    let key = api::key(key.as_bytes())?;
    let kind = kind.map_or("Add", RawValue::get);
    match kind.trim_matches('"').to_ascii_lowercase().as_str() {
        "add" | "0" => {
            let json = value.ok_or_else(|| invalid("`Value` is missing".to_owned()))?;
            Ok(Write::Put { key, value: Value::json(json.get().to_owned()), lease: 0 })
        }
        "del" | "1" => Ok(Write::Delete { key }),
        _ => Err(invalid(format!("`Type` is {kind}; it must be `Add` or `Del`"))),
    }
}

/// The parameter `mode` of a read: which node responds, and whether the value must be the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadMode {
    /// Any node responds with the value in its own copy, which may be old.
    Any,
    /// Any node responds with the newest committed value.
    Quorum,
    /// Only the leader responds, with the newest committed value.
    Leader,
}

impl ReadMode {
    /// Returns the mode for the parameters `mode` and `consistency`. Only one of them can be given.
    pub(crate) fn of(mode: Option<&str>, consistency: Option<&str>) -> Result<Self, Error> {
        let invalid = |detail: &str| Err(Error::new(ErrorCode::BadRequest, detail));
        match (mode.map(str::to_ascii_lowercase).as_deref(), consistency) {
            (None | Some("any"), None) | (None, Some("stale")) => Ok(Self::Any),
            (Some("quorum"), None) | (None, Some("linearizable")) => Ok(Self::Quorum),
            (Some("leader"), None) => Ok(Self::Leader),
            (Some(_), None) => invalid("Unknown read mode"),
            (None, Some(_)) => invalid("`consistency` must be `linearizable` or `stale`"),
            (Some(_), Some(_)) => invalid("`mode` and `consistency` cannot be combined"),
        }
    }

    pub(crate) fn consistency(self) -> Consistency {
        match self {
            Self::Any => Consistency::Stale,
            Self::Quorum | Self::Leader => Consistency::Linearizable,
        }
    }
}

/// Returns the role of a node, as the store TailFeather names it.
pub(crate) fn state(role: NodeRole) -> &'static str {
    match role {
        NodeRole::Leader => "Leader",
        NodeRole::Candidate => "Candidate",
        NodeRole::Follower | NodeRole::Learner => "Follower",
        NodeRole::Repairing => "SnapshotInstallation",
        NodeRole::Waiting | NodeRole::Removed => "None",
    }
}

/// Returns the response to `GET /tailfeather/admin/flock`: the members of the cluster and the state of the node.
pub(crate) fn flock(status: &NodeStatus, cluster: ClusterView) -> Flock {
    let leader = cluster.members.iter().find(|member| Some(member.id) == cluster.leader);
    let mut flock = Flock {
        current_leader: leader.map(|member| member.name.clone()),
        current_term: cluster.term.get(),
        state: state(status.role).to_owned(),
        commit_index: status.commit_index.get(),
        ..Flock::default()
    };
    for member in cluster.members {
        let nodes = match member.role {
            MemberRole::Voter => &mut flock.all_voting_nodes,
            MemberRole::Learner if member.auto_promote => &mut flock.promotable_nodes,
            MemberRole::Learner => &mut flock.non_voting_nodes,
        };
        let uri = Some(member.client_url).filter(|url| !url.is_empty());
        nodes.push(Node { name: member.name, uri });
    }
    flock
}

/// Returns a URL with port 80 if the URL has no port.
pub(crate) fn with_port(url: &str) -> Cow<'_, str> {
    let bare = url.strip_suffix('/').unwrap_or(url);
    match bare.strip_prefix("http://") {
        Some(host) if !host.is_empty() && (host.ends_with(']') || !host.contains([':', '/'])) => {
            Cow::Owned(format!("{bare}:80"))
        }
        _ => Cow::Borrowed(url),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &str, json: &str) -> Write {
        Write::Put { key: key.into(), value: Value::json(json.to_owned()), lease: 0 }
    }

    #[test]
    fn t8_value_is_stored_as_json_or_as_a_json_string() {
        for (text, stored) in [
            ("hello", "\"hello\""),
            ("42", "42"),
            ("true", "true"),
            ("null", "null"),
            ("\"x\"", "\"x\""),
            ("'x'", "\"x\""),
            ("", "\"\""),
            ("{a:1", "\"{a:1\""),
            ("say \"hi\"\n", "\"say \\\"hi\\\"\\n\""),
            ("{ \"a\": 1.50 }", "{ \"a\": 1.50 }"),
        ] {
            assert_eq!(value(text), Value::json(stored.to_owned()), "{text}");
        }
    }

    #[test]
    fn t10_stored_values_are_returned_as_json() {
        for (value, json) in [
            (Value::json(" { \"a\": 1 } "), "{ \"a\": 1 }"),
            (Value::raw("42"), "\"42\""),
            (Value::raw(""), "\"\""),
            (Value::raw(vec![0xff, 0]), r#"{"base64":"/wA="}"#),
        ] {
            assert_eq!(value_json(&value).get(), json);
        }
    }

    #[test]
    fn t14_batch_accepts_the_json_of_json_net() {
        let want = [
            put("a", "1"),
            Write::Delete { key: "b".into() },
            put("c", "null"),
            Write::Delete { key: "d".into() },
            put("e", "{\"x\":1.50}"),
        ];
        let strict = r#"[{"Type":"Add","Key":"a","Value":1},{"Type":"Del","Key":"b"},
            {"Type":0,"Key":"c","Value":null},{"type":1,"key":"d","Value":7,"Other":[]},
            {"KEY":"e","VALUE":{"x":1.50}}]"#;
        assert_eq!(batch(strict.as_bytes()).unwrap(), want);
        let lenient = "[{Type:'Add',Key:'a',Value:1,},{Type:'1',Key:'b'},\
            {Value:null,Key:'c',Type:'0'},{Type:'DEL',Key:'d'},\
            {Type:'Add',Key:'e',Value:{'x':1.50}}]//";
        assert_eq!(batch(lenient.as_bytes()).unwrap(), want);
        assert_eq!(batch(b"[]").unwrap(), []);
    }

    #[test]
    fn t14_error_names_the_invalid_operation() {
        for (body, said) in [
            (
                r#"[{"Type":"Del","Key":"a"},{"Type":"Move","Key":"b"}]"#,
                "operation 1: `Type` is \"Move\"",
            ),
            (r#"[{"Type":2,"Key":"a"}]"#, "operation 0: `Type` is 2"),
            (r#"[{"Type":null,"Key":"a","Value":1}]"#, "`Type` is null"),
            (r#"[{"Type":"Add","Key":"a"}]"#, "`Value` is missing"),
            (r#"[{"Type":"Del"}]"#, "`Key` is missing"),
            (r#"[{"Type":"Del","Key":7}]"#, "`Key` must be text"),
            (r#"[{"Type":"Del","Key":""}]"#, "the key is empty"),
            ("[1]", "operation 0"),
            ("{}", "expected a sequence"),
            ("null", "expected a sequence"),
            ("", "EOF"),
            ("[{'Type'", "line 1 column"),
        ] {
            let error = batch(body.as_bytes()).unwrap_err();
            assert!(error.detail.contains(said), "{body}: {}", error.detail);
            assert!(error.hint.is_some());
        }
        assert!(batch(b"[\xff]").unwrap_err().detail.contains("byte 1"));
    }

    #[test]
    fn t12_read_mode_follows_from_mode_or_consistency() {
        for (mode, consistency, expected) in [
            (None, None, ReadMode::Any),
            (Some("any"), None, ReadMode::Any),
            (Some("Quorum"), None, ReadMode::Quorum),
            (Some("leader"), None, ReadMode::Leader),
            (None, Some("linearizable"), ReadMode::Quorum),
            (None, Some("stale"), ReadMode::Any),
        ] {
            assert_eq!(ReadMode::of(mode, consistency).unwrap(), expected);
        }
        assert_eq!(ReadMode::of(Some("all"), None).unwrap_err().detail, "Unknown read mode");
        assert!(ReadMode::of(None, Some("strong")).is_err());
        assert!(ReadMode::of(Some("any"), Some("stale")).is_err());
    }

    #[test]
    fn t20_url_without_a_port_gets_port_80() {
        for (url, with) in [
            ("http://two", "http://two:80"),
            ("http://two/", "http://two:80"),
            ("http://[::1]", "http://[::1]:80"),
            ("http://two:9078", "http://two:9078"),
            ("http://[::1]:9078/", "http://[::1]:9078/"),
            ("nonsense", "nonsense"),
            ("http://", "http://"),
        ] {
            assert_eq!(with_port(url), with);
        }
    }
}
