//! Sends the names of keys and locks so that no proxy can change them.
//!
//! A proxy may decode a path, merge its slashes and resolve its dots, after which the path names another key. So a name with
//! special characters travels in the parameter `name`. Releases before 0.4 refuse this parameter. They get the name in the path,
//! unless a check shows that it would not arrive.

use std::sync::atomic::{AtomicBool, Ordering};

use remex_input::older_servers;
use tokio::time::Instant;

use crate::pool::Pool;
use crate::{Call, Client, Error, Response};

/// A path that does not exist, so that the error of a node quotes it as it has arrived.
const CHECKED_PATH: &str = "/v1/path-check/%2Fa//b/%2E%2E/c/%2E/d";

/// A node that refuses a parameter does not read the body. With a longer body, the connection can break before the client
/// has the response.
const SHORT_BODY_BYTES_MAX: usize = 4096;

/// What the last responses have shown about an endpoint.
#[derive(Debug, Default)]
pub(crate) struct NameSupport {
    has_parameter: AtomicBool,
    /// The endpoint lacks the parameter, and paths reach it unchanged.
    uses_paths: AtomicBool,
}

impl Client {
    /// Makes one attempt of a call, in the form that the endpoint needs.
    pub(crate) async fn attempt(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Response, Error> {
        if is_plain(split(&call.path).0) {
            return self.attempt_unchanged(pool, call, deadline).await;
        }
        // The box keeps the futures of all other calls small.
        let result = Box::pin(self.attempt_special(pool, call, deadline)).await;
        if result.as_ref().is_err_and(Error::is_transient) {
            // Another release or another proxy may respond next.
            pool.names.has_parameter.store(false, Ordering::Relaxed);
            pool.names.uses_paths.store(false, Ordering::Relaxed);
        }
        result
    }

    async fn attempt_special(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Response, Error> {
        if !pool.names.uses_paths.load(Ordering::Relaxed) {
            let moved = with_name_in_query(&call.path);
            if let Some(target) = &moved {
                match self.attempt_with_parameter(pool, &call.clone().at(target), deadline).await {
                    Err(error) if lacks_parameter(&error) => {}
                    result => return result,
                }
            }
            let path = split(&call.path).0;
            let needs_check = !is_normalized(path);
            if needs_check && !self.keeps_paths(pool, deadline).await? {
                let detail = format!("the proxy at {} would change the path {path}", pool.endpoint);
                return Err(Error::bad_request(detail).hint(match moved {
                    Some(_) => "upgrade the nodes to release 0.4, or connect to a node directly",
                    None => "check the name, or connect to a node directly",
                }));
            }
            pool.names.uses_paths.store(needs_check && moved.is_some(), Ordering::Relaxed);
        }
        self.attempt_unchanged(pool, call, deadline).await
    }

    async fn attempt_with_parameter(
        &self,
        pool: &Pool,
        call: &Call,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let has_parameter = &pool.names.has_parameter;
        if call.body.len() > SHORT_BODY_BYTES_MAX && !has_parameter.load(Ordering::Relaxed) {
            match self.attempt_unchanged(pool, &Call::read("/v1/kv/-?name"), deadline).await {
                Err(error) if lacks_parameter(&error) || error.is_transient() => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        let result = self.attempt_unchanged(pool, call, deadline).await;
        has_parameter.store(result.is_ok(), Ordering::Relaxed);
        result
    }

    async fn keeps_paths(&self, pool: &Pool, deadline: Instant) -> Result<bool, Error> {
        match self.attempt_unchanged(pool, &Call::read(CHECKED_PATH), deadline).await {
            Err(error) if error.status == Some(404) => Ok(match &error.path {
                Some(path) => path == CHECKED_PATH,
                None => older_servers::names_path(&error.problem.detail, CHECKED_PATH),
            }),
            result => result.map(|_| false),
        }
    }
}

/// Moves the name of a key or a lock from the path to the query. `None` for other paths, and for plain names.
pub(crate) fn with_name_in_query(target: &str) -> Option<String> {
    let (path, query) = split(target);
    let mut roots = ["/v1/kv/", "/v1/locks/"].into_iter().filter(|_| !is_plain(path));
    let (root, name) = roots.find_map(|root| Some((root, path.strip_prefix(root)?)))?;
    let name = name.replace('+', "%2B").replace('&', "%26");
    let separator = if query.is_empty() { "" } else { "&" };
    Some(format!("{root}-?name={name}{separator}{query}"))
}

fn split(target: &str) -> (&str, &str) {
    target.split_once('?').unwrap_or((target, ""))
}

/// Returns whether a path has nothing to decode, merge or resolve.
fn is_plain(path: &str) -> bool {
    !path.contains('%') && path.split('/').skip(1).all(|it| !matches!(it, "" | "." | ".."))
}

/// Returns whether a path keeps its meaning if a proxy decodes it, normalizes it and encodes it again.
fn is_normalized(path: &str) -> bool {
    let path = path.to_ascii_uppercase().replace("%2F", "/").replace("%2E", ".");
    !path.contains("//") && path.split('/').all(|it| !matches!(it, "." | ".."))
}

fn lacks_parameter(error: &Error) -> bool {
    error.code == "unknown_parameter" && older_servers::lacks_name_parameter(&error.problem.detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_special_names_move_to_the_query() {
        for (target, moved) in [
            ("/v1/kv/app/a.b?path=%2F", None),
            ("/v1/quotas/a%40b", None),
            ("/v1/kv/%2Fa?prev", Some("/v1/kv/-?name=%2Fa&prev")),
            ("/v1/kv/a+b&c/", Some("/v1/kv/-?name=a%2Bb%26c/")),
            ("/v1/locks/..", Some("/v1/locks/-?name=..")),
        ] {
            assert_eq!(with_name_in_query(target).as_deref(), moved);
        }
    }
}
