//! Finds the row of a request in the table, and calls its handler.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::extract::{Request, State};
use axum::routing::any;
use http::{Method, Uri};

use super::row::Row;
use super::table::ROUTES;
use crate::native::message;
use crate::native::response::{HandlerResult, other_method, unknown_path};
use crate::native::state::{NativeState, Shared};

/// The requests of all other protocols pass through [`find`] too, so it must not scan the table.
static BY_TOPIC: LazyLock<HashMap<&str, Vec<&Row>>> = LazyLock::new(|| {
    let mut topics = HashMap::<_, Vec<_>>::new();
    for row in ROUTES {
        topics.entry(topic(row.path.0)).or_default().push(row);
    }
    topics
});

/// Returns a path up to the end of its first segment other than the version, such as `/v1/leases` or `/console`.
fn topic(path: &str) -> &str {
    let start = if path.starts_with("/v1/") { "/v1/" } else { "/" }.len();
    let length = path.get(start..).and_then(|rest| rest.find('/'));
    length.map_or(path, |length| &path[..start + length])
}

/// Returns the row of a path. The server needs it to admit a request, before the router runs.
pub(crate) fn find(path: &str) -> Option<Row> {
    let rows = BY_TOPIC.get(topic(path))?;
    if let Some(&&row) = rows.iter().find(|row| row.path.matches(path)) {
        return Some(row);
    }
    let above = rows.iter().find(|row| row.covers_subpaths && row.path.is_above(path))?;
    Some(above.of_subpath())
}

/// Returns the routes of the native API, and the response to unknown paths.
pub(crate) fn router() -> Router<Arc<NativeState>> {
    let mut router = Router::new();
    for row in ROUTES {
        let handler = any(move |state: Shared, request: Request| respond(row, state, request));
        if let Some((shorter, _)) = row.path.0.rsplit_once('{').filter(|_| row.may_be_empty) {
            router = router.route(shorter, handler.clone());
        }
        router = router.route(row.path.0, handler);
    }
    router.fallback(async |method: Method, uri: Uri| unknown_path(&method, &uri))
}

async fn respond(row: &'static Row, State(state): Shared, mut request: Request) -> HandlerResult {
    let Some(operation) = row.operation(request.method()) else {
        return other_method(request.method(), &row.allow());
    };
    message::move_to_call(&mut request)?;
    request.extensions_mut().insert(row.path);
    request.extensions_mut().insert(operation.payload);
    Ok((operation.handler)(request, state).await)
}

#[cfg(test)]
mod tests {
    use remex_server::Access;

    use super::*;
    use crate::payload::Payload;
    use crate::route::Route;

    /// If one row shadowed another, requests would get the access rules of the wrong row.
    #[test]
    fn each_path_finds_its_own_row() {
        for row in ROUTES {
            let path = row.path.0.replace("{*", "a/").replace(['{', '}'], "");
            assert_eq!(find(&path).unwrap().path.0, row.path.0);
        }
    }

    #[test]
    fn every_long_body_needs_a_permission_and_reserves_its_memory() {
        let limits = remex_model::Limits::default();
        for row in ROUTES {
            for operation in row.operations.iter().filter(|it| it.payload != Payload::Short) {
                let request = Request::builder().method(&operation.method).body(()).unwrap();
                let class = row.class(&request.into_parts().0, &limits);
                assert!(!matches!(class.access, Access::Anyone | Access::User), "{}", operation.id);
                assert!(class.memory.is_some(), "{}", operation.id);
            }
        }
    }

    #[test]
    fn find_returns_route_and_access_of_path() {
        for (path, expected) in [
            ("/v1/kv/", Some((Route::Key, false))),
            ("/v1/kv", Some((Route::Keys, false))),
            ("/v1/kvs", None),
            ("/v1/cluster", Some((Route::Cluster, false))),
            ("/v1/cluster/members/n1/promote", Some((Route::Cluster, false))),
            ("/v1/cluster/unknown", Some((Route::Cluster, false))),
            ("/v1/clusters", None),
            ("/v1/node", Some((Route::Node, true))),
            ("/v1/node/", None),
            ("/v1/auth/login/../users", None),
            ("/readyz/leader", Some((Route::Health, true))),
            ("/livez/unknown", Some((Route::Health, true))),
            ("/metrics", Some((Route::Node, false))),
            ("/", Some((Route::Other, false))),
            ("*", None),
            ("", None),
        ] {
            assert_eq!(find(path).map(|row| (row.route, row.is_public)), expected, "{path}");
        }
    }
}
