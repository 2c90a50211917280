//! [`Adapter`]: mounts a [`Protocol`] on the server.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use http::Version;
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use http::request::Parts;
use remex_model::{Error, ErrorCode, Limits};
use remex_server::{Access, Class, Conventions, SHORT_BYTES_MAX};

use super::current_request;
use super::protocol::Protocol;
use super::state::ServerState;
use crate::conventions::{NativeConventions, Problem};
use crate::payload::Payload;
use crate::route::Route;

/// A [`Protocol`] on one listener.
#[derive(Debug)]
pub(crate) struct Adapter {
    protocol: &'static Protocol,
    state: Arc<ServerState>,
    /// `false` if the protocol is turned off. Its paths then only explain how to turn it on.
    is_served: bool,
}

impl Adapter {
    pub(crate) fn on_own_port(protocol: &'static Protocol, state: &Arc<ServerState>) -> Self {
        Self { protocol, state: Arc::clone(state), is_served: true }
    }

    pub(crate) fn on_client_port(protocol: &'static Protocol, state: &Arc<ServerState>) -> Self {
        Self { protocol, state: Arc::clone(state), is_served: state.serves(protocol) }
    }
}

impl remex_server::Protocol for Adapter {
    fn name(&self) -> &'static str {
        self.protocol.name
    }

    fn classify(&self, head: &Parts, limits: &Limits) -> Option<Class> {
        let route = (self.protocol.route_of)(head.uri.path())?;
        let payload = if route == Route::Key { Payload::Pairs } else { Payload::Writes };
        let mut class = route.class(head, payload, limits);
        class.access = access(route, head);
        Some(class)
    }

    fn conventions(&self) -> &dyn Conventions {
        &NativeConventions
    }

    fn routes(&self) -> Router {
        let routes = (self.protocol.routes)().with_state(Arc::clone(&self.state));
        if self.is_served {
            return routes.layer(from_fn(current_request::set));
        }
        let name = self.protocol.name;
        routes.layer(from_fn(move |_request: Request, _next: Next| async move { not_served(name) }))
    }

    fn unescaped(&self) -> Option<&'static [u8]> {
        self.protocol.unescaped.filter(|_| self.is_served)
    }
}

/// Returns what the caller needs before its body is read. A short body costs nothing, so its refusal is left to the handler,
/// which has the error format of the protocol.
fn access(route: Route, head: &Parts) -> Access {
    if !matches!(route, Route::Key | Route::Keys | Route::Batch | Route::Transaction) {
        return Access::User;
    }
    let length =
        head.headers.get(CONTENT_LENGTH).and_then(|it| it.to_str().ok()?.parse::<usize>().ok());
    let may_have_body =
        head.version == Version::HTTP_2 || head.headers.contains_key(TRANSFER_ENCODING);
    match length {
        Some(..=SHORT_BYTES_MAX) => Access::User,
        None if !may_have_body => Access::User,
        // Only values make such a body long. The method does not tell, because some stores write with GET.
        Some(_) if matches!(route, Route::Key | Route::Batch) => Access::Write,
        Some(_) | None => Access::AnyPermission,
    }
}

fn not_served(name: &str) -> Problem {
    let detail = format!("this node does not serve the API of {name}");
    Error::new(ErrorCode::NotFound, detail)
        .hint(format!("start the node with --dialect {name}"))
        .into()
}
