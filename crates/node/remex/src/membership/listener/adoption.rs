//! Responds to members that finish an [adoption](crate::offline::adoption) after this node.
//!
//! Such a member has converted its own copy of etcd's data, which may lack the last revisions. It sends four kinds of
//! requests, in this order:
//!
//! 1. [`confirm`]: does the cluster list it?
//! 2. [`send_comparison`]: may it keep its own copy?
//! 3. [`send_first_state`]: with which revision, leases and accounts has the cluster begun?
//! 4. [`send_changes`]: the revisions that it lacks, page by page.

use remex_engine::LsmEngine;
use remex_model::{Error, ErrorCode, Import, ImportedChange, KeyRange, Revision, VotingRole};
use remex_replica::SharedState;
use remex_state::ReadError;

use crate::disk::comparison::COMPARISON;
use crate::disk::file_ops::{read_file, verify_checksum};
use crate::disk::names::FIRST_STATE;
use crate::membership::local::LocalNode;
use crate::peers::protocol::first_state::encode_step;
use crate::peers::protocol::frame::PAYLOAD_BYTES_MAX;
use crate::peers::protocol::handshake::Handshake;
use crate::peers::protocol::response::PeerResponse;
use crate::unpoisoned::read;

/// A response ends with the revision that exceeds this size.
const PAGE_BYTES: usize = 2 << 20;

/// Size of the fields of a change apart from its key and its value.
const CHANGE_BYTES: usize = 48;

/// Number of changes that are read from the change log at once.
const CHANGES_MAX: usize = 256;

/// Tells a node whether it belongs to the cluster that an adoption has created. The other requests check this too.
pub(super) fn confirm(local: &LocalNode, from: &Handshake) -> Result<PeerResponse, Error> {
    let membership = local.require_replica()?.cluster.membership();
    // This node still waits for a snapshot. A conflict would make the sender give up.
    if membership.is_empty() {
        return Err(Error::new(ErrorCode::NotReady, "this node has no data yet"));
    }
    if let Some((member, role)) = membership.get(from.node.id)
        && !member.is_pending()
    {
        // A voter with another incarnation may have writes that the cluster has never seen. The data of a learner
        // was not considered anyway, so it need not have taken part.
        let has_taken_part = member.incarnation == from.node.incarnation;
        if has_taken_part || role == VotingRole::Learner {
            return Ok(PeerResponse::Adopted(member.incarnation));
        }
    }
    Err(Error::new(ErrorCode::Conflict, format!("{from} is not a member")))
}

/// Sends the state with which the cluster has begun.
pub(super) async fn send_first_state(
    local: &LocalNode,
    from: &Handshake,
) -> Result<PeerResponse, Error> {
    confirm(local, from)?;
    let content = read_own_file(local, FIRST_STATE).await?;
    let first_state = verify_checksum(&content).map_err(unavailable)?;
    respond(first_state.to_vec().into())
}

/// Sends the result of comparing the data of the members.
pub(super) async fn send_comparison(
    local: &LocalNode,
    from: &Handshake,
) -> Result<PeerResponse, Error> {
    confirm(local, from)?;
    respond(read_own_file(local, COMPARISON).await?.into())
}

async fn read_own_file(local: &LocalNode, name: &str) -> Result<Vec<u8>, Error> {
    let path = local.directory.path().join(name);
    let reading = tokio::task::spawn_blocking(move || read_file(&path));
    reading.await.map_err(unavailable)?.map_err(unavailable)
}

/// Sends the first changes after a revision, but none after `through`.
pub(super) async fn send_changes(
    local: &LocalNode,
    from: &Handshake,
    after: Revision,
    through: Revision,
) -> Result<PeerResponse, Error> {
    confirm(local, from)?;
    let server = local.require_replica()?.snapshot_server.clone();
    let state = server.ok_or_else(|| unavailable("this node sends no data"))?.state();
    let reading = tokio::task::spawn_blocking(move || read_page(&state, after, through));
    let step = reading.await.map_err(unavailable)?.map_err(unavailable)?;
    respond(encode_step(step))
}

/// Reads whole revisions from the history, as a step of an import.
fn read_page(
    state: &SharedState<LsmEngine>,
    after: Revision,
    through: Revision,
) -> Result<Import, ReadError> {
    let mut step = Import::default();
    step.revision = after;
    let mut bytes = 0;
    while step.revision < through && bytes < PAGE_BYTES {
        // The state is locked only for each short read, so that the driver can apply entries between them.
        let keys = read(state).changed_keys(&[KeyRange::all()], step.revision, CHANGES_MAX)?;
        let page = keys.read(|| read(state), false)?;
        // The state has no later revision.
        if page.through <= step.revision {
            break;
        }
        for change in page.changes {
            // The member gets the later writes through the log, and must not apply them twice.
            if change.revision > through {
                continue;
            }
            bytes += CHANGE_BYTES + change.key.as_bytes().len();
            if let Some(record) = &change.record {
                bytes += record.value.bytes.len();
            }
            step.changes.push(ImportedChange::new(change.key, change.revision, change.record));
        }
        step.revision = page.through.min(through);
    }
    Ok(step)
}

fn respond(data: bytes::Bytes) -> Result<PeerResponse, Error> {
    // The kind of the response and the length of the data take the rest.
    if data.len() > PAYLOAD_BYTES_MAX - 16 {
        return Err(unavailable("the data does not fit into a message"));
    }
    Ok(PeerResponse::AdoptedData(data))
}

/// Returns the error for data that this node cannot send. The member then tries another node, or fetches a snapshot.
fn unavailable(cause: impl std::fmt::Display) -> Error {
    Error::new(ErrorCode::Conflict, cause.to_string())
}
