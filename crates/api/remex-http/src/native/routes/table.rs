//! The table of all routes: the methods and handlers of each path, and what the server checks before they run.
//!
//! The router, the labels of the metrics, the access without credentials, the header `Allow`, the start page and the paths of
//! the OpenAPI document follow from this table.
//!
//! For every request, the server identifies the caller, checks the access, takes the shares of the common limits, and reserves
//! memory for the decoded payload. Only then does the handler run, which reads at most that payload.
//!
//! In a row, `POST(write_batch, batch::write, Write, Writes)` names the method, its id in the OpenAPI document, its handler,
//! the [`Access`] that the caller needs for at least one key, and the kind of its body. The node later checks the keys
//! themselves. These calls can follow a row:
//!
//! | call | meaning |
//! |---|---|
//! | `route` | the label in the metrics, and the memory for the response |
//! | `listed` | the line on the start page: the end of the path, and a description |
//! | `or_empty` | the handler also gets the path if its last placeholder is empty |
//! | `with_subpaths` | unknown paths below this one have the same route |
//! | `computing` | the handler can compute for seconds, so such requests get only a small share of the memory |
//! | `job` | the handler keeps much data, so only a few run at a time |
//! | `monitoring` | the path also works on a node without free connections or memory |
//! | `without_reservation` | a short request does not wait for memory |
//! | `login` | the credentials are in the body |
//! | `static_file` | the response is a file of the program, to which any web page may link |

use axum::handler::Handler;
use http::Method;
use http::request::Parts;
use remex_server::Access;

use super::row::{Operation, Row};
use super::{
    audit, auth, backups, batch, certificates, cluster, collection, console, copy, errors, export,
    forget, health, history, key, kube, leases, locks, members, monitor, node, openapi, quotas,
    revert, revert_backup, sessions, settings, sizes, transaction, watch,
};
use crate::native::path;
use crate::native::response::HandlerResult;
use crate::native::state::Shared;
use crate::payload::Payload;
use crate::route::Route::{
    Batch, Cluster, Health, Key, Keys, Lock, Node, Snapshot, Transaction, Watch,
};

/// Creates the [`Row`] of a path from its methods. The module `description` describes each method under its id.
macro_rules! row {
    ($path:expr, $($method:ident($id:ident, $handler:path, $access:ident $(, $payload:ident)?)),+) => {{
        const OPERATIONS: &[Operation] = &[$(Operation {
            method: Method::$method,
            #[cfg(test)]
            id: stringify!($id),
            access: Access::$access,
            // The array begins with the given payload, if there is one.
            payload: [$(Payload::$payload,)? Payload::Short][0],
            handler: |request, state| Handler::call($handler, request, state),
        }),+];
        Row::new($path, OPERATIONS)
    }};
}

/// Most requests are for one key, so they skip the search for their row, and usually the router too.
pub(crate) const KEY: Row = row!(
    path::KEY,
    GET(get_key, key::routed, ReadKey),
    PUT(put_key, key::routed, WriteKey, Value),
    PATCH(patch_key, key::routed, WriteKey, Patch),
    DELETE(delete_key, key::routed, WriteKey)
)
.route(Key)
.or_empty()
.listed("{key}", "one key, which may have slashes; PATCH changes its JSON or its lease");

