//! Finds what `remex kube undo REVISION` takes back. Such a revision of `remex kube log` is an *entry*.
//!
//! One command can have many revisions, and the undo never guesses where it began:
//!
//! - An undo has a journal of its writes.
//! - Helm writes a *record* before and after its objects. If the records do not show both ends, the undo is refused.
//! - `kubectl delete -f` records nothing. So the deletions of the same moments are only named, unless an object needs them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use remex_model::{Consistency, Error, ErrorCode, KeyRange, Moment, PastChange, Revision};
use remex_ops::{Call, compute, history};

use super::facts::{Version, sibling};
use super::plan::{Goal, Span};
use super::read::deletions::SAME_COMMAND_MS;
use super::read::{Reader, Source, before, unless};
use super::{check_selection, history_range};
use crate::changes::manager;
use crate::history::HistoryPages;
use crate::journal::{Journal, Mark};
use crate::names::RECORD_PREFIX;
use crate::{ObjectId, Part, Release, Selection};

/// The API server writes one object in a revision. Only commands of Remex, such as `revert`, write more.
const OBJECTS_MAX: usize = 1000;
/// Other deletions are searched this long before and after an entry.
const SEARCHED_MS: u64 = 60_000;

/// A revision with its time, which a history from etcd lacks.
#[derive(Clone, Copy)]
struct Dated {
    revision: Revision,
    time_ms: Option<u64>,
}

/// Gives a goal the objects and the moment of an entry. Nothing after `newest` is read, so the result stays the same.
pub(super) async fn complete(
    call: &Call,
    goal: &mut Goal,
    revision: Revision,
    newest: Revision,
) -> Result<(), Error> {
    if revision > newest {
        return Err(no_entry(format!(
            "revision {revision} does not exist yet; the newest one is {newest}"
        )));
    }
    let registry = &goal.requested.registry.clone();
    let mut reader = Reader::new(Source::Store(call), registry, newest);
    goal.selection = reader.selection_of_all(None);
    goal.selection.excepted.clone_from(&goal.requested.excepted);
    goal.entry = Some(revision);
    goal.reversed = read_undo(call, &reader, revision).await?;
    if let Some(first) = goal.reversed.values().map(|span| span.before).min() {
        goal.to = first;
        return Ok(());
    }

    let changes = read_changes(call, &reader, revision).await?;
    let objects = Vec::from_iter(changes.iter().filter_map(|change| registry.parse(&change.key)));
    let Some(first) = objects.first() else {
        // Without this read, a revision from before the history would look like one without objects.
        reader.read(&ObjectId::namespace("default"), goal.to.max(Revision(1))).await?;
        return Err(no_entry(format!(
            "revision {revision} has changed no object under {} whose history is still stored",
            registry.prefix()
        )));
    };
    let old = reader.read(first, goal.to).await?;
    let new = reader.read(first, revision).await?;
    let is_named =
        goal.requested.parts.iter().any(|part| part.name.is_some() && part.contains(first));
    let release = old.iter().chain(&new).find_map(|version| version.release.clone());
    if release.is_none()
        && !is_named
        && old.iter().chain(&new).any(|version| !version.is_readable())
    {
        Box::pin(refuse_during_helm(&mut reader, first, revision)).await?;
    }
    if let Some(release) = release {
        let author = Author::of(old.as_ref(), new.as_ref()).await?;
        match Box::pin(find_operation(&mut reader, &release, revision)).await? {
            Operation::Known { start, end } => {
                // With `--history-max`, Helm deletes old records before the first write that shows its command.
                let nearby = reader.selection_of_all(release.namespace.clone());
                Box::pin(add_series(call, &reader, goal, nearby, start)).await?;
                goal.deleted_together
                    .retain(|id, _| Release::of_record(id).as_ref() == Some(&release));
                goal.selection.release = Some(release);
                goal.to = before(start.revision);
                goal.entry = Some(end);
                return Ok(());
            }
            _ if is_named || author == Author::Other => {}
            Operation::None if author == Author::Unknown => {}
            Operation::None | Operation::Unknown => {
                return Err(unknown_extent(&release, first, revision));
            }
        }
    }
    if new.is_none_or(|version| version.is_deleting) {
        let time_ms = changes.first().and_then(|change| change.time_ms);
        let all = reader.selection_of_all(None);
        Box::pin(add_series(call, &reader, goal, all, Dated { revision, time_ms })).await?;
    }
    goal.selection.parts = objects.iter().map(Part::of_object).collect();
    check_selection(&goal.selection)
}

