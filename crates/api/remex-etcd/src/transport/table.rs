//! The table of all RPCs: the function of each, and what the transport checks before it runs.

use futures_util::future::BoxFuture;
use remex_server::Class;

use super::size;
use crate::context::Context;
use crate::frame::{Encode, Encoded, Reply};
use crate::proto::method::{self, Method};
use crate::services::{
    auth, cluster, election, health, import, kv, lease, lock, maintenance, snapshot, watch,
};
use crate::status::Status;
use crate::stream::{Requests, Responses};

pub(super) type Unary = for<'a> fn(&'a Context, Encoded) -> BoxFuture<'a, Result<Reply, Status>>;
pub(super) type Streaming =
    for<'a> fn(&'a Context, Requests, &'a Responses) -> BoxFuture<'a, Result<(), Status>>;

#[derive(Clone, Copy, Debug)]
pub(super) enum Function {
    Unary(Unary),
    Streaming(Streaming),
}

/// One row of the table.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rpc {
    pub(super) path: &'static str,
    pub(super) gateway: &'static [&'static str],
    pub(super) function: Function,
    /// The route in the metrics. The native API has the same labels.
    pub(super) label: &'static str,
    /// Whether the function runs for a caller without valid credentials while users are enabled.
    pub(super) is_public: bool,
    pub(super) is_on_learner: bool,
    /// Whether the request may be as long as the limit of the cluster allows.
    pub(super) has_values: bool,
    pub(super) is_health_check: bool,
    /// Whether the alarm `CORRUPT` refuses the request.
    pub(super) changes_data: bool,
    pub(super) streams_requests: bool,
    /// Whether other clients decide how long the call takes. Its duration would raise the alert for slow requests.
    pub(super) waits_for_clients: bool,
}

impl Rpc {
    const fn new<Request, Response>(
        method: &Method<Request, Response>,
        function: Function,
    ) -> Self {
        Self {
            path: method.path,
            gateway: method.gateway,
            function,
            label: Class::OTHER,
            is_public: false,
            is_on_learner: false,
            has_values: false,
            is_health_check: false,
            changes_data: false,
            streams_requests: false,
            waits_for_clients: false,
        }
    }

    pub(super) fn position(&self) -> usize {
        RPCS.element_offset(self).expect("every RPC is a row of the table")
    }

    const fn label(self, label: &'static str) -> Self {
        Self { label, ..self }
    }

    const fn public(self) -> Self {
        Self { is_public: true, ..self }
    }

    const fn on_learner(self) -> Self {
        Self { is_on_learner: true, ..self }
    }

    const fn with_values(self) -> Self {
        Self { has_values: true, ..self }
    }

    const fn changing_data(self) -> Self {
        Self { changes_data: true, ..self }
    }

    const fn bidirectional(self) -> Self {
        Self { streams_requests: true, ..self }
    }

    const fn waiting(self) -> Self {
        Self { waits_for_clients: true, ..self }
    }

    const fn health_check(self) -> Self {
        Self { is_health_check: true, ..self.label("health").public().on_learner() }
    }
}

/// Makes the compiler check that a function has the types of its method.
fn typed<Request, Response: Encode + 'static>(
    _method: &Method<Request, Response>,
    response: Response,
) -> Reply {
    Reply::Whole(Box::new(response))
}

/// The row of `async fn(&Context, Request) -> Result<Response, Status>`.
macro_rules! unary {
    ($method:ident, $function:path) => {
        Rpc::new(
            &method::$method,
            Function::Unary(|context, request| {
                Box::pin(async move {
                    let response = $function(context, size::decode(context, request)?).await?;
                    Ok(typed(&method::$method, response))
                })
            }),
        )
    };
}

/// The row of `async fn(&Context, Requests, &Responses) -> Result<(), Status>`.
macro_rules! stream {
    ($method:ident, $function:path) => {
        Rpc::new(
            &method::$method,
            Function::Streaming(|context, requests, responses| {
                Box::pin($function(context, requests, responses))
            }),
        )
    };
}

