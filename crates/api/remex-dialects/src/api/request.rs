//! Reads keys, query parameters and JSON bodies.

use std::fmt;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use remex_http::mount::{
    Call, PlusSign, check_whole_body, decode, key_text, pairs_bytes_max, read, text_body,
};
use remex_model::{
    Consistency, Error, ErrorCode, Get, GetResponse, Key, Limits, ReadOptions, Write,
};
use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};

use super::response::plain_status;

/// A stale read must work without a quorum, so it waits at most this long for the newest writes.
const CATCH_UP_MAX: Duration = Duration::from_secs(1);

/// Reads a body of at most `bytes_max` bytes that is text, and returns it as UTF-8.
pub(crate) async fn read_body(
    call: &Call,
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
) -> Result<Bytes, Error> {
    text_body(&read_bytes(call, headers, body, bytes_max).await?)
}

async fn read_bytes(
    call: &Call,
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
) -> Result<Bytes, Error> {
    let too_large = |length| {
        let detail = format!("the request body has {length} bytes, the limit is {bytes_max}");
        Error::new(ErrorCode::RequestTooLarge, detail)
            .hint("send shorter values, or fewer keys in one request")
    };
    read_whole(call, headers, body, bytes_max, too_large).await
}

/// Reads a body that is a value.
pub(crate) async fn read_value(
    call: &Call,
    headers: &HeaderMap,
    body: Body,
) -> Result<Bytes, Error> {
    let bytes_max = call.service().limits().value_bytes_max;
    let too_large = |length| Limits::value_too_large(length, bytes_max);
    read_whole(call, headers, body, bytes_max, too_large).await
}

async fn read_whole(
    call: &Call,
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
    too_large: impl FnOnce(usize) -> Error,
) -> Result<Bytes, Error> {
    let body = read(body, bytes_max, call.deadline(), too_large).await.map_err(|error| {
        if error.code != ErrorCode::Timeout {
            return error;
        }
        // A timeout has the status 500, but the imitated stores respond with 400 to a body that they cannot read.
        Error::new(ErrorCode::BadRequest, error.detail).hint("send the complete request body")
    })?;
    // An error before the end of the body would close the connection.
    check_whole_body(headers)?;
    Ok(body)
}

/// Reads a body, and atomically applies the writes that `convert` returns for it. Returns an empty response.
pub(crate) async fn write_body(
    call: &Call,
    headers: &HeaderMap,
    body: Body,
    convert: fn(&[u8]) -> Result<Vec<Write>, Error>,
) -> Result<Response, Error> {
    let bytes_max = pairs_bytes_max(&call.service().limits());
    let body = read_bytes(call, headers, body, bytes_max).await?;
    let writes = match text_body(&body) {
        Ok(text) => convert(&text)?,
        // Members that `convert` ignores may have any encoding.
        Err(not_text) => convert(&body).map_err(|_without_cause| not_text)?,
    };
    if !writes.is_empty() {
        call.write_all(writes).await?;
    }
    Ok(plain_status(StatusCode::OK))
}

/// Reads a key at the newest revision.
pub(crate) async fn get(
    call: &Call,
    key: Key,
    consistency: Consistency,
) -> Result<GetResponse, Error> {
    let get = Get { key, options: ReadOptions::default() };
    // In the imitated systems, the leader applies each write first, so their users read there to get the newest value.
    if consistency == Consistency::Stale && call.service().may_lag_as_leader() {
        // This read only lets the node catch up. The next one counts for the quotas, and reports any error.
        let attempt = call.restarted_with(CATCH_UP_MAX).with_follow_up(true);
        drop(attempt.get(get.clone(), Consistency::Linearizable).await);
    }
    call.get(get, consistency).await
}

/// Deletes a key. Returns an empty response.
pub(crate) async fn delete(call: &Call, key: Key) -> Result<Response, Error> {
    call.write_all(vec![Write::Delete { key }]).await?;
    Ok(plain_status(StatusCode::OK))
}

/// Returns the error for a body that is not the expected JSON, with an example in its hint.
pub(crate) fn invalid_json(cause: impl fmt::Display, example: &str) -> Error {
    Error::new(ErrorCode::InvalidJson, format!("the request body is invalid: {cause}"))
        .hint(format!("send a body like {example}"))
}

/// Reads the JSON body of a put. `names` are the fields that contain the key and the value.
pub(crate) fn put(body: &[u8], names: [&str; 2], example: &str) -> Result<Vec<Write>, Error> {
    let [key, value] = members::<String, 2>(body, names).map_err(|e| invalid_json(e, example))?;
    let missing = |name| invalid_json(format_args!("missing field `{name}`"), example);
    let key = self::key(key.ok_or_else(|| missing(names[0]))?.as_bytes())?;
    let value = value.ok_or_else(|| missing(names[1]))?.into();
    Ok(vec![Write::Put { key, value, lease: 0 }])
}