/// If an undo has written a revision, returns all objects of that undo.
async fn read_undo(
    call: &Call,
    reader: &Reader<'_>,
    revision: Revision,
) -> Result<BTreeMap<ObjectId, Span>, Error> {
    let mut spans = BTreeMap::new();
    // For a caller who may not read the mark, the log does not show the revision as an undo either.
    let record = reader.source.get(&reader.registry.undo_mark(), revision).await;
    let record = unless(ErrorCode::Denied, record)?
        .flatten()
        .filter(|record| record.mod_revision == revision);
    let Some(mark) = record.as_ref().and_then(Mark::decode) else { return Ok(spans) };
    let journal = Journal::read(call, reader.registry, mark.undo, reader.at).await?;
    if journal.is_cut_short {
        let detail =
            format!("revision {revision} is part of an undo whose start is no longer stored");
        return Err(Error::new(ErrorCode::Compacted, detail));
    }
    for write in journal.writes {
        // Any user who may write the mark can name any key in it.
        let change =
            reader.source.last_change(&reader.registry.key(&write.id), write.revision).await?;
        let is_unconfirmed = change.is_none_or(|change| change.revision != write.revision);
        // If its history is too short to tell, the planner names the kind as left out.
        if is_unconfirmed
            && unless(ErrorCode::Compacted, reader.read(&write.id, before(write.revision)).await)?
                .is_some()
        {
            continue;
        }
        let first = Span { before: before(write.revision), after: write.revision };
        spans.entry(write.id).or_insert(first).after = write.revision;
    }
    Ok(spans)
}

/// Returns the changes of one revision, as far as the caller may read them.
async fn read_changes(
    call: &Call,
    reader: &Reader<'_>,
    revision: Revision,
) -> Result<Vec<PastChange>, Error> {
    let all = reader.selection_of_all(None);
    let revisions = [before(revision).max(Revision(1)), revision];
    let mut ranges = Vec::new();
    for range in Box::pin(all.ranges(call, &revisions)).await? {
        ranges.extend(reader.source.readable(range).await?);
    }
    let mut changes = Vec::new();
    for range in ranges {
        let mut pages =
            HistoryPages::new(call, range, revision, OBJECTS_MAX).since(revision).keys_only();
        while changes.len() < OBJECTS_MAX
            && let Some(page) = pages.next().await?
        {
            changes.extend(page.changes);
        }
    }
    if changes.len() >= OBJECTS_MAX {
        let detail = format!("revision {revision} has changed {OBJECTS_MAX} keys or more");
        return Err(Error::new(ErrorCode::RequestTooLarge, detail).hint(
            "select a namespace, and preview its undo to the revision before with --dry-run",
        ));
    }
    Ok(changes)
}

/// Adds the objects whose deletions form a series with the entry.
async fn add_series(
    call: &Call,
    reader: &Reader<'_>,
    goal: &mut Goal,
    searched: Selection,
    Dated { revision, time_ms }: Dated,
) -> Result<(), Error> {
    let Some(time_ms) = time_ms else { return Ok(()) };
    let range = history_range(&searched);
    // A time before the history or in the future has no revision, and the search then goes to that end of the history.
    let first = find_revision(call, &range, time_ms.saturating_sub(SEARCHED_MS)).await?;
    let last = find_revision(call, &range, time_ms.saturating_add(SEARCHED_MS)).await?;
    let earlier = [first.unwrap_or(Revision(1)), revision];
    let later = [revision, last.unwrap_or(reader.at).clamp(revision, reader.at)];

    for period in [later, earlier] {
        let mut deletions = reader
            .deletions(std::slice::from_ref(&searched), period, |role| !role.follows_service())
            .await?;
        deletions.sort_by_key(|deletion| deletion.time_ms.abs_diff(time_ms));
        let mut reached_ms = 0;
        for deletion in deletions {
            let distance_ms = deletion.time_ms.abs_diff(time_ms);
            if distance_ms - reached_ms > SAME_COMMAND_MS {
                break;
            }
            reached_ms = distance_ms;
            goal.deleted_together.insert(deletion.last.id, deletion.last.at);
        }
        goal.is_series_cut_short |= reached_ms + SAME_COMMAND_MS > SEARCHED_MS;
    }
    Ok(())
}

