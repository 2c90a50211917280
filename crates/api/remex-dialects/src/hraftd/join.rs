//! Handles `/join` of the imitated store hraftd, which adds a node to the cluster. The new node replaces a member with
//! the same name or the same address.
//!
//! - If a member already has this name and this address, `/join` changes nothing.
//! - If the node at the new address has another name than the request, `/join` removes no member.
//! - If the member to replace still runs, `/join` removes it only if another node responds at the new address.

use std::time::{Duration, Instant};

use remex_http::mount::{Call, ServerState};
use remex_model::{Error, ErrorCode, MemberAction, MemberRole, MemberView};

use super::convert::JoiningNode;
use crate::api;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Makes a node a member. Waits until the node votes, but not after the deadline of the request.
pub(crate) async fn join(
    server: &ServerState,
    call: &Call,
    node: &JoiningNode,
) -> Result<(), Error> {
    let JoiningNode { name, address } = node;
    let add = || api::add_member(server, call, address.clone(), Some(name.clone()));
    let has_only_name =
        |member: &MemberView| member.name == *name && member.peer_address != *address;
    let has_only_address =
        |member: &MemberView| member.name != *name && member.peer_address == *address;

    let added = add().await;
    let mut old = server.admin.cluster().members;
    let error = match added {
        Ok(()) => {
            // Another member has the address of the new member. That member cannot run there any more, so it is
            // removed.
            old.retain(has_only_address);
            return remove_replaced(server, call, &old).await.map_err(|error| {
                let detail = format!("{name} has joined the cluster, but {}", error.detail);
                Error { detail, ..error }
            });
        }
        Err(error) => error,
    };
    old.retain(|member| has_only_name(member) || has_only_address(member));
    if error.code != ErrorCode::MemberExists || old.is_empty() {
        return Err(error);
    }
    let me = server.admin.node().id;
    let is_running = |member: &&MemberView| {
        has_only_name(member) && member.id != me && server.admin.has_contact(member.id)
    };
    if let Some(MemberView { peer_address, .. }) = old.iter().find(is_running)
        && !answers(server, call, node).await
    {
        let detail = format!("{name} runs at {peer_address}, and no node answers at {address}");
        let hint = "check `addr`, start the node at that address first, or stop the old node";
        return Err(Error::new(ErrorCode::Conflict, detail).hint(hint).retry_after(1_000));
    }
    remove(server, call, &old).await?;
    add().await.map_err(|error| {
        let names: Vec<&str> = old.iter().map(|member| member.name.as_str()).collect();
        let detail = format!("{} was removed, but {}", names.join(" and "), error.detail);
        Error { detail, ..error }
    })
}

/// Returns whether a node answers at the address.
async fn answers(server: &ServerState, call: &Call, node: &JoiningNode) -> bool {
    let action = MemberAction::Add {
        peer_address: node.address.clone(),
        name: Some(node.name.clone()),
        role: MemberRole::Voter,
        // If no node responds at the new address, adding the member fails with `NotReady`.
        allow_pending: false,
    };
    let result = server.change_members(call, action, call.deadline()).await;
    !matches!(result, Err(error) if error.code == ErrorCode::NotReady)
}

/// Like [`remove`], directly after a node has joined. The removal needs the vote of that node, but the leader may not have
/// heard from it yet. So a removal that would lose the quorum is retried until the deadline.
async fn remove_replaced(
    server: &ServerState,
    call: &Call,
    members: &[MemberView],
) -> Result<(), Error> {
    let deadline = call.deadline();
    loop {
        match remove(server, call, members).await {
            Err(error) if error.code == ErrorCode::WouldLoseQuorum && Instant::now() < deadline => {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            result => return result,
        }
    }
}

/// Removes members one after the other. Refuses to remove this node, which would exit before it could
/// respond.
async fn remove(server: &ServerState, call: &Call, members: &[MemberView]) -> Result<(), Error> {
    let me = server.admin.node().id;
    if let Some(member) = members.iter().find(|member| member.id == me) {
        let detail =
            format!("{} is the node that got this request and does not remove itself", member.name);
        return Err(Error::new(ErrorCode::Conflict, detail)
            .hint("check `id` and `addr`, or send the request to another member"));
    }
    for (index, member) in members.iter().enumerate() {
        let action = MemberAction::Remove(member.id.to_string());
        let deadline = call.deadline_in(server.change_timeout());
        match server.change_members(call, action, deadline).await {
            Ok(_) => {}
            Err(error) if error.code == ErrorCode::MemberNotFound => {}
            Err(error) => {
                let mut detail =
                    format!("the member {} could not be removed: {}", member.name, error.detail);
                for MemberView { name, .. } in &members[..index] {
                    detail = format!("{name} was removed, but {detail}");
                }
                return Err(Error { detail, ..error });
            }
        }
    }
    Ok(())
}
