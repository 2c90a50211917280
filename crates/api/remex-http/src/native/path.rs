//! Reads keys and other names from the path of a request.

use std::borrow::Cow;

use http::Uri;
use http::request::Parts;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, Key};

use super::query::{Query, invalid};
use crate::parse::{PlusSign, decode, key_text};

/// The pattern of a single key. The fast path has no router, so its handlers find the key by this constant.
pub(crate) const KEY: &str = "/v1/kv/{*key}";
const KEY_PATH: &str = KEY.split_at(KEY.len() - "{*key}".len()).0;

/// A path with placeholders: `{name}` stands for one segment, and `{*name}` for the rest of the path.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pattern(pub(crate) &'static str);

impl Pattern {
    /// Returns the text before the first placeholder.
    pub(crate) fn start(self) -> &'static str {
        self.0.split_once('{').map_or(self.0, |(start, _)| start)
    }

    pub(crate) fn matches(self, path: &str) -> bool {
        let mut segments = path.split('/');
        for own in self.0.split('/') {
            match segments.next() {
                Some(_) if own.starts_with("{*") => return true,
                Some(segment) if own.starts_with('{') || own == segment => {}
                _ => return false,
            }
        }
        segments.next().is_none()
    }

    /// Returns whether a path continues this one, which must have no placeholder.
    pub(crate) fn is_above(self, path: &str) -> bool {
        path.strip_prefix(self.0).is_some_and(|rest| rest.starts_with('/'))
    }
}

/// Returns the values of the placeholders of a routed request. Unlike `axum::extract::Path`, it does not decode them.
pub(crate) fn placeholders(parts: &Parts) -> impl Iterator<Item = &str> {
    let pattern = parts.extensions.get::<Pattern>().map_or("", |it| it.0).split('/');
    let segments = parts.uri.path().splitn(pattern.clone().count(), '/');
    pattern.zip(segments).filter_map(|(own, segment)| own.starts_with('{').then_some(segment))
}

/// Returns the first of the [`placeholders`], or an empty text.
pub(crate) fn placeholder(parts: &Parts) -> &str {
    placeholders(parts).next().unwrap_or_default()
}

/// Returns whether the path has a key.
pub(crate) fn is_key(path: &str) -> bool {
    path.starts_with(KEY_PATH)
}

/// Returns whether a request for a key waits for a change of the key.
pub(crate) fn is_long_poll(uri: &Uri) -> bool {
    let waits = |query: &str| query.split('&').any(|parameter| parameter.starts_with("wait="));
    is_key(uri.path()) && uri.query().is_some_and(waits)
}

/// Returns the name of a key or a lock, given the end of its path. Proxies normalize paths but not queries, so the path can end
/// with `-`, and the parameter `name` then has the name.
pub(crate) fn name<'a>(encoded: &'a str, query: &'a Query<'_>) -> Result<Cow<'a, [u8]>, Error> {
    name_or_parameter(encoded, "name", query)
}

/// Like [`name`], with another parameter.
pub(crate) fn name_or_parameter<'a>(
    encoded: &'a str,
    parameter: &'static str,
    query: &'a Query<'_>,
) -> Result<Cow<'a, [u8]>, Error> {
    match query.text(parameter) {
        None => decode(encoded, PlusSign::Literal),
        Some(name) if encoded == "-" => Ok(name.as_bytes().into()),
        Some(name) => {
            Err(invalid(parameter, name, "the path must then have `-` in place of the name"))
        }
    }
}

/// Returns the key of a request. Dot segments and double slashes are part of the key.
pub(crate) fn key(path: &str, query: &Query<'_>) -> Result<Key, Error> {
    let key = any_key(path, query)?;
    key_text(key.as_bytes())?;
    Ok(key)
}

/// Like [`key`], but also accepts the keys that only other APIs can create.
pub(crate) fn any_key(path: &str, query: &Query<'_>) -> Result<Key, Error> {
    let key = name(path.strip_prefix(KEY_PATH).unwrap_or_default(), query)?;
    if key.is_empty() {
        return Err(Error::new(ErrorCode::InvalidKey, "the key is empty").hint(for_http(
            "add a key, as in /v1/kv/app/config, or list keys with /v1/kv?prefix=",
        )));
    }
    Ok(Key::new(key.into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(target: &str) -> Result<Key, Error> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        super::key(path, &Query::parse(Some(query), &["name"])?)
    }

    #[test]
    fn parameter_replaces_only_a_dash() {
        assert_eq!(key("/v1/kv/-?name=/a/../b%2B"), Ok(Key::from("/a/../b+")));
        assert_eq!(key("/v1/kv/-"), Ok(Key::from("-")));
        assert_eq!(key("/v1/kv/a?name=b").unwrap_err().code, ErrorCode::BadRequest);
        for target in ["/v1/kv/-?name=", "/v1/kv/-?name=%0A"] {
            assert_eq!(key(target).unwrap_err().code, ErrorCode::InvalidKey, "{target}");
        }
    }

    #[test]
    fn key_decodes_path_without_normalization() {
        for (path, expected) in [
            ("/v1/kv/a", "a"),
            ("/v1/kv/app/config", "app/config"),
            ("/v1/kv/%2Fapp", "/app"),
            ("/v1/kv//app", "/app"),
            ("/v1/kv/a/../b", "a/../b"),
            ("/v1/kv/./a//", "./a//"),
            ("/v1/kv/a+b%20c%25", "a+b c%"),
            ("/v1/kv/%F0%9F%AA%B6", "🪶"),
            ("/v1/kv/ü", "ü"),
        ] {
            assert_eq!(key(path).unwrap(), Key::from(expected), "{path}");
        }
    }

    #[test]
    fn placeholders_keep_their_encoding() {
        for (pattern, path, expected) in [
            ("/a", "/a", &[][..]),
            ("/a/{b}/c", "/a/x%2Fy/c", &["x%2Fy"]),
            ("/a/{b}/c/{d}", "/a/x/c/", &["x", ""]),
            ("/a/{*b}", "/a//x/../y/", &["/x/../y/"]),
        ] {
            let request = http::Request::get(path).extension(Pattern(pattern)).body(()).unwrap();
            assert_eq!(placeholders(&request.into_parts().0).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn key_rejects_empty_and_unprintable_keys() {
        for path in
            ["/v1/kv/", "/v1/kv/a%00", "/v1/kv/%0A", "/v1/kv/%7F", "/v1/kv/%C2%85", "/v1/kv/%FF"]
        {
            assert_eq!(key(path).unwrap_err().code, ErrorCode::InvalidKey, "{path}");
        }
    }
}
