//! Reads keys, node numbers and peer addresses from requests.

use std::borrow::Cow;

use http::Uri;
use remex_http::mount::{PlusSign, decode};
use remex_model::{Error, ErrorCode, Key};

use crate::api;
use crate::command_line::go_flags;

/// Returns the key: the request target after its first slash, with the query, percent-decoded. The
/// target `/` is the key `/`, because a key cannot be empty.
pub(crate) fn key(uri: &Uri) -> Result<Key, Error> {
    let encoded = Some(after_slash(uri)).filter(|rest| !rest.is_empty()).unwrap_or("/");
    // The store raftexample decodes nothing, so its clients may send a percent sign as it is.
    let key = decode(encoded, PlusSign::Literal).unwrap_or(Cow::Borrowed(encoded.as_bytes()));
    api::key(&key)
}

/// Returns the name of the node in a URL path such as `/4`.
pub(crate) fn node_name(uri: &Uri) -> Result<String, Error> {
    let text = after_slash(uri);
    node_number(text).map(|number| number.to_string()).ok_or_else(|| {
        let detail = format!("`{text}` is not the number of a node");
        let hint = "use the number of a node, such as 4; to delete a key, send DELETE /v1/kv/KEY \
                    to the port for clients";
        Error::new(ErrorCode::BadRequest, detail).hint(hint)
    })
}

/// Returns a number that is written like an integer in Go, without a sign. No node has the number 0.
fn node_number(text: &str) -> Option<u64> {
    let number = go_flags::integer(text).filter(|_| !text.starts_with(['+', '-']))?;
    u64::try_from(number).ok().filter(|number| *number != 0)
}

/// Returns the peer address in the body of a request that adds a node.
pub(crate) fn address(body: &[u8]) -> Result<String, Error> {
    api::peer_address("body", std::str::from_utf8(body).unwrap_or_default().trim())
        .map_err(|error| error.hint("send the peer URL of the node: -d http://127.0.0.1:42379"))
}

fn after_slash(uri: &Uri) -> &str {
    let target = uri.path_and_query().map_or("", |target| target.as_str());
    target.strip_prefix('/').unwrap_or(target)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uri(text: &'static str) -> Uri {
        Uri::from_static(text)
    }

    #[test]
    fn r4_key_is_the_request_target_after_its_first_slash() {
        for (target, expected) in [
            ("/my-key", "my-key"),
            ("//my-key", "/my-key"),
            ("/%2Fmy-key", "/my-key"),
            ("/", "/"),
            ("//", "/"),
            ("///", "//"),
            ("/?a=b", "?a=b"),
            ("/a?b=1", "a?b=1"),
            ("/a%3Fb=1", "a?b=1"),
            ("/a?", "a?"),
            ("/a/../b/", "a/../b/"),
            ("/a+b%20c%2520", "a+b c%20"),
            ("/ü%F0%9F%AA%B6", "ü🪶"),
            ("/100%", "100%"),
            // HTTP/2 requests, and requests to a proxy, contain the whole URL.
            ("http://127.0.0.1:12380/a?b", "a?b"),
        ] {
            assert_eq!(key(&uri(target)).unwrap(), Key::from(expected), "{target}");
        }
        for target in ["/%00", "/%FF"] {
            assert_eq!(key(&uri(target)).unwrap_err().code, ErrorCode::InvalidKey, "{target}");
        }
    }

    #[test]
    fn r5_r6_node_name_is_its_number() {
        assert_eq!(node_name(&uri("/0x4")).unwrap(), "4");
        for target in ["/", "/my-key", "/4?x", "//4", "/0"] {
            let error = node_name(&uri(target)).unwrap_err();
            assert_eq!(error.code, ErrorCode::BadRequest, "{target}");
        }
    }

    #[test]
    fn r5_post_accepts_the_url_of_a_peer() {
        assert_eq!(address(b"http://127.0.0.1:42379").unwrap(), "127.0.0.1:42379");
        assert_eq!(address(b"http://127.0.0.1:42379\n").unwrap(), "127.0.0.1:42379");
        for body in [&b""[..], b"http://127.0.0.1", b"\xff", b"value"] {
            assert_eq!(address(body).unwrap_err().code, ErrorCode::BadRequest, "{body:?}");
        }
    }

    #[test]
    fn r5_r6_number_has_the_syntax_of_go() {
        for (text, number) in [
            ("4", 4),
            ("0x4", 4),
            ("0X1f", 31),
            ("0b101", 5),
            ("0o17", 15),
            ("017", 15),
            ("0_7", 7),
            ("0x_f_f", 255),
            ("1_000", 1000),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(node_number(text), Some(number), "{text}");
        }
    }

    #[test]
    fn r5_r6_other_texts_are_not_numbers() {
        for text in [
            "",
            "0",
            "00",
            "0x",
            "0b",
            "0b2",
            "08",
            "_1",
            "1_",
            "1__0",
            "0x_",
            "+4",
            "-4",
            "0x+4",
            " 4",
            "4 ",
            "4/",
            "4?x",
            "4.0",
            "four",
            "1e3",
            "%34",
            "ü",
            "0ü",
            "18446744073709551616",
        ] {
            assert_eq!(node_number(text), None, "{text}");
        }
    }
}
