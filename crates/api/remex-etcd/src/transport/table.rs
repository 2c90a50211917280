//! The table of all RPCs: the function of each, and what the transport checks before it runs.
//!
//! gRPC and the JSON gateway both find their calls in [`RPCS`], so they cannot differ. A row such as
//! `unary!(PUT, kv::put, Write).with_values()` names the method of etcd's protocol, the function that serves it, and the
//! [`Access`] that its caller needs. The calls after it set the other fields of [`Rpc`].
//!
//! `Read`, `Write`, `ReadWrite` and `AnyPermission` need that permission for some key, `User` needs valid credentials, and `Root`
//! the role root.

use futures_util::future::BoxFuture;
use remex_server::{Access, Class};

use super::size;
use crate::context::Context;
use crate::frame::{Encode, Encoded, Reply};
use crate::proto::method::{self, Method};
use crate::services::{
    auth, cluster, election, health, import, kv, lease, lock, maintenance, mirror, snapshot, watch,
};
use crate::status::Status;
use crate::stream::{Requests, Responses};

/// Serves an RPC with one request and one response.
pub(super) type Unary = for<'a> fn(&'a Context, Encoded) -> BoxFuture<'a, Result<Reply, Status>>;
/// Serves an RPC that sends, and perhaps also receives, any number of messages.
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
    /// The path of the method in gRPC.
    pub(super) path: &'static str,
    /// Its paths in the JSON gateway.
    pub(super) gateway: &'static [&'static str],
    pub(super) function: Function,
    /// The name under which the metrics of requests group this call. The native API has the same labels for its routes.
    pub(super) label: &'static str,
    /// What the caller needs, whatever its message is. The function still checks the permissions for the keys.
    pub(super) access: Access,
    /// Whether a learner serves the call. As in etcd, it refuses most, and clients then use another member.
    pub(super) is_on_learner: bool,
    /// Whether health checks make the call. etcd allows it with a certificate whose name is no user.
    pub(super) is_for_probes: bool,
    /// Whether the request can carry values, and so may be as long as the limit of the cluster allows. Others have a small limit.
    pub(super) has_values: bool,
    /// Whether the request is a transaction, whose items (comparisons and operations) need much more memory than their encoding.
    pub(super) has_items: bool,
    /// Whether the call reserves no memory, so that it also works on an overloaded node.
    pub(super) is_health_check: bool,
    /// Whether the call counts as a write of data, which is refused while etcd's alarm `CORRUPT` is raised.
    pub(super) changes_data: bool,
    /// Whether the client of a streaming call sends several messages too. The metrics then call it `bidi_stream`.
    pub(super) streams_requests: bool,
    /// Whether other clients decide how long the call takes, as for a lock. The metrics omit its duration, which would raise the
    /// alert for slow requests.
    pub(super) waits_for_clients: bool,
    /// Whether other members carry out the call while the disk of this node hangs.
    is_relayed: bool,
}

impl Rpc {
    const fn new<Request, Response>(
        method: &Method<Request, Response>,
        access: Access,
        function: Function,
    ) -> Self {
        Self {
            path: method.path,
            gateway: method.gateway,
            function,
            label: Class::OTHER,
            access,
            is_on_learner: false,
            is_for_probes: false,
            has_values: false,
            has_items: false,
            is_health_check: false,
            changes_data: false,
            streams_requests: false,
            waits_for_clients: false,
            is_relayed: false,
        }
    }

    /// Returns the index of this row, under which the metrics count its calls.
    pub(super) fn position(&self) -> usize {
        RPCS.element_offset(self).expect("every RPC is a row of the table")
    }

    /// Returns whether the function runs for a caller without valid credentials while users are enabled.
    pub(super) fn is_public(&self) -> bool {
        self.access == Access::Anyone
    }

    /// Returns whether a client that requires a leader must use another member for this call.
    pub(super) fn lacks_leader(&self, context: &Context) -> bool {
        let admin = context.admin();
        if admin.leader().is_some() {
            return false;
        }
        if !self.is_relayed {
            return true;
        }
        // A leader whose disk hangs does not learn of its successor. If there is none, the call fails at its deadline.
        let own = Some(admin.id());
        !admin.problems().iter().any(|it| it.member == own && it.code == "disk_hangs")
    }

    /// Checks the caller before a long message or a stream takes memory or a place in the limit for streams, which all
    /// clients share.
    pub(super) async fn check_access(&self, context: &Context) -> Result<(), Status> {
        let Some(users) = context.admin().users() else { return Ok(()) };
        if users.is_enabled() {
            // `None`: the keys are in the message, which is not decoded yet.
            Box::pin(self.access.check(users, &context.call, None)).await?;
        }
        Ok(())
    }

    const fn label(self, label: &'static str) -> Self {
        Self { label, ..self }
    }

    const fn for_probes(self) -> Self {
        Self { is_for_probes: true, ..self }
    }

    const fn on_learner(self) -> Self {
        Self { is_on_learner: true, ..self }
    }

    const fn with_values(self) -> Self {
        Self { has_values: true, ..self }
    }

    const fn with_items(self) -> Self {
        Self { has_items: true, ..self.with_values() }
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

    const fn relayed(self) -> Self {
        Self { is_relayed: true, ..self }
    }

    const fn health_check(self) -> Self {
        Self { is_health_check: true, ..self.label("health").on_learner() }
    }
}

/// Wraps a response. The unused argument makes the compiler check that it has the type that the method declares.
fn typed<Request, Response: Encode + 'static>(
    _method: &Method<Request, Response>,
    response: Response,
) -> Reply {
    Reply::Whole(Box::new(response))
}

