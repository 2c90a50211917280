//! Request ids. They connect a response with the lines in the log.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};

/// Header with the request id, in requests and responses.
pub(crate) const REQUEST_ID: HeaderName = HeaderName::from_static("request-id");

/// Maximum length of a request id from a client in bytes. A longer id is truncated.
const CLIENT_ID_BYTES_MAX: usize = 128;

/// The id of a request. It is visible ASCII, so it is valid in headers, log lines and JSON.
#[derive(Debug)]
pub(crate) struct RequestId(Bytes);

impl RequestId {
    /// Returns the id that a client has sent, if it is valid.
    fn from_client(value: &HeaderValue) -> Option<Self> {
        let bytes = value.as_bytes();
        let is_valid = !bytes.is_empty() && bytes.iter().all(u8::is_ascii_graphic);
        is_valid
            .then(|| Self(Bytes::copy_from_slice(&bytes[..bytes.len().min(CLIENT_ID_BYTES_MAX)])))
    }

    pub(crate) fn as_str(&self) -> &str {
        str::from_utf8(&self.0).expect("a request id is visible ASCII")
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        self.0.clone()
    }

    pub(crate) fn into_header(self) -> HeaderValue {
        HeaderValue::from_maybe_shared(self.0).expect("a request id is visible ASCII")
    }
}

/// Creates request ids from a random prefix and a counter.
#[derive(Debug)]
pub(crate) struct RequestIds {
    prefix: String,
    next: AtomicU64,
}

impl RequestIds {
    pub(crate) fn new() -> Self {
        // The hasher of the standard library has a random seed. So each server process has another
        // prefix for its request ids.
        let prefix = RandomState::new().hash_one(std::process::id()) >> 16;
        Self { prefix: format!("{prefix:012x}"), next: AtomicU64::new(1) }
    }

    /// Returns the client's request id if it is valid, or a new one.
    pub(crate) fn of(&self, headers: &HeaderMap) -> RequestId {
        headers.get(REQUEST_ID).and_then(RequestId::from_client).unwrap_or_else(|| self.create())
    }

    fn create(&self) -> RequestId {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        RequestId(format!("{}-{number:x}", self.prefix).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(ids: &RequestIds, value: &[u8]) -> HeaderValue {
        let mut headers = HeaderMap::new();
        headers.insert(REQUEST_ID, HeaderValue::from_bytes(value).unwrap());
        ids.of(&headers).into_header()
    }

    #[test]
    fn valid_id_of_client_is_kept_and_long_id_truncated() {
        let ids = RequestIds::new();
        assert_eq!(of(&ids, b"trace-7/x"), "trace-7/x");
        assert_eq!(of(&ids, &[b'a'; 500]).len(), CLIENT_ID_BYTES_MAX);
    }

    #[test]
    fn invalid_or_missing_id_is_replaced_by_new_id() {
        let ids = RequestIds::new();
        let created = [
            of(&ids, b""),
            of(&ids, b"a b"),
            of(&ids, "ü".as_bytes()),
            ids.of(&HeaderMap::new()).into_header(),
        ];
        for (position, id) in created.iter().enumerate() {
            let text = id.to_str().unwrap();
            assert!(text.len() >= 14 && text.is_ascii(), "{text}");
            assert_eq!(text.split_once('-').unwrap().1, format!("{:x}", position + 1));
        }
    }
}
