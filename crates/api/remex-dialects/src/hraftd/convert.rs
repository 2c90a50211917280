//! Converts between JSON bodies and the types of `remex-model`.

use std::collections::BTreeMap;

use remex_http::mount::check_json_shape;
use remex_model::{ClusterView, Error, Key, Limits, MemberView, NodeInfo, Record, Value, Write};
use serde::Serialize;
use serde_json::json;

use crate::api;

const PUT: &str = r#"{"key": "user1", "val": "batman"}"#;
const JOIN: &str = r#"{"addr": "localhost:12001", "id": "node1"}"#;
const JOIN_IN_DIRECTORY: &str = r#"{"addr": "127.0.0.1:8740"}"#;

/// A JSON object whose values are strings. If a name occurs several times, its last value counts, as in Go.
type Texts = BTreeMap<String, String>;

/// A node that asks to become a member.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct JoiningNode {
    pub(crate) name: String,
    pub(crate) address: String,
}

/// The body of `GET /status`.
#[derive(Serialize)]
pub(crate) struct Status {
    me: Node,
    leader: Node,
    followers: Vec<Node>,
}

/// A node in [`Status`]. For [`Status::leader`], both fields are empty if no leader is known.
#[derive(Default, Serialize)]
struct Node {
    id: String,
    address: String,
}