/// Reads members of a JSON object as Go and Json.NET do: names match in any letter case, the last of
/// several members with one name counts, and other members are ignored.
pub(crate) fn members<'a, T: Deserialize<'a>, const N: usize>(
    json: &'a [u8],
    names: [&str; N],
) -> serde_json::Result<[Option<T>; N]> {
    let mut deserializer = serde_json::Deserializer::from_slice(json);
    let found = std::array::from_fn(|_| None);
    let found = deserializer.deserialize_map(Members { names, found })?;
    deserializer.end()?;
    Ok(found)
}

struct Members<'n, T, const N: usize> {
    names: [&'n str; N],
    found: [Option<T>; N],
}

impl<'de, T: Deserialize<'de>, const N: usize> Visitor<'de> for Members<'_, T, N> {
    type Value = [Option<T>; N];

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a JSON object with `{}`", self.names.join("`, `"))
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut map: M) -> Result<Self::Value, M::Error> {
        while let Some(name) = map.next_key::<String>()? {
            match self.names.iter().position(|known| known.eq_ignore_ascii_case(&name)) {
                Some(index) => self.found[index] = Some(map.next_value()?),
                None => drop(map.next_value::<IgnoredAny>()?),
            }
        }
        Ok(self.found)
    }
}

/// Returns a key, which must be printable text.
pub(crate) fn key(text: &[u8]) -> Result<Key, Error> {
    if text.is_empty() {
        return Err(Error::new(ErrorCode::InvalidKey, "the key is empty")
            .hint("send a key of at least one character"));
    }
    key_text(text).map(Key::from)
}

/// Returns the key in a percent-encoded part of a path. Slashes belong to the key.
pub(crate) fn key_in_path(encoded: &str) -> Result<Key, Error> {
    key(&decode(encoded, PlusSign::Literal)?)
}

/// Returns the first query parameter of this name. Ignores other parameters.
pub(crate) fn parameter(query: Option<&str>, name: &str) -> Result<Option<String>, Error> {
    let pairs = query.unwrap_or_default().split('&');
    let mut pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let is_named =
        |text| matches!(decode(text, PlusSign::Space), Ok(text) if *text == *name.as_bytes());
    let Some((_, value)) = pairs.find(|(text, _)| is_named(text)) else { return Ok(None) };
    parameter_text(name, decode(value, PlusSign::Space)?.into_owned()).map(Some)
}

/// Returns the value of a decoded parameter, which must be UTF-8.
pub(crate) fn parameter_text(name: &str, value: Vec<u8>) -> Result<String, Error> {
    String::from_utf8(value).map_err(|error| {
        let position = error.utf8_error().valid_up_to();
        let detail = format!("the parameter `{name}` is not UTF-8 from byte {position} on");
        Error::new(ErrorCode::BadRequest, detail)
    })
}

/// Returns the consistency of a read: the parameter `consistency`, or `stale` without it.
pub(crate) fn consistency(query: Option<&str>) -> Result<Consistency, Error> {
    match parameter(query, "consistency")?.as_deref() {
        None | Some("stale") => Ok(Consistency::Stale),
        Some("linearizable") => Ok(Consistency::Linearizable),
        Some(other) => {
            let detail =
                format!("`consistency` is `{other}`; it must be `linearizable` or `stale`");
            Err(Error::new(ErrorCode::BadRequest, detail))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameter_returns_the_first_value_of_the_name() {
        let query = Some("a=%zz&k%65y=1+2%2B&key=3&empty=&bare");
        let of = |name| parameter(query, name);
        assert_eq!(of("key").unwrap().as_deref(), Some("1 2+"));
        assert_eq!(of("empty").unwrap().as_deref(), Some(""));
        assert_eq!(of("bare").unwrap().as_deref(), Some(""));
        assert_eq!(of("other").unwrap(), None);
        assert_eq!(of("a").unwrap_err().code, ErrorCode::BadRequest);
        assert_eq!(parameter(Some("a=%ff"), "a").unwrap_err().code, ErrorCode::BadRequest);
        assert_eq!(parameter(None, "a").unwrap(), None);
    }

    #[test]
    fn read_is_stale_unless_the_query_asks_for_more() {
        for (query, wanted) in [
            (None, Consistency::Stale),
            (Some("consistency=stale"), Consistency::Stale),
            (Some("key=a&consistency=linearizable"), Consistency::Linearizable),
        ] {
            assert_eq!(consistency(query).unwrap(), wanted);
        }
        assert_eq!(
            consistency(Some("consistency=strong")).unwrap_err().code,
            ErrorCode::BadRequest
        );
    }
}
