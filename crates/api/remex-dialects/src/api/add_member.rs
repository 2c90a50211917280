//! Adds a node to the cluster.

use remex_http::mount::{Call, ServerState};
use remex_model::{Error, ErrorCode, MemberAction, MemberRole, MemberView};

/// Adds the node at a peer address as a voter. A node with a `name` can be added before it runs.
///
/// Waits until a running node votes, but not after the deadline of the request: users of the imitated
/// stores send their next request to the new node.
pub(crate) async fn add_member(
    server: &ServerState,
    call: &Call,
    peer_address: String,
    name: Option<String>,
) -> Result<(), Error> {
    let allow_pending = name.is_some();
    let action = MemberAction::Add { peer_address, name, role: MemberRole::Voter, allow_pending };
    let deadline = call.deadline_in(server.change_timeout());
    let member = server.change_members(call, action, deadline).await?;
    if member.role == MemberRole::Voter {
        return Ok(());
    }
    let action = MemberAction::Promote(member.id.to_string());
    if let Err(error) = server.change_members(call, action, call.deadline()).await {
        check_contact(server, &member)?;
        tracing::debug!(member = %member.name, %error, "new member is still a learner, and becomes a voter after it has caught up");
    }
    Ok(())
}

/// Checks that the leader reaches a new member at the address that the member advertises. The request
/// may have named another address of the same node.
fn check_contact(server: &ServerState, member: &MemberView) -> Result<(), Error> {
    let members = server.admin.cluster().members;
    let Some(member) = members.iter().find(|other| other.id == member.id) else { return Ok(()) };
    if member.pending || server.admin.has_contact(member.id) {
        return Ok(());
    }
    let MemberView { name, peer_address, .. } = member;
    let detail =
        format!("{name} cannot vote: it advertises {peer_address}, where no node can reach it");
    let hint =
        format!("restart {name} with --peer-advertise and an address that all nodes can reach");
    Err(Error::new(ErrorCode::NotReady, detail).hint(hint))
}
