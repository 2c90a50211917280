//! Snapshots for downloads and backups.

use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_model::auth::Need;
use remex_model::{Context, Error, ErrorCode, SnapshotSource};

use crate::replica::handle::ReplicaHandle;
use crate::replica::snapshots::SnapshotUnavailable;
use crate::requests::handler::RequestHandler;
use crate::unpoisoned::read;

/// Longest time to wait for the leader's confirmation that a snapshot will contain all acknowledged writes.
const CONFIRM_MAX: Duration = Duration::from_secs(5);

/// Checks the caller, and waits for a replica that has all acknowledged writes.
pub(crate) async fn admit_snapshot(
    requests: &RequestHandler,
    context: &Context<'_>,
) -> Result<Arc<ReplicaHandle>, Error> {
    // Creating a snapshot can take minutes, but the caller must learn within seconds that there is no
    // leader.
    let deadline = context.deadline.min(Instant::now() + CONFIRM_MAX);
    requests.check_open()?;
    let confirmed = Context { deadline, ..*context };
    let replica = requests.wait_readable(&confirmed, None).await?;
    requests.authorize(&confirmed, Need::Root).await?;
    Ok(replica)
}

/// Creates a snapshot that contains all acknowledged writes.
pub(crate) async fn open_snapshot(
    requests: &RequestHandler,
    context: &Context<'_>,
) -> Result<SnapshotSource, Error> {
    let replica = admit_snapshot(requests, context).await?;
    let applied = read(&replica.state).applied();
    let built = replica.snapshot_server.get_or_create(applied, |_| true).await;
    let built = built.map_err(|unavailable| {
        let detail = unavailable.to_string();
        match unavailable {
            SnapshotUnavailable::NoSpace => Error::new(ErrorCode::NoSpace, detail)
                .hint("free disk space, or send the request to another node of the cluster"),
            SnapshotUnavailable::Behind | SnapshotUnavailable::Failed(_) => {
                Error::new(ErrorCode::NotReady, detail)
                    .hint("send the request to another node of the cluster")
            }
        }
    })?;
    replica.authorize_read(context, Need::Root)?;
    let file = built.open().map_err(|error| {
        Error::new(ErrorCode::Internal, format!("cannot read the snapshot file: {error}"))
    })?;
    Ok(SnapshotSource {
        cluster_id: replica.cluster.id,
        index: built.index(),
        revision: built.summary.header.revision,
        bytes: built.bytes,
        sha256: built.sha256,
        read: Box::new(replica.snapshot_server.snapshot_dir.outgoing(file)),
    })
}
