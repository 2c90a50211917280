//! Keeps the log of changes from blaming the wrong program for the writes of an undo.
//!
//! The log takes the author of a change, its *manager*, from the `managedFields` of the object. An undo restores these
//! fields too, so they name the author of the earlier version. Two signs reveal such a write:
//!
//! - An undo puts a [`Mark`] under a fixed key, in the same revision as each object.
//! - Without a mark, a deleted object that returns with the same UID was restored, because an API server never reuses a UID.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use remex_model::{Consistency, Error, HistoryPosition, KeyRange, ReadHistory, Revision};
use remex_ops::compute;

use super::LogEntry;
use super::Verb;
use super::facts::time_ms;
use super::fold::Clue;
use super::reader::Reader;
use crate::Object;
use crate::journal::{Mark, READ_MARKS, UndoId};

/// The manager of a write of an undo.
const UNDO_MANAGER: &str = "undo";

/// An API server stores a new object within this time after its `creationTimestamp`, which has whole seconds.
const CREATION_MS_MAX: u64 = 2000;

/// Gives each marked write the manager `undo`, and a [`Clue`] with which the log shows all writes of that undo as one
/// row. A restored object without a mark gets no manager, because its author is unknown.
pub(super) async fn correct_managers(
    reader: &Reader,
    entries: &mut [LogEntry],
) -> Result<(), Error> {
    let revisions = entries.iter().map(|entry| entry.revision).collect();
    let marked = find_marked(reader, revisions).await?;
    for entry in entries {
        if let Some(undo) = marked.get(&entry.revision) {
            entry.clue = Arc::new(undo.map_or(Clue::Independent, Clue::Undo));
            entry.manager = Some(UNDO_MANAGER.to_owned());
        } else if entry.manager.is_some() && is_restored(reader, entry).await? {
            // Release 0.4 and `remex revert` write no mark.
            entry.manager = None;
        }
    }
    Ok(())
}

/// Returns the revisions among `unchecked` that have a mark, each with the id of its undo. Marks of release 0.5 have no
/// id.
async fn find_marked(
    reader: &Reader,
    mut unchecked: BTreeSet<Revision>,
) -> Result<BTreeMap<Revision, Option<UndoId>>, Error> {
    let mut marked = BTreeMap::new();
    let mut read = ReadHistory::default();
    read.range = KeyRange::single(&reader.filter.selection.registry.undo_mark());
    read.limit = READ_MARKS;
    // A user who may not read the marks still gets the log.
    if !reader.may_read(&read.range) {
        return Ok(marked);
    }
    // The key of the marks exists only during an undo, so its history is read, newest first. Each page begins at the
    // newest unchecked revision, which skips the marks between the wanted revisions.
    while let Some(&newest) = unchecked.last() {
        read.from = unchecked.first().copied();
        read.start = Some(HistoryPosition { revision: newest, after: None });
        let page = reader.call.history(read.clone(), Consistency::Stale).await?;
        for change in &page.changes {
            if let Some(record) = &change.record
                && unchecked.contains(&change.revision)
            {
                let undo = Mark::decode(record).map(|mark| mark.undo);
                marked.insert(change.revision, undo);
            }
        }
        let Some(next) = page.next else { break };
        unchecked.retain(|revision| *revision < next.revision);
    }
    Ok(marked)
}

/// Returns whether a created object has existed before, with the same UID.
async fn is_restored(reader: &Reader, entry: &LogEntry) -> Result<bool, Error> {
    let (Some(created_ms), Some(written_ms)) = (entry.facts.created_ms, entry.time_ms) else {
        return Ok(false);
    };
    // A restored object keeps its old `creationTimestamp`. So an ordinary creation needs no read of the history.
    let age_ms = written_ms.saturating_sub(created_ms);
    if entry.change.verb != Verb::Created || age_ms < CREATION_MS_MAX {
        return Ok(false);
    }
    let key = KeyRange::single(&entry.change.key);
    let mut page = reader.read_last_change(key, entry.previous_revision()).await?;
    let deletion = page.changes.pop();
    let Some(deleted) = deletion.and_then(|change| change.previous) else { return Ok(false) };
    let uid = entry.facts.uid.clone();
    compute(move || {
        let Some(object) = Object::decode(&deleted.value.bytes) else { return false };
        let earlier_created_ms = time_ms(&object.json()["metadata"]["creationTimestamp"]);
        earlier_created_ms == Some(created_ms) && object.text("/metadata/uid") == uid.as_deref()
    })
    .await
}