/// Reads the writes in the body of hraftd's `POST /key`: one for each pair.
pub(crate) fn pairs(body: &[u8]) -> Result<Vec<Write>, Error> {
    let pairs: Texts = parse(body, r#"{"user1": "batman"}"#)?;
    pairs.into_iter().map(|(key, value)| write(&key, value)).collect()
}

/// Reads the write in the body of huffleraft's `POST /{directory}/key`.
pub(crate) fn put(body: &[u8]) -> Result<Vec<Write>, Error> {
    let mut texts = parse(body, PUT)?;
    match (texts.remove("key"), texts.remove("val")) {
        (Some(key), Some(value)) => Ok(vec![write(&key, value)?]),
        _ => Err(api::invalid_json("the fields `key` and `val` are required", PUT)),
    }
}

/// Reads the body of hraftd's `POST /join`.
pub(crate) fn joining_node(body: &[u8]) -> Result<JoiningNode, Error> {
    let mut texts = parse(body, JOIN)?;
    match (texts.remove("addr"), texts.remove("id")) {
        (Some(address), Some(name)) if texts.is_empty() && !name.is_empty() => {
            Ok(JoiningNode { name, address: api::peer_address("addr", &address)? })
        }
        _ => Err(api::invalid_json(
            "the fields `addr` and `id` are required, and no other fields",
            JOIN,
        )),
    }
}

/// Reads the peer address in the body of huffleraft's `POST /{directory}/join`.
pub(crate) fn address(body: &[u8]) -> Result<String, Error> {
    match parse(body, JOIN_IN_DIRECTORY)?.remove("addr") {
        Some(address) => api::peer_address("addr", &address),
        None => Err(api::invalid_json("the field `addr` is required", JOIN_IN_DIRECTORY)),
    }
}

/// Returns the key in a path: all that follows the first `/key/`.
pub(crate) fn key(path: &str) -> Result<Key, Error> {
    api::key_in_path(path.split_once("/key/").map_or("", |(_, key)| key))
}

/// Returns the body of `GET /key/{key}`. The value of a missing key is an empty text.
pub(crate) fn pair(key: &Key, record: Option<&Record>) -> serde_json::Value {
    let value = record.map(|record| api::value_text(&record.value)).unwrap_or_default();
    json!({ (String::from_utf8_lossy(key.as_bytes())): value })
}

/// Returns the body of `GET /status`. The id of a node is its name.
pub(crate) fn status(me: NodeInfo, cluster: ClusterView) -> Status {
    let node = |member: MemberView| Node { id: member.name, address: member.peer_address };
    let mut followers = cluster.members;
    let leader = followers.extract_if(.., |member| member.leader).next();
    Status {
        me: Node { id: me.name, address: me.peer_address },
        leader: leader.map(node).unwrap_or_default(),
        followers: followers.into_iter().map(node).collect(),
    }
}

fn parse(body: &[u8], example: &str) -> Result<Texts, Error> {
    check_json_shape(body, Limits::BATCH_WRITES_CEILING)?;
    serde_json::from_slice(body).map_err(|error| api::invalid_json(error, example))
}

fn write(key: &str, value: String) -> Result<Write, Error> {
    Ok(Write::Put { key: api::key(key.as_bytes())?, value: Value::from(value), lease: 0 })
}

#[cfg(test)]
mod tests {
    use remex_model::ErrorCode;

    use super::*;

    fn written(key: &str, value: &str) -> Write {
        Write::Put { key: key.into(), value: value.into(), lease: 0 }
    }

    #[test]
    fn h10_every_pair_is_written_and_the_last_value_of_a_name_counts() {
        assert_eq!(pairs(br#"{"user1":"batman"}"#).unwrap(), [written("user1", "batman")]);
        assert_eq!(
            pairs(br#"{"b":"1","a":"","b":"2"}"#).unwrap(),
            [written("a", ""), written("b", "2")]
        );
        assert_eq!(pairs(b"{}").unwrap(), []);
    }

    #[test]
    fn h10_post_rejects_a_body_that_is_not_an_object_of_texts() {
        for body in
            ["", "[]", "null", r#"{"a":1}"#, r#"{"a":"1","b":null}"#, r#"{"a":"1"}{"b":"2"}"#]
        {
            assert_eq!(pairs(body.as_bytes()).unwrap_err().code, ErrorCode::InvalidJson, "{body}");
        }
        for body in [r#"{"":"1"}"#, r#"{"a":"1","b\u0000":"2"}"#] {
            assert_eq!(pairs(body.as_bytes()).unwrap_err().code, ErrorCode::InvalidKey, "{body}");
        }
    }

    #[test]
    fn h4_post_in_a_directory_needs_key_and_val() {
        assert_eq!(put(br#"{"val":"no","key":"yes"}"#).unwrap(), [written("yes", "no")]);
        for body in [r#"{"key":"a"}"#, r#"{"val":"a"}"#, r#"{"key":"","val":""}"#, "{}", ""] {
            assert!(put(body.as_bytes()).is_err(), "{body}");
        }
    }

    #[test]
    fn h4_h12_join_rejects_missing_and_unknown_members() {
        let node = JoiningNode { name: "node1".to_owned(), address: "localhost:12001".to_owned() };
        assert_eq!(joining_node(br#"{"addr":"localhost:12001","id":"node1"}"#).unwrap(), node);
        for body in [
            r#"{"addr":"localhost:12001"}"#,
            r#"{"id":"node1"}"#,
            r#"{"addr":"localhost:12001","id":"node1","x":""}"#,
            r#"{"addr":"localhost:12001","ID":"node1"}"#,
            r#"{"addr":"localhost","id":"node1"}"#,
            r#"{"addr":"localhost:12001","id":""}"#,
            r#"{"addr":"localhost:12001","id":1}"#,
        ] {
            assert!(joining_node(body.as_bytes()).is_err(), "{body}");
        }
        assert_eq!(address(br#"{"addr":"127.0.0.1:8740"}"#).unwrap(), "127.0.0.1:8740");
        assert!(address(b"{}").is_err());
    }

    #[test]
    fn h4_h11_key_is_the_path_after_the_first_key() {
        for (path, expected) in [
            ("/key/user1", "user1"),
            ("/key/a/b%2Fc", "a/b/c"),
            ("/key//a", "/a"),
            ("/raft1/key/yes", "yes"),
            ("/raft1/key/a/key/b", "a/key/b"),
            ("/key/key/a", "key/a"),
        ] {
            assert_eq!(key(path).unwrap(), Key::from(expected), "{path}");
        }
        for path in ["/key", "/key/", "/raft1/key", "/raft1/key/", "/key/%00", "/key/%"] {
            assert!(key(path).is_err(), "{path}");
        }
    }
}