/// All rows, in the order of the start page.
pub(super) static ROUTES: &[Row] = &[
    // Keys and their history.
    KEY,
    row!(
        "/v1/kv",
        GET(list_keys, export::export_or_list, Read),
        DELETE(delete_keys, collection::delete, Write)
    )
    .route(Keys)
    .listed("?prefix=", "all keys with a prefix; GET with delimiter=/ lists folders, q= searches"),
    row!("/v1/sizes", GET(get_sizes, sizes::read, Read))
        .route(Keys)
        .computing()
        .listed("?prefix=", "the keys and bytes of each folder"),
    row!("/v1/history", GET(list_changes, history::changes, Read)).route(Keys),
    row!("/v1/history/{*key}", GET(get_history, history::changes, Read))
        .route(Keys)
        .or_empty()
        .listed("{key}", "earlier changes of a key, or with ?prefix= of many"),
    row!(
        "/v1/diff",
        GET(diff_revisions, history::differences, Read),
        POST(diff_value, history::compare, Read, Fields)
    )
    .route(Keys)
    .computing()
    .listed("?key=", "how a key or a prefix differs between from= and to="),
    // A revert, a copy and a move need the permission to write only for the keys that change, so their rows have `Read`.
    row!("/v1/revert", POST(revert_keys, revert::execute, Read, Fields))
        .route(Transaction)
        .computing()
        .listed("", "give a key or a prefix its earlier state"),
    row!("/v1/revert/backup", POST(revert_to_backup, revert_backup::execute, ReadWrite, Backup))
        .route(Transaction)
        .job(),
    row!("/v1/copy", POST(copy_keys, copy::copy_keys, Read, Fields))
        .route(Transaction)
        .computing()
        .listed("", "copy a key or a prefix"),
    row!("/v1/move", POST(move_keys, copy::move_keys, Read, Fields))
        .route(Transaction)
        .computing()
        .listed("", "rename a key or a prefix"),
    row!("/v1/batch", POST(write_batch, batch::write, Write, Writes))
        .route(Batch)
        .listed("", "atomic batch of puts and deletes"),
    // As with a revert or a copy, only the keys that change need the permission to write.
    row!("/v1/import", POST(import_keys, export::import, Read, Export))
        .route(Keys)
        .listed("", "write the lines of an export, which is a listing as NDJSON"),
    row!("/v1/watch", GET(watch_keys, watch::watch, Read))
        .route(Watch)
        .listed("?prefix=", "stream of changes, for curl -N"),
    row!("/v1/forget", POST(forget_key, forget::erase, Admin, Fields))
        .route(Keys)
        .listed("", "erase the earlier values of a key"),
    // Objects of Kubernetes.
    row!("/v1/kube/objects", GET(get_kube_objects, kube::objects::get, Read))
        .route(Keys)
        .computing()
        .listed("", "Kubernetes objects of a ?kind=, as JSON and YAML"),
    row!("/v1/kube/log", GET(list_kube_changes, kube::changes::log, Read))
        .route(Keys)
        .computing()
        .listed("", "changes of Kubernetes objects, newest first"),
    row!("/v1/kube/diff", GET(diff_kube_objects, kube::changes::diff, Read))
        .route(Keys)
        .computing()
        .listed("", "how Kubernetes objects differ between from= and to="),
    row!("/v1/kube/undo", POST(undo_kube_changes, kube::undo::execute, ReadWrite, Backup))
        .route(Keys)
        .job()
        .listed("", "give Kubernetes objects their earlier state"),
    row!("/v1/kube/manifests", POST(get_kube_manifests, kube::undo::manifests, Read, Backup))
        .route(Keys)
        .job()
        .listed("", "the same undo as YAML for kubectl apply; writes nothing"),
    row!("/v1/kube/readiness", GET(get_kube_readiness, kube::readiness::get, Read))
        .route(Keys)
        .computing()
        .listed("", "whether the workloads in a ?namespace= run"),
    // Transactions, leases, locks and sessions.
    row!("/v1/txn", POST(run_transaction, transaction::execute, AnyPermission, Writes))
        .route(Transaction)
        .listed("", "transaction with conditions"),
    row!(
        "/v1/leases",
        GET(list_leases, leases::list, User),
        POST(grant_lease, leases::grant, Write)
    )
    .listed("", "leases: list, grant"),
    row!(
        "/v1/leases/{lease}",
        GET(get_lease, leases::get, User),
        DELETE(revoke_lease, leases::revoke, Write)
    )
    .listed("{id}", "show a lease and its keys, revoke"),
    // A keepalive must not wait for the memory of other clients, or its lease could expire.
    row!("/v1/leases/{lease}/keepalive", POST(renew_lease, leases::keep_alive, Write))
        .without_reservation()
        .listed("{id}/keepalive     ", "renew a lease"),
    row!(
        "/v1/locks/{*lock}",
        GET(get_lock, locks::get, Read),
        POST(acquire_lock, locks::acquire, ReadWrite),
        DELETE(release_lock, locks::release, AnyPermission)
    )
    .route(Lock)
    .listed("{name}", "show, take or release a lock"),
    row!("/v1/sessions", POST(open_session, sessions::open, AnyPermission))
        .listed("", "open a session, in which a retry is applied once"),
    row!("/v1/sessions/{session}", DELETE(close_session, sessions::close, AnyPermission))
        .listed("{id}", "close a session"),
    // The cluster. A node that joins by URL reads the peer address here, without credentials.
    row!("/v1/node", GET(get_node, cluster::node, Anyone))
        .route(Node)
        .monitoring()
        .listed("", "identity and addresses of this node"),
    row!("/v1/status", GET(get_status, cluster::status, User))
        .route(Node)
        .listed("", "state of this node"),
    row!("/v1/cluster", GET(get_cluster, cluster::cluster, User))
        .route(Cluster)
        .with_subpaths()
        .monitoring()
        .listed("", "leader, quorum and members"),
    row!("/v1/cluster/events", GET(watch_cluster, monitor::events, User))
        .route(Watch)
        .listed("", "stream of members, load and findings"),
    row!("/v1/doctor", GET(diagnose_cluster, monitor::doctor, User))
        .route(Cluster)
        .monitoring()
        .listed("", "problems, and the commands that fix them"),
    row!(
        "/v1/cluster/members",
        GET(list_members, members::list, User),
        POST(add_member, members::add, Root)
    )
    .route(Cluster)
    .listed(" ", "list the members, add one"),
    row!(
        "/v1/cluster/members/{member}",
        GET(get_member, members::get, User),
        DELETE(remove_member, members::remove, Root)
    )
    .route(Cluster)
    .listed("{name}", "show or remove a member"),
    row!("/v1/cluster/members/{member}/promote", POST(promote_member, members::promote, Root))
        .route(Cluster)
        .listed("{name}/promote  ", "also /demote"),
    row!("/v1/cluster/members/{member}/demote", POST(demote_member, members::demote, Root))
        .route(Cluster),
    row!("/v1/cluster/leader/transfer", POST(transfer_leadership, members::transfer, AdminOfAll))
        .route(Cluster)
        .listed("", "transfer leadership"),
    row!("/v1/cluster/join-tokens", POST(create_join_token, certificates::create_join_token, Root))
        .route(Cluster)
        .listed("", "create a token for a new node"),
    // Settings, the audit log and quotas.
    row!(
        "/v1/settings",
        GET(list_settings, settings::list, User),
        PUT(set_settings, settings::change, Admin, Settings)
    )
    .route(Cluster)
    .with_subpaths()
    .listed("", "limits and retention, equal on all nodes"),
    row!(
        "/v1/settings/{setting}",
        GET(get_setting, settings::one, User),
        PUT(set_setting, settings::one, Admin, Settings),
        DELETE(reset_setting, settings::one, Admin)
    )
    .route(Cluster)
    .listed("{name} ", "show, change or remove a setting"),
    row!("/v1/audit", GET(read_audit_log, audit::stream, Root))
        .route(Cluster)
        .with_subpaths()
        .listed("", "who changed what, and when"),
    row!("/v1/quotas", GET(list_quotas, quotas::list, Root))
        .route(Cluster)
        .with_subpaths()
        .listed("", "limits of users and prefixes, with their usage"),
    row!(
        "/v1/quotas/{quota}",
        GET(get_quota, quotas::get, Root),
        PUT(set_quota, quotas::set, Root),
        DELETE(remove_quota, quotas::remove, Root)
    )
    .route(Cluster)
    .listed("{name}", "show, set or remove a quota"),
    // Users, roles and tokens.
    row!("/v1/auth/status", GET(get_auth_status, auth::status, User)),
    row!("/v1/auth/enable", POST(enable_auth, auth::enable, Root)),
    row!("/v1/auth/disable", POST(disable_auth, auth::disable, Root)),
    // The handler checks the token itself: its hash must be in the recovery file in the data directory of the node.
    row!("/v1/auth/recover", POST(recover_root, auth::recover, Anyone)),
    row!("/v1/auth/login", POST(login, auth::login, Anyone))
        .login()
        .listed("", "get a token for a password"),
    row!("/v1/auth/whoami", GET(whoami, auth::whoami, User))
        .listed("", "user and permissions of a token"),
    row!("/v1/auth/check", POST(check_access, auth::check, User)),
    row!(
        "/v1/auth/users",
        GET(list_users, auth::list_users, Root),
        POST(add_user, auth::add_user, Root)
    )
    .listed("", "list users, add one; also /roles and /tokens"),
    row!(
        "/v1/auth/users/{user}",
        GET(get_user, auth::get_user, Root),
        DELETE(remove_user, auth::remove_user, Root)
    )
    .or_empty(),
    row!(
        "/v1/auth/users/{user}/password",
        PUT(set_password, auth::set_password, User),
        DELETE(remove_password, auth::remove_password, Root)
    ),
    row!(
        "/v1/auth/users/{user}/roles/{role}",
        PUT(grant_role, auth::grant_role, Root),
        DELETE(revoke_role, auth::revoke_role, Root)
    )
    .or_empty(),
    row!(
        "/v1/auth/roles",
        GET(list_roles, auth::list_roles, Root),
        POST(add_role, auth::add_role, Root)
    ),
    row!(
        "/v1/auth/roles/{role}",
        GET(get_role, auth::get_role, Root),
        DELETE(remove_role, auth::remove_role, Root)
    )
    .or_empty(),
    row!("/v1/auth/roles/{role}/grant", POST(grant_permission, auth::grant_permission, Root)),
    row!("/v1/auth/roles/{role}/revoke", POST(revoke_permission, auth::revoke_permission, Root)),
    row!(
        "/v1/auth/tokens",
        GET(list_tokens, auth::list_tokens, User),
        POST(create_token, auth::create_token, Root)
    ),
    row!("/v1/auth/tokens/{id}", DELETE(revoke_token, auth::revoke_token, User)).or_empty(),
    // Snapshots and backups.
    row!("/v1/snapshot", GET(download_snapshot, node::snapshot, Root))
        .route(Snapshot)
        .listed("", "download a snapshot"),
    row!(
        "/v1/backups",
        GET(get_backups, backups::show, Root),
        POST(create_backup, backups::create, Root)
    )
    .route(Cluster)
    .with_subpaths()
    .listed("", "show the schedule and the jobs, or back up now; also /files and /jobs/{id}"),
    row!(
        "/v1/backups/schedule",
        PUT(set_backup_schedule, backups::set_schedule, Root),
        DELETE(remove_backup_schedule, backups::remove_schedule, Root)
    )
    .route(Cluster)
    .listed("", "set or end the backup schedule"),
    row!("/v1/backups/jobs/{job}", GET(get_backup_job, backups::job, Root)).route(Cluster),
    row!("/v1/backups/files", GET(list_backup_files, backups::files, Root)).route(Cluster),
    // This node: its log, console, metrics, health and documentation.
    row!(
        "/v1/log-level",
        GET(get_log_level, node::log_level, User),
        PUT(set_log_level, node::set_log_level, AdminOfAll)
    )
    .route(Node)
    .listed("", "log level of this node"),
    row!("/console", GET(redirect_to_console, console::redirect, Anyone)).static_file(),
    row!("/console/", GET(get_console, console::file, Anyone))
        .static_file()
        .listed("", "the console, for a browser"),
    row!("/console/{*file}", GET(get_console_file, console::file, Anyone)).static_file(),
    row!("/metrics", GET(get_metrics, node::metrics, User))
        .route(Node)
        .monitoring()
        .listed("", "metrics for Prometheus"),
    row!("/livez", GET(check_liveness, health::live, Anyone))
        .route(Health)
        .with_subpaths()
        .listed(" /readyz", "health checks; ?verbose shows all of them"),
    row!("/readyz", GET(check_readiness, health::ready, Anyone)).route(Health).with_subpaths(),
    row!("/readyz/{check}", GET(run_readiness_check, health::ready_check, Anyone)).route(Health),
    row!("/docs/errors", GET(list_errors, errors::page, Anyone)).with_subpaths(),
    row!("/docs/errors/{code}", GET(explain_error, errors::page, Anyone))
        .or_empty()
        .listed("{code}", "cause and fix of an error"),
    row!("/version", GET(get_version, cluster::version, Anyone)).route(Node).listed("", ""),
    row!("/openapi.json", GET(get_openapi, openapi::document, Anyone))
        .listed("", "this API in OpenAPI 3.1, to generate a client"),
    row!("/", GET(list_paths, start_page, User)),
];

/// Responds to `GET /` with the listed rows. Spaces at the end of a listed path only align its columns.
async fn start_page(state: Shared, parts: Parts) -> HandlerResult {
    let lines: Vec<_> = ROUTES.iter().filter_map(Row::line).collect();
    cluster::start_page(&state, &parts, &lines.join("\n"))
}
