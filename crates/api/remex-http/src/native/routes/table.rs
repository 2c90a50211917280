//! The table of all routes: the methods and handlers of each path, and what the server checks before they run.
//!
//! The router, the labels of the metrics, the access without credentials, the header `Allow`, the start page and the paths of
//! the OpenAPI document follow from this table.

use axum::handler::Handler;
use http::Method;
use http::request::Parts;

use super::row::{Operation, Row};
use super::{
    audit, auth, backups, batch, certificates, cluster, collection, console, copy, errors, export,
    forget, health, history, key, kube, leases, locks, members, monitor, node, openapi, quotas,
    revert, sessions, settings, transaction, watch,
};
use crate::native::path;
use crate::native::response::HandlerResult;
use crate::native::state::Shared;
use crate::route::Route::{
    Batch, Cluster, Health, Key, Keys, Lock, Node, Snapshot, Transaction, Watch,
};

/// The row of a path. Each method has the id under which the module `description` describes it, and a handler of axum.
macro_rules! row {
    ($path:expr, $($method:ident($id:ident, $handler:path)),+) => {{
        const OPERATIONS: &[Operation] = &[$(Operation {
            method: Method::$method,
            #[cfg(test)]
            id: stringify!($id),
            handler: |request, state| Handler::call($handler, request, state),
        }),+];
        Row::new($path, OPERATIONS)
    }};
}

/// Most requests are for one key, so they skip the search for their row, and usually the router too.
pub(crate) const KEY: Row = row!(
    path::KEY,
    GET(get_key, key::routed),
    PUT(put_key, key::routed),
    PATCH(patch_key, key::routed),
    DELETE(delete_key, key::routed)
)
.route(Key)
.or_empty()
.listed("{key}", "one key, which may have slashes; PATCH changes its JSON or its lease");

