//! Finds what `remex kube undo REVISION` takes back: the objects of one revision, and the moment before it.
//!
//! The consequences need no search here. The planner restores what was deleted because of an object, and the controllers take
//! back a rollout. But one command of a user can have several entries, and taking back only one of them would do harm:
//!
//! - An operation of Helm is taken back as a whole, because Helm's records must agree with the objects.
//! - `kubectl delete -f` may have deleted a claim just before its StatefulSet. The planner gets these earlier deletions, and
//!   restores those that the object needs.
//!
//! An *entry* is a revision in the output of `remex kube log`. The *goal* is the input of the planner: the selected objects and the
//! earlier revision. A *record* of Helm is the Secret or ConfigMap in which Helm stores one version of a release.

use std::collections::BTreeMap;

use remex_model::{
    Consistency, Error, ErrorCode, HistoryPosition, KeyRange, PastChange, ReadHistory, Revision,
};
use remex_ops::Call;

use super::facts::Version;
use super::plan::Goal;
use super::read::{Reader, Source, unless};
use super::{Options, check_selection, history_range, newest_revision};
use crate::{ObjectId, Part, Registry, Release, Selector};

/// The API server writes one object in a revision. Only commands of Remex, such as `revert`, write more.
const OBJECTS_MAX: usize = 1000;
/// Deletions at most this long before an entry count as part of the same command.
const SAME_COMMAND_MS: u64 = 10_000;
/// The record of an operation changes only a few times afterward.
const RECORD_VERSIONS_MAX: usize = 16;

/// Returns the goal of the undo, and the newest revision.
pub(super) async fn find_goal(
    call: &Call,
    selector: &Selector,
    revision: Revision,
    options: Options,
) -> Result<(Goal, Revision), Error> {
    let registry = &selector.registry;
    let exceptions = Selector {
        registry: registry.clone(),
        except: selector.except.clone(),
        ..Selector::default()
    };
    let selection = exceptions.resolve(call, Consistency::Linearizable).await?;
    let newest = newest_revision(call, history_range(&selection)).await?;
    if revision > newest {
        return Err(no_entry(format!(
            "revision {revision} does not exist yet; the newest one is {newest}"
        )));
    }
    let call = &call.clone().with_follow_up(true);
    let mut reader = Reader::new(Source::Store(call), registry, newest);
    let mut goal = Goal::new(selection, before(revision), options);

    let changes = read_changes(call, registry, revision, revision, 0).await?;
    let objects = Vec::from_iter(changes.iter().filter_map(|change| registry.parse(&change.key)));
    let Some(first) = objects.first() else {
        // Without this read, a revision from before the history would look like one without objects.
        reader.read(&ObjectId::namespace("default"), goal.to.max(Revision(1))).await?;
        return Err(no_entry(format!(
            "revision {revision} has changed no object under {}",
            registry.prefix()
        )));
    };
    if changes.len() >= OBJECTS_MAX {
        let detail = format!("revision {revision} has changed {OBJECTS_MAX} keys or more");
        return Err(Error::new(ErrorCode::RequestTooLarge, detail)
            .hint("select a namespace, and undo it to the revision before"));
    }
    let old = reader.read(first, goal.to).await?;
    let new = reader.read(first, revision).await?;

    // If Helm has made the change, the goal is its whole operation on the release.
    if let Some(release) = old.iter().chain(&new).find_map(|version| version.release.clone())
        && let Some(operation) = Box::pin(find_operation(&mut reader, &release, revision)).await?
    {
        goal.selection.release = Some(release);
        goal.to = before(operation.start);
        // The planner keeps what has changed after `entry`. Without one, the objects get their whole state at `to`.
        goal.entry = operation.end;
        return Ok((goal, newest));
    }
    // Only an undo removes a `deletionTimestamp`. To take that back, the object must get it again.
    if let (Some(old), Some(new)) = (&old, &new) {
        goal.options.keeps_deleting |= old.is_deleting && !new.is_deleting;
    }
    // The entry is a deletion, so the same command may have deleted other objects just before.
    if new.is_none_or(|version| version.is_deleting)
        && let Some(time_ms) = changes.first().and_then(|change| change.time_ms)
    {
        goal.deleted_before =
            find_deletions(call, registry, goal.to, time_ms.saturating_sub(SAME_COMMAND_MS))
                .await?;
    }
    goal.selection.parts = objects.iter().map(Part::of_object).collect();
    check_selection(&goal.selection)?;
    goal.entry = Some(revision);
    Ok((goal, newest))
}

fn before(revision: Revision) -> Revision {
    Revision(revision.get().saturating_sub(1))
}

