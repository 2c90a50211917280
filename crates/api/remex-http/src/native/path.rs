//! Paths of the native API.

use std::borrow::Cow;

use http::Uri;
use remex_model::{Error, ErrorCode, Key};

use super::query::{Query, invalid};
use crate::parse::{PlusSign, decode, key_text};
use crate::route::Route;

/// Path prefix of a single key.
const KEY_PATH: &str = "/v1/kv/";

/// Returns whether the path has a key.
pub(crate) fn is_key(path: &str) -> bool {
    path.starts_with(KEY_PATH)
}

/// Returns whether a path belongs to the files of the console.
pub(crate) fn is_console(path: &str) -> bool {
    path == "/console" || path.starts_with("/console/")
}

/// Returns whether a request renews a lease.
pub(crate) fn is_keepalive(path: &str) -> bool {
    path.starts_with("/v1/leases/") && path.ends_with("/keepalive")
}

/// Returns whether a request for a key waits for a change of the key.
pub(crate) fn is_long_poll(uri: &Uri) -> bool {
    let waits = |query: &str| query.split('&').any(|parameter| parameter.starts_with("wait="));
    is_key(uri.path()) && uri.query().is_some_and(waits)
}

/// Returns the route of a request with this path. Most requests are for one key, so this check is first.
pub(crate) fn route_of(path: &str) -> Option<Route> {
    if is_key(path) {
        return Some(Route::Key);
    }
    let is_below = |root: &str| {
        path.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    Some(match path {
        "/v1/kv" => Route::Keys,
        // An import reserves the memory of a listing, which its longest body needs.
        "/v1/import" => Route::Keys,
        "/v1/batch" => Route::Batch,
        "/v1/txn" | "/v1/revert" => Route::Transaction,
        "/v1/forget" => Route::Keys,
        "/v1/snapshot" => Route::Snapshot,
        "/v1/watch" | "/v1/cluster/events" => Route::Watch,
        "/v1/doctor" => Route::Cluster,
        "/v1/node" | "/v1/status" | "/v1/log-level" | "/metrics" | "/version" => Route::Node,
        _ if path == "/v1/diff" || is_below("/v1/history") => Route::Keys,
        _ if path.starts_with("/v1/locks/") => Route::Lock,
        _ if is_below("/v1/cluster") || is_below("/v1/settings") => Route::Cluster,
        _ if is_below("/v1/audit") || is_below("/v1/quotas") || is_below("/v1/backups") => {
            Route::Cluster
        }
        _ if is_below("/livez") || is_below("/readyz") => Route::Health,
        _ => return None,
    })
}

/// Returns whether a path works without credentials. A node that joins by URL reads the peer address from `/v1/node`.
pub(crate) fn is_public(path: &str) -> bool {
    matches!(path, "/v1/auth/login" | "/v1/auth/recover" | "/v1/node" | "/version" | "/docs/errors")
        || path == "/openapi.json"
        || path.starts_with("/docs/errors/")
        || is_console(path)
        || route_of(path) == Some(Route::Health)
}

/// Returns the name of a key or a lock, given the end of its path. Proxies normalize paths but not queries, so the path can end
/// with `-`, and the parameter `name` then has the name.
pub(crate) fn name<'a>(encoded: &'a str, query: &'a Query<'_>) -> Result<Cow<'a, [u8]>, Error> {
    match query.text("name") {
        None => decode(encoded, PlusSign::Literal),
        Some(name) if encoded == "-" => Ok(name.as_bytes().into()),
        Some(name) => {
            Err(invalid("name", name, "the path must then have `-` in place of the name"))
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
        return Err(Error::new(ErrorCode::InvalidKey, "the key is empty")
            .hint("add a key, as in /v1/kv/app/config, or list keys with /v1/kv?prefix="));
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
    fn route_of_returns_subject_of_path() {
        for (path, route) in [
            ("/v1/kv/", Route::Key),
            ("/v1/kv", Route::Keys),
            ("/v1/kvs", Route::Other),
            ("/v1/cluster", Route::Cluster),
            ("/v1/cluster/members/n1/promote", Route::Cluster),
            ("/v1/clusters", Route::Other),
            ("/readyz/leader", Route::Health),
            ("/metrics", Route::Node),
            ("/", Route::Other),
        ] {
            assert_eq!(route_of(path).unwrap_or(Route::Other), route, "{path}");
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