/// All rows, in the order of the start page.
pub(super) static ROUTES: &[Row] = &[
    KEY,
    row!("/v1/kv", GET(list_keys, export::export_or_list), DELETE(delete_keys, collection::delete))
        .route(Keys)
        .listed(
            "?prefix=",
            "all keys with a prefix; GET with delimiter=/ lists folders, q= searches",
        ),
    row!("/v1/history", GET(list_changes, history::changes)).route(Keys),
    row!("/v1/history/{*key}", GET(get_history, history::changes))
        .route(Keys)
        .or_empty()
        .listed("{key}", "earlier changes of a key, or with ?prefix= of many"),
    row!("/v1/diff", GET(diff_revisions, history::differences), POST(diff_value, history::compare))
        .route(Keys)
        .computing()
        .listed("?key=", "how a key or a prefix differs between from= and to="),
    row!("/v1/revert", POST(revert_keys, revert::execute))
        .route(Transaction)
        .computing()
        .listed("", "give a key or a prefix its earlier state"),
    row!("/v1/copy", POST(copy_keys, copy::copy_keys))
        .route(Transaction)
        .computing()
        .listed("", "copy a key or a prefix"),
    row!("/v1/move", POST(move_keys, copy::move_keys))
        .route(Transaction)
        .computing()
        .listed("", "rename a key or a prefix"),
    row!("/v1/batch", POST(write_batch, batch::write))
        .route(Batch)
        .listed("", "atomic batch of puts and deletes"),
    // An import reserves the memory of a listing, which its longest body needs.
    row!("/v1/import", POST(import_keys, export::import))
        .route(Keys)
        .listed("", "write the lines of an export, which is a listing as NDJSON"),
    row!("/v1/watch", GET(watch_keys, watch::watch))
        .route(Watch)
        .listed("?prefix=", "stream of changes, for curl -N"),
    row!("/v1/forget", POST(forget_key, forget::erase))
        .route(Keys)
        .listed("", "erase the earlier values of a key"),
    row!("/v1/kube/objects", GET(get_kube_objects, kube::objects::get))
        .route(Keys)
        .computing()
        .listed("", "Kubernetes objects of a ?kind=, as JSON and YAML"),
    row!("/v1/kube/log", GET(list_kube_changes, kube::changes::log))
        .route(Keys)
        .computing()
        .listed("", "changes of Kubernetes objects, newest first"),
    row!("/v1/kube/diff", GET(diff_kube_objects, kube::changes::diff))
        .route(Keys)
        .computing()
        .listed("", "how Kubernetes objects differ between from= and to="),
    row!("/v1/kube/undo", POST(undo_kube_changes, kube::undo::execute))
        .route(Keys)
        .listed("", "give Kubernetes objects their earlier state"),
    row!("/v1/txn", POST(run_transaction, transaction::execute))
        .route(Transaction)
        .listed("", "transaction with conditions"),
    row!("/v1/leases", GET(list_leases, leases::list), POST(grant_lease, leases::grant))
        .listed("", "leases: list, grant"),
    row!("/v1/leases/{lease}", GET(get_lease, leases::get), DELETE(revoke_lease, leases::revoke))
        .listed("{id}", "show a lease and its keys, revoke"),
    // A keepalive must not wait for the memory of other clients, or its lease could expire.
    row!("/v1/leases/{lease}/keepalive", POST(renew_lease, leases::keep_alive))
        .without_reservation()
        .listed("{id}/keepalive     ", "renew a lease"),
    row!(
        "/v1/locks/{*lock}",
        GET(get_lock, locks::get),
        POST(acquire_lock, locks::acquire),
        DELETE(release_lock, locks::release)
    )
    .route(Lock)
    .listed("{name}", "show, take or release a lock"),
    row!("/v1/sessions", POST(open_session, sessions::open))
        .listed("", "open a session, in which a retry is applied once"),
    row!("/v1/sessions/{session}", DELETE(close_session, sessions::close))
        .listed("{id}", "close a session"),
    // A node that joins by URL reads the peer address here, without credentials.
    row!("/v1/node", GET(get_node, cluster::node))
        .route(Node)
        .public()
        .monitoring()
        .listed("", "identity and addresses of this node"),
    row!("/v1/status", GET(get_status, cluster::status))
        .route(Node)
        .listed("", "state of this node"),
    row!("/v1/cluster", GET(get_cluster, cluster::cluster))
        .route(Cluster)
        .with_subpaths()
        .monitoring()
        .listed("", "leader, quorum and members"),
    row!("/v1/cluster/events", GET(watch_cluster, monitor::events))
        .route(Watch)
        .listed("", "stream of members, load and findings"),
    row!("/v1/doctor", GET(diagnose_cluster, monitor::doctor))
        .route(Cluster)
        .monitoring()
        .listed("", "problems, and the commands that fix them"),
    row!("/v1/cluster/members", GET(list_members, members::list), POST(add_member, members::add))
        .route(Cluster)
        .listed(" ", "list the members, add one"),
    row!(
        "/v1/cluster/members/{member}",
        GET(get_member, members::get),
        DELETE(remove_member, members::remove)
    )
    .route(Cluster)
    .listed("{name}", "show or remove a member"),
    row!("/v1/cluster/members/{member}/promote", POST(promote_member, members::promote))
        .route(Cluster)
        .listed("{name}/promote  ", "also /demote"),
    row!("/v1/cluster/members/{member}/demote", POST(demote_member, members::demote))
        .route(Cluster),
    row!("/v1/cluster/leader/transfer", POST(transfer_leadership, members::transfer))
        .route(Cluster)
        .listed("", "transfer leadership"),
    row!("/v1/cluster/join-tokens", POST(create_join_token, certificates::create_join_token))
        .route(Cluster)
        .listed("", "create a token for a new node"),
    row!("/v1/settings", GET(list_settings, settings::list), PUT(set_settings, settings::change))
        .route(Cluster)
        .with_subpaths()
        .listed("", "limits and retention, equal on all nodes"),
    row!(
        "/v1/settings/{setting}",
        GET(get_setting, settings::one),
        PUT(set_setting, settings::one),
        DELETE(reset_setting, settings::one)
    )
    .route(Cluster)
    .listed("{name} ", "show, change or remove a setting"),
    row!("/v1/audit", GET(read_audit_log, audit::stream))
        .route(Cluster)
        .with_subpaths()
        .listed("", "who changed what, and when"),
    row!("/v1/quotas", GET(list_quotas, quotas::list))
        .route(Cluster)
        .with_subpaths()
        .listed("", "limits of users and prefixes, with their usage"),
    row!(
        "/v1/quotas/{quota}",
        GET(get_quota, quotas::get),
        PUT(set_quota, quotas::set),
        DELETE(remove_quota, quotas::remove)
    )
    .route(Cluster)
    .listed("{name}", "show, set or remove a quota"),
    row!("/v1/auth/status", GET(get_auth_status, auth::status)),
    row!("/v1/auth/enable", POST(enable_auth, auth::enable)),
    row!("/v1/auth/disable", POST(disable_auth, auth::disable)),
    row!("/v1/auth/recover", POST(recover_root, auth::recover)).public(),
    row!("/v1/auth/login", POST(login, auth::login))
        .login()
        .listed("", "get a token for a password"),
    row!("/v1/auth/whoami", GET(whoami, auth::whoami))
        .listed("", "user and permissions of a token"),
    row!("/v1/auth/check", POST(check_access, auth::check)),
    row!("/v1/auth/users", GET(list_users, auth::list_users), POST(add_user, auth::add_user))
        .listed("", "list users, add one; also /roles and /tokens"),
    row!(
        "/v1/auth/users/{user}",
        GET(get_user, auth::get_user),
        DELETE(remove_user, auth::remove_user)
    )
    .or_empty(),
    row!(
        "/v1/auth/users/{user}/password",
        PUT(set_password, auth::set_password),
        DELETE(remove_password, auth::remove_password)
    ),
    row!(
        "/v1/auth/users/{user}/roles/{role}",
        PUT(grant_role, auth::grant_role),
        DELETE(revoke_role, auth::revoke_role)
    )
    .or_empty(),
    row!("/v1/auth/roles", GET(list_roles, auth::list_roles), POST(add_role, auth::add_role)),
    row!(
        "/v1/auth/roles/{role}",
        GET(get_role, auth::get_role),
        DELETE(remove_role, auth::remove_role)
    )
    .or_empty(),
    row!("/v1/auth/roles/{role}/grant", POST(grant_permission, auth::grant_permission)),
    row!("/v1/auth/roles/{role}/revoke", POST(revoke_permission, auth::revoke_permission)),
    row!(
        "/v1/auth/tokens",
        GET(list_tokens, auth::list_tokens),
        POST(create_token, auth::create_token)
    ),
    row!("/v1/auth/tokens/{id}", DELETE(revoke_token, auth::revoke_token)).or_empty(),
    row!("/v1/snapshot", GET(download_snapshot, node::snapshot))
        .route(Snapshot)
        .listed("", "download a snapshot"),
    row!("/v1/backups", GET(get_backups, backups::show), POST(create_backup, backups::create))
        .route(Cluster)
        .with_subpaths()
        .listed("", "show the schedule and the jobs, or back up now; also /files and /jobs/{id}"),
    row!(
        "/v1/backups/schedule",
        PUT(set_backup_schedule, backups::set_schedule),
        DELETE(remove_backup_schedule, backups::remove_schedule)
    )
    .route(Cluster)
    .listed("", "set or end the backup schedule"),
    row!("/v1/backups/jobs/{job}", GET(get_backup_job, backups::job)).route(Cluster),
    row!("/v1/backups/files", GET(list_backup_files, backups::files)).route(Cluster),
    row!(
        "/v1/log-level",
        GET(get_log_level, node::log_level),
        PUT(set_log_level, node::set_log_level)
    )
    .route(Node)
    .listed("", "log level of this node"),
    row!("/console", GET(redirect_to_console, console::redirect)).static_file(),
    row!("/console/", GET(get_console, console::file))
        .static_file()
        .listed("", "the console, for a browser"),
    row!("/console/{*file}", GET(get_console_file, console::file)).static_file(),
    row!("/metrics", GET(get_metrics, node::metrics))
        .route(Node)
        .monitoring()
        .listed("", "metrics for Prometheus"),
    row!("/livez", GET(check_liveness, health::live))
        .route(Health)
        .public()
        .with_subpaths()
        .listed(" /readyz", "health checks; ?verbose shows all of them"),
    row!("/readyz", GET(check_readiness, health::ready)).route(Health).public().with_subpaths(),
    row!("/readyz/{check}", GET(run_readiness_check, health::ready_check)).route(Health).public(),
    row!("/docs/errors", GET(list_errors, errors::page)).public().with_subpaths(),
    row!("/docs/errors/{code}", GET(explain_error, errors::page))
        .public()
        .or_empty()
        .listed("{code}", "cause and fix of an error"),
    row!("/version", GET(get_version, cluster::version)).route(Node).public().listed("", ""),
    row!("/openapi.json", GET(get_openapi, openapi::document))
        .public()
        .listed("", "this API in OpenAPI 3.1, to generate a client"),
    row!("/", GET(list_paths, start_page)),
];

async fn start_page(state: Shared, parts: Parts) -> HandlerResult {
    let lines: Vec<_> = ROUTES.iter().filter_map(Row::line).collect();
    cluster::start_page(&state, &parts, &lines.join("\n"))
}