/// Returns the objects that were deleted since a time and up to a revision, each with a revision at which it still existed.
async fn find_deletions(
    call: &Call,
    registry: &Registry,
    last: Revision,
    since_ms: u64,
) -> Result<BTreeMap<ObjectId, Revision>, Error> {
    let mut deletions = BTreeMap::new();
    for change in read_changes(call, registry, Revision(1), last, since_ms).await? {
        if change.record.is_none()
            && let Some(id) = registry.parse(&change.key)
        {
            // The newest deletion comes first, and counts.
            deletions.entry(id).or_insert(before(change.revision));
        }
    }
    Ok(deletions)
}

/// Returns the changes between two revisions that are not older than a time, as far as the caller may read them. It stops
/// after [`OBJECTS_MAX`] changes in each range that it reads.
async fn read_changes(
    call: &Call,
    registry: &Registry,
    first: Revision,
    last: Revision,
    since_ms: u64,
) -> Result<Vec<PastChange>, Error> {
    let readable = Source::Store(call).readable(registry.range()).await?;
    // The expendable folders (events, leases and Nodes) can have shorter histories than the ranges between them, so each
    // of these ranges needs a read of its own.
    let parts: Vec<KeyRange> =
        readable.iter().flat_map(|range| registry.split(range)).map(|(_, part)| part).collect();
    let mut changes = Vec::new();
    for range in parts {
        let mut read = ReadHistory::default();
        read.range = range;
        read.from = Some(first);
        read.start = Some(HistoryPosition { revision: last, after: None });
        read.limit = OBJECTS_MAX;
        read.keys_only = true;
        let end = changes.len() + OBJECTS_MAX;
        while read.start.is_some() && changes.len() < end {
            let page = call.history(read.clone(), Consistency::Stale).await?;
            let is_recent = |change: &PastChange| change.time_ms.unwrap_or(0) >= since_ms;
            read.start = if page.changes.iter().all(is_recent) { page.next } else { None };
            changes.extend(page.changes.into_iter().filter(is_recent));
        }
    }
    Ok(changes)
}

/// The revisions of one command of Helm.
struct Operation {
    start: Revision,
    /// `None` for `helm uninstall`, after which the release has no later changes to keep.
    end: Option<Revision>,
}

/// Returns the operation to which a revision belongs.
///
/// Helm first gives a record the label `status: uninstalling`, or creates one with a status such as `pending-upgrade`. It then
/// writes the objects, and at last changes or deletes this record.
async fn find_operation(
    reader: &mut Reader<'_>,
    release: &Release,
    revision: Revision,
) -> Result<Option<Operation>, Error> {
    // The revision can be the first or the last one of the operation.
    for at in [revision, before(revision)] {
        // A caller who may not read Secrets gets the undo of the one object.
        let records = unless(ErrorCode::Denied, reader.records_of(release, at).await)?;
        for id in records.unwrap_or_default() {
            let Some(version) = reader.read(&id, at).await? else { continue };
            let status = version.labels["status"].as_str().unwrap_or_default();
            let start = version.record.mod_revision;
            if status == "uninstalling" {
                return Ok(Some(Operation { start, end: None }));
            }
            if status.starts_with("pending-")
                && let Some(end) = find_next_change(reader, &version).await?
            {
                refuse_later_operation(reader, release, end).await?;
                return Ok(Some(Operation { start, end: Some(end) }));
            }
        }
    }
    Ok(None)
}

/// Returns the revision that has replaced a version. `None` if Helm is still at work, or was killed.
async fn find_next_change(
    reader: &Reader<'_>,
    version: &Version,
) -> Result<Option<Revision>, Error> {
    let key = reader.registry.key(&version.id);
    let mut next = None;
    let mut at = reader.at;
    for _ in 0..RECORD_VERSIONS_MAX {
        match reader.source.last_change(&key, at).await? {
            Some(change) if change.revision > version.record.mod_revision => {
                next = Some(change.revision);
                at = before(change.revision);
            }
            _ => break,
        }
    }
    Ok(next)
}

/// Fails if the release has gained a record since the revision `end`. Helm numbers its versions, so it cannot lose one in the middle.
async fn refuse_later_operation(
    reader: &mut Reader<'_>,
    release: &Release,
    end: Revision,
) -> Result<(), Error> {
    let earlier = reader.records_of(release, end).await?;
    let current = reader.records_of(release, reader.at).await?;
    let Some(later) = current.iter().find(|id| !earlier.contains(id)) else { return Ok(()) };
    let detail = format!(
        "cannot undo: Helm has changed the release {} again, as {later} shows",
        release.name
    );
    Err(Error::new(ErrorCode::Conflict, detail).hint("select the release, and undo it to a moment"))
}

fn no_entry(detail: String) -> Error {
    Error::new(ErrorCode::KeyNotFound, detail)
        .hint("to find the revision of a change: remex kube log")
}
