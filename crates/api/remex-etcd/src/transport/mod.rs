//! gRPC and the JSON gateway as protocols of the server.
//!
//! - `grpc`, `gateway`: find the RPC and the credentials of a request, and write responses and errors.
//! - `grpc_response`: the head and the status of a gRPC response.
//! - `probes`: `/health`, `/livez` and `/readyz`.
//! - `in_process`: calls without a connection.
//! - `table`: the function and the properties of each RPC.
//! - `unary`, `streaming`: run a function with bounded memory.
//! - `metrics`: the series of the calls.
//! - `size`: the limit for a message.
//! - `parts`: sends a long response of a unary RPC.
//!
//! A request reserves memory when its length is known, and a response when its size is known
//! ([decision 014](../../../../../docs/explanation/decisions/014-etcd-api.md)).

mod gateway;
mod grpc;
mod grpc_response;
mod in_process;
mod metrics;
mod parts;
mod probes;
mod size;
mod streaming;
mod table;
mod unary;

use std::sync::{Arc, Weak};
use std::time::Duration;

use remex_model::auth::Need;
use remex_model::{AlarmKind, Limits};
use remex_server::{Class, Protocol, Server};

pub use self::in_process::InProcess;
use self::table::{RPCS, Rpc};
use crate::api::{Api, Options};
use crate::context::Context;
use crate::database::WriteDatabase;
use crate::space;
use crate::status::Status;

/// Pause between two checks whether a starting node has a leader.
const LEADER_PAUSE: Duration = Duration::from_millis(20);

/// Returns the protocols that serve etcd's API on a listener of `server`.
pub fn protocols(
    server: &Arc<Server>,
    options: Options,
    write_database: WriteDatabase,
) -> Vec<Arc<dyn Protocol>> {
    let api = Arc::new(Api::new(Arc::clone(server), options, RPCS.len(), Some(write_database)));
    server.add_metrics(Arc::downgrade(&api));
    tokio::spawn(find_first_leader(Arc::downgrade(&api)));
    if api.options.quota_bytes.is_some() {
        tokio::spawn(space::watch_quota(Arc::downgrade(&api)));
    }
    let grpc = Arc::new(grpc::Grpc::new(Arc::clone(&api)));
    let gateway = Arc::new(gateway::Gateway::new(Arc::clone(&api)));
    let probes = Arc::new(probes::Probes { api, gateway: Arc::clone(&gateway) });
    vec![grpc, gateway, probes]
}

/// Runs until the node has its data and its first leader, or stops.
async fn find_first_leader(api: Weak<Api>) {
    while let Some(api) = api.upgrade() {
        if api.admin().leader().is_some() && api.admin().served_cluster().is_some() {
            api.first_leader.set_found();
            return;
        }
        // The task must not keep a stopped node in memory.
        drop(api);
        tokio::time::sleep(LEADER_PAUSE).await;
    }
}

/// Returns the class of a request. The transport itself reserves the memory and checks the credentials, because etcd has
/// different errors for a missing and an invalid token.
fn class(rpc: Option<&Rpc>, limits: &Limits) -> Class {
    let mut class = Class::new(rpc.map_or(Class::OTHER, |rpc| rpc.label), limits);
    class.memory = None;
    class.is_public = true;
    class.is_health_check = rpc.is_some_and(|rpc| rpc.is_health_check);
    class.has_fast_path = true;
    class
}

/// Checks a request before its body is read. `needs_leader` is the metadata `hasleader`.
async fn admit(context: &Context, rpc: &Rpc, needs_leader: bool) -> Result<(), Status> {
    let Api { first_leader, options, .. } = &*context.api;
    if needs_leader && !first_leader.is_found() {
        Box::pin(first_leader.wait(options.election_timeout)).await?;
    }
    if !rpc.is_on_learner {
        context.check_voter()?;
    }
    if needs_leader && rpc.lacks_leader(context) {
        return Err(Status::NO_LEADER);
    }
    context.api.wait_for_state(&context.call).await?;
    if rpc.changes_data {
        context.confirm_voter().await?;
    }
    if let Some(users) = context.admin().users().filter(|users| users.is_enabled()) {
        let is_probe = rpc.is_for_probes && context.may_probe();
        if !rpc.is_public() && !is_probe {
            // `etcdctl endpoint health` reads a key, and takes only this error for a sign of health.
            if context.may_probe() && context.is_stranger() {
                return Err(Status::PERMISSION_DENIED);
            }
            Box::pin(context.authorize(Need::User)).await?;
        }
        context.api.logins.touch(&context.call, users);
    }
    if rpc.changes_data && context.has_alarm(AlarmKind::Corrupt).await {
        return Err(Status::CORRUPT);
    }
    Ok(())
}
