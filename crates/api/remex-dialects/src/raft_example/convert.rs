//! Reads keys, values and nodes from requests.

use remex_model::{Error, ErrorCode, Key, Write};

use crate::api;

/// Reads the write in the body of `/set`.
pub(crate) fn put(body: &[u8]) -> Result<Vec<Write>, Error> {
    api::put(body, ["key", "value"], r#"{"key": "x", "value": "23"}"#)
}

/// Returns the key in the query of `/get` and `/del`.
pub(crate) fn key(query: Option<&str>) -> Result<Key, Error> {
    api::key(required(query, "key", "x")?.as_bytes())
}

/// Returns the name and the peer address in the query of `/join`.
pub(crate) fn follower(query: Option<&str>) -> Result<(String, String), Error> {
    let address = required(query, "followerAddr", "localhost:2223")?;
    let name = required(query, "followerId", "node2")?;
    Ok((name, api::peer_address("followerAddr", &address)?))
}

fn required(query: Option<&str>, name: &str, example: &str) -> Result<String, Error> {
    api::parameter(query, name)?.filter(|text| !text.is_empty()).ok_or_else(|| {
        let detail = format!("the parameter `{name}` is missing or empty");
        Error::new(ErrorCode::BadRequest, detail).hint(format!("add {name}={example} to the query"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(key: &str, value: &str) -> Write {
        Write::Put { key: key.into(), value: value.into(), lease: 0 }
    }

    #[test]
    fn e6_member_names_match_in_any_case_and_the_last_one_counts() {
        for body in [
            r#"{"key": "x", "value": "23"}"#,
            r#" {"Value":"23","Key":"x"}"#,
            r#"{"KEY":"y","vAlUe":"0","key":"x","other":[1,{}],"value":"23"}"#,
            r#"{"\u006bey":"x","value":"\u0032\u0033"}"#,
        ] {
            assert_eq!(put(body.as_bytes()).unwrap(), [write("x", "23")], "{body}");
        }
        assert_eq!(put(br#"{"key":"x","value":"[1, 2]"}"#).unwrap(), [write("x", "[1, 2]")]);
    }

    #[test]
    fn e8_set_rejects_a_body_without_two_texts() {
        for body in [
            "",
            "x",
            "[]",
            "null",
            "{}",
            r#"{"key":"x"}"#,
            r#"{"value":"23"}"#,
            r#"{"key":"x","value":23}"#,
            r#"{"key":"x","value":null}"#,
            r#"{"key":1,"key":"x","value":"23"}"#,
            r#"{"key":"x","value":"23"}{}"#,
        ] {
            assert_eq!(put(body.as_bytes()).unwrap_err().code, ErrorCode::InvalidJson, "{body}");
        }
        let error = put(br#"{"key":"a\n","value":""}"#).unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidKey);
    }

    #[test]
    fn e3_join_needs_an_address_and_an_id() {
        let of = |query| follower(Some(query));
        assert_eq!(
            of("followerAddr=localhost:2223&followerId=node2").unwrap(),
            ("node2".to_owned(), "localhost:2223".to_owned())
        );
        for query in [
            "",
            "followerId=node2",
            "followerAddr=localhost:2223",
            "followerAddr=localhost&followerId=node2",
            "followerAddr=&followerId=node2",
        ] {
            assert_eq!(of(query).unwrap_err().code, ErrorCode::BadRequest, "{query}");
        }
    }

    #[test]
    fn e10_query_without_a_key_is_an_error() {
        assert_eq!(key(Some("key=a%20b&key=c")).unwrap(), Key::from("a b"));
        assert_eq!(key(None).unwrap_err().code, ErrorCode::BadRequest);
    }
}
