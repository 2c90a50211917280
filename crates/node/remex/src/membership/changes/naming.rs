//! An invitation names a waiting node that was started without a name.

use remex_model::{Error, ErrorCode, Member, check_node_name};

use super::decide::plan_join;
use crate::Config;
use crate::config::settings::default_name;
use crate::disk::identity::{Identity, Phase};
use crate::membership::errors::internal_error;
use crate::membership::local::{LocalNode, NodeDescription};
use crate::peers::cluster::Cluster;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Returns whether the settings leave the name of the node to an invitation.
pub(crate) fn is_unnamed(config: &Config) -> bool {
    let is_certified = config.security.tls.as_ref().is_some_and(|tls| tls.node_name().is_some());
    // `HOST:PORT` only says where the node runs. It is the default of stores with several nodes on one machine.
    let placeholder = format!("{}:{}", default_name(), config.peer_listen.port());
    let is_chosen = config.name.as_ref().is_some_and(|name| *name != placeholder);
    config.wait && !is_certified && !is_chosen
}

/// Asks a new node to take a name, and updates its description if it does. A node keeps a name that its operator has
/// chosen, and one of an earlier release does not know the request.
pub(super) async fn offer_name(
    local: &LocalNode,
    cluster: &Cluster,
    found: &mut NodeDescription,
    name: &str,
) -> Result<(), Error> {
    let membership = cluster.membership();
    // A node that has missed its first invitation is already a member under its old name.
    let is_new = found.phase == Phase::Fresh && membership.get(found.member.id).is_none();
    if found.member.name == name || !is_new {
        return Ok(());
    }
    let named = Member { name: name.to_owned(), ..found.member.clone() };
    // The node must not keep a name under which it cannot join.
    plan_join(&membership, cluster.id, named.clone(), |id| cluster.may_be_running(id))?;
    let request = PeerRequest::TakeName { name: name.to_owned() };
    match local.send(&found.member, &request, local.timeouts.request).await {
        Ok(PeerResponse::Accepted) => found.member = named,
        Ok(PeerResponse::Error(error)) if error.code != ErrorCode::Conflict => return Err(error),
        // The caller refuses a node with another name.
        Ok(_) | Err(_) => {}
    }
    Ok(())
}

/// Takes the name under which a member is about to invite this node.
pub(crate) fn handle_offered_name(
    local: &LocalNode,
    from: &Handshake,
    name: String,
) -> Result<PeerResponse, Error> {
    let mut identity = local.identity.lock();
    if from.cluster.is_none() || !local.is_unnamed || identity.phase != Phase::Fresh {
        return Err(Error::new(ErrorCode::Conflict, "only a new node without a name can take one"));
    }
    check_node_name(&name).map_err(|reason| Error::new(ErrorCode::BadRequest, reason))?;
    let next = Identity { name, ..identity.clone() };
    identity.write(next).map_err(internal_error)?;
    tracing::info!(name = %identity.name, by = %from.node.name, "an invitation has named this node");
    Ok(PeerResponse::Accepted)
}
