//! [`Adapter`]: mounts a [`Protocol`] on the server.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use http::request::Parts;
use remex_model::{Error, ErrorCode, Limits};
use remex_server::{Class, Conventions};

use super::current_request;
use super::protocol::Protocol;
use super::state::ServerState;
use crate::conventions::{NativeConventions, Problem};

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
        (self.protocol.route_of)(head.uri.path()).map(|route| route.class(head, limits))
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

fn not_served(name: &str) -> Problem {
    let detail = format!("this node does not serve the API of {name}");
    Error::new(ErrorCode::NotFound, detail)
        .hint(format!("start the node with --dialect {name}"))
        .into()
}