pub(super) static RPCS: &[Rpc] = &[
    Rpc::new(
        &method::RANGE,
        Function::Unary(|context, request| Box::pin(kv::range(context, request))),
    )
    .label("keys")
    .on_learner(),
    stream!(RANGE_STREAM, kv::range_stream).label("keys").on_learner(),
    unary!(PUT, kv::put).label("key").with_values().changing_data(),
    unary!(DELETE_RANGE, kv::delete_range).label("keys").changing_data(),
    unary!(TXN, kv::txn).label("txn").with_values().changing_data(),
    unary!(COMPACT, kv::compact).label("keys").changing_data(),
    stream!(WATCH, watch::watch).bidirectional().label("watch").public(),
    unary!(LEASE_GRANT, lease::grant).changing_data(),
    unary!(LEASE_REVOKE, lease::revoke).changing_data(),
    stream!(LEASE_KEEP_ALIVE, lease::keep_alive).bidirectional(),
    unary!(LEASE_TIME_TO_LIVE, lease::time_to_live),
    unary!(LEASE_LEASES, lease::leases),
    unary!(MEMBER_ADD, cluster::add).label("cluster"),
    unary!(MEMBER_REMOVE, cluster::remove).label("cluster"),
    unary!(MEMBER_UPDATE, cluster::update).label("cluster"),
    unary!(MEMBER_LIST, cluster::list).label("cluster").public(),
    unary!(MEMBER_PROMOTE, cluster::promote).label("cluster"),
    unary!(ALARM, maintenance::alarm).label("cluster"),
    unary!(STATUS, maintenance::status).label("node").on_learner(),
    unary!(DEFRAGMENT, maintenance::defragment).label("node"),
    unary!(HASH, maintenance::hash).label("node"),
    unary!(HASH_KV, maintenance::hash_kv).label("node"),
    stream!(SNAPSHOT, snapshot::snapshot).label("snapshot").on_learner(),
    unary!(MOVE_LEADER, maintenance::move_leader).label("cluster"),
    unary!(DOWNGRADE, maintenance::downgrade).label("cluster"),
    unary!(AUTH_ENABLE, auth::enable),
    unary!(AUTH_DISABLE, auth::disable),
    unary!(AUTH_STATUS, auth::status),
    unary!(AUTHENTICATE, auth::authenticate).public(),
    unary!(USER_ADD, auth::user_add),
    unary!(USER_GET, auth::user_get),
    unary!(USER_LIST, auth::user_list),
    unary!(USER_DELETE, auth::user_delete),
    unary!(USER_CHANGE_PASSWORD, auth::user_change_password),
    unary!(USER_GRANT_ROLE, auth::user_grant_role),
    unary!(USER_REVOKE_ROLE, auth::user_revoke_role),
    unary!(ROLE_ADD, auth::role_add),
    unary!(ROLE_GET, auth::role_get),
    unary!(ROLE_LIST, auth::role_list),
    unary!(ROLE_DELETE, auth::role_delete),
    unary!(ROLE_GRANT_PERMISSION, auth::role_grant_permission),
    unary!(ROLE_REVOKE_PERMISSION, auth::role_revoke_permission),
    unary!(LOCK, lock::lock).waiting().label("lock"),
    unary!(UNLOCK, lock::unlock).label("lock"),
    unary!(CAMPAIGN, election::campaign).waiting().label("lock"),
    unary!(PROCLAIM, election::proclaim).label("lock").with_values(),
    unary!(LEADER, election::leader).label("lock"),
    stream!(OBSERVE, election::observe).label("lock"),
    unary!(RESIGN, election::resign).label("lock"),
    unary!(PREPARE_IMPORT, import::prepare),
    unary!(IMPORT, import::step).with_values(),
    unary!(HEALTH_CHECK, health::check).health_check(),
    stream!(HEALTH_WATCH, health::watch).label("health").public().on_learner(),
];
