//! The protocols as a router, for the HTTP server of another program.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;

use crate::limits::demand::Demand;
use crate::protocols::Protocols;
use crate::request::body::discard_refused;
use crate::request::credentials::Client;
use crate::request::exchange::{CheckedRequest, Exchange};
use crate::server::Server;
use crate::traffic::Arrival;

/// Returns the routes of the protocols with the checks of every request, but without the limits for connections and
/// memory.
///
/// The router does not know the address of a connection, so every request gets the stricter access check for loopback.
/// Add the host names to [`Options::allow_hosts`](crate::Options::allow_hosts).
pub fn router(server: Arc<Server>, protocols: Protocols) -> Router {
    protocols.routes().layer(from_fn_with_state(Arc::new((server, protocols)), respond))
}

async fn respond(
    State(state): State<Arc<(Arc<Server>, Protocols)>>,
    request: Request,
    next: Next,
) -> Response {
    let (server, protocols) = &*state;
    let (mut head, body) = request.into_parts();
    let (position, class) = protocols.classify(&head, &server.service.limits());
    let protocol = protocols.get(position);
    let conventions = protocol.conventions();
    let exchange = Exchange::new(server, protocol, Arrival::now(class.label, &head.method), &head);
    let client = Client { over_loopback: true, ..Client::default() };
    let response = match exchange.check(server, protocol, &client, &head, &class) {
        Ok(CheckedRequest { call, needs_user }) => {
            let admitted = async {
                if needs_user {
                    server.check_access(&call, class.access, protocol, &head).await?;
                }
                if class.is_job {
                    let demand = Demand { is_job: true, ..Demand::default() };
                    let shares = demand.take_shares(server, &call, call.deadline()).await?;
                    head.extensions.insert(Arc::new(shares));
                }
                Ok(())
            };
            let admitted = admitted.await;
            if let Err(error) = admitted {
                discard_refused(&head, body, call.deadline()).await;
                conventions.refuse(error)
            } else {
                head.extensions.insert(call);
                next.run(Request::from_parts(head, body)).await
            }
        }
        Err(error) => conventions.refuse(error),
    };
    exchange.finish(server, conventions, response)
}