/// The row of `async fn(&Context, Request) -> Result<Response, Status>`.
macro_rules! unary {
    ($method:ident, $function:path, $access:ident) => {
        Rpc::new(
            &method::$method,
            Access::$access,
            Function::Unary(|context, request| {
                Box::pin(async move {
                    let request = size::decode(context, request).await?;
                    let response = $function(context, request).await?;
                    Ok(typed(&method::$method, response))
                })
            }),
        )
    };
}

/// The row of `async fn(&Context, Requests, &Responses) -> Result<(), Status>`.
macro_rules! stream {
    ($method:ident, $function:path, $access:ident) => {
        Rpc::new(
            &method::$method,
            Access::$access,
            Function::Streaming(|context, requests, responses| {
                Box::pin($function(context, requests, responses))
            }),
        )
    };
}

pub(super) static RPCS: &[Rpc] = &[
    // Keys. A large range is sent in parts, so its function creates the `Reply` itself.
    Rpc::new(
        &method::RANGE,
        Access::Read,
        Function::Unary(|context, request| Box::pin(kv::range(context, request))),
    )
    .label("keys")
    .on_learner(),
    stream!(RANGE_STREAM, kv::range_stream, Read).label("keys"),
    unary!(PUT, kv::put, Write).label("key").with_values().changing_data(),
    unary!(DELETE_RANGE, kv::delete_range, Write).label("keys").changing_data(),
    unary!(TXN, kv::txn, AnyPermission).label("txn").with_items().changing_data(),
    unary!(COMPACT, kv::compact, Root).label("keys").changing_data(),
    // Watches. The caller is checked for each watch of the stream.
    stream!(WATCH, watch::watch, Anyone).bidirectional().label("watch"),
    // Leases.
    unary!(LEASE_GRANT, lease::grant, Write).changing_data(),
    unary!(LEASE_REVOKE, lease::revoke, Write).changing_data(),
    stream!(LEASE_KEEP_ALIVE, lease::keep_alive, Write).bidirectional().relayed(),
    unary!(LEASE_TIME_TO_LIVE, lease::time_to_live, User),
    unary!(LEASE_LEASES, lease::leases, User),
    // Members.
    unary!(MEMBER_ADD, cluster::add, Root).label("cluster"),
    unary!(MEMBER_REMOVE, cluster::remove, Root).label("cluster"),
    unary!(MEMBER_UPDATE, cluster::update, Root).label("cluster"),
    unary!(MEMBER_LIST, cluster::list, Anyone).label("cluster"),
    unary!(MEMBER_PROMOTE, cluster::promote, Root).label("cluster"),
    // Maintenance.
    unary!(ALARM, maintenance::alarm, User).label("cluster").for_probes(),
    unary!(STATUS, maintenance::status, User).label("node").on_learner().for_probes(),
    unary!(DEFRAGMENT, maintenance::defragment, Root).label("node"),
    unary!(HASH, maintenance::hash, Root).label("node"),
    unary!(HASH_KV, maintenance::hash_kv, Root).label("node"),
    stream!(SNAPSHOT, snapshot::snapshot, Root).label("snapshot").on_learner(),
    unary!(MOVE_LEADER, maintenance::move_leader, Root).label("cluster"),
    unary!(DOWNGRADE, maintenance::downgrade, Root).label("cluster"),
    // Users and roles.
    unary!(AUTH_ENABLE, auth::enable, Root),
    unary!(AUTH_DISABLE, auth::disable, Root),
    unary!(AUTH_STATUS, auth::status, Anyone),
    unary!(AUTHENTICATE, auth::authenticate, Anyone),
    unary!(USER_ADD, auth::user_add, Root),
    unary!(USER_GET, auth::user_get, User),
    unary!(USER_LIST, auth::user_list, Root),
    unary!(USER_DELETE, auth::user_delete, Root),
    unary!(USER_CHANGE_PASSWORD, auth::user_change_password, Root),
    unary!(USER_GRANT_ROLE, auth::user_grant_role, Root),
    unary!(USER_REVOKE_ROLE, auth::user_revoke_role, Root),
    unary!(ROLE_ADD, auth::role_add, Root),
    unary!(ROLE_GET, auth::role_get, User),
    unary!(ROLE_LIST, auth::role_list, Root),
    unary!(ROLE_DELETE, auth::role_delete, Root),
    unary!(ROLE_GRANT_PERMISSION, auth::role_grant_permission, Root),
    unary!(ROLE_REVOKE_PERMISSION, auth::role_revoke_permission, Root),
    // Locks and elections.
    unary!(LOCK, lock::lock, ReadWrite).waiting().label("lock"),
    unary!(UNLOCK, lock::unlock, Write).label("lock"),
    unary!(CAMPAIGN, election::campaign, ReadWrite).waiting().label("lock"),
    unary!(PROCLAIM, election::proclaim, ReadWrite).label("lock").with_values(),
    unary!(LEADER, election::leader, Read).label("lock"),
    stream!(OBSERVE, election::observe, Read).label("lock"),
    unary!(RESIGN, election::resign, ReadWrite).label("lock"),
    // Remex's own calls, for an import or a mirror of etcd.
    unary!(PREPARE_IMPORT, import::prepare, Root),
    unary!(IMPORT, import::step, Root).with_values(),
    unary!(MIRROR, mirror::update, Root).with_values(),
    unary!(MIRROR_KEYS, mirror::keys, Root),
    // The health protocol of gRPC.
    unary!(HEALTH_CHECK, health::check, Anyone).health_check(),
    stream!(HEALTH_WATCH, health::watch, Anyone).label("health").on_learner(),
];
