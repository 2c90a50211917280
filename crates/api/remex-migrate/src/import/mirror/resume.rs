//! Brings a mirror to a revision from which a watch can continue.

use remex_etcd::proto::MirrorRequest;
use remex_etcd::proto::method::MIRROR;
use remex_etcd::{Code, Status};

use super::copy::KeyCopy;
use super::{MirrorFollower, backlog};
use crate::import::follower::{Destination, check_keys, check_revision};
use crate::import::link::in_time;
use crate::import::source::{self, ChangeStream};
use crate::import::{Error, Progress};

/// What [`check_source`] could find out.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Checked {
    Equal,
    /// etcd no longer has the revision of the store.
    Compacted,
    /// The store is in the middle of a copy.
    Incomplete,
}

/// Begins an attempt, and returns the changes after the position of the store.
pub(super) async fn resume(follower: &mut MirrorFollower<'_>) -> Result<ChangeStream, Error> {
    let store = &mut follower.destination;
    store.read().await?;
    store.check_claim()?;
    // The claim discards the parts of a revision, and the writes of the last attempt that are still on their way.
    store.claim(0).await?;
    follower.leases.known = source::list_leases(&mut store.link).await.map_err(Error::Target)?;
    check_other_cluster(follower).await?;
    let checked = check_source(follower).await?;

    if let Some(copy) = take_interrupted_copy(follower).await? {
        let changes = copy.run_with_watch(follower).await?;
        // etcd may have been restored during the interruption.
        follower.destination.is_checked = false;
        check_source(follower).await?;
        return Ok(changes);
    }
    if checked == Checked::Incomplete {
        return KeyCopy::new(follower).await?.run_with_watch(follower).await;
    }
    let position = follower.destination.position();
    if checked == Checked::Equal && backlog::is_too_large(follower, position).await? {
        follower.show(Progress::FarBehind);
        return KeyCopy::new(follower).await?.run_with_watch(follower).await;
    }
    let mut changes = follower.open_changes(Some(position)).await?;
    if checked == Checked::Equal {
        return Ok(changes);
    }
    let oldest = follower
        .request(async |source| in_time(&source.traffic, read_oldest(&mut changes)).await)
        .await?;
    fill_gap(follower, oldest).await
}

/// Fails if the source is the mirror itself, which would always seem to be in sync.
async fn check_other_cluster(follower: &mut MirrorFollower<'_>) -> Result<(), Error> {
    // The cluster id proves nothing, because `remex as etcd` can have that of an etcd. The id of an importer is random.
    let request = MirrorRequest::default();
    match follower.request(async |source| source.call_once(MIRROR, &request).await).await {
        Ok(source) if source.importer == follower.destination.state.importer => {
            let cause = "its URL leads to this mirror itself";
            Err(Error::Source(Status::fixed(Code::FailedPrecondition, cause)))
        }
        // etcd has no such request, and Remex allows it only for root.
        Err(Error::Source(status)) if !follower.source.is_temporary(&status) => Ok(()),
        response => response.map(drop),
    }
}

/// Returns the copy of the last attempt, unless a new one must replace it.
async fn take_interrupted_copy(
    follower: &mut MirrorFollower<'_>,
) -> Result<Option<KeyCopy>, Error> {
    let position = follower.destination.interrupted.as_ref().and_then(|copy| copy.position);
    // The copy stays in the store meanwhile, so that a failure does not discard it.
    if let Some(position) = position
        && backlog::is_too_large(follower, position).await?
    {
        follower.destination.interrupted = None;
    }
    let copy = follower.destination.interrupted.take();
    Ok(copy.filter(|copy| copy.can_continue(follower)))
}

/// Fails if the store has followed another etcd. After a compaction, the next copy makes this check.
pub(super) async fn check_source(follower: &mut MirrorFollower<'_>) -> Result<Checked, Error> {
    follower.reports.next.cluster_id = follower.destination.state.cluster_id;
    let newest = follower.read_revision().await?;
    // In the middle of a copy, the store is beyond its position.
    check_revision(follower.destination.state.revision, newest)?;
    follower.reports.clear_problem(&mut follower.destination).await?;
    let store = &follower.destination;
    if store.position() == 0 {
        return Ok(Checked::Incomplete);
    }
    let mut checked = Checked::Incomplete;
    if store.is_complete() {
        if store.is_checked {
            return Ok(Checked::Equal);
        }
        match Box::pin(check_keys(follower)).await {
            Ok(()) => {
                follower.destination.is_checked = true;
                return Ok(Checked::Equal);
            }
            Err(Error::Source(status)) if status == Status::COMPACTED => {
                checked = Checked::Compacted
            }
            Err(error) => return Err(error),
        }
    }
    // An earlier comparison has failed, and a copy could miss the same difference.
    let state = &follower.destination.state;
    if state.has_diverged { Err(Error::Diverged(state.problem.clone())) } else { Ok(checked) }
}

/// Copies the changed keys, and returns the changes after them. etcd has no revision before `oldest`.
pub(super) async fn fill_gap(
    follower: &mut MirrorFollower<'_>,
    oldest: i64,
) -> Result<ChangeStream, Error> {
    follower.show(Progress::Compacted);
    if backlog::is_too_large(follower, oldest).await? {
        return KeyCopy::new(follower).await?.run_with_watch(follower).await;
    }
    // The oldest revision leaves the shortest gap, but the next compaction removes it.
    match KeyCopy::new(follower).await?.run_at(follower, oldest).await {
        Ok(()) => follower.open_changes(Some(oldest)).await,
        Err(Error::Source(status)) if status == Status::COMPACTED => {
            KeyCopy::new(follower).await?.run_with_watch(follower).await
        }
        Err(error) => Err(error),
    }
}

/// Returns the oldest revision of etcd, from a watch whose start is known to be compacted.
async fn read_oldest(changes: &mut ChangeStream) -> Result<i64, Status> {
    loop {
        match changes.next().await {
            Err(status) if status == Status::COMPACTED => return Ok(changes.compacted),
            Err(status) => return Err(status),
            Ok(_) => {}
        }
    }
}
