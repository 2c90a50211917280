//! The headers `If-Match` and `If-None-Match` (RFC 9110 §13). The entity tag of a key is the revision of its last write
//! in quotes.

use http::header::{IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue};
use remex_input::hint::for_http;
use remex_model::{Condition, Error, ErrorCode, Key, Predicate, Revision};

/// Returns the conditions for a write of `key`.
pub(crate) fn of_write(headers: &HeaderMap, key: &Key) -> Result<Vec<Condition>, Error> {
    let mut conditions = Vec::new();
    for value in headers.get_all(IF_MATCH) {
        let test = match value.as_bytes().trim_ascii() {
            b"*" => Predicate::Exists,
            tag => Predicate::Revision(parse_tag(tag).ok_or_else(|| invalid_match(value))?),
        };
        conditions.push(Condition { key: key.clone(), test });
    }
    for value in headers.get_all(IF_NONE_MATCH) {
        if value.as_bytes().trim_ascii() != b"*" {
            let detail = "a write supports only `If-None-Match: *`, which requires that the key does not exist";
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint(for_http("send `If-Match: \"R\"` to write only if the key has revision R")));
        }
        conditions.push(Condition { key: key.clone(), test: Predicate::Absent });
    }
    Ok(conditions)
}

/// Rejects conditions on a request that does not support them. Ignoring a condition could overwrite data.
pub(crate) fn none(headers: &HeaderMap) -> Result<(), Error> {
    for name in [IF_MATCH, IF_NONE_MATCH] {
        if headers.contains_key(&name) {
            let detail = format!("this request does not support the header `{name}`");
            return Err(Error::new(ErrorCode::BadRequest, detail).hint(for_http(
                "omit this header; only writes of a single key support If-Match and If-None-Match",
            )));
        }
    }
    Ok(())
}

/// Returns whether the client already has the key at `revision`. The status of a read is then 304.
pub(crate) fn client_has(if_none_match: &[HeaderValue], revision: Revision) -> bool {
    if_none_match.iter().any(|value| {
        value.as_bytes().split(|&byte| byte == b',').any(|tag| {
            let tag = tag.trim_ascii();
            tag == b"*" || parse_tag(tag.strip_prefix(b"W/").unwrap_or(tag)) == Some(revision)
        })
    })
}

/// Returns the revision in an entity tag.
fn parse_tag(tag: &[u8]) -> Option<Revision> {
    let digits = tag.strip_prefix(b"\"")?.strip_suffix(b"\"")?;
    if !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    std::str::from_utf8(digits).ok()?.parse().ok().map(Revision)
}

fn invalid_match(value: &HeaderValue) -> Error {
    let value = String::from_utf8_lossy(value.as_bytes());
    let detail = format!("`If-Match: {value}` is neither a single ETag of a key nor `*`");
    Error::new(ErrorCode::BadRequest, detail).hint(for_http(
        "send the ETag of an earlier response with its quotes, as in: If-Match: \"42\"",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(name: http::HeaderName, value: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(name, HeaderValue::from_static(value))])
    }

    fn test(name: http::HeaderName, value: &'static str) -> Option<Predicate> {
        let conditions = of_write(&headers(name, value), &"k".into()).ok()?;
        Some(conditions.first().expect("the header has a condition").test.clone())
    }

    #[test]
    fn of_write_returns_condition_of_header() {
        assert_eq!(test(IF_MATCH, "\"42\""), Some(Predicate::Revision(Revision(42))));
        assert_eq!(test(IF_MATCH, " * "), Some(Predicate::Exists));
        assert_eq!(test(IF_NONE_MATCH, "*"), Some(Predicate::Absent));
        for value in ["42", "W/\"42\"", "\"a\"", "\"1\", \"2\"", "\"+1\"", "", "\""] {
            assert_eq!(test(IF_MATCH, value), None, "{value}");
        }
        assert_eq!(test(IF_NONE_MATCH, "\"42\""), None);
    }

    #[test]
    fn client_has_accepts_weak_tags_and_lists() {
        let has = |value| client_has(&[HeaderValue::from_static(value)], Revision(42));
        assert!(has("\"42\"") && has("W/\"42\"") && has("\"1\", \"42\"") && has("*"));
        assert!(!has("\"41\"") && !has("42") && !has("\"a,b\""));
    }
}
