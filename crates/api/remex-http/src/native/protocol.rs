//! [`Native`]: the native API as a protocol of the server.

use std::sync::Arc;

use axum::Router;
use axum::response::Response;
use http::header::WWW_AUTHENTICATE;
use http::request::Parts;
use http::{HeaderName, Method, StatusCode};
use remex_model::{Error, Key, Limits};
use remex_ops::Call;
use remex_server::{Class, Conventions, Handler, Protocol, RequestBody, RewriteError};

use super::query::Query;
use super::state::NativeState;
use super::watch::Reconnect;
use super::{message, path, routes};
use crate::conventions::NativeConventions;
use crate::route::{Route, may_have};

const NO_CHALLENGE: HeaderName = HeaderName::from_static("remex-no-challenge");

/// The native API.
#[derive(Debug)]
pub(crate) struct Native {
    state: Arc<NativeState>,
    /// The route of a read that waits for a change of its key.
    long_poll: Route,
}

impl Native {
    pub(crate) fn new(state: NativeState) -> Self {
        Self { state: Arc::new(state), long_poll: Route::Watch }
    }

    /// Creates the API for [`router`](crate::router), whose metrics count a long poll as a request for a key.
    pub(crate) fn in_router(state: NativeState) -> Self {
        Self { long_poll: Route::Key, ..Self::new(state) }
    }
}

impl Protocol for Native {
    fn name(&self) -> &'static str {
        "native"
    }

    fn classify(&self, head: &Parts, limits: &Limits) -> Option<Class> {
        let path = head.uri.path();
        if path::is_key(path) {
            // A long poll reserves no memory, so a write must not count as one.
            let is_long_poll = head.method.is_safe() && path::is_long_poll(&head.uri);
            let route = if is_long_poll { self.long_poll } else { Route::Key };
            let mut class = routes::KEY.route(route).class(head, limits);
            class.has_fast_path = !is_long_poll && routes::KEY.operation(&head.method).is_some();
            // Only the router reads a message.
            class.has_fast_path &= !may_have(head, &[message::NAME]) || head.method.is_safe();
            class.waits_for_capacity = true;
            class.memory = class.memory.filter(|_| !reserves_late(head));
            return Some(class);
        }
        let row = routes::find(path)?;
        // Returning `None` lets gRPC claim its probe of `/`.
        if path == "/" && row.operation(&head.method).is_none() {
            return None;
        }
        Some(row.class(head, limits))
    }

    fn key(&self, head: &Parts) -> Option<Key> {
        let path = head.uri.path();
        if !path::is_key(path) {
            return None;
        }
        // The handler checks the other parameters, and reports an invalid key.
        let name =
            head.uri.query().unwrap_or_default().split('&').find(|it| it.starts_with("name="));
        let key = path::key(path, &Query::parse(name, &["name"]).ok()?).ok()?;
        // `-` can stand for a parameter `name` that is written with escapes.
        (key.as_bytes() != b"-").then_some(key)
    }

    fn conventions(&self) -> &dyn Conventions {
        &NativeConventions
    }

    fn error_rewrite(&self, head: &Parts) -> Option<Box<dyn RewriteError>> {
        if head.headers.contains_key(NO_CHALLENGE) {
            return Some(Box::new(NoChallenge));
        }
        let path = head.uri.path();
        if path::is_key(path) || !routes::find(path)?.has_events() {
            return None;
        }
        Some(Box::new(Reconnect::of(head)?))
    }

    fn routes(&self) -> Router {
        routes::router().with_state(Arc::clone(&self.state))
    }

    fn fast_path(&self, head: Parts, body: RequestBody, call: Call) -> Handler {
        let connection = reserves_late(&head).then(|| body.connection());
        routes::handle_key(&self.state, call, head, body, connection)
    }
}

/// Replaces the status 401 by 403, because a browser forgets the password of a proxy after each 401.
#[derive(Debug)]
struct NoChallenge;

impl RewriteError for NoChallenge {
    fn rewrite(&self, _: &Error, response: &mut Response) {
        if response.headers_mut().remove(WWW_AUTHENTICATE).is_some() {
            *response.status_mut() = StatusCode::FORBIDDEN;
        }
    }
}

/// Most values are far shorter than the limit, so a read of a key reserves its memory when it knows the size. A read of a part
/// cannot, because it keeps the whole value while it waits for a thread.
fn reserves_late(head: &Parts) -> bool {
    head.method == Method::GET && (!may_have(head, &["path"]) || path::is_long_poll(&head.uri))
}

#[cfg(test)]
mod tests {
    use remex_server::Memory;

    use super::*;
    use crate::payload::Payload;

    #[test]
    fn monitoring_does_not_wait_for_the_memory_of_other_clients() {
        let skips = ["/metrics", "/v1/doctor", "/v1/cluster", "/v1/settings"].map(|path| {
            let head = http::Request::get(path).body(()).unwrap().into_parts().0;
            routes::find(path).unwrap().class(&head, &Limits::default()).skips_small_reservation
        });
        assert_eq!(skips, [true, true, true, false]);
    }

    #[test]
    fn short_request_that_keeps_a_stored_value_reserves_its_memory() {
        let head = |method, query| {
            let request = http::Request::builder().method(method).uri(format!("/v1/kv/a?{query}"));
            request.body(()).unwrap().into_parts().0
        };
        let reads = ["meta&name=%2Fpath", "path=/a", "p%61th=/a"];
        assert_eq!(reads.map(|query| reserves_late(&head("GET", query))), [true, false, false]);
        let limits = Limits::default();
        let value = Memory::new(limits.value_bytes_max, limits.value_bytes_max);
        for head in [head("GET", "path=/a"), head("PUT", "from_rev=2")] {
            assert_eq!(Route::Key.class(&head, Payload::Value, &limits).memory, Some(value));
        }
    }
}
