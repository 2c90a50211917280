//! Repairs damaged data with the help of the other members.
//!
//! A damaged **engine** is replaced by a snapshot of another member. The node's own log continues after it.
//! The log contains all votes and acknowledgements, so the node keeps its id.
//!
//! A node with a damaged **log** or an old copy of its disk has forgotten votes and acknowledgements. It must
//! never vote under its old id again, so it rejoins under a new node id. If a majority did this, acknowledged
//! writes would be lost. So the node first asks the leader whether the other members have a quorum without
//! it. Until then it changes nothing, and an operator can still recover the data on its disk.

use std::sync::Arc;
use std::time::Duration;

use remex_consensus::Mark;
use remex_engine::LsmOptions;
use remex_model::{ErrorCode, Index};
use remex_replica::{Damage, Damaged, Step};

use crate::disk::identity::Phase;
use crate::disk::peer_marks::PeerMarks;
use crate::disk::random;
use crate::disk::replica_storage::NodeStorage;
use crate::peers::protocol::client::send_request_to_leader;
use crate::peers::protocol::handshake::{Handshake, Purpose};
use crate::peers::protocol::refusal::{Refusal, RefusalCode};
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::replica::recovery::{self, StorageSizes, log_options};
use crate::replica::snapshots;
use crate::requests::context::NodeContext;
use crate::shared::status::Stage;
use crate::{Fatal, OpenError};

/// Log filters of users contain this name, so it does not follow the module.
pub(super) const LOG_TARGET: &str = "remex::repair";

/// Pause before each attempt to repair the data of this node. During the first pause, the other members
/// notice that this node is disconnected.
const PAUSE: Duration = Duration::from_secs(1);

/// Carries out a step that repairs damaged data, and returns the next step.
pub(crate) async fn run(node_context: &NodeContext, step: &Step) -> Result<Step, Fatal> {
    let next = match step {
        Step::Repair(damage) => select_repair(node_context, damage),
        Step::FetchEngine { at_least, position } => {
            fetch_engine(node_context, step, *at_least, *position).await
        }
        _ => rejoin(node_context, step).await,
    };
    next.map_err(|error| Fatal::Failed(error.to_string()))
}

/// Returns the peer addresses of all other members, and the addresses in the settings.
pub(crate) fn addresses(node_context: &NodeContext) -> Vec<String> {
    let mut addresses =
        PeerMarks::read(&node_context.directory).addresses(node_context.local.member().id);
    for address in &node_context.config.join {
        if !addresses.contains(address) {
            addresses.push(address.clone());
        }
    }
    // The callers contact these addresses in turn.
    remex_tls::dns::prefetch(&addresses);
    addresses
}

fn select_repair(node_context: &NodeContext, damage: &Damage) -> Result<Step, OpenError> {
    let NodeContext { config, directory, snapshot_dir, local, .. } = node_context;
    let Some(cluster) = local.identity.cluster() else {
        return Err(OpenError::Recovery(damage.to_string()));
    };
    node_context.status.set_stage(Stage::Repairing);
    // The state may be unreadable, but the status must name members that clients can ask.
    if node_context.status.membership().is_empty() {
        node_context.status.set_membership(PeerMarks::read(directory).membership);
    }
    node_context.measurements.report_repair(damage);
    let StorageSizes { segment_bytes, .. } = StorageSizes::of(config, directory)?;
    let options = log_options(cluster, local.member().id, segment_bytes, random::id()?);
    let storage = NodeStorage {
        directory: Arc::clone(directory),
        snapshots: snapshot_dir.clone(),
        options: LsmOptions::default(),
    };
    let step = Step::repair(damage.part, &storage, options).map_err(|error| {
        recovery::open_error(&format!("the log in {}: {error}", directory.log().display()))
    })?;
    if damage.part == Damaged::Engine && step == Step::Rejoin {
        tracing::error!(
            target: LOG_TARGET,
            "data and Raft log of this node are both damaged; the node will rejoin the cluster under a new \
             node id"
        );
    }
    Ok(step)
}

/// Replaces the engine by a snapshot of another member. If a member reports that this node has lost log
/// entries, the node must rejoin the cluster under a new node id.
async fn fetch_engine(
    node_context: &NodeContext,
    step: &Step,
    at_least: Index,
    position: Mark,
) -> Result<Step, OpenError> {
    let NodeContext { local, directory, snapshot_dir, .. } = node_context;
    let (purpose, run_id) = (Purpose::Fetch, random::id()?);
    let handshake = Handshake { purpose, run_id, position, ..local.handshake() };
    let addresses = addresses(node_context);
    let mut logged = String::new();
    loop {
        for address in &addresses {
            let target = (directory, snapshot_dir);
            let security = &local.security;
            let fetching = snapshots::fetch(security, address, None, &handshake, at_least, target);
            let error = match fetching.await {
                Ok(index) => {
                    tracing::info!(
                        target: LOG_TARGET,
                        %address, %index, "fetched a copy of the data from another member"
                    );
                    // The damaged engine is deleted, because the next recovery could take it for newer than
                    // the snapshot.
                    return directory.remove_engine().map(|()| step.next());
                }
                Err(error) => error,
            };
            let refusal = error.get_ref().and_then(|error| error.downcast_ref::<Refusal>());
            match refusal.map(|refusal| refusal.code) {
                Some(RefusalCode::Removed) => return Ok(Step::Leave(error.to_string())),
                Some(RefusalCode::RolledBack(mark)) if mark.is_reachable_from(position) => {
                    tracing::error!(
                        target: LOG_TARGET,
                        reason = %error, "Raft log of this node has lost entries; the node will rejoin the cluster under a new node id"
                    );
                    return Ok(Step::Rejoin);
                }
                _ => log_if_new(&mut logged, &format!("{address}: {error}")),
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Gives the node a new node id, once the leader confirms that the other members have a quorum without it.
async fn rejoin(node_context: &NodeContext, step: &Step) -> Result<Step, OpenError> {
    let NodeContext { local, .. } = node_context;
    let Some(cluster) = local.identity.cluster() else { return Ok(Step::Join) };
    let (handshake, limit) = (local.handshake(), local.timeouts.request);
    let addresses = addresses(node_context);
    let mut logged = String::new();
    loop {
        tokio::time::sleep(PAUSE).await;
        let mut reasons = Vec::new();
        for address in &addresses {
            let request = PeerRequest::LeaveForRepair;
            let reason = match send_request_to_leader(
                &node_context.config.security,
                &handshake,
                address,
                &request,
                limit,
            )
            .await
            .map(|(_, response)| response)
            {
                Ok(PeerResponse::Accepted) => {
                    let phase = Phase::Rejoining { cluster, addresses };
                    return local.identity.reset(phase).map(|()| step.next());
                }
                Ok(PeerResponse::Error(error)) if error.code == ErrorCode::MemberNotFound => {
                    return Ok(Step::Leave(error.detail));
                }
                Ok(PeerResponse::Error(error)) => error.detail,
                Ok(other) => format!("unexpected response: {other:?}"),
                Err(error) => error.to_string(),
            };
            reasons.push(format!("{address}: {reason}"));
        }
        log_if_new(&mut logged, &reasons.join("; "));
    }
}

/// Logs why the node cannot repair its data yet, if the reason has changed.
fn log_if_new(before: &mut String, text: &str) {
    if text != before {
        tracing::warn!(
            target: LOG_TARGET,
            reason = %text, "cannot repair the data of this node yet, still retrying"
        );
        text.clone_into(before);
    }
}
