//! Finds what `remex kube undo REVISION` takes back: the objects of one revision, and the moment before it.
//!
//! The consequences need no search of their own. The planner restores what was deleted together with an object, and the
//! controllers take back a rollout.

use remex_model::{Consistency, Error, ErrorCode, HistoryPosition, ReadHistory, Revision};
use remex_ops::Call;

use super::facts::Version;
use super::plan::Goal;
use super::read::{Reader, Source, unless};
use super::{Options, check_selection, history_range, newest_revision};
use crate::{ObjectId, Part, Registry, Release, Selector};

/// The API server writes one object in a revision. Only commands of Remex, such as `revert`, write more.
const OBJECTS_MAX: usize = 1000;

/// Returns the goal of the undo, and the newest revision.
pub(super) async fn find_goal(
    call: &Call,
    selector: &Selector,
    revision: Revision,
    mut options: Options,
) -> Result<(Goal, Revision), Error> {
    let registry = &selector.registry;
    let exceptions = Selector {
        registry: registry.clone(),
        except: selector.except.clone(),
        ..Selector::default()
    };
    let mut selection = exceptions.resolve(call, Consistency::Linearizable).await?;
    let newest = newest_revision(call, history_range(&selection)).await?;
    if revision > newest {
        return Err(no_entry(format!(
            "revision {revision} does not exist yet; the newest one is {newest}"
        )));
    }
    let call = &call.clone().with_follow_up(true);
    let before = Revision(revision.get().saturating_sub(1));
    let reader = Reader::new(Source::Store(call), registry, before);
    let objects = find_objects(call, registry, revision).await?;
    let Some(first) = objects.first() else {
        // Without this read, a revision from before the history would look like one without objects.
        reader.read(&ObjectId::namespace("default"), before.max(Revision(1))).await?;
        return Err(no_entry(format!(
            "revision {revision} has changed no object under {}",
            registry.prefix()
        )));
    };
    let old = reader.read(first, before).await?;
    let new = reader.read(first, revision).await?;

    // `helm uninstall` is one mistake with an entry for each object.
    if let Some(release) = old.as_ref().and_then(|version| version.release.clone())
        && let Some(to) = before_uninstall(reader, &release, revision).await?
    {
        selection.release = Some(release);
        return Ok((Goal { selection, to, entry: None, options }, newest));
    }
    // Only an undo removes a `deletionTimestamp`. To take that back, the object must get it again.
    if let (Some(old), Some(new)) = (&old, &new) {
        options.keeps_deleting |= old.is_deleting && !new.is_deleting;
    }
    selection.parts = objects.iter().map(Part::of_object).collect();
    check_selection(&selection)?;
    Ok((Goal { selection, to: before, entry: Some(revision), options }, newest))
}

/// Returns the objects that a revision has changed, as far as the caller may read them.
async fn find_objects(
    call: &Call,
    registry: &Registry,
    revision: Revision,
) -> Result<Vec<ObjectId>, Error> {
    let mut objects = Vec::new();
    for readable in Source::Store(call).readable(registry.range()).await? {
        // The parts have histories of different lengths, so each needs a read of its own.
        for (_content, range) in registry.split(&readable) {
            let mut read = ReadHistory::default();
            read.range = range;
            read.from = Some(revision);
            read.start = Some(HistoryPosition { revision, after: None });
            read.limit = OBJECTS_MAX;
            read.keys_only = true;
            while read.start.is_some() {
                let page = call.history(read.clone(), Consistency::Stale).await?;
                objects
                    .extend(page.changes.iter().filter_map(|change| registry.parse(&change.key)));
                if objects.len() > OBJECTS_MAX {
                    let detail =
                        format!("revision {revision} has changed more than {OBJECTS_MAX} objects");
                    return Err(Error::new(ErrorCode::RequestTooLarge, detail)
                        .hint("select a namespace, and undo it to the revision before"));
                }
                read.start = page.next;
            }
        }
    }
    Ok(objects)
}

/// If Helm was uninstalling a release at a revision, returns the revision before it began.
///
/// Helm first gives the newest record the label `status: uninstalling`, then deletes the objects, and at last the records.
async fn before_uninstall(
    mut reader: Reader<'_>,
    release: &Release,
    revision: Revision,
) -> Result<Option<Revision>, Error> {
    let is_uninstalling = |record: &Version| record.labels["status"] == "uninstalling";
    // The revision can be the one that sets this label, or the one that deletes the record.
    for at in [revision, reader.at] {
        // A caller who may not read Secrets gets the undo of the one object, with a warning about the rest.
        let records = unless(ErrorCode::Denied, reader.records_of(release, at).await)?;
        for id in records.unwrap_or_default() {
            if let Some(version) = reader.read(&id, at).await?
                && is_uninstalling(&version)
            {
                return Ok(Some(Revision(version.record.mod_revision.get().saturating_sub(1))));
            }
        }
    }
    Ok(None)
}

fn no_entry(detail: String) -> Error {
    Error::new(ErrorCode::KeyNotFound, detail)
        .hint("to find the revision of a change: remex kube log")
}