/// Returns the revision at a time, or `None` if that is outside of the history.
async fn find_revision(
    call: &Call,
    range: &KeyRange,
    time_ms: u64,
) -> Result<Option<Revision>, Error> {
    let moment = Moment::Time(UNIX_EPOCH + Duration::from_millis(time_ms));
    match history::resolve(call, range, moment, Consistency::Stale).await {
        Err(error) if matches!(error.code, ErrorCode::Compacted | ErrorCode::FutureRevision) => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// Who has changed an object of a release.
#[derive(PartialEq, Eq)]
enum Author {
    Helm,
    Other,
    /// Kubernetes records no manager for a deletion, and a tool that embeds Helm has a name of its own.
    Unknown,
}

impl Author {
    async fn of(old: Option<&Version>, new: Option<&Version>) -> Result<Self, Error> {
        let old = old.map(|version| version.bytes().clone());
        let Some(new) = new.map(|version| version.bytes().clone()) else {
            return Ok(Self::Unknown);
        };
        compute(move || {
            let installer = manager::between(None, old.as_ref().unwrap_or(&new));
            match manager::between(old.as_deref(), &new) {
                Some(name) if name.to_lowercase().contains("helm") => Self::Helm,
                Some(name) if name.starts_with("kubectl") || Some(&name) != installer.as_ref() => {
                    Self::Other
                }
                _ => Self::Unknown,
            }
        })
        .await
    }
}

/// Whether a command of Helm was running at a revision.
enum Operation {
    Known { start: Dated, end: Revision },
    None,
    Unknown,
}

/// Helm first gives a record the label `status: uninstalling`, or creates one with a status such as `pending-upgrade`. It then
/// writes the objects, and at last changes or deletes this record.
async fn find_operation(
    reader: &mut Reader<'_>,
    release: &Release,
    revision: Revision,
) -> Result<Operation, Error> {
    let mut operation = Operation::None;
    // The revision can be the first or the last one of the operation.
    for at in [revision, before(revision)] {
        let Some(records) = unless(ErrorCode::Denied, reader.records_of(release, at).await)? else {
            return Ok(Operation::Unknown);
        };
        // The names differ only in their numbers, and Helm works on the highest one.
        let Some(id) = records.iter().max_by_key(|id| (id.name.len(), &id.name)) else { continue };
        let Some(record) = reader.read(id, at).await? else { continue };
        if is_pending(&record) {
            let Some(end) = find_end(reader, &record).await? else { return Ok(Operation::Unknown) };
            refuse_later_operation(reader, release, &records).await?;
            return Ok(Operation::Known { start: find_start(reader, &record).await?, end });
        }
        // An encrypted record hides its status, but not its number of writes. Helm writes a record twice: when the command
        // begins, and when it ends.
        let is_at_rest = record.record.version == 2 && find_end(reader, &record).await?.is_none();
        if !record.is_readable() && !is_at_rest {
            operation = Operation::Unknown;
        }
    }
    Ok(operation)
}

fn is_pending(record: &Version) -> bool {
    let status = record.labels["status"].as_str().unwrap_or_default();
    status.starts_with("pending-") || status == "uninstalling"
}

/// An encrypted object can belong to any release in its namespace.
async fn refuse_during_helm(
    reader: &mut Reader<'_>,
    id: &ObjectId,
    revision: Revision,
) -> Result<(), Error> {
    let start = ObjectId { name: RECORD_PREFIX.to_owned(), ..sibling(id, "secrets") };
    let records = unless(ErrorCode::Denied, reader.names_beginning_with(&start, revision).await)?;
    for release in BTreeSet::from_iter(records.iter().flatten().filter_map(Release::of_record)) {
        if !matches!(find_operation(reader, &release, revision).await?, Operation::None) {
            return Err(unknown_extent(&release, id, revision));
        }
    }
    Ok(())
}

/// Returns the revision at which a record became pending. Helm writes it again for each hook.
async fn find_start(reader: &Reader<'_>, record: &Version) -> Result<Dated, Error> {
    let mut start = record.record.mod_revision;
    while let Some(earlier) = reader.read(&record.id, before(start)).await?.filter(is_pending) {
        start = earlier.record.mod_revision;
    }
    let change = reader.source.last_change(&reader.registry.key(&record.id), start).await?;
    Ok(Dated { revision: start, time_ms: change.and_then(|change| change.time_ms) })
}

/// Returns the first later change of a record after which it is not pending.
async fn find_end(reader: &Reader<'_>, record: &Version) -> Result<Option<Revision>, Error> {
    let key = reader.registry.key(&record.id);
    let mut end = None;
    let mut at = reader.at;
    while let Some(change) = reader.source.last_change(&key, at).await?
        && change.revision > record.record.mod_revision
    {
        if !reader.read(&record.id, change.revision).await?.as_ref().is_some_and(is_pending) {
            end = Some(change.revision);
        }
        at = before(change.revision);
    }
    Ok(end)
}

/// Fails if the release has gained a record since it had the `earlier` ones. Helm cannot lose a version in the middle.
async fn refuse_later_operation(
    reader: &mut Reader<'_>,
    release: &Release,
    earlier: &[ObjectId],
) -> Result<(), Error> {
    let current = reader.records_of(release, reader.at).await?;
    let Some(later) = current.iter().find(|id| !earlier.contains(id)) else { return Ok(()) };
    let detail = format!(
        "cannot undo: Helm has changed the release {} again, as {later} shows",
        release.name
    );
    Err(Error::new(ErrorCode::Conflict, detail)
        .hint("a new helm upgrade can correct the mistake and keep the later changes"))
}

fn unknown_extent(release: &Release, id: &ObjectId, revision: Revision) -> Error {
    let detail = format!(
        "cannot undo: revision {revision} may be one step of a Helm command on the release {}, whose extent is unknown, \
         because its record is encrypted, unfinished or not visible",
        release.name
    );
    let hint = format!(
        "to take back all changes of the release since a moment, replace the revision with -n {} --release {} --to MOMENT; \
         to undo only this object, add {id}",
        release.namespace.as_deref().unwrap_or_default(),
        release.name
    );
    Error::new(ErrorCode::Conflict, detail).hint(hint)
}

fn no_entry(detail: String) -> Error {
    Error::new(ErrorCode::KeyNotFound, detail)
        .hint("to find the revision of a change: remex kube log")
}
