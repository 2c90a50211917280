//! Parsers for parts of requests: percent-encoded text, keys, peer addresses and bodies that are text.

use std::borrow::Cow;

use bytes::Bytes;
use percent_encoding::percent_decode_str;
use remex_input::address::{Address, Scheme};
use remex_input::hint::for_http;
use remex_input::text;
use remex_model::{Error, ErrorCode};

/// The meaning of a plus sign: a plus sign in a path, a space in a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlusSign {
    /// A plus sign.
    Literal,
    /// A space.
    Space,
}

/// Decodes percent-encoded text. Borrows the text if it has no escapes.
///
/// # Errors
/// Returns an error if a percent sign has no two hexadecimal digits after it.
pub fn decode(text: &str, plus: PlusSign) -> Result<Cow<'_, [u8]>, Error> {
    let is_escape = |after: &str| {
        after.len() >= 2 && after.bytes().take(2).all(|byte| byte.is_ascii_hexdigit())
    };
    if !text.split('%').skip(1).all(is_escape) {
        let detail = format!("`{text}` has a percent sign without two hexadecimal digits after it");
        return Err(Error::new(ErrorCode::BadRequest, detail).hint("send a percent sign as %25"));
    }
    if plus == PlusSign::Space && text.contains('+') {
        return Ok(percent_decode_str(&text.replace('+', " ")).collect());
    }
    Ok(percent_decode_str(text).into())
}

/// Checks that a key is UTF-8 without control characters, so that every protocol can read it. The store checks the
/// length.
///
/// # Errors
/// [`ErrorCode::InvalidKey`].
pub fn key_text(key: &[u8]) -> Result<&str, Error> {
    let text = std::str::from_utf8(key).map_err(|error| {
        let detail =
            format!("the key is not UTF-8: invalid byte at offset {}", error.valid_up_to());
        Error::new(ErrorCode::InvalidKey, detail).hint(for_http("use UTF-8 text, percent-encoded"))
    })?;
    // Fast check for printable ASCII, which most keys are.
    if key.iter().all(|byte| (0x20..0x7f).contains(byte)) {
        return Ok(text);
    }
    match text.chars().position(char::is_control) {
        None => Ok(text),
        Some(position) => {
            let detail = format!("character {} of the key is a control character", position + 1);
            Err(Error::new(ErrorCode::InvalidKey, detail)
                .hint("use only printable characters in the key"))
        }
    }
}

/// Parses `host:port` or `http://host:port`, and returns `host:port`. `field` is the name of the request field.
///
/// # Errors
/// Returns an error if the text is not the address of a node.
pub fn peer_address(field: &str, url: &str) -> Result<String, Error> {
    let fail = |reason: &str| {
        let detail = format!("`{field}` is `{url}`; {reason}");
        Err(Error::new(ErrorCode::BadRequest, detail))
    };
    match Address::parse(url) {
        Ok(Address { scheme: Some(Scheme::Https), .. }) => {
            fail("leave out https://, because the option --tls turns on TLS between nodes")
        }
        Ok(Address { host, port: Some(port), .. }) => Ok(format!("{host}:{port}")),
        Ok(_) => fail("it must be HOST:PORT with the port for other nodes"),
        Err(reason) => fail(&reason),
    }
}

/// Returns a body that is JSON or other text as UTF-8 without a byte-order mark. A body that is a value must not pass
/// through this function, because a value keeps its bytes.
///
/// # Errors
/// [`ErrorCode::InvalidJson`] if the body is neither UTF-8 nor UTF-16.
pub fn text_body(body: &Bytes) -> Result<Bytes, Error> {
    match text::decode(body).map_err(|cause| cause.of("the request body")) {
        Ok(Cow::Borrowed(text)) => Ok(body.slice_ref(text.as_bytes())),
        Ok(Cow::Owned(text)) => Ok(text.into()),
        Err(error) => Err(Error::new(ErrorCode::InvalidJson, error.message()).hint(error.remedy())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decode_replaces_escapes() {
        assert_eq!(&*decode("a%2Fb%c3%Bc", PlusSign::Literal).unwrap(), "a/bü".as_bytes());
        assert_eq!(&*decode("a+b%2B", PlusSign::Literal).unwrap(), b"a+b+");
        assert_eq!(&*decode("a+b%2B", PlusSign::Space).unwrap(), b"a b+");
        assert!(matches!(decode("../a//b", PlusSign::Literal).unwrap(), Cow::Borrowed(b"../a//b")));
    }

    #[test]
    fn decode_rejects_incomplete_escape() {
        for text in ["%", "a%2", "%zz", "%2g", "100%"] {
            assert_eq!(
                decode(text, PlusSign::Literal).unwrap_err().code,
                ErrorCode::BadRequest,
                "{text}"
            );
        }
    }

    #[test]
    fn key_text_accepts_printable_text_only() {
        assert_eq!(key_text("app/ü 🪶".as_bytes()).unwrap(), "app/ü 🪶");
        for key in [&b"a\0"[..], b"\n", b"\x7f", "\u{85}".as_bytes(), b"\xff"] {
            assert_eq!(key_text(key).unwrap_err().code, ErrorCode::InvalidKey, "{key:?}");
        }
    }

    #[test]
    fn peer_address_needs_host_and_port() {
        for (url, address) in [
            ("10.0.0.4:7481", "10.0.0.4:7481"),
            ("http://n4.example:7481/", "n4.example:7481"),
            ("[::1]:7481", "[::1]:7481"),
        ] {
            assert_eq!(peer_address("peer_url", url).unwrap(), address);
        }
        for url in ["", "n4", "n4:0", "n4:x", ":7481", "::1", "https://n4:1", "a b:1", "n4:1/x"] {
            let error = peer_address("peer_url", url).unwrap_err();
            assert!(error.detail.contains(&format!("`{url}`")), "{}", error.detail);
        }
    }
}
