//! The paths of the native API and their handlers.
//!
//! A handler decodes the request, uses its [`Call`] or `Admin`, and creates the response. The server completes the body
//! of a [`crate::conventions::Problem`]. Every path supports OPTIONS, and responds with status 405 to other methods.
//!
//! A new path, method or parameter also needs an entry in `description`, which generates the OpenAPI document.

mod audit;
mod auth;
mod backups;
mod batch;
mod body;
mod browse;
mod certificates;
mod cluster;
mod collection;
mod console;
#[cfg(test)]
mod description;
mod errors;
mod export;
mod finding;
mod forget;
mod health;
mod history;
mod key;
mod key_read;
mod leases;
mod locks;
mod long_poll;
mod members;
mod monitor;
mod node;
mod openapi;
mod patch;
mod quotas;
mod revert;
mod sessions;
mod settings;
mod transaction;
mod watch;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use axum::routing::{MethodRouter, any, delete, get, post, put};
use axum::{Extension, Router};
use http::request::Parts;
use http::{Method, Uri};
use remex_ops::Call;

pub use audit::audit_lines;
pub(crate) use key::handle as handle_key;

use crate::native::response::{POST, READ, other_method, unknown_path};
use crate::native::state::{NativeState, Shared};

const READ_POST: &str = "GET, HEAD, POST, OPTIONS";
const LOCK: &str = "GET, HEAD, POST, DELETE, OPTIONS";

/// Returns the routes of the native API, and the response to unknown paths.
pub(crate) fn routes() -> Router<Arc<NativeState>> {
    data_routes()
        .merge(administration_routes())
        .merge(backup_routes())
        .fallback(async |method: Method, uri: Uri| unknown_path(&method, &uri))
}

fn data_routes() -> Router<Arc<NativeState>> {
    Router::new()
        .route(
            "/v1/kv",
            only(
                "GET, HEAD, DELETE, OPTIONS",
                get(export::export_or_list).delete(collection::delete),
            ),
        )
        .route("/v1/kv/", any(one_key))
        .route("/v1/kv/{*key}", any(one_key))
        .route("/v1/history", only(READ, get(history::changes)))
        .route("/v1/history/", only(READ, get(history::changes)))
        .route("/v1/history/{*key}", only(READ, get(history::changes)))
        .route("/v1/diff", only(READ_POST, get(history::differences).post(history::compare)))
        .route("/v1/revert", only(POST, post(revert::execute)))
        .route("/v1/batch", only(POST, post(batch::write)))
        .route("/v1/import", only(POST, post(export::import)))
        .route("/v1/forget", only(POST, post(forget::erase)))
        .route("/v1/txn", only(POST, post(transaction::execute)))
        .route(
            "/v1/leases",
            only("GET, HEAD, POST, OPTIONS", get(leases::list).post(leases::grant)),
        )
        .route(
            "/v1/leases/{lease}",
            only("GET, HEAD, DELETE, OPTIONS", get(leases::get).delete(leases::revoke)),
        )
        .route("/v1/leases/{lease}/keepalive", only(POST, post(leases::keep_alive)))
        .route(
            "/v1/locks/{*name}",
            only(LOCK, get(locks::get).post(locks::acquire).delete(locks::release)),
        )
        .route("/v1/sessions", only(POST, post(sessions::open)))
        .route("/v1/sessions/{session}", only("DELETE, OPTIONS", delete(sessions::close)))
        .route("/v1/watch", only(READ, get(watch::watch)))
}

fn administration_routes() -> Router<Arc<NativeState>> {
    Router::new()
        .route("/", only(READ, get(cluster::front)))
        .route("/v1/auth/{*path}", any(auth::handle))
        .route("/v1/node", only(READ, get(cluster::node)))
        .route("/v1/status", only(READ, get(cluster::status)))
        .route("/v1/cluster", only(READ, get(cluster::cluster)))
        .route("/v1/cluster/events", only(READ, get(monitor::events)))
        .route("/v1/doctor", only(READ, get(monitor::doctor)))
        .route(
            "/v1/cluster/members",
            only("GET, HEAD, POST, OPTIONS", get(members::list).post(members::add)),
        )
        .route(
            "/v1/cluster/members/{member}",
            only("GET, HEAD, DELETE, OPTIONS", get(members::get).delete(members::remove)),
        )
        .route("/v1/cluster/members/{member}/promote", only(POST, post(members::promote)))
        .route("/v1/cluster/members/{member}/demote", only(POST, post(members::demote)))
        .route("/v1/cluster/join-tokens", only(POST, post(certificates::create_join_token)))
        .route("/v1/cluster/leader/transfer", only(POST, post(members::transfer)))
        .route(
            "/v1/settings",
            only("GET, HEAD, PUT, OPTIONS", get(settings::list).put(settings::change)),
        )
        .route("/v1/settings/{name}", any(settings::one))
        .route("/v1/audit", only(READ, get(audit::stream)))
        .route("/v1/quotas", only(READ, get(quotas::list)))
        .route(
            "/v1/quotas/{name}",
            only(
                "GET, HEAD, PUT, DELETE, OPTIONS",
                get(quotas::get).put(quotas::set).delete(quotas::remove),
            ),
        )
        .route("/v1/snapshot", only(READ, get(node::snapshot)))
        .route("/v1/log-level", any(node::log_level))
        .route("/metrics", only(READ, get(node::metrics)))
        .route("/version", only(READ, get(cluster::version)))
        .route("/openapi.json", only(READ, get(openapi::document)))
        .route("/livez", only(READ, get(health::live)))
        .route("/readyz", only(READ, get(health::ready)))
        .route("/readyz/{check}", only(READ, get(health::ready_check)))
        .route("/console", only(READ, get(console::file)))
        .route("/console/", only(READ, get(console::file)))
        .route("/console/{*file}", only(READ, get(console::file)))
        .route("/docs/errors", only(READ, get(errors::page)))
        .route("/docs/errors/", only(READ, get(errors::page)))
        .route("/docs/errors/{code}", only(READ, get(errors::page)))
}

fn backup_routes() -> Router<Arc<NativeState>> {
    let schedule = put(backups::set_schedule).delete(backups::remove_schedule);
    Router::new()
        .route("/v1/backups", only(READ_POST, get(backups::show).post(backups::create)))
        .route("/v1/backups/schedule", only("PUT, DELETE, OPTIONS", schedule))
        .route("/v1/backups/jobs/{job}", only(READ, get(backups::job)))
        .route("/v1/backups/files", only(READ, get(backups::files)))
}

/// Adds the response to methods that the path does not support. `allow` are the supported methods.
fn only(
    allow: &'static str,
    handlers: MethodRouter<Arc<NativeState>>,
) -> MethodRouter<Arc<NativeState>> {
    handlers.fallback(move |method: Method| async move { other_method(&method, allow) })
}

async fn one_key(
    State(shared): Shared,
    Extension(call): Extension<Call>,
    parts: Parts,
    body: Body,
) -> Response {
    key::handle(&shared, call, parts, body, None).await
}
