//! Makes a stopped node the only member of its cluster, as `etcd --force-new-cluster` does.
//!
//! Unlike a [recovery](super::recover()), this keeps the ids of the cluster and of the node, and skips no revision. The other
//! members count as removed, so they stop if they return with their data.
//!
//! The changes of the membership are applied to a copy of the state, which becomes the snapshot that the next start installs.
//! So one rename decides, and an earlier crash or a full disk leaves the node as it was.

use remex_engine::LsmEngine;
use remex_model::{
    Index, Member, MemberChange, Membership, MembershipChange, ProposalId, Term, VotingRole,
};
use remex_state::State;

use super::recover::{create_workspace, not_recovered, write_snapshot};
use super::survivor::{Replayed, Survivor, replay};
use crate::disk::data_directory::{Directory, read_identity};
use crate::disk::identity::Phase;
use crate::disk::peer_marks::PeerMarks;
use crate::disk::placement;
use crate::disk::replica_storage::SnapshotDir;
use crate::{Config, OpenError};

/// No process waits for the result of these changes.
const NO_PROPOSAL: ProposalId = ProposalId::new(0, 0);

/// Removes all other members from the data of a stopped node, and returns them. Keeps all entries of its log. Does nothing
/// if the node belongs to no cluster. Blocks the thread.
///
/// # Errors
/// Returns an error if the directory is in use, or if the node has no data or has lost a part of it.
pub fn remove_other_members(config: &Config) -> Result<Vec<Member>, OpenError> {
    let data_dir = &config.data_dir;
    let failed = |error: &dyn std::fmt::Display| not_recovered(data_dir, error);
    let Some(identity) = read_identity(&data_dir.join("identity"))? else { return Ok(Vec::new()) };
    match identity.phase {
        Phase::Fresh | Phase::Promised { .. } | Phase::Removed { .. } => return Ok(Vec::new()),
        Phase::Member { .. } if identity.has_log => {}
        Phase::Member { .. } | Phase::Rejoining { .. } => return Err(has_no_data(config)),
    }
    let directory = Directory::open_with(data_dir, &placement::configured(config))?;
    let workspace = create_workspace(&directory)?;
    let mut replayed = replay(&directory, identity.clone(), &workspace, |_| Ok(()))?;
    let Replayed { survivor, committed_membership, state, .. } = &mut replayed;
    let stored = find_own_entry(config, survivor)?;
    // A start also needs the members whose removal is not committed.
    if survivor.membership.len() == 1 && committed_membership.len() == 1 {
        return Ok(Vec::new());
    }
    let own = identity.member(stored.peer_address, stored.client_url);
    let removed = keep_only(state, own, survivor.term).map_err(|error| failed(&error))?;
    let marks = PeerMarks { membership: state.membership(), ..PeerMarks::default() };

    let snapshots = SnapshotDir::open(directory.snapshots())?;
    let part = snapshots.new_export_path();
    write_snapshot(&directory, replayed, &part)?;
    snapshots.mark_for_install(&part).map_err(|error| failed(&error))?;
    marks.write(&directory).map_err(|error| failed(&error))?;
    Ok(removed)
}

/// Returns the entry of the node in its membership, if the node can continue alone without a further loss.
fn find_own_entry(config: &Config, survivor: &Survivor) -> Result<Member, OpenError> {
    if survivor.membership.is_empty() {
        return Err(has_no_data(config));
    }
    let cause = match (&survivor.damage, survivor.membership.get(survivor.node)) {
        (Some(damage), _) => damage.clone(),
        (None, None | Some((_, VotingRole::Leaving))) => "its log has its own removal".to_owned(),
        (None, Some((own, _))) => return Ok(own.clone()),
    };
    let quoted = remex_input::shell::quoted(&config.data_dir.to_string_lossy());
    Err(OpenError::Recovery(format!(
        "this member cannot continue alone: {cause}; nothing was changed; choose another member, \
         or create a cluster with new ids from this data: remex cluster recover --data-dir {quoted}"
    )))
}

fn has_no_data(config: &Config) -> OpenError {
    OpenError::Recovery(format!(
        "this member cannot continue alone, because {} does not have the data of its cluster; \
         nothing was changed; choose another member, or restore a snapshot",
        config.data_dir.display()
    ))
}

type Failure = Box<dyn std::error::Error>;

/// Makes `own` the only member, and returns the others.
fn keep_only(
    state: &mut State<LsmEngine>,
    own: Member,
    term: Term,
) -> Result<Vec<Member>, Failure> {
    let before: &Membership = &state.membership();
    let others = before.members().map(|(member, _)| member).filter(|member| member.id != own.id);
    let others: Vec<Member> = others.cloned().collect();
    leave_joint(state, term)?;
    if !state.membership().voters().any(|id| id == own.id) {
        change(state, MemberChange::Promote(own.id), term)?;
    }
    for other in &others {
        // The end of a joint membership has removed the voters that were leaving.
        if state.membership().get(other.id).is_some() {
            change(state, MemberChange::Remove(other.id), term)?;
        }
    }
    // A founding member is pending until the leader has stored its first start.
    change(state, MemberChange::Update(own), term)?;
    Ok(others)
}

fn change(state: &mut State<LsmEngine>, step: MemberChange, term: Term) -> Result<(), Failure> {
    apply(state, vec![step], term)?;
    leave_joint(state, term)
}

fn leave_joint(state: &mut State<LsmEngine>, term: Term) -> Result<(), Failure> {
    if state.membership().is_joint() { apply(state, Vec::new(), term) } else { Ok(()) }
}

fn apply(
    state: &mut State<LsmEngine>,
    changes: Vec<MemberChange>,
    term: Term,
) -> Result<(), Failure> {
    let index = Index(state.applied().get() + 1);
    let entry = MembershipChange { id: NO_PROPOSAL, changes }.encode();
    Ok(state.apply_membership(index, term, entry.into())?.accepted?)
}
